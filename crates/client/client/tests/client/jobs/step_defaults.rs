//! Steps follow their work by default, except in the jobs and runs of 0.10.0.

use std::fs;

use serde_json::{Value, json};

use super::waiting::NODES;
use super::{Site, assert_ends};
use crate::puppet_nodes::{runs, with};

const SHELL: &str = "action: shell.run, inputs: {command: x}";
const PUPPET: &str = "action: puppet.runonce";

impl Site {
    /// Writes a playbook that runs a step node by node, and returns the command that runs it.
    fn one_by_one(&self, keys: &str) -> String {
        let rollout = format!("rollout: {{batch: 1}}, steps: [{{name: work, {keys}}}]");
        self.playbook("{}", &format!("{{name: roll, on: fleet, {rollout}}}"))
    }

    fn add_to_playbook(&self, text: &str) {
        let path = self.home.path().join("roll.yaml");
        fs::write(&path, fs::read_to_string(&path).unwrap() + text).unwrap();
    }

    /// Removes the record of the rules from a job and from the latest run, as if 0.10.0 had stored them. The
    /// run gets the current text of the playbook.
    async fn store_as_released(&self, job: &str) {
        let file = self.file_of(job).await;
        let stored = fs::read_to_string(&file).unwrap();
        let record = r#","revision":"0.12.0""#;
        assert!(stored.contains(record), "{stored}");
        fs::write(file, stored.replace(record, "")).unwrap();

        let run = self.run("playbook show -j", &[]).await.json()["run"].clone();
        let runs = self.home.path().join(".local/state/antiphon/playbooks");
        let folder = runs.join(run.as_str().unwrap());
        let mut start: Value =
            serde_json::from_slice(&fs::read(folder.join("run.json")).unwrap()).unwrap();
        start["setup"].as_object_mut().unwrap().remove("rules").unwrap();
        fs::write(folder.join("run.json"), start.to_string()).unwrap();
        fs::copy(self.home.path().join("roll.yaml"), folder.join("playbook.yaml")).unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn failed_work_stops_a_rollout_without_follow() {
    for (keys, code, expected) in [
        (SHELL.to_owned(), 2, [1, 0, 0, 0]),
        ("action: shell.start, inputs: {command: x}".to_owned(), 2, [1, 0, 0, 0]),
        (PUPPET.to_owned(), 2, [1, 0, 0, 0]),
        (format!("{SHELL}, expect: [exitcode = 1]"), 0, [1; 4]),
        (format!("{SHELL}, follow: false"), 0, [1; 4]),
        (format!("{PUPPET}, follow: false"), 0, [1; 4]),
    ] {
        let (site, _us) = Site::with_puppet().await;
        NODES.iter().for_each(|node| with(node, |node| node.is_broken = true));

        let ended = site.run(&site.one_by_one(&keys), &[]).await;

        assert_eq!((ended.code(), runs(NODES)), (code, expected), "{keys}: {ended:#?}");
    }
}

#[tokio::test(start_paused = true)]
async fn older_job_continues_without_following() {
    for by_file in [false, true] {
        let (site, _us) = Site::with_puppet().await;
        NODES.iter().for_each(|node| with(node, |node| node.is_broken = true));
        with("b", |node| node.offline.end = std::time::Duration::MAX);
        site.lists.set(&["b"], antiphon_reach::Absence::Disconnected);
        let line = site.one_by_one(&format!("{SHELL}, follow: false"));
        let first = site.run(&format!("{line} --job old"), &[]).await;
        assert_eq!(runs(NODES), [1, 0, 1, 1], "{first:#?}");
        let mut before = site.run("playbook show -j", &[]).await.json();
        // The log of an older run does not name the node of a batch.
        for event in before["events"].as_array_mut().unwrap() {
            if event["text"].as_str().unwrap().ends_with(": roll / work: 1 good") {
                event["text"] = "roll / work: 1 good".into();
            }
        }
        site.one_by_one(SHELL);
        site.store_as_released("old").await;
        assert_eq!(site.run("playbook show -j", &[]).await.json(), before);
        with("b", |node| node.offline.end = std::time::Duration::ZERO);
        site.lists.set(&["b"], antiphon_reach::Absence::Silent);

        let ended = if by_file {
            site.run(&line, &[&site.file_of("old").await]).await
        } else {
            site.run(&format!("{line} --job old"), &[]).await
        };

        assert_ends(&ended, 0, "keeps follow: false as the default");
        assert!(!ended.err.contains("different inputs"), "{ended:#?}");
        assert_eq!(runs(NODES), [1; 4]);
        assert_eq!(site.run("playbook show -j", &[]).await.json()["state"], "good");
    }
}

#[tokio::test(start_paused = true)]
async fn older_job_refuses_an_unsafe_hook_and_shows_how_to_continue() {
    let hook = |text: &str| {
        format!(
            "on_failure: [{{name: tell, on: fleet, action: shell.run, inputs: {{command: 'echo {text}'}}}}]"
        )
    };
    let (site, _us) = Site::with_puppet().await;
    with("a", |node| node.is_broken = true);
    let line = site.one_by_one(&format!("{SHELL}, expect: [exitcode = 0]"));
    let job = format!("{line} --job old");
    site.run(&job, &[]).await;
    site.add_to_playbook(&hook("${error}"));
    site.store_as_released("old").await;

    let refused = site.run(&job, &[]).await;
    assert_ends(&refused, 64, "use a local command with env");
    assert_eq!(super::offered(&refused), Some(format!("{} --strict", site.file_of("old").await)));
    site.one_by_one(&format!("{SHELL}, expect: [exitcode = 0]"));
    site.add_to_playbook(&hook("failed"));
    site.jobs("dismiss old --failed").await;
    let continued = site.run(&format!("{line} --strict"), &[&site.file_of("old").await]).await;
    assert_eq!((continued.code(), runs(NODES)), (0, [1; 4]), "{continued:#?}");
}

#[tokio::test(start_paused = true)]
async fn check_and_run_warn_of_a_restart_that_passes_for_a_reboot() {
    let (site, _us) = Site::with_puppet().await;
    let line =
        site.one_by_one("action: rpcutil.daemon_stats, expect: ['starttime > ${batch.started}']");

    for command in ["check", "run"] {
        let ended =
            site.run(&line.replace("playbook run", &format!("playbook {command}")), &[]).await;

        let printed = if command == "run" { &ended.err } else { &ended.out };
        assert!(printed.contains("print btime from /proc/stat"), "{command}: {ended:#?}");
    }
}

#[tokio::test(start_paused = true)]
async fn check_refuses_a_webhook_that_could_not_be_sent() {
    let site = Site::empty();
    for (keys, problem) in [
        ("webhook: 'http://a/', headers: {X-Text: Grüße}", Some("header X-Text")),
        ("webhook: 'http://a/', headers: {X-Text: 'Grüße ${run.id}'}", Some("header X-Text")),
        ("webhook: 'http://a/', headers: {X-Grüße: a}", Some("X-Grüße")),
        ("webhook: 'http://a/', method: 'PO ST'", Some("method")),
        ("webhook: 'http://a b/'", Some("URL")),
        ("webhook: 'http://${run.id}/', headers: {X-Run: '${run.id}'}, body: Grüße", None),
    ] {
        let line = site.playbook("{}", &format!("{{name: a, {keys}}}"));

        let ended = site.run(&line.replace("playbook run", "playbook check"), &[]).await;

        assert_ends(&ended, if problem.is_some() { 64 } else { 0 }, problem.unwrap_or_default());
    }
}

#[tokio::test(start_paused = true)]
async fn unconfirmed_run_exits_with_1_once_and_stops_nothing() {
    let (site, _us) = Site::with_puppet().await;
    with("a", |node| node.lacks_log = true);
    let line = site.one_by_one(PUPPET) + " --job deploy";
    site.add_to_playbook(&format!("on_failure: [{{name: tell, on: fleet, {SHELL}}}]"));

    let ended = site.run(&line, &[]).await;

    assert_eq!((ended.code(), runs(NODES)), (1, [1; 4]), "{ended:#?}");
    assert!(ended.out.contains("unconfirmed Puppet run: a\n"), "{ended:#?}");
    let shown = site.run("playbook show -j", &[]).await.json();
    assert_eq!((&shown["state"], &shown["unconfirmed"]), (&json!("good"), &json!(["a"])));
    assert_eq!(site.nodes_of("deploy").await["done"], json!(NODES));
    assert!(site.jobs("show deploy").await.out.to_lowercase().contains("unconfirmed"));
    assert_ends(&site.run(&line, &[]).await, 0, "unconfirmed");
}

#[tokio::test(start_paused = true)]
async fn unconfirmed_run_exits_with_1_without_a_job() {
    for set in ["{}", "{limit: 1}"] {
        let (site, _us) = Site::with_puppet().await;
        NODES.iter().for_each(|node| with(node, |node| node.lacks_log = true));

        let line = site.playbook(set, &format!("{{name: a, on: fleet, {PUPPET}}}"));
        let ended = site.run(&line, &[]).await;

        assert_eq!(ended.code(), 1, "{set}: {ended:#?}");
    }
}
