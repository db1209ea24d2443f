//! Tests that compare what operators see with what has really happened, in a fabric with a hub.

mod fabric;
mod views;

use std::fs;

use toml::Table;

use self::{
    fabric::{HUBS, HubFabric, PATIENCE, Printed},
    views::assert_views,
};
use crate::real::{guide::links_and_http, partial::Console};

/// The gateway from which most questions are asked. It has links only with the hub.
const AP: &str = "ap-broker1";

#[tokio::test(flavor = "multi_thread")]
async fn views_agree_with_each_failure() {
    let mut fabric = HubFabric::up().await;
    fabric.until_prints(AP, "trace us", 0, &[]).await;
    let console = Console::start(fabric.command(AP, "console --no-open --port 0")).await;
    assert_views(&fabric, &console, &[]).await;

    fabric.gateways["us-broker1"].pause();
    let blames_us = |it: &Printed| it.json["traces"][0]["silent"] == "us-broker1";
    assert_eq!(fabric.until(AP, "trace us -o json", blames_us).await.code, 2);
    assert_views(&fabric, &console, &["us"]).await;
    fabric.gateways["us-broker1"].resume();
    assert_views(&fabric, &console, &[]).await;

    fabric.gateways.get_mut(HUBS[0]).unwrap().kill();
    assert_views(&fabric, &console, &[]).await;
    let is_lost = |it: &Printed| {
        let mut gateways = it.json["gateways"].as_array().into_iter().flatten();
        gateways.any(|gateway| gateway["gateway"] == HUBS[0] && gateway["route"].is_null())
    };
    fabric.until(AP, "routes -o json", is_lost).await;

    fabric.relays["shop"].iter().for_each(|relay| relay.black_hole());
    fabric.until_prints(AP, "trace shop", 2, &["shop-broker1 did not answer"]).await;
    assert_views(&fabric, &console, &["shop"]).await;

    fabric.brokers.get_mut("us").unwrap().kill();
    assert_views(&fabric, &console, &["shop", "us"]).await;
    // The gateway still has its last list, in which the node is connected.
    let is_unknown = |it: &Printed| it.json["node"]["state"] == "unknown";
    fabric.until("us-broker1", "trace n1.us.example.net -o json", is_unknown).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn trace_and_explain_begin_with_the_state_of_a_node() {
    let mut fabric = HubFabric::up().await;
    fabric.until_prints(AP, "nodes", 0, &["n1.ap", "n1.eu", "n1.shop", "n1.us"]).await;
    let node = fabric.nodes.get_mut("us").unwrap();
    node.terminate();
    node.end(PATIENCE).await.unwrap();

    for command in ["trace", "explain"] {
        for (node, code, state) in [
            ("n1.ap.example.net", 0, "connected in ap"),
            ("n1.shop.example.net", 0, "connected in shop"),
            ("n1.us.example.net", 2, "offline in us: stopped"),
            ("n1.su.example.net", 2, "not in the node lists of ap, eu, shop, us"),
            ("n1.eu.example.net --collective other", 2, "not in the collective other"),
        ] {
            fabric.until_prints(AP, &format!("{command} {node}"), code, &[state]).await;
        }
    }
    for (line, code) in [
        ("trace n1.ap.example.net --deliver --client CLIENT", 0),
        ("trace n1.us.example.net --deliver --client CLIENT", 2),
        ("explain n1.shop.example.net --what-if down:eu", 2),
        ("explain --collective mcollective --identity n1.us.example.net", 0),
        ("explain mcollective.node.n1.su.example.net", 0),
    ] {
        fabric.until_prints(AP, line, code, &[]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn export_of_an_installed_fabric_has_its_links_and_no_others() {
    let fabric = HubFabric::up().await;
    let is_whole = |it: &Printed| {
        it.code == 0
            && it.text.contains(r#"reachable = ["ap", "eu", "shop", "us"]"#)
            && it.text.matches("partition").count() == 1
    };
    let exported = fabric.until(HUBS[0], "sim export", is_whole).await.text;
    let (topology, _) = exported.split_once("[[expect]]").unwrap();
    let expected = "[[expect]]\ncomplete = ['15s', '19s']\n\
                    [[expect]]\nby = '25s'\nunreachable = ['ap', 'shop', 'us']\n";
    let short = topology.replace(r#"run_for = "2m""#, r#"run_for = "30s""#);
    fs::write(fabric.folder().join("fabric.toml"), short + expected).unwrap();

    let simulated = fabric.run(HUBS[0], "sim run fabric.toml --seed 1 --what-if down:eu@20s").await;

    assert_eq!(simulated.code, 0, "{}\n{exported}", simulated.text);
}

#[tokio::test(flavor = "multi_thread")]
async fn seed_of_another_region_that_leads_back_is_reported() {
    let mut fabric = HubFabric::empty().await;
    fabric.add_region("eu").await;
    let port = links_and_http();
    let options = format!("--seed localhost:{port} --name us=localhost");
    fabric.install(HUBS[0], port, &options, |_: &mut Table| {}).await;

    let says_so = |it: &Printed| it.text.contains("leads to this gateway itself");
    let checked = fabric.until(HUBS[0], "check --no-ping", says_so).await;

    assert!(!checked.text.contains("firewall"), "{}", checked.text);
}
