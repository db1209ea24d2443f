//! Regions and nodes that a command misses although no request to them was lost.

use std::fs;

use antiphon_lab::wait;
use antiphon_tests::{Fabric, run};

use super::{ONLY_EU, PATIENCE, user::User};

async fn fabric(gateways: usize) -> Fabric {
    Fabric::up(|options| {
        options.regions = 2;
        options.gateways = gateways;
        options.nodes = 5;
        options.gateway_settings = toml::from_str("[hints]\npoll = '1s'").unwrap();
    })
    .await
}

/// Runs a command at a gateway. Returns its exit code, and its output in one line.
pub(super) async fn at(fabric: &Fabric, gateway: &str, line: &str) -> (Option<i32>, String) {
    let admin = fabric.lab.gateway(gateway).unwrap().admin();
    let output = run(&line.split(' ').chain(["--admin", &admin]).collect::<Vec<_>>()).await;
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.code(), text.split_whitespace().collect::<Vec<_>>().join(" "))
}

/// Repeats a command until it ends with this code, and its messages contain the text.
pub(super) async fn until(user: &User, line: &str, code: i32, text: &str) {
    let found = wait::until(PATIENCE, async || {
        Some(user.run(line).await)
            .filter(|ended| ended.code == Some(code) && ended.err.contains(text))
    });
    assert!(found.await.is_some(), "{line}: {:#?}", user.run(line).await);
}

pub(super) async fn stop(fabric: &mut Fabric, gateway: &str) {
    let process = fabric.lab.gateway_mut(gateway).unwrap().process_mut();
    process.terminate();
    assert!(process.end(PATIENCE).await.is_some(), "{gateway}");
}

#[tokio::test(flavor = "multi_thread")]
async fn named_region_is_missing_before_its_first_link() {
    let fabric = fabric(1).await;
    let user = User::of(&fabric);
    let file = fabric.lab.gateway("eu-1").unwrap().config();
    let without = fs::read_to_string(file).unwrap();
    let with = format!("{without}\n[identity.names]\nap = ['broker.ap.example.net']\n");

    for (config, code, text) in [(with, 2, "no record of ever linking"), (without, 0, "")] {
        fs::write(file, config).unwrap();
        let (reloaded, output) = at(&fabric, "eu-1", "gateway reload").await;
        assert_eq!(reloaded, Some(0), "{output}");
        until(&user, "ping", code, text).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn region_of_a_seed_is_missing_after_an_orderly_stop() {
    let mut fabric = fabric(1).await;
    User::of(&fabric).until_good().await;

    // The first gateway of the lab is the seed of all others.
    stop(&mut fabric, "eu-1").await;
    stop(&mut fabric, "us-1").await;
    fabric.lab.gateway_mut("us-1").unwrap().start().await.unwrap();

    let lab = fabric.lab.dir().display().to_string();
    let ping = run(&["ping", "--lab", &lab, "--region", "us"]).await;
    let warnings = String::from_utf8(ping.stderr).unwrap();
    assert!(warnings.contains("region eu was not reached"), "{warnings}");
    assert_eq!(ping.status.code(), Some(2));
}

#[tokio::test(flavor = "multi_thread")]
async fn region_of_a_lab_is_missing_after_an_orderly_stop() {
    let mut fabric = Fabric::up(|options| {
        options.regions = 2;
        options.gateways = 1;
        options.names_regions = true;
    })
    .await;
    let user = User::of(&fabric);
    user.until_good().await;

    stop(&mut fabric, "us-1").await;

    until(&user, "ping", 2, "its gateways have stopped").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn region_that_suddenly_loses_its_nodes_is_missing_until_they_are_forgotten() {
    const FORGET: &str = "region forget us --nodes";
    const WARNING: &str = "many of its 5 nodes";
    let mut fabric = fabric(2).await;
    let user = User::of(&fabric);
    user.until_good().await;
    until(&user, "ping", 0, "").await;

    for nodes in fabric.lab.region_mut("us").unwrap().nodes_mut() {
        nodes.process_mut().kill();
    }

    until(&user, ONLY_EU, 2, WARNING).await;
    for gateway in ["us-1", "us-2"] {
        stop(&mut fabric, gateway).await;
        fabric.lab.gateway_mut(gateway).unwrap().start().await.unwrap();
    }
    until(&user, "ping", 2, WARNING).await;
    let (code, status) = at(&fabric, "eu-1", "status").await;
    assert!(code == Some(2) && status.contains("region forget us --node NAME"), "{status}");
    assert_eq!(at(&fabric, "eu-1", FORGET).await.0, Some(64));
    assert_eq!(at(&fabric, "us-2", FORGET).await.0, Some(0));
    until(&user, "ping", 0, "").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn region_whose_nodes_stop_in_order_is_empty() {
    let mut fabric = fabric(1).await;
    let user = User::of(&fabric);
    user.until_good().await;
    until(&user, "ping", 0, "").await;

    for nodes in fabric.lab.region_mut("us").unwrap().nodes_mut() {
        nodes.process().terminate();
        assert!(nodes.process_mut().end(PATIENCE).await.is_some());
    }

    until(&user, "ping", 0, "").await;
    let (_, status) = at(&fabric, "us-1", "status").await;
    assert!(status.contains("links") && !status.contains("suddenly"), "{status}");
}
