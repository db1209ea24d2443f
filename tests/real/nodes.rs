//! Test of `antiphon nodes`: which nodes are missing, and that gateways remember it.

use std::{collections::BTreeMap, time::Duration};

use antiphon_lab::wait;
use antiphon_tests::{Fabric, Peer, assert_no_crash, program, run};
use serde_json::{Value, json};
use tokio::process::{Child, Command};

const PATIENCE: Duration = Duration::from_secs(120);

/// Returns the state of each node that `antiphon nodes` lists. Waits until it is as expected.
async fn until(fabric: &Fabric, options: &[&str], expected: &[(&str, &str)]) {
    let expected: BTreeMap<String, String> =
        expected.iter().map(|(node, state)| ((*node).to_owned(), (*state).to_owned())).collect();
    let mut last = Value::Null;
    let found = wait::until(PATIENCE, async || {
        last = nodes(fabric, options).await;
        let text = |node: &Value, key: &str| node[key].as_str().unwrap_or_default().to_owned();
        let nodes = last["nodes"].as_array()?.iter();
        let states: BTreeMap<_, _> =
            nodes.map(|node| (text(node, "node"), text(node, "state"))).collect();
        (states == expected).then_some(())
    });
    let found = found.await;
    assert!(found.is_some(), "expected {expected:?}, found {last:#}");
}

async fn nodes(fabric: &Fabric, options: &[&str]) -> Value {
    let dir = fabric.lab.dir().display().to_string();
    let output = run(&[&["nodes", "--lab", &dir, "-o", "json"], options].concat()).await;
    serde_json::from_slice(&output.stdout).unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_nodes_are_named_and_remembered_while_all_gateways_restart() {
    let mut fabric = Fabric::up(|options| {
        options.regions = 2;
        options.nodes = 1;
        options.gateway_settings = toml::from_str("[hints]\npoll = '1s'").unwrap();
    })
    .await;
    let (silent, leaving) = ("silent.us.example.net", "leaving.eu.example.net");
    let mut peers = Vec::new();
    for (region, node) in [("us", silent), ("eu", leaving)] {
        // It subscribes like a node, but never answers.
        let mut peer = Peer::connect(&fabric.lab, region).await;
        peer.subscribe(&format!("mcollective.node.{node}")).await;
        peers.push(peer);
    }
    let (eu, us) = ("n1.eu.example.net", "n1.us.example.net");
    let all = [(eu, "connected"), (us, "connected"), (silent, "connected"), (leaving, "connected")];
    until(&fabric, &[], &all).await;
    drop(peers.pop());
    until(&fabric, &["--missing"], &[(silent, "silent"), (leaving, "left")]).await;
    let dir = fabric.lab.dir().display().to_string();
    let ping = run(&["ping", "--lab", &dir, "--timeout", "5"]).await;
    let said = String::from_utf8_lossy(&ping.stderr);
    let expected =
        format!("Missed in eu: {leaving} (not connected)\nMissed in us: {silent} (silent)\n");
    assert!(said.contains(&expected), "{said}");
    // The node of region eu hangs. Its broker notices that it no longer answers.
    fabric.lab.region("eu").unwrap().nodes()[0].process().pause();
    let missing = [(leaving, "left"), (eu, "silent")];
    let options = ["--missing", "--no-ping", "--region", "eu"];
    until(&fabric, &options, &missing).await;
    // The other gateway of the region has copied the list.
    let second = fabric.lab.region("eu").unwrap().gateways()[1].name().to_owned();
    until(&fabric, &[&options[..], &["--gateway", &second]].concat(), &missing).await;

    let gateways = || ["eu-1", "eu-2"].into_iter();
    for name in gateways() {
        let process = fabric.lab.gateway_mut(name).unwrap().process_mut();
        process.terminate();
        assert!(process.end(PATIENCE).await.is_some_and(|status| status.success()), "{name}");
    }
    for name in gateways() {
        fabric.lab.gateway_mut(name).unwrap().start().await.unwrap();
    }
    fabric.whole().await;
    until(&fabric, &options, &missing).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_node_is_remembered_while_gateways_without_files_are_replaced_in_turn() {
    let mut fabric = Fabric::up(|options| {
        options.regions = 2;
        options.nodes = 1;
        options.gateway_settings = toml::from_str("[hints]\npoll = '1s'").unwrap();
    })
    .await;
    let (off, options) = ("n1.eu.example.net", ["--region", "eu"]);
    until(&fabric, &options, &[(off, "connected")]).await;
    fabric.lab.region("eu").unwrap().nodes()[0].process().terminate();
    until(&fabric, &options, &[(off, "left")]).await;

    for name in ["eu-2", "eu-1", "eu-2", "eu-1"] {
        let file = fabric.lab.dir().join(format!("eu/{name}.nodes"));
        let gateway = fabric.lab.gateway_mut(name).unwrap();
        gateway.process().terminate();
        assert!(gateway.process_mut().end(PATIENCE).await.is_some(), "{name} does not stop");
        std::fs::remove_file(file).unwrap();
        gateway.start().await.unwrap();
        gateway.ready().await.unwrap();
    }

    fabric.whole().await;
    until(&fabric, &options, &[(off, "left")]).await;
}

/// Starts another machine in region `eu`, with the settings of the node there and this name.
fn start_machine(fabric: &Fabric, file: &str, name: &str) -> Child {
    let folder = fabric.lab.dir().join("eu/nodes");
    let mut files = std::fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path());
    let config = files.find(|path| path.extension().is_some_and(|end| end == "toml")).unwrap();
    let mut config: toml::Table = std::fs::read_to_string(config).unwrap().parse().unwrap();
    config.insert("identity".to_owned(), name.into());
    config.remove("status_file");
    let path = fabric.folder().join(file);
    std::fs::write(&path, config.to_string()).unwrap();
    let mut command = Command::new(program());
    command.args(["node", "run", "--config"]).arg(path).stderr(std::process::Stdio::null());
    command.kill_on_drop(true).spawn().unwrap()
}

/// Runs a playbook that pings a set of nodes. Returns its exit code, its report and its messages.
async fn playbook(fabric: &Fabric, set: &str) -> (Option<i32>, Value, String) {
    let file = fabric.folder().join("ping.yaml");
    let steps = "steps: [{name: ping, on: some, action: rpcutil.ping}]";
    std::fs::write(&file, format!("playbook: 1\nname: ping\nnodes: {{some: {set}}}\n{steps}\n"))
        .unwrap();
    let mut command = Command::new(program());
    command.args(["playbook", "run", "-o", "json", "--lab"]).arg(fabric.lab.dir()).arg(file);
    command.env("XDG_STATE_HOME", fabric.folder()).kill_on_drop(true);
    let output = tokio::time::timeout(PATIENCE, command.output()).await.unwrap().unwrap();
    assert_no_crash(&output);
    let report = serde_json::from_slice(&output.stdout).unwrap_or_default();
    (output.status.code(), report, String::from_utf8_lossy(&output.stderr).into_owned())
}

/// The brokers are not polled during this test, so only the nodes' events can change the list.
#[tokio::test(flavor = "multi_thread")]
async fn nodes_that_stop_move_or_share_a_name_show_without_a_poll() {
    let mut fabric = Fabric::up(|options| {
        (options.regions, options.gateways, options.nodes) = (2, 1, 1);
        options.gateway_settings = toml::from_str("[hints]\npoll = '1h'").unwrap();
    })
    .await;
    let (eu, us) = ("n1.eu.example.net", "n1.us.example.net");
    until(&fabric, &[], &[(eu, "connected"), (us, "connected")]).await;

    fabric.lab.region_mut("us").unwrap().nodes_mut()[0].process_mut().terminate();
    until(&fabric, &["--missing", "--no-ping"], &[(us, "left")]).await;
    let (code, report, said) = playbook(&fabric, &format!("{{identities: [{eu}, {us}]}}")).await;
    assert_eq!((code, &report["skipped"]), (Some(2), &json!([us])), "{said}");

    let _moved = start_machine(&fabric, "moved.toml", us);
    until(&fabric, &["--region", "eu"], &[(eu, "connected"), (us, "connected")]).await;
    until(&fabric, &["--missing", "--no-ping"], &[]).await;
    until(&fabric, &["--region", "us"], &[]).await;

    let _twin = start_machine(&fabric, "twin.toml", eu);
    let dir = fabric.lab.dir().display().to_string();
    let warned = wait::until(PATIENCE, async || {
        let status = run(&["status", "--lab", &dir, "--gateway", "eu-1"]).await;
        String::from_utf8_lossy(&status.stdout).contains("have one name").then_some(())
    });
    assert!(warned.await.is_some());
    let listed = nodes(&fabric, &[]).await;
    let duplicates = listed["nodes"].as_array().unwrap().iter().map(|node| &node["duplicate"]);
    assert_eq!(duplicates.collect::<Vec<_>>(), [true, false], "{listed:#}");
    let (code, report, said) = playbook(&fabric, &format!("{{identities: [{eu}]}}")).await;
    assert!(said.contains(&format!("more than one machine answers as {eu},")), "{said}");
    assert!(code != Some(0) && report.is_null(), "{report}");
    for gateway in fabric.gateways() {
        let log = std::fs::read_to_string(gateway.process().log()).unwrap();
        assert!(!log.contains("IdentityInTwoRegions"), "{log}");
    }
}
