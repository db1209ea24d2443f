//! A user without admin rights learns which nodes a command has missed.

use std::fs;

use antiphon_lab::wait;
use antiphon_tests::run;
use futures_util::future::join_all;
use serde_json::{Value, json};

use super::{DOWN, Fleet, INSTALL, NOT_CONNECTED, PATIENCE, section, times_run};

const DB_IN_EU: &str = "n1.eu.example.net";

/// Returns the commands that ask all nodes with a fact, and print a document.
fn actions(fleet: &Fleet, fact: &str) -> [String; 3] {
    let playbook = fleet.playbook("install", &format!("{{facts: ['{fact}']}}"), "eu", INSTALL);
    [format!("req puppet disable -F {fact}"), format!("{} -F {fact}", fleet.task()), playbook]
        .map(|line| line + " -o json")
}

async fn document(fleet: &Fleet, line: &str, code: i32) -> Value {
    serde_json::from_str(&fleet.expect(line, code).await.out).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn filtered_commands_name_stopped_and_crashed_nodes() {
    let mut fleet = Fleet::with_two_down(2).await;
    let lines = actions(&fleet, "role!=web");
    let plan = lines[2].replace(" run ", " plan ");
    let ordinary = fleet.expect("req puppet status -F role!=web -j", 0).await;
    assert!(ordinary.err.is_empty() && ordinary.out.contains(DOWN[0]), "{ordinary:#?}");
    fleet.expect("find --strict -I /^n1/", 0).await;

    fleet.nodes.get_mut(DB_IN_EU).unwrap().kill();
    let check = async |line: &String| {
        let missed = &document(&fleet, &format!("{line} --strict"), 1).await["missed_nodes"];
        assert_eq!(missed["us"]["stopped"], json!(DOWN), "{line}");
        assert!(missed["eu"].to_string().contains(DB_IN_EU), "{line}: {missed}");
    };
    join_all(lines.iter().chain([&plan]).map(check)).await;

    fleet.nodes.get_mut(DB_IN_EU).unwrap().start().unwrap();
    fleet.start_the_two().await;
    assert_eq!(fleet.expect("find --strict -F role=web", 0).await.err, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn region_that_keeps_its_names_gives_numbers() {
    let mut fleet = Fleet::with_two_down(2).await;
    assert!(fleet.expect("ping --strict", 1).await.err.contains(NOT_CONNECTED));

    let private: toml::Table = "answer.nodes = 'own'".parse().unwrap();
    fleet.reconfigure("us-1", |config| section(config, "admin").extend(private)).await;
    fleet.until_found(4, "Missed in us: 2 nodes (not connected)\n").await;
    let line = "req puppet disable --job freeze -j";
    let waiting = document(&fleet, line, 1).await;
    assert_eq!(waiting["job"]["regions"], json!([{"region": "us", "unnamed": 2}]));
    assert!(!waiting.to_string().contains(DOWN[0]), "{waiting}");

    fleet.start_the_two().await;
    fleet.expect(line, 0).await;
    fleet.assert_each_ran_once("disable");
}

#[tokio::test(flavor = "multi_thread")]
async fn job_waits_for_a_local_node_while_the_gateway_observes() {
    let mut fleet = Fleet::up(2).await;
    fleet.reconfigure("eu-1", |config| drop(config.insert("observe".into(), true.into()))).await;
    fleet.nodes.get_mut(DB_IN_EU).unwrap().kill();
    let is_missed = async || {
        let missed = format!("Missed in eu: {DB_IN_EU} (not connected)");
        fleet.user.run("find --strict").await.err.contains(&missed).then_some(())
    };
    wait::until(PATIENCE, is_missed).await.expect("the gateway reports its own node");
    assert_eq!(fleet.expect("find", 0).await.err, "");
    let line = "req puppet disable --job freeze";
    assert!(fleet.expect(line, 1).await.err.contains(DB_IN_EU));

    fleet.nodes.get_mut(DB_IN_EU).unwrap().start().unwrap();
    fleet.until_found(3, "").await;

    fleet.expect(line, 0).await;
    for node in fleet.fabric.nodes_of("eu") {
        assert_eq!(times_run(fleet.fabric.folder(), &node, "disable"), 1, "{node}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn silent_region_without_monitors_is_missing() {
    let mut fleet = Fleet::up(2).await;
    fleet.reconfigure("us-1", |config| drop(section(config, "broker").remove("monitors"))).await;
    fleet.until_found(6, "").await;
    assert!(fleet.expect("find --strict", 1).await.err.contains("no list of all nodes in us"));
    fleet.expect("find -A unknown", 3).await;

    for node in fleet.fabric.nodes_of("us") {
        fleet.nodes.get_mut(&node).unwrap().kill();
    }

    let ended = fleet.user.run("req puppet disable").await;
    assert!(ended.fails_with("us was not reached: none of its nodes answered"), "{ended:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn own_export_rule_leaves_out_the_nodes_of_a_region() {
    let fleet = Fleet::up(2).await;
    let file = fleet.fabric.folder().join("policy.toml");
    let rule = "[[export]]\nname = 'hands-off'\nto = ['us']\neffect = 'deny'\n\
                agents = ['puppet', 'package', 'bolt_tasks']\n";
    fs::write(&file, rule).unwrap();
    let admin = fleet.fabric.lab.gateway("eu-1").unwrap().admin();
    let applied = run(&["policy", "apply", file.to_str().unwrap(), "--admin", &admin]).await;
    assert!(applied.status.success(), "{applied:?}");

    for line in actions(&fleet, "role=db") {
        assert_eq!(document(&fleet, &line, 0).await["excluded_regions"], json!(["us"]), "{line}");
    }

    for action in ["disable", "run_no_wait", "install"] {
        assert_eq!(times_run(fleet.fabric.folder(), DB_IN_EU, action), 1, "{action}");
    }
    assert_eq!(fleet.expect("find", 0).await.out.lines().count(), 6);
}

#[tokio::test(flavor = "multi_thread")]
async fn playbook_job_waits_while_all_its_nodes_are_down() {
    let mut fleet = Fleet::with_two_down(2).await;
    let set = format!("{{identities: ['/^{}/']}}", DOWN[0]);
    let line = fleet.playbook("install", &set, "us", INSTALL) + " --job install";
    assert!(fleet.expect(&line, 1).await.err.contains("found 0 nodes, but at_least is 1"));

    fleet.start_the_two().await;
    fleet.expect(&line, 0).await;

    assert_eq!(times_run(fleet.fabric.folder(), DOWN[0], "install"), 1);
}
