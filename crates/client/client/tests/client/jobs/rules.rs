//! The exit code of a change that has missed a node, and the failures that stop its batches.

use antiphon_reach::Absence;
use serde_json::{Value, json};

use super::{Site, Switch, Us, assert_ends};
use crate::support::{Ended, Script, good, ok};

const NODES: [&str; 8] = ["n1", "n2", "n3", "n4", "n5", "n6", "n7", "n8"];
const APT_FAILURE: &str = "Could not update: Execution of '/usr/bin/apt-get install shop' returned 100: \
    Reading package lists...\nBuilding dependency tree...\nE: Unable to locate package shop";

fn refusal(body: &Value, message: &str) -> Vec<String> {
    if body == "ping" {
        return good("", body);
    }
    vec![json!({"statuscode": 1, "statusmsg": message, "data": {}}).to_string()]
}

fn broken_apt(_: &str, body: &Value) -> Vec<String> {
    refusal(body, APT_FAILURE)
}

fn without_package(_: &str, body: &Value) -> Vec<String> {
    refusal(body, "Could not update: Package is not present on the system")
}

fn undying_service(_: &str, body: &Value) -> Vec<String> {
    vec![ok(body, json!({"status": "running"}))]
}

fn failing_script(_: &str, body: &Value) -> Vec<String> {
    vec![ok(body, json!({"success": true, "exitcode": 3, "stdout": "ready", "stderr": ""}))]
}

async fn site_of(script: Script) -> Site {
    let (site, _) = Site::with_us(Us::Disconnected(0), &[]).await;
    site.start(&NODES.map(|node| (node, script))).await;
    site.lists.set(&NODES, Absence::Silent);
    site
}

/// Returns a site in which `web2` is stopped, in a region whose other node matches no name.
async fn without_web2() -> (Site, Switch) {
    let (site, us) = Site::listed(&["web1", "other.far.us"]).await;
    site.lists.set(&["web2.far.us"], Absence::Stopped);
    (site, us)
}

fn replies(ended: &Ended) -> usize {
    ended.json()["replies"].as_array().unwrap().len()
}

#[tokio::test(start_paused = true)]
async fn change_exits_with_1_only_if_it_has_certainly_missed_a_node() {
    let (site, _us) = without_web2().await;
    for (options, code) in [
        ("disable", 1),
        ("disable -I /^web/", 1),
        ("disable -I /^web1/", 0),
        ("disable -I /^web/ -C web", 0),
        ("disable -I /^web/ --limit 1", 0),
        ("status -I /^web/", 0),
    ] {
        let ended = site.run(&format!("req puppet {options}"), &[]).await;
        assert_eq!(ended.code(), code, "{options}: {ended:#?}");
        assert!(code == 0 || ended.err.contains("web2"), "{options}: {ended:#?}");
    }
    let unrelated = site.run_on_screen("req puppet disable --np -I /^web1/", 24).await;
    assert!(!unrelated.err.contains("Missed"), "{unrelated:#?}");
}

#[tokio::test(start_paused = true)]
async fn miss_of_a_pattern_is_only_possible_if_its_region_withholds_names() {
    let (site, _us) = without_web2().await;
    site.lists.refuse_names("us");

    let ended = site.run_on_screen("req puppet disable --np -I /^web/", 24).await;

    assert_ends(&ended, 0, "Missed 1 node that may not match the filter\n");
    assert_eq!(site.run("req puppet disable", &[]).await.code(), 1);
}

#[tokio::test(start_paused = true)]
async fn change_names_a_connected_node_that_hangs() {
    let (site, _us) = Site::listed(&["a"]).await;
    site.lists.set(&["hanging"], Absence::Silent);
    assert_ends(&site.run("req puppet disable", &[]).await, 1, "hanging");
}

#[tokio::test(start_paused = true)]
async fn site_that_is_away_counts_only_for_a_change_of_all_nodes() {
    let (site, us) = Site::listed(&["web1"]).await;
    us.set(Us::Away);
    for (options, code) in [
        ("disable", 1),
        ("disable -I /^web/", 0),
        ("disable --allow-missing-regions us", 0),
        ("status", 0),
    ] {
        let ended = site.run(&format!("req puppet {options}"), &[]).await;
        assert_eq!(ended.code(), code, "{options}: {ended:#?}");
    }
}

#[tokio::test(start_paused = true)]
async fn offline_nodes_take_two_rows_after_a_query_and_are_named_before_batches() {
    let (site, _us) = without_web2().await;
    let offline: Vec<_> = (0..90).map(|it| format!("{it}-db.example.net")).collect();
    site.lists.set(&Vec::from_iter(offline.iter().map(String::as_str)), Absence::Stopped);

    let query = site.run_on_screen("req puppet status --np", 24).await;
    let batched = site.run_on_screen("req puppet disable --np --batch 1 -I /^web/", 24).await;

    let closing = &query.err[query.err.find("Missed 91 nodes").expect(&query.err)..];
    assert!(closing.lines().map(|line| line.len().div_ceil(80)).sum::<usize>() <= 2, "{closing}");
    assert_eq!(batched.err.matches("web2").count(), 2, "{batched:#?}");
}

#[tokio::test(start_paused = true)]
async fn batches_stop_for_packages_and_for_a_service_that_still_runs() {
    for (script, action, asked) in [
        (broken_apt as Script, "package update package=shop", 3),
        (broken_apt, "package install package=shop", 3),
        (without_package, "package update package=shop", 8),
        (without_package, "package uninstall package=shop", 8),
        (undying_service, "service stop service=shop", 3),
        (broken_apt, "puppet disable", 8),
    ] {
        let ended = site_of(script).await.run(&format!("req {action} --batch 1 -j"), &[]).await;
        assert_eq!((ended.code(), replies(&ended)), (2, asked), "{action}: {ended:#?}");
    }
}

#[tokio::test(start_paused = true)]
async fn retry_is_not_advised_for_nodes_that_lack_the_package() {
    let site = site_of(without_package).await;
    let ended = site.run("req package update package=shop --job x", &[]).await;
    assert!(ended.err.contains("dismiss x --failed") && !ended.err.contains("retry"), "{ended:#?}");
}

#[tokio::test(start_paused = true)]
async fn job_of_an_earlier_release_does_not_stop_for_packages() {
    let site = site_of(broken_apt).await;
    let line = "req package update package=shop --batch 1 --job old -j";
    site.run(&format!("{line} --limit 1"), &[]).await;
    site.edit("old", |text| text.replace(r#""revision":"0.12.0""#, r#""revision":"0.11.0""#));

    assert_eq!(replies(&site.run(line, &[]).await), 7);
}

#[tokio::test(start_paused = true)]
async fn failed_package_change_shows_the_error_and_not_the_progress() {
    let site = site_of(broken_apt).await;
    for options in ["", "--group", "-I n1", "--job x"] {
        let line = format!("req package update package=shop --np {options}");
        let ended = site.run_on_screen(&line, 24).await;
        let screen = ended.out + &ended.err;
        assert!(screen.contains("Unable to locate") && !screen.contains("Reading"), "{screen}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_condition_on_the_exit_code_replaces_its_rule() {
    let site = site_of(failing_script).await;
    for (condition, code) in [("stdout=ready", 2), ("exitcode=3", 0)] {
        let step = format!(
            "{{name: look, on: fleet, action: shell.run, inputs: {{command: x}}, expect: [{condition}]}}"
        );
        let ended = site.run(&site.playbook("{}", &step), &[]).await;
        assert_eq!(ended.code(), code, "{condition}: {ended:#?}");
    }
}
