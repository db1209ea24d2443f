//! Tests with real gateways of earlier releases in the fabric of this build.

use std::{env, fs, path::PathBuf, time::Duration};

use antiphon_lab::{pki::Profile, wait};
use antiphon_tests::{Fabric, Load, program};

use crate::real::{
    lasting_halts::{at, exiting_with, until_halted},
    long::rolling::RATE,
};

const PATIENCE: Duration = Duration::from_secs(30);
const GATEWAYS: [&str; 4] = ["eu-1", "eu-2", "us-1", "us-2"];

/// Returns the path of the previous release's `antiphon` binary.
fn previous_program() -> PathBuf {
    env::var_os("PREVIOUS").expect("PREVIOUS is the path of a program").into()
}

/// Under load, this tests every mixture of the two releases, within a region and between regions.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the previous release: make test-upgrade PREVIOUS=FILE"]
async fn an_upgrade_and_the_way_back_lose_and_double_nothing() {
    let previous = previous_program();
    let mut fabric = Fabric::up(|options| options.regions = 2).await;
    at(&fabric, "eu-1", "halt --caller choria=always --forever").await;
    for (what, to) in [("back", &previous), ("forth", &program())] {
        let order = async |fabric: &Fabric, gateway, verb: &str, when: &str| {
            at(fabric, gateway, &format!("{verb} --caller choria={what}-{when}")).await
        };
        let (before, during) = (format!("{what}-before"), format!("{what}-during"));
        order(&fabric, "us-2", "halt --forever", "before").await;
        let load = Load::begin(&fabric, "eu", RATE).await;
        for gateway in GATEWAYS {
            fabric.restart_as(gateway, to).await;
            if gateway == "eu-1" {
                order(&fabric, "eu-1", "halt --forever", "during").await;
                until_halted(&fabric, &GATEWAYS, &["always", &before, &during]).await;
                // Only this release can lift for another region. The previous one follows its lift.
                let (lifting, issuer, when) = if *to == previous {
                    ("us-2", "eu", "during")
                } else {
                    ("eu-1", "us", "before")
                };
                order(&fabric, lifting, &format!("resume --issued-by {issuer}"), when).await;
                let own = if when == "during" { "before" } else { "during" };
                order(&fabric, lifting, "resume", own).await;
                until_halted(&fabric, &GATEWAYS, &["always"]).await;
            }
        }
        fabric.whole().await;
        order(&fabric, "us-1", "halt", "after").await;
        until_halted(&fabric, &GATEWAYS, &["always", &format!("{what}-after")]).await;
        order(&fabric, "us-2", "resume", "after").await;
        until_halted(&fabric, &GATEWAYS, &["always"]).await;
        let answered = load.end().await;
        println!("{what}, to {}: {answered}", to.display());
        answered.is_whole(&fabric).await;
    }
    fabric.conserved().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the previous release: make test-upgrade PREVIOUS=FILE"]
async fn a_renewal_beside_the_previous_release_spreads_and_is_no_disagreement() {
    /// The time after which gateways report a difference, and a little more.
    const REPORTED: Duration = Duration::from_secs(65);
    const BOTH: [&str; 2] = ["eu-1", "us-1"];
    let previous = previous_program();
    let mut fabric = Fabric::up(|options| (options.regions, options.gateways) = (2, 1)).await;
    for gateway in BOTH {
        fabric.restart_as(gateway, &previous).await;
    }
    fabric.whole().await;
    at(&fabric, "eu-1", "halt --caller choria=lifted --wait 30s").await;
    let refused = "resume --caller choria=lifted --issued-by eu";
    assert!(exiting_with(2, &fabric, "us-1", refused).await.contains("0.12.0"));
    at(&fabric, "eu-1", "resume --caller choria=lifted --wait 30s").await;
    at(&fabric, "eu-1", "halt --caller choria=always --forever --wait 30s").await;

    fabric.restart("eu-1").await;
    for _ in 0..2 {
        let before = signatures_of_eu(&fabric, "us-1");
        fabric.lab.pki().issue(&[Profile::gateway("lab", "eu", "eu-1")], &|_| {}).unwrap();
        let replaced = wait::until(PATIENCE, async || {
            let now = signatures_of_eu(&fabric, "us-1");
            (now.len() == 2 && now.iter().all(|new| !before.contains(new))).then_some(())
        });
        assert!(replaced.await.is_some(), "us-1 keeps the old signatures");
    }
    let alarms =
        async |region| fabric.metric(region, "antiphon_alarms", &["kind=\"disagreement\""]).await;
    let raised =
        wait::until(REPORTED, async || (alarms("eu").await + alarms("us").await > 0).then_some(()));
    assert_eq!(raised.await, None);

    fabric.restart_as("eu-1", &previous).await;
    fabric.restart("us-1").await;
    until_halted(&fabric, &BOTH, &["always"]).await;
}

/// Returns the signed bytes that a gateway has stored for the orders of `eu`.
fn signatures_of_eu(fabric: &Fabric, gateway: &str) -> Vec<serde_json::Value> {
    let config = fabric.lab.gateway(gateway).unwrap().config();
    let text = fs::read_to_string(config.with_file_name(format!("{gateway}.orders"))).unwrap();
    let orders: Vec<serde_json::Value> =
        serde_json::from_str(text.lines().nth(1).unwrap()).unwrap();
    orders
        .iter()
        .filter(|entry| entry["region"] == "eu")
        .map(|entry| entry["sealed"].clone())
        .collect()
}
