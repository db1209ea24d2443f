//! Regions of separate teams, with real brokers and gateways.

use std::{fs, time::Duration};

use antiphon_lab::wait;
use antiphon_tests::{Fabric, run};
use serde_json::Value;

const PATIENCE: Duration = Duration::from_secs(60);
const SETTINGS: &str = "separate_teams = true\n[audit]\nfile = 'audit-{gateway}.jsonl'";

/// Runs a command. Returns its exit code, its output and its messages.
async fn antiphon(line: &str) -> (i32, String, String) {
    let output = run(&line.split(' ').collect::<Vec<_>>()).await;
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}

/// Runs a command at one gateway.
async fn at(fabric: &Fabric, gateway: &str, line: &str) -> (i32, String, String) {
    antiphon(&format!("{line} --admin {}", fabric.lab.gateway(gateway).unwrap().admin())).await
}

/// Repeats a command at a gateway until its output contains `mark`.
async fn until(fabric: &Fabric, gateway: &str, line: &str, mark: &str) {
    let shown = async || at(fabric, gateway, line).await.1.contains(mark).then_some(());
    let is_shown = wait::until(PATIENCE, shown).await.is_some();
    assert!(is_shown, "{line}: {:?}", at(fabric, gateway, line).await);
}

/// Writes a policy, and returns its file.
fn policy(fabric: &Fabric, text: &str) -> String {
    let file = fabric.folder().join("policy.toml");
    fs::write(&file, text).unwrap();
    file.display().to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_region_of_another_team_cannot_stop_or_read_the_others_and_can_be_shut_out() {
    let fabric = Fabric::up(|options| {
        (options.gateways, options.nodes) = (1, 1);
        options.gateway_settings = toml::from_str(SETTINGS).unwrap();
    })
    .await;
    assert_eq!(fabric.ping("eu").await.len(), 3);
    brokers_of_other_regions_are_checked(&fabric).await;
    halts_stay_with_their_region(&fabric).await;
    requests_and_nodes_are_hidden(&fabric).await;
    a_shut_out_region_is_not_missing(&fabric).await;
}

async fn brokers_of_other_regions_are_checked(fabric: &Fabric) {
    let is_good = async || {
        let (_, out, _) = at(fabric, "eu-1", "check --no-ping -o json").await;
        let document: Value = serde_json::from_str(&out).ok()?;
        let checks = document["checks"].as_array()?.iter();
        let codes = ["BROK-011", "BROK-012", "BROK-017"];
        let checks = checks.filter(|check| codes.iter().any(|code| check["code"] == *code));
        (checks.filter(|check| check["state"] == "good").count() == codes.len()).then_some(())
    };
    let is_good = wait::until(PATIENCE, is_good).await.is_some();
    assert!(is_good, "{}", at(fabric, "eu-1", "check --no-ping").await.1);
}

async fn halts_stay_with_their_region(fabric: &Fabric) {
    assert_eq!(at(fabric, "ap-1", "halt --collective mcollective").await.0, 0);
    until(fabric, "eu-1", "halt list", "mcollective").await;
    let lab = fabric.lab.dir().display();
    let request = format!("req rpcutil ping -I n1.us.example.net --region eu --lab {lab}");
    assert_eq!(antiphon(&request).await.0, 0);
    let file = policy(fabric, "[default]\n");
    let explain = format!("explain mcollective.broadcast.agent.x --what-if policy:{file} -o json");
    let explained: Value = serde_json::from_str(&at(fabric, "eu-1", &explain).await.1).unwrap();
    let candidates = explained["candidates"].as_array().unwrap();
    let is_asked = |region: &Value| region["region"] == "us" && region["asked"] == true;
    assert!(candidates.iter().any(is_asked), "{explained}");

    assert_eq!(at(fabric, "eu-1", "halt --collective mcollective").await.0, 0);
    at(fabric, "ap-1", "resume --collective mcollective --issued-by eu").await;
    at(fabric, "ap-1", "resume --collective mcollective").await;
    let has_lift =
        async || (!at(fabric, "eu-1", "halt list").await.1.contains("ap-1")).then_some(());
    assert!(wait::until(PATIENCE, has_lift).await.is_some());
    let (code, out, _) = at(fabric, "eu-1", "explain mcollective.broadcast.agent.x").await;
    assert!(code == 2 && out.contains("halted by") && out.contains("of region eu"), "{out}");
    assert_eq!(at(fabric, "eu-1", "resume --collective mcollective").await.0, 0);
}

async fn requests_and_nodes_are_hidden(fabric: &Fabric) {
    // The request for the node of `us` may have gone to `ap` too, so this one is kept from there.
    let file = policy(
        fabric,
        "[[export]]\nname = 'x'\nto = ['ap']\nagents = ['package']\neffect = 'deny'\n",
    );
    assert_eq!(at(fabric, "eu-1", &format!("policy apply {file}")).await.0, 0);
    let lab = fabric.lab.dir().display();
    let request = "req package status package=x -I n1.us.example.net --region eu";
    antiphon(&format!("{request} --lab {lab}")).await;
    until(fabric, "us-1", "requests -o json", "\"package\"").await;
    let (_, out, _) = at(fabric, "ap-1", "requests -A -o json").await;
    assert!(out.contains("\"discovery\"") && !out.contains("\"package\""), "{out}");
    let (code, out, _) = at(fabric, "ap-1", "nodes").await;
    assert!(code == 2 && !out.contains("n1.eu"), "{out}");
    let (code, _, messages) = at(fabric, "ap-1", "audit").await;
    assert!(code == 0 && messages.contains("eu-1, us-1"), "{messages}");
}

async fn a_shut_out_region_is_not_missing(fabric: &Fabric) {
    let file = policy(fabric, "shut_out = ['ap', 'us']\n");
    at(fabric, "eu-1", &format!("policy apply {file}")).await;
    let lab = fabric.lab.dir().display();
    for line in ["ping --timeout 2", "find --discovery-timeout 2"] {
        let is_whole = async || {
            let (code, out, messages) = antiphon(&format!("{line} --region eu --lab {lab}")).await;
            assert!(!messages.contains("region") && !out.contains("n1.ap"), "{out}{messages}");
            (code == 0).then_some(())
        };
        // On a busy machine, the node of `eu` may miss the timeout.
        assert!(wait::until(PATIENCE, is_whole).await.is_some(), "{line}");
    }
    let (code, out, _) = at(fabric, "eu-1", "check --no-ping -o wide").await;
    assert!(code == 0 && out.contains("the policy shuts out regions ap, us"), "{out}");
    let (code, _, messages) = at(fabric, "ap-1", "status --gateway eu-1").await;
    assert_eq!(code, 3, "{messages}");
}
