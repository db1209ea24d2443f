//! Tests that compare what operators see with what has really happened, in a fabric with a hub.

mod fabric;
mod nodes;
mod views;

use std::fs;

use toml::Table;

use self::{
    fabric::{HUBS, HubFabric, PATIENCE, Printed},
    nodes::{NodeCase, assert_node},
    views::{assert_views, until_page},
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
async fn views_agree_about_each_node() {
    // With this interval, gateways wait a whole minute for a node that may be changing servers.
    let mut fabric = HubFabric::up_with("[hints]\npoll = '1m'").await;
    fabric.add_node("crashed", "us", &["mcollective"]);
    fabric.add_node("both", "eu", &["mcollective", "private"]);
    fabric.add_node("hidden", "eu", &["private"]);
    let names = ["n1.ap", "n1.eu", "n1.shop", "n1.us", "crashed.us", "both.eu"];
    fabric.until_prints(AP, "nodes", 0, &names).await;
    let console = Console::start(fabric.command(AP, "console --no-open --port 0")).await;

    fabric.nodes.get_mut("crashed.us").unwrap().kill();
    let first = fabric.until(AP, "explain crashed.us.example.net", |it| it.code == 2).await.text;
    assert!(first.contains("disconnected") && !first.contains("disconnected 1m"), "{first}");
    fabric.until_prints(AP, "nodes", 0, &["disconnected "]).await;
    let stopped = fabric.nodes.get_mut("n1.us").unwrap();
    stopped.terminate();
    stopped.end(PATIENCE).await.unwrap();
    let policy = "[[accept]]\nname = 'closed'\nfrom = ['ap']\neffect = 'deny'\n";
    fs::write(fabric.folder().join("closed.toml"), policy).unwrap();
    fabric.until_prints("shop-broker1", "policy apply closed.toml", 0, &[]).await;

    let (usual, connected, left) = ("mcollective", Some("connected"), Some("left"));
    for (node, collective, words, listed, replies) in [
        ("crashed.us", usual, "offline in us: disconnected", left, false),
        ("n1.us", usual, "offline in us: stopped", left, false),
        ("n1.ap", usual, "connected in ap", connected, true),
        ("n1.eu", usual, "connected in eu", connected, true),
        ("n1.su", usual, "not in the node lists of ap, eu, shop, us", None, false),
        ("n1.shop", usual, "shop refuses the request", connected, false),
        ("both.eu", "private", "its region eu does not export the collective", connected, false),
        ("hidden.eu", "private", "the collective private is not exported by ap, eu", None, false),
    ] {
        assert_node(&fabric, &console, NodeCase { node, collective, words, listed, replies }).await;
    }
    fabric.run(AP, "req rpcutil ping -I n1.us.example.net --timeout 1 --config CLIENT").await;
    until_page(&console, "/requests", |page| page.contains("no reply from the node")).await;
    for (line, code) in [
        ("trace n1.ap.example.net --deliver --client CLIENT", 0),
        ("trace n1.us.example.net --deliver --client CLIENT", 2),
        ("explain n1.eu.example.net --what-if down:ap-eu", 2),
    ] {
        fabric.until_prints(AP, line, code, &[]).await;
    }
    // These forms only ask where a message goes. They run at a hub, because shop refuses ap.
    for line in [
        "explain --collective mcollective --identity n1.us.example.net",
        "explain mcollective.node.n1.su.example.net",
    ] {
        fabric.until_prints(HUBS[0], line, 0, &[]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn console_states_only_what_it_has_evidence_for() {
    let mut fabric = HubFabric::up().await;
    fabric.until_prints(AP, "nodes", 0, &["n1.ap", "n1.eu", "n1.shop", "n1.us"]).await;
    let console = Console::start(fabric.command(AP, "console --no-open --port 0")).await;

    fabric.gateways[AP].pause();
    until_page(&console, "/", |page| page.contains("No answer since")).await;
    fabric.until_prints(HUBS[0], "trace ap", 2, &[]).await;
    fabric.gateways[AP].resume();
    fabric.until_prints(AP, "trace us", 0, &[]).await;
    let page = until_page(&console, "/", |page| page.contains("receives data again")).await;
    assert!(!page.contains(": lost</span>"), "{page}");

    fabric.until_prints("us-broker1", "halt --caller nobody --for 1h --reason drill", 0, &[]).await;
    let page = until_page(&console, "/", |page| page.contains("of region us: drill")).await;
    assert!(!page.contains("halted in"), "{page}");
    fabric.gateways.get_mut(HUBS[1]).unwrap().kill();
    fabric.run("us-broker1", "resume --caller nobody").await;
    until_page(&console, "/", |page| page.contains("resolved: caller")).await;

    until_page(&console, "/nodes", |page| page.contains("no node is missing<")).await;
    fabric.relays["us"].iter().for_each(|relay| relay.cut());
    until_page(&console, "/", |page| page.contains("region us is lost")).await;
    let page = until_page(&console, "/nodes", |page| page.contains("Connected")).await;
    assert!(!page.contains("no node is missing<"), "{page}");

    let request = "req rpcutil ping -I n1.eu.example.net --config CLIENT";
    fabric.until_prints(AP, request, 0, &[]).await;
    let has_no_problem = |page: &str| {
        let newest = page.split("</tr>").find(|row| row.contains("rpcutil ping"));
        newest.is_some_and(|row| row.ends_with(r#"data-name="problems">none</td>"#))
    };
    until_page(&console, "/requests", has_no_problem).await;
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
