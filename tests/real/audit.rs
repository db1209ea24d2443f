//! Tests of the audit log with real brokers, nodes and clients.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::PathBuf,
    process::Output,
    time::Duration,
};

use antiphon_lab::wait;
use antiphon_tests::{Fabric, document, run};
use serde_json::Value;

const PATIENCE: Duration = Duration::from_secs(60);

/// Starts two regions whose gateways and nodes keep audit logs. Returns the logs of the nodes too.
async fn audited() -> (Fabric, Vec<PathBuf>) {
    let mut fabric = Fabric::up(|options| {
        options.regions = 2;
        options.gateway_settings =
            toml::from_str("[audit]\nfile = 'audit-{gateway}.jsonl'").expect("valid TOML");
    })
    .await;
    let mut logs = Vec::new();
    for region in ["eu", "us"] {
        let folder = fabric.lab.dir().join(region).join("nodes");
        for entry in fs::read_dir(folder).expect("a folder") {
            let config = entry.expect("an entry").path();
            if config.extension().is_some_and(|ending| ending == "toml") {
                let log = config.with_extension("audit");
                let text = fs::read_to_string(&config).expect("the configuration of a node");
                let text = format!("audit_file = '{}'\n{text}", log.display());
                fs::write(&config, text).expect("the folder is ours");
                logs.push(log);
            }
        }
        for nodes in fabric.lab.region_mut(region).expect("a region").nodes_mut() {
            nodes.process_mut().kill();
            nodes.process_mut().start().expect("the nodes start");
        }
    }
    answered(&fabric).await;
    (fabric, logs)
}

/// Waits until all nodes answer a ping from `eu`.
async fn answered(fabric: &Fabric) {
    let all = fabric.identities().len();
    let complete = async || (fabric.ping("eu").await.len() == all).then_some(());
    assert!(wait::until(PATIENCE, complete).await.is_some(), "not all nodes answer");
}

async fn audit(fabric: &Fabric, options: &[&str]) -> Output {
    let dir = fabric.lab.dir().display().to_string();
    let fixed = ["audit", "--lab", &dir, "--limit", "1000", "-o", "json"];
    run(&[&fixed, options].concat()).await
}

/// Returns the events that `antiphon audit` shows.
async fn events(fabric: &Fabric, options: &[&str]) -> Vec<Value> {
    document(&audit(fabric, options).await)["events"].as_array().expect("a list").clone()
}

/// Returns how often each request to the agent `rpcutil` appears.
async fn requests(fabric: &Fabric, options: &[&str]) -> BTreeMap<String, usize> {
    let mut found = BTreeMap::new();
    for event in events(fabric, &[&["--agent", "rpcutil"], options].concat()).await {
        if let Some(id) = event["request_id"].as_str() {
            *found.entry(id.to_owned()).or_default() += 1;
        }
    }
    found
}

/// Returns the ids of all requests in the audit logs of nodes.
fn executed(logs: &[PathBuf]) -> BTreeSet<String> {
    let text: String = logs.iter().filter_map(|log| fs::read_to_string(log).ok()).collect();
    let id = |line: &str| {
        let line: Value = serde_json::from_str(line).expect("a line of a node's audit log");
        line["request_id"].as_str().expect("an id").to_owned()
    };
    text.lines().map(id).collect()
}

/// Waits until the logs of the gateways contain these requests.
async fn logged(fabric: &Fabric, options: &[&str], expected: &BTreeSet<String>) {
    let mut last = BTreeMap::new();
    let complete = wait::until(PATIENCE, async || {
        last = requests(fabric, options).await;
        expected.iter().all(|id| last.contains_key(id)).then_some(())
    });
    assert!(complete.await.is_some(), "nodes: {expected:?}, gateways: {last:?}");
}

mod smoke {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn every_request_that_nodes_executed_is_in_the_audit_log_once() {
        let (mut fabric, logs) = audited().await;
        let named =
            ["-I", "n1.us.example.net", "-I", "n2.us.example.net", "-I", "n1.eu.example.net"];
        let dir = fabric.lab.dir().display().to_string();
        let ask = async |nodes: &[&str]| {
            let asked = run(&[&["req", "rpcutil", "ping", "--lab", &dir], nodes].concat()).await;
            assert!(asked.status.success(), "{asked:?}");
        };
        for nodes in [&[][..], &named[..2], &named, &[], &named] {
            ask(nodes).await;
        }
        let before = executed(&logs);
        assert_eq!(before.len(), 5, "{before:?}");
        logged(&fabric, &[], &before).await;

        // One of two gateways is killed. The other one writes the log.
        fabric.lab.gateway_mut("eu-1").expect("a gateway").process_mut().kill();
        answered(&fabric).await;
        for nodes in [&[][..], &named, &[]] {
            ask(nodes).await;
        }
        let all = executed(&logs);
        let after: BTreeSet<String> = all.difference(&before).cloned().collect();
        assert_eq!(after.len(), 3, "{after:?}");
        logged(&fabric, &["--gateway", "eu-2"], &after).await;

        // For a while, the region has no gateway.
        fabric.lab.gateway_mut("eu-2").expect("a gateway").process_mut().kill();
        for name in ["eu-1", "eu-2"] {
            fabric.lab.gateway_mut(name).expect("a gateway").start().await.expect("it starts");
        }
        fabric.whole().await;
        logged(&fabric, &[], &all).await;
        let found = requests(&fabric, &[]).await;
        assert!(found.len() == all.len() && found.values().all(|count| *count == 1), "{found:?}");
        let events = events(&fabric, &[]).await;
        let count =
            |key: &str, value: Value| events.iter().filter(|event| event[key] == value).count();
        assert_eq!((count("unexpected", true.into()), count("event", "gap".into())), (2, 1));
        let refused = audit(&fabric, &["--region", "us"]).await;
        let reason = String::from_utf8_lossy(&refused.stderr);
        assert!(reason.contains("no gateway gave access to its audit log"), "{refused:?}");
        assert!(refused.status.code() == Some(2) && refused.stdout.is_empty(), "{refused:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_search_shows_whole_requests_and_names_a_gateway_that_stopped() {
    let mut fabric = Fabric::up(|options| {
        options.regions = 2;
        options.gateway_settings =
            toml::from_str("[audit]\nfile = 'audit-{gateway}.jsonl'").expect("valid TOML");
    })
    .await;
    let dir = fabric.lab.dir().display().to_string();
    let list = format!("{dir}/nodes.txt");
    let names: String = (0..500).map(|number| format!("web-{number}.example.net\n")).collect();
    fs::write(&list, names).expect("the folder is ours");
    let batches = ["--batch", "250", "--batch-sleep", "0", "--timeout", "1"];
    run(&[&["req", "rpcutil", "ping", "--lab", &dir, "--nodes", &list], &batches[..]].concat())
        .await;
    let search = async |options: &[&str]| {
        let fixed = ["audit", "--lab", &dir, "--agent", "rpcutil", "--limit", "1", "-o", "json"];
        let output = run(&[&fixed, options].concat()).await;
        (output.status.code(), document(&output))
    };

    // Both gateways of a region have a part of both batches. Those of us hear each other's.
    for (gateway, event) in [("eu-1", "request"), ("us-1", "received")] {
        let mut last = (None, Value::Null);
        let whole = wait::until(PATIENCE, async || {
            last = search(&["--gateway", gateway, "--node", "web-317"]).await;
            let events = last.1["events"].as_array()?;
            let is_whole = events.len() == 1 && events[0]["node_count"] == 500;
            (is_whole && events[0]["event"] == event && last.0 == Some(0)).then_some(())
        });
        assert!(whole.await.is_some(), "{gateway}: {last:?}");
    }
    let (_, other) = search(&["--gateway", "eu-1", "--node", "web-500"]).await;
    assert_eq!(other["events"], Value::Array(Vec::new()));

    let stopped = fabric.lab.gateway_mut("eu-2").expect("a gateway").process_mut();
    stopped.terminate();
    stopped.end(PATIENCE).await;
    let (code, partial) = search(&["--gateway", "eu-1"]).await;
    let silent = partial["silent"].as_array().expect("a list");
    assert!(silent.iter().any(|silent| silent["gateway"] == "eu-2"), "{partial}");
    assert_eq!(code, Some(2));
}
