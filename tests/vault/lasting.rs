//! Tests that run for a quarter of an hour with a real Vault and real gateways, in real time:
//! `make soak-vault`.

use std::{fs, time::Duration};

use antiphon_lab::{Gateway, http, wait};
use antiphon_tests::{Fabric, Load, run};
use tokio::time::{Instant, sleep};

use crate::{
    gateways::{settings, status},
    server::{ROLE, Vault},
};

/// The number of requests a second while certificates are renewed.
const RATE: u32 = 50;
/// The number of renewals that each gateway must make under load.
const RENEWALS: u64 = 5;
/// The time limit for them. Certificates last a minute, and are renewed after two thirds of it or a
/// little earlier.
const RENEWED: Duration = Duration::from_secs(6 * 60);
/// The time limit until a renewal is due and is attempted.
const DUE: Duration = Duration::from_secs(120);
const SEALED: Duration = Duration::from_secs(10 * 60);
/// The time limit for a renewal once Vault is unsealed: the longest pause between two attempts, and
/// a look at the files.
const RECOVERED: Duration = Duration::from_secs(120);

async fn fabric(vault: &Vault, ttl: &str) -> Fabric {
    Fabric::up(|options| {
        options.regions = 2;
        options.gateways = 1;
        options.gateway_settings = settings(vault, ttl);
    })
    .await
}

/// Returns a page of a gateway's HTTP server.
async fn page(gateway: &Gateway, path: &str) -> String {
    http::get(gateway.http(), path).await.expect("the gateway answers").body
}

/// Returns the output of `antiphon status`.
async fn shown(gateway: &Gateway) -> String {
    let output = run(&["status", "--admin", &gateway.admin()]).await;
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

/// Returns the fingerprint of each gateway's certificate on links.
async fn fingerprints(fabric: &Fabric) -> Vec<String> {
    let mut all = Vec::new();
    for gateway in fabric.gateways() {
        let status = status(gateway).await;
        all.push(status["certificate"]["fingerprint"].as_str().expect("a fingerprint").to_owned());
    }
    all
}

/// Checks everything that informs an operator that Vault is sealed.
async fn tells_sealed(gateway: &Gateway) {
    let status = run(&["status", "--strict", "--admin", &gateway.admin()]).await;
    let shown = String::from_utf8(status.stdout).unwrap();
    assert!(shown.contains("unseal it (vault operator unseal)"), "{shown}");
    assert_ne!(status.status.code(), Some(0), "{shown}");
    let metrics = page(gateway, "/metrics").await;
    let alarm = "antiphon_alarms{kind=\"certificate-not-renewed\"} 1.0";
    assert!(metrics.lines().any(|line| line == alarm), "{metrics}");
    let ready = page(gateway, "/readyz").await;
    assert!(ready.contains("(sealed): ") && ready.contains("unseal it"), "{ready}");
}

/// Waits until every gateway's status meets a condition.
async fn until(
    fabric: &Fabric,
    what: &str,
    patience: Duration,
    met: impl Fn(&serde_json::Value) -> bool,
) {
    for gateway in fabric.gateways() {
        let met = wait::until(patience, async || met(&status(gateway).await).then_some(()));
        let name = gateway.name();
        assert!(met.await.is_some(), "{name} is not {what}: {:#}", status(gateway).await);
    }
}

/// Renews certificates that last a minute, under load. Then seals Vault until they have expired.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes a quarter of an hour: make soak-vault"]
async fn certificates_of_a_minute_are_renewed_under_load_and_end_when_vault_stays_sealed() {
    let vault = Vault::up().await;
    let fabric = fabric(&vault, "60s").await;
    let load = Load::begin(&fabric, "eu", RATE).await;
    until(&fabric, "renewed", RENEWED, |status| {
        status["enrolment"]["renewals"].as_u64() > Some(RENEWALS)
    })
    .await;
    let answered = load.end().await;
    println!("{RENEWALS} renewals of certificates of a minute at each gateway: {answered}");
    answered.is_whole(&fabric).await;
    for gateway in fabric.gateways() {
        let handovers = page(gateway, "/metrics").await;
        let handovers =
            handovers.lines().find_map(|line| line.strip_prefix("antiphon_link_handovers_total "));
        let handovers: f64 = handovers.expect("the metric is there").parse().unwrap();
        assert!(handovers >= RENEWALS as f64, "{}: {handovers} handovers", gateway.name());
    }
    fabric.conserved().await;

    vault.seal();
    for gateway in fabric.gateways() {
        let ended = wait::until(RENEWED, async || {
            shown(gateway).await.contains("its certificate has expired").then_some(())
        });
        assert!(ended.await.is_some(), "{}", shown(gateway).await);
    }
    until(&fabric, "without links", RECOVERED, |status| status["links"]["up"] == 0).await;
    for gateway in fabric.gateways() {
        tells_sealed(gateway).await;
        let other = if gateway.name().starts_with("eu") { "us" } else { "eu" };
        let shown = shown(gateway).await;
        assert!(shown.contains(&format!("region {other} is lost")), "{shown}");
        let log = fs::read_to_string(gateway.process().log()).unwrap();
        assert!(log.contains("a certificate has expired"), "{log}");
    }
    assert_eq!(fabric.ping("eu").await.len(), 2, "only the region's own nodes answer");

    let ended = fingerprints(&fabric).await;
    vault.unseal().await;
    let unsealed = Instant::now();
    until(&fabric, "linked again", RECOVERED, |status| {
        status["links"]["up"] == 1 && status["enrolment"]["trouble"].is_null()
    })
    .await;
    println!("links are up {} s after Vault was unsealed", unsealed.elapsed().as_secs());
    for (before, after) in ended.iter().zip(fingerprints(&fabric).await) {
        assert_ne!(*before, after);
    }
    let whole = wait::until(RECOVERED, async || (fabric.ping("us").await.len() == 4).then_some(()));
    assert!(whole.await.is_some(), "every node answers again");
    fabric.conserved().await;
}

/// Seals Vault for ten minutes. Renewal is due from the second minute on: the certificates claim to
/// be valid since 28 minutes ago, so little more than a third of their lifetime is left.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes a quarter of an hour: make soak-vault"]
async fn ten_sealed_minutes_leave_the_old_certificate_in_force() {
    let vault = Vault::bare().await;
    // Vault signs no certificate that begins before its CA, so the CA is backdated too.
    vault.run(&["secrets", "enable", "pki"]);
    vault.run(&["write", "pki/root/generate/internal", "common_name=CA", "not_before_duration=1h"]);
    vault.set_up(&["--fabric", "acme", "--region", "eu:gw.eu.example.net"]);
    vault.run(&["patch", &format!("pki/roles/{ROLE}"), "not_before_duration=28m"]);
    let mut fabric = fabric(&vault, "16m").await;
    // When a gateway finds a certificate at its start, the whole lifetime counts.
    for gateway in ["eu-1", "us-1"] {
        fabric.restart(gateway).await;
    }
    fabric.whole().await;
    let before = fingerprints(&fabric).await;
    vault.seal();
    let sealed = Instant::now();
    let load = Load::begin(&fabric, "eu", RATE).await;
    until(&fabric, "in trouble", DUE, |status| status["enrolment"]["trouble"]["kind"] == "sealed")
        .await;
    println!("{} s after Vault was sealed, both gateways report it", sealed.elapsed().as_secs());
    while sealed.elapsed() < SEALED {
        for gateway in fabric.gateways() {
            tells_sealed(gateway).await;
            assert!(page(gateway, "/readyz").await.starts_with("ready\n"), "{}", gateway.name());
            assert_eq!(status(gateway).await["links"]["up"], 1, "{}", gateway.name());
        }
        sleep(Duration::from_secs(10)).await;
    }
    assert_eq!(fingerprints(&fabric).await, before, "the old certificates stay in use");
    vault.unseal().await;
    let unsealed = Instant::now();
    until(&fabric, "renewed", RECOVERED, |status| {
        status["enrolment"]["trouble"].is_null() && status["links"]["up"] == 1
    })
    .await;
    let used = wait::until(RECOVERED, async || {
        let now = fingerprints(&fabric).await;
        before.iter().zip(&now).all(|(before, now)| before != now).then_some(())
    });
    assert!(used.await.is_some(), "the new certificates are in use");
    let answered = load.end().await;
    println!(
        "sealed for {} s, renewed {} s after it was unsealed: {answered}",
        (unsealed - sealed).as_secs(),
        unsealed.elapsed().as_secs()
    );
    answered.is_whole(&fabric).await;
    fabric.conserved().await;
}

/// Runs a command at a gateway, and returns its standard output.
async fn command(fabric: &Fabric, gateway: &str, words: &str) -> Vec<u8> {
    let admin = fabric.lab.gateway(gateway).unwrap().admin();
    let output = run(&words.split(' ').chain(["--admin", &admin]).collect::<Vec<_>>()).await;
    assert!(output.status.success(), "{words}: {output:?}");
    output.stdout
}

/// With separate teams, a gateway takes its own orders from another region only with a valid signature.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes eight minutes: make soak-vault"]
async fn halt_and_lift_survive_ten_renewals_and_the_loss_of_each_state() {
    const GATEWAYS: [&str; 2] = ["eu-1", "us-1"];
    let vault = Vault::up().await;
    let mut fabric = Fabric::up(|options| {
        options.regions = 2;
        options.gateways = 1;
        options.gateway_settings = settings(&vault, "60s");
    })
    .await;
    let config =
        |fabric: &Fabric, name: &str| fabric.lab.gateway(name).unwrap().config().to_owned();
    let orders =
        |fabric: &Fabric, name: &str| config(fabric, name).with_file_name(format!("{name}.orders"));
    let mut backups = Vec::new();
    for name in GATEWAYS {
        command(&fabric, name, &format!("halt --caller choria=lifted-{name} --forever")).await;
        backups.push(fs::read(orders(&fabric, name)).unwrap());
        command(&fabric, name, &format!("resume --caller choria=lifted-{name}")).await;
        command(&fabric, name, &format!("halt --caller choria={name} --forever")).await;
    }
    until(&fabric, "renewed", 2 * RENEWED, |status| {
        status["enrolment"]["renewals"].as_u64() > Some(10)
    })
    .await;

    for (name, backup) in GATEWAYS.into_iter().zip(backups) {
        let text = fs::read_to_string(config(&fabric, name)).unwrap();
        fs::write(config(&fabric, name), format!("separate_teams = true\n{text}")).unwrap();
        for state in [None, Some(backup)] {
            let file = orders(&fabric, name);
            let gateway = fabric.lab.gateway_mut(name).unwrap();
            gateway.process_mut().kill();
            state.map_or_else(|| fs::remove_file(&file), |old| fs::write(&file, old)).unwrap();
            gateway.start().await.unwrap();
            let halted = async || {
                let list: serde_json::Value =
                    serde_json::from_slice(&command(&fabric, name, "halt list -o json").await)
                        .unwrap();
                let in_force = list["halts"]
                    .as_array()
                    .unwrap()
                    .iter()
                    .filter(|halt| halt["state"] == "in force");
                in_force.map(|halt| halt["caller"].clone()).collect::<Vec<_>>()
            };
            let learnt = wait::until(RECOVERED, async || {
                (halted().await == [format!("choria={name}")]).then_some(())
            });
            assert!(learnt.await.is_some(), "{name} halts {:?}", halted().await);
        }
    }
}
