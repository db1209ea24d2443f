//! Tests that follow `docs/regions.md` under load: `make test-regions`.

mod mended;
mod named_hosts;
mod operator;
mod replace;
mod site;

use std::{collections::BTreeMap, fs, time::Duration};

use antiphon_lab::{pki::Profile, wait};
use antiphon_tests::{Caller, Folder, MACHINE, Peer, assert_no_crash, run};
use antiphon_wire::Transport;
use tokio::time::Instant;

pub(crate) use self::operator::Operator;
use self::operator::{BROADCAST, PATIENCE};

const STAYING: [&str; 4] = ["eu-1", "eu-2", "us-1", "us-2"];
const ALL: [&str; 6] = ["eu-1", "eu-2", "us-1", "us-2", "ap-1", "ap-2"];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a minute of load: make test-regions"]
async fn tasks_of_a_first_year_need_no_restart_and_lose_nothing() {
    let _alone = MACHINE.reserve().await;
    let mut operator = Operator::with_two_regions().await;
    let untouched = files_and_processes(&mut operator);

    let load = operator.load(&["eu", "us"]).await;
    operator.follow("add-region").await;
    operator.until_linked(&ALL).await;
    for region in ["eu", "ap"] {
        operator.until_answered(region, &operator.nodes(&["eu", "us", "ap"])).await;
    }
    operator.finish("add a region", load).await;

    let load = operator.load(&["eu", "us", "ap"]).await;
    operator.follow("add-gateway").await;
    operator.until_linked(&[&ALL[..], &["us-3"]].concat()).await;
    operator.old = "us-3";
    operator.follow("rename-gateway").await;
    operator.until_linked(&[&ALL[..], &["us-4"]].concat()).await;
    export(&mut operator).await;
    let mallory = shut_out_a_user(&mut operator, &["eu", "us", "ap"]).await;
    operator.finish("add and rename a gateway, export, shut out a user", load).await;

    // The messages for `us` that the stolen gateway holds cannot be saved.
    let load = operator.load(&["eu", "ap"]).await;
    let remaining = operator.follow("revoke-gateway").await;
    assert!(remaining.contains("login at the broker") && remaining.contains("privileged key"));
    operator.until_linked(&ALL).await;
    is_shut_out(&operator, "us-4").await;
    operator.finish("shut out a stolen gateway", load).await;

    let load = operator.load(&["eu", "us"]).await;
    let confirmed = operator.follow("remove-region").await;
    assert!(confirmed.contains("confirmed by 4 of 4 gateways"), "{confirmed}");
    all_stay_shut_out(&operator, &mallory).await;
    operator.finish("remove a region", load).await;
    assert_eq!(files_and_processes(&mut operator), untouched);

    operator.gateways.remove("us-3");
    operator.gateways.values_mut().for_each(|gateway| gateway.process.kill());
    operator.gateways.values_mut().for_each(|gateway| gateway.process.start().unwrap());
    operator.until_linked(&STAYING).await;
    operator.until_answered("eu", &operator.nodes(&["eu", "us"])).await;
    let load = operator.load(&["eu", "us"]).await;
    all_stay_shut_out(&operator, &mallory).await;
    operator.finish("after kill -9 of all gateways", load).await;
    blames_no_correct_gateway(&operator).await;
    names_a_gateway_that_is_down(&mut operator).await;
}

/// Returns the process id and the configuration of the gateways that run from the start.
fn files_and_processes(operator: &mut Operator) -> BTreeMap<String, (Option<u32>, String)> {
    let first = operator.gateways.iter_mut().filter(|(name, _)| STAYING.contains(&name.as_str()));
    first
        .map(|(name, gateway)| {
            assert!(gateway.process.is_running(), "{name}");
            (name.clone(), (gateway.process.pid(), fs::read_to_string(&gateway.config).unwrap()))
        })
        .collect()
}

async fn export(operator: &mut Operator) {
    for name in ["ap-1", "ap-2"] {
        let file = &operator.gateways[name].config;
        let text = fs::read_to_string(file).unwrap();
        fs::write(file, text.replace(r#"["mcollective"]"#, r#"["mcollective", "web"]"#)).unwrap();
    }
    operator.follow_at("export", "ap-1").await;
    let regions = async || operator.succeed("eu-1", "antiphon regions -o json").await;
    let known = wait::until(PATIENCE, async || regions().await.contains("\"web\"").then_some(()));
    known.await.expect("eu learns of the collective");
}

async fn shut_out_a_user(operator: &mut Operator, regions: &[&str]) -> Caller {
    let pki = operator.fabric.lab.region("us").unwrap().pki();
    pki.issue(&[Profile::client("mallory.mcollective")], &|_| ()).unwrap();
    let files = pki.files("mallory.mcollective");
    operator.copy(&files.certificate, "mallory.pem");
    let mallory =
        Caller::holding(&files.certificate, &files.key).called("choria=mallory.mcollective");
    let all = operator.nodes(regions);
    let ping = async || (operator.ping("us", &mallory, all.len()).await == all).then_some(());
    wait::until(PATIENCE, ping).await.expect("the user reaches all regions at first");

    let revoked = operator.follow("revoke-user").await;
    assert!(revoked.contains("renew the file of [regions] list"), "{revoked}");
    assert_eq!(operator.ping("us", &mallory, 3).await, operator.nodes(&["us"]));
    mallory
}

/// Checks that a running gateway has no link with another region, and takes no messages.
async fn is_shut_out(operator: &Operator, name: &str) {
    let is_out = async || {
        let links = operator.links(name).await?;
        let is_alone = links.iter().all(|peer| !STAYING.contains(&peer.as_str()));
        (is_alone && !operator.is_ready(name).await).then_some(())
    };
    assert!(
        wait::until(PATIENCE, is_out).await.is_some(),
        "{name}: {:?}",
        operator.links(name).await
    );
    let asked = operator.shell(name, "antiphon status --gateway eu-1 --timeout 1s").await;
    assert_no_crash(&asked);
    assert!(!asked.status.success() && asked.stdout.is_empty(), "{name} gets a report of eu-1");
}

/// Checks the removed region, the revoked gateway and the revoked user, while a load runs in `eu`.
async fn all_stay_shut_out(operator: &Operator, mallory: &Caller) {
    operator.until_linked(&STAYING).await;
    for name in ["ap-1", "ap-2", "us-4"] {
        is_shut_out(operator, name).await;
    }
    // The load would lose answers if the other regions followed this halt.
    operator.shell("ap-1", "antiphon halt --collective mcollective").await;
    let lab = &operator.fabric.lab;
    let mut listener = Peer::connect(lab, "ap").await;
    listener.subscribe(BROADCAST).await;
    operator.under_load().await;
    assert!(listener.barrier().await.is_empty(), "a request has reached ap");
    operator.shell("ap-1", "antiphon resume --all").await;
    assert_eq!(operator.ping("ap", &Caller::of(lab, "ap"), 2).await, operator.nodes(&["ap"]));
    assert_eq!(operator.ping("us", mallory, 2).await, operator.nodes(&["us"]));
    let drops = operator.succeed("us-1", "antiphon drops --all-gateways || true").await;
    assert!(drops.contains("caller-unproved"), "{drops}");
}

async fn blames_no_correct_gateway(operator: &Operator) {
    let output = operator.shell("eu-1", "antiphon check -o json").await;
    let document: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    let is_about_trust = |check: &&serde_json::Value| {
        let code = check["code"].as_str().unwrap();
        ["IDENT", "MEMB", "LINK", "ROUTE"].iter().any(|category| code.starts_with(category))
    };
    let checks = document["checks"].as_array().unwrap().iter().filter(is_about_trust);
    let findings = checks.flat_map(|check| check["findings"].as_array().unwrap());
    // A revoked key that is still in use deserves its warning.
    let findings: Vec<_> = findings.filter(|it| !it.to_string().contains("(revoked)")).collect();
    assert!(findings.is_empty(), "{findings:#?}");
}

async fn names_a_gateway_that_is_down(operator: &mut Operator) {
    operator.gateways.get_mut("us-2").unwrap().process.kill();
    let output = operator.shell("eu-1", "antiphon region update us --wait 1s").await;
    let messages = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(3), "{messages}");
    assert!(messages.contains("us-2: has not confirmed"), "{messages}");
    assert!(messages.contains("confirmed by 3 of 4"), "{messages}");

    operator.gateways.get_mut("us-2").unwrap().process.start().unwrap();
    let again = "antiphon region export | antiphon region apply - --wait 60s";
    assert!(operator.succeed("eu-1", again).await.contains("confirmed by 4 of 4"));
    let own = operator.shell("eu-1", "antiphon region remove eu").await;
    assert_eq!(own.status.code(), Some(64), "{}", String::from_utf8_lossy(&own.stderr));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-regions"]
async fn a_region_is_renamed_as_the_manual_describes() {
    let _alone = MACHINE.reserve().await;
    let mut operator = Operator::with_two_regions().await;
    operator.follow("add-region").await;
    operator.until_linked(&ALL).await;

    let mut broker = Peer::connect(&operator.fabric.lab, "ap").await;
    broker.subscribe(BROADCAST).await;
    let load = operator.load(&["eu", "us"]).await;
    operator.old = "ap-2";
    operator.follow("rename-region").await;
    let linked = async || operator.links("eu-1").await?.contains("asia-2").then_some(());
    wait::until(PATIENCE, linked).await.expect("the gateway returns under its new name");
    operator.succeed("ap-1", "antiphon drain --wait").await;
    operator.follow("remove-region").await;
    operator.finish("rename a region", load).await;
    let copies = copies_of_requests(&mut broker).await;
    assert!(copies.len() >= 50 && copies.values().all(|count| *count == 1), "{copies:?}");

    for region in ["eu", "ap"] {
        operator.until_answered(region, &operator.nodes(&["eu", "us", "ap"])).await;
    }
}

/// Counts the messages that a broker has delivered, by the id of their request.
async fn copies_of_requests(broker: &mut Peer) -> BTreeMap<String, u32> {
    let mut copies = BTreeMap::new();
    while let Some(request) = broker.message(Instant::now() + Duration::from_secs(1)).await {
        let head = Transport::decode(request.payload).unwrap().request_head().unwrap();
        *copies.entry(head.id.to_string()).or_default() += 1;
    }
    copies
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-regions"]
async fn a_lab_gains_and_loses_a_region() {
    /// Stops the lab, also after a failure.
    struct Running(String);
    impl Drop for Running {
        fn drop(&mut self) {
            let mut down = std::process::Command::new(antiphon_tests::program());
            down.args(["lab", "down", "--dir", &self.0]).output().unwrap();
        }
    }
    let succeed = async |line: String| {
        let output = run(&line.split(' ').collect::<Vec<_>>()).await;
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    };
    let _turn = MACHINE.share().await;
    for cas in ["", " --own-cas"] {
        let folder = Folder::create();
        let lab = Running(folder.path().display().to_string());
        let (dir, size) = (&lab.0, "--gateways 1 --nodes 1");
        succeed(format!("lab up --dir {dir} --regions 2 {size}{cas}")).await;
        succeed(format!("lab add --dir {dir} {size}")).await;
        let answers = succeed(format!("ping --lab {dir} --region ap --expect 3")).await;
        assert!(answers.contains("n1.eu.") && answers.contains("n1.us."), "{answers}");
        succeed(format!("lab remove us --dir {dir}")).await;
        let answers = succeed(format!("ping --lab {dir} --region eu --expect 2")).await;
        assert!(answers.contains("n1.ap.") && !answers.contains("n1.us."), "{answers}");
        succeed(format!("lab status --dir {dir}")).await;
    }
}
