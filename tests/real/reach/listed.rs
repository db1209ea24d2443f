//! A region's list of its nodes, with the default interval between polls.

use std::{fs, process::Stdio};

use antiphon_lab::wait;
use antiphon_tests::{Fabric, Peer, program, run};
use serde_json::Value;
use tokio::process::{Child, Command};

use super::{
    ONLY_EU, PATIENCE,
    expected::{at, stop, until},
    user::User,
};

const LOSS: &str = "nodes have suddenly left its broker";
const FORGET: &str = "region forget us --nodes";
const NO_MONITORS: &str = "broker.monitors = []";

async fn fabric(nodes: usize, settings: &str) -> (Fabric, User) {
    let fabric = Fabric::up(|options| {
        options.regions = 2;
        options.gateways = 1;
        options.brokers = 1;
        options.nodes = nodes;
        options.gateway_settings = toml::from_str(settings).unwrap();
    })
    .await;
    let user = User::of(&fabric);
    user.until_good().await;
    (fabric, user)
}

/// Changes one key in the file of a gateway.
pub(super) fn set(fabric: &Fabric, gateway: &str, key: &str, value: impl Into<toml::Value>) {
    let file = fabric.lab.gateway(gateway).unwrap().config();
    let mut config: toml::Table = fs::read_to_string(file).unwrap().parse().unwrap();
    let (section, key) = key.split_once('.').unwrap();
    let section = config.entry(section).or_insert(toml::Table::new().into());
    section.as_table_mut().unwrap().insert(key.to_owned(), value.into());
    fs::write(file, config.to_string()).unwrap();
}

/// Starts further nodes in `us`, which know only one server.
pub(super) fn start_nodes(fabric: &Fabric, server: usize, count: usize) -> Child {
    let model = fabric.lab.dir().join("us/nodes/n1.us.example.net.toml");
    let mut config: toml::Table = fs::read_to_string(model).unwrap().parse().unwrap();
    config["identity"] = format!("on{server}.us.example.net").into();
    config["broker"]["servers"] =
        vec![fabric.lab.region("us").unwrap().broker().servers()[server].url()].into();
    config.remove("status_file");
    let path = fabric.folder().join(format!("on{server}.toml"));
    fs::write(&path, config.to_string()).unwrap();
    let mut command = Command::new(program());
    command.args(["node", "run", "--emulate", &count.to_string(), "--config"]).arg(path);
    command.stderr(Stdio::null()).kill_on_drop(true).spawn().unwrap()
}

/// Waits until a gateway has a whole list of `us` with this many nodes.
pub(super) async fn until_listed(fabric: &Fabric, gateway: &str, count: usize) {
    let admin = fabric.lab.gateway(gateway).unwrap().admin();
    let mut list = Value::Null;
    let found = wait::until(PATIENCE, async || {
        let output = run(&["nodes", "--region", "us", "-o", "json", "--admin", &admin]).await;
        list = serde_json::from_slice(&output.stdout).unwrap_or_default();
        (output.status.success() && list["nodes"].as_array()?.len() == count).then_some(())
    });
    assert!(found.await.is_some(), "{gateway}: {list:#}");
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_are_lost_until_they_are_back_on_a_restarted_broker() {
    let (mut fabric, user) = fabric(5, "").await;
    until_listed(&fabric, "us-1", 5).await;
    // A gateway judges no loss in its first seconds, so this test first waits for one.
    fabric.lab.region_mut("us").unwrap().nodes_mut()[0].process_mut().kill();
    until(&user, ONLY_EU, 2, LOSS).await;
    fabric.lab.region_mut("us").unwrap().nodes_mut()[0].process_mut().start().unwrap();
    user.until_good().await;

    let us = fabric.lab.region_mut("us").unwrap();
    us.nodes()[0].process().pause();
    us.broker_mut().servers_mut()[0].process_mut().kill();
    us.broker_mut().servers_mut()[0].start().await.unwrap();
    fabric.whole().await;

    let first = user.run(ONLY_EU).await;
    assert_eq!(first.code, Some(2), "{first:#?}");
    until(&user, ONLY_EU, 2, LOSS).await;
    fabric.lab.region("us").unwrap().nodes()[0].process().resume();
    until(&user, "ping", 0, "").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_that_stop_for_the_night_are_not_expected() {
    for settings in ["", NO_MONITORS] {
        let (mut fabric, user) = fabric(5, settings).await;

        let nodes = fabric.lab.region_mut("us").unwrap().nodes_mut()[0].process_mut();
        nodes.terminate();
        assert!(nodes.end(PATIENCE).await.is_some());

        let ping = user.run("ping").await;
        assert_eq!(ping.code, Some(0), "{settings}: {ping:#?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn silent_region_without_a_list_is_missing_until_its_nodes_are_forgotten() {
    let (mut fabric, user) = fabric(1, NO_MONITORS).await;
    fabric.lab.region_mut("us").unwrap().nodes_mut()[0].process_mut().kill();
    until(&user, "ping", 2, "region us").await;

    let (code, output) = at(&fabric, "us-1", FORGET).await;

    assert!(code == Some(0) && output.contains("expects none"), "{output}");
    until(&user, "ping", 0, "").await;
    fabric.restart("us-1").await;
    until(&user, "ping", 0, "").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn start_of_a_node_makes_no_empty_collective_missing() {
    for monitors in ["", NO_MONITORS] {
        let settings = format!("export.collectives = ['mcollective', 'staging']\n{monitors}");
        let (fabric, user) = fabric(1, &settings).await;
        let file = user.home().join(".choriarc");
        let config = fs::read_to_string(&file).unwrap();
        fs::write(file, config.replace("collectives = mcollective", "collectives = staging"))
            .unwrap();

        let mut node = Peer::connect(&fabric.lab, "us").await;
        node.subscribe("mcollective.node.new.us.example.net").await;
        let event = r#"{"data":{"identity":"new.us.example.net"}}"#;
        node.publish(antiphon_core::STARTUP_SUBJECT, event.into()).await;
        node.barrier().await;

        let search = user.run("find").await;
        assert_eq!(search.code, Some(3), "no node is found, and no region is missing: {search:#?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn autoscaled_region_switches_losses_off() {
    let (fabric, user) = fabric(1, "").await;
    let mut scaled = start_nodes(&fabric, 0, 12);
    until_listed(&fabric, "us-1", 13).await;

    scaled.kill().await.unwrap();
    until(&user, "ping", 2, "--allow-missing-regions us").await;
    until(&user, "ping --allow-missing-regions us", 0, "").await;

    set(&fabric, "us-1", "nodes.may_lose", "100%");
    assert_eq!(at(&fabric, "us-1", "gateway reload").await.0, Some(0));
    until(&user, "ping", 0, "").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn gateways_that_read_only_their_own_servers_keep_one_list() {
    const GATEWAYS: [&str; 3] = ["us-1", "us-2", "us-3"];
    let mut fabric = Fabric::up(|options| {
        options.regions = 2;
        options.gateways = 3;
        options.brokers = 3;
        options.nodes = 1;
        options.gateway_settings = toml::from_str("nodes.may_lose = '25%'").unwrap();
    })
    .await;
    let user = User::of(&fabric);
    for (index, gateway) in GATEWAYS.into_iter().enumerate() {
        let server = &fabric.lab.region("us").unwrap().broker().servers()[index];
        set(&fabric, gateway, "broker.servers", vec![server.url()]);
        set(&fabric, gateway, "broker.monitors", vec![server.monitor()]);
        fabric.restart(gateway).await;
    }
    let mut nodes = [0, 1, 2].map(|server| start_nodes(&fabric, server, 4));
    for gateway in GATEWAYS {
        until_listed(&fabric, gateway, 13).await;
    }
    let (_, check) = at(&fabric, "us-1", "check").await;
    assert!(check.contains("checks:") && !check.contains("load balancer"), "{check}");

    stop(&mut fabric, "us-3").await;
    let unread = wait::until(PATIENCE, async || {
        at(&fabric, "us-1", "nodes").await.1.contains("no running gateway").then_some(())
    });
    assert!(unread.await.is_some());
    until(&user, "ping", 0, "").await;

    // Unlike Choria's broker, nats-server has announced the other servers to these nodes.
    nodes[2].kill().await.unwrap();
    fabric.lab.region_mut("us").unwrap().broker_mut().servers_mut()[2].process_mut().kill();
    until(&user, "ping", 2, LOSS).await;

    let (_, output) = at(&fabric, "us-2", FORGET).await;
    assert!(output.contains("us no longer expects"), "{output}");
    until(&user, "ping", 0, "").await;
    until_listed(&fabric, "us-1", 9).await;
}
