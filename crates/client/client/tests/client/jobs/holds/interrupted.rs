//! The lock and the job of a run that is paused or killed.

use std::fs;
use std::time::Duration;

use serde_json::json;
use tokio::time::timeout;

use super::logged::CHANGE;
use crate::jobs::{Site, assert_ends};
use crate::machines;

const NODES: [&str; 3] = ["a", "b", "c"];

/// Returns steps that take 100 s for each node, and whose first one has an undo.
fn steps() -> String {
    format!(
        "{{name: quiet, on: fleet, action: puppet.status, undo: {{action: puppet.enable}}}}, {}",
        rollout()
    )
}

fn rollout() -> String {
    format!(
        "{{name: roll, on: fleet, rollout: {{batch: 1}}, steps: [{CHANGE}, {{name: rest, wait: 100s}}]}}"
    )
}

async fn kill_after(seconds: u64, site: &Site, line: &str) {
    assert!(timeout(Duration::from_secs(seconds), site.run(line, &[])).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn run_keeps_its_lock_until_it_has_ended() {
    for (is_killed, command) in [(false, "resume"), (true, "resume"), (true, "undo")] {
        let (site, _us) = Site::with_log(&NODES).await;
        let line = site.playbook_with_lock(&steps());
        if is_killed {
            kill_after(50, &site, &line).await;
        } else {
            site.run_and_stop(&line, 50, "--after-batch").await;
        }
        let run = site.run("playbook show -j", &[]).await.json()["run"].clone();
        let run = run.as_str().unwrap();

        assert_ends(&site.run(&line, &[]).await, 2, &format!("antiphon playbook resume {run}"));
        assert_ends(&site.try_lock().await, 2, &format!("antiphon playbook undo {run}"));
        assert_eq!(site.take_log(), ["change a"]);

        machines::with("b", |machine| machine.cannot_enable = true);
        let ended = site.run(&format!("playbook {command}"), &[]).await;
        assert!(ended.out.contains("not undone: quiet on b"), "{ended:#?}");
        assert_eq!(site.try_lock().await.code(), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn interrupted_run_of_an_earlier_release_holds_no_lock() {
    let (site, _us) = Site::with_log(&NODES).await;
    kill_after(50, &site, &site.playbook_with_lock(&steps())).await;
    let run = site.run("playbook show -j", &[]).await.json()["run"].clone();
    let run = run.as_str().unwrap();
    let state = site.home.path().join(".local/state/antiphon");
    let start = state.join("playbooks").join(run).join("run.json");
    fs::write(&start, fs::read_to_string(&start).unwrap().replace("0.12.0", "0.11.0")).unwrap();
    fs::write(state.join("locks/web"), "").unwrap();

    kill_after(10, &site, &format!("playbook resume {run}")).await;

    assert_eq!(site.try_lock().await.code(), 0);
}

#[tokio::test(start_paused = true)]
async fn job_shows_how_far_its_paused_run_has_got_and_keeps_the_reservation() {
    let (site, _us) = Site::with_log(&NODES).await;
    let line = site.playbook("{}", &rollout()) + " --job x";
    site.run_and_stop(&line, 50, "--after-batch").await;

    assert_ends(&site.run(&line, &[]).await, 2, "1 done in eu; left: 2 untouched\n");

    let nodes = site.nodes_of("x").await;
    let states = json!([nodes["done"], nodes["untouched"], nodes["silent"]]);
    assert_eq!(states, json!([["a"], ["b", "c"], []]));
    assert!(site.jobs("").await.out.contains("2 untouched"));
    assert!(site.jobs("show x").await.out.contains("for the interrupted run: 2\n  b\n  c\n"));
    assert!(site.run("playbook show", &[]).await.out.contains("a: roll / change: 1 good\n"));
    assert_eq!(site.jobs("dismiss x b").await.code(), 64);
    assert_ends(&site.run("playbook resume", &[]).await, 0, "3 done");
    assert_eq!(site.take_log(), ["change a", "change b", "change c"]);
}

#[tokio::test(start_paused = true)]
async fn job_is_not_finished_while_its_run_is_interrupted_after_the_last_node() {
    let (site, _us) = Site::with_log(&NODES).await;
    let line = site.playbook("{}", &steps()) + " --job x";

    kill_after(250, &site, &line).await;

    let job = site.job().await;
    assert_eq!(json!([job["counts"]["done"], job["finished"]]), json!([3, false]));
    assert_ends(&site.run(&line, &[]).await, 2, "left: the end of a run");
}
