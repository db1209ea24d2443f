//! Runs whose stored files are changed before they are resumed, to hold what a lab cannot produce.

use std::fs;
use std::path::{Path, PathBuf};

use antiphon_tests::Fabric;
use serde_json::Value;

use super::run;

/// The step `crash` kills the playbook's process. The node's output is harmless unless a shell runs it.
const PLAYBOOK: &str = r#"
playbook: 1
name: old
nodes: {fleet: {}}
steps:
  - {name: crash, command: [/bin/sh, -c, "kill -9 $PPID"], after_crash: skip}
  - {name: lenient, on: fleet, action: shell.run, inputs: {command: exit 1}}
  - {name: look, on: fleet, action: shell.run, inputs: {command: "echo '$(touch executed)'"}, expect: [stdout = ok]}
on_failure:
  - {name: tell, command: [/bin/sh, -c, 'echo "TEXT" > told']}
  - {name: log, command: [/bin/sh, -c, 'echo "$ERROR" > logged'], env: {ERROR: "${error}"}}
"#;

fn only_run(folder: &Path) -> PathBuf {
    let mut runs = fs::read_dir(folder.join("antiphon/playbooks")).unwrap().flatten();
    runs.find(|entry| entry.path().join("run.json").exists()).unwrap().path()
}

#[tokio::test(flavor = "multi_thread")]
async fn older_run_keeps_its_rules_but_skips_its_unsafe_hook() {
    let fabric = Fabric::up(|it| (it.regions, it.gateways, it.nodes) = (1, 1, 1)).await;
    let folder = fabric.folder();
    fs::write(folder.join("old.yaml"), PLAYBOOK).unwrap();
    assert_eq!(run(folder, "playbook run old.yaml --lab lab").await.0.status.code(), None);
    // 0.10.0 accepted the hook, and recorded no rules.
    let stored = only_run(folder);
    fs::write(stored.join("playbook.yaml"), PLAYBOOK.replace("TEXT", "${error}")).unwrap();
    let mut start: Value =
        serde_json::from_slice(&fs::read(stored.join("run.json")).unwrap()).unwrap();
    start["setup"].as_object_mut().unwrap().remove("rules").unwrap();
    fs::write(stored.join("run.json"), start.to_string()).unwrap();

    let (output, said) = run(folder, "playbook resume").await;

    assert_eq!(output.status.code(), Some(2), "{said}");
    assert!(said.contains("warning: step \"tell\"") && said.contains("lenient: 1 good"), "{said}");
    assert!(fs::read_to_string(folder.join("logged")).unwrap().contains("$(touch executed)"));
    assert!(!folder.join("told").exists() && !folder.join("executed").exists());
    let (_, shown) = run(folder, "playbook show").await;
    assert!(shown.contains("tell: skipped"), "{shown}");
}

#[tokio::test(flavor = "multi_thread")]
async fn run_without_a_job_exits_with_1_for_an_unconfirmed_result() {
    let fabric = Fabric::up(|it| (it.regions, it.gateways, it.nodes) = (1, 1, 1)).await;
    let folder = fabric.folder();
    // With a limit, no job is stored.
    let playbook = r#"{playbook: 1, name: deploy, nodes: {canary: {limit: 1}}, steps: [
        {name: work, on: canary, action: rpcutil.ping},
        {name: crash, command: [/bin/sh, -c, "kill -9 $PPID"], after_crash: skip}]}"#;
    fs::write(folder.join("deploy.yaml"), playbook).unwrap();
    assert_eq!(run(folder, "playbook run deploy.yaml --lab lab").await.0.status.code(), None);
    let journal = only_run(folder).join("journal.jsonl");
    let records = fs::read_to_string(&journal).unwrap();
    let unconfirmed = records.replace(r#""answer":{"#, r#""answer":{"is_unconfirmed":true,"#);
    fs::write(journal, unconfirmed).unwrap();

    let (output, said) = run(folder, "playbook resume").await;

    assert_eq!(output.status.code(), Some(1), "{said}");
    assert!(said.contains("unconfirmed Puppet run: n1.eu.example.net"), "{said}");
}
