//! Playbooks that are stopped, paused, or lose a region or their broker.

use std::fs;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::sleep;

use crate::jobs::{Site, Us, assert_ends, offered};
use crate::machines::{self, changes};
use crate::support::{Ended, ok};

const NODES: [&str; 3] = ["a", "b", "c"];
const CHANGE: &str = "{name: change, action: puppet.disable}";
const REST: &str = "{name: rest, wait: 100s}";
const RESTORE: &str = "{name: restore, action: puppet.enable}";
const QUIET: &str =
    "{name: quiet, on: fleet, action: puppet.status, undo: {action: puppet.enable}}";
const FOLLOWED: &str = "{name: change, action: shell.run, inputs: {command: x}, follow: true}";
const LOOK: &str =
    "name: look, on: fleet, action: shell.run, inputs: {command: x}, expect: [stdout = fine]";

fn rollout(settings: &str, steps: &[&str]) -> String {
    let steps = steps.join(", ");
    format!("{{name: roll, on: fleet, rollout: {{batch: 1, {settings}}}, steps: [{steps}]}}")
}

impl Site {
    /// Runs a command, and does something after so many seconds.
    async fn run_and(&self, line: &str, seconds: u64, act: impl AsyncFnOnce()) -> Ended {
        let later = async {
            sleep(Duration::from_secs(seconds)).await;
            act().await;
        };
        tokio::join!(Box::pin(self.run(line, &[])), Box::pin(later)).0
    }

    pub(super) async fn run_and_stop(&self, line: &str, seconds: u64, options: &str) -> Ended {
        let stop = async || {
            assert_eq!(self.run(&format!("playbook stop {options}"), &[]).await.code(), 0);
        };
        self.run_and(line, seconds, stop).await
    }

    pub(super) async fn states(&self) -> Value {
        let nodes = self.nodes_of("x").await;
        json!(["done", "passed", "failed", "missed"].map(|state| nodes[state].clone()))
    }

    async fn page(&self) -> String {
        let page = self.write("run.html", "");
        assert_eq!(self.run(&format!("playbook show --html {page}"), &[]).await.code(), 0);
        fs::read_to_string(page).unwrap()
    }
}

#[tokio::test(start_paused = true)]
async fn first_advice_after_a_stop_finishes_the_node_that_was_left_midway() {
    for job in [" --job x", ""] {
        let (site, _) = Site::of_machines(&NODES).await;
        let line = site.playbook("{}", &rollout("", &[CHANGE, REST, RESTORE])) + job;

        let stopped = site.run_and_stop(&line, 250, "").await;

        assert!(stopped.out.contains("not failed, after roll / change: c\n"), "{stopped:#?}");
        let advice = stopped.err.lines().find_map(|line| line.split_once(": antiphon "));
        let (purpose, advice) = advice.unwrap();
        assert!(
            purpose.ends_with("repeat all steps on the nodes that were left midway"),
            "{purpose}"
        );
        assert_ends(&site.run(advice, &[]).await, 0, "all steps of the playbook on 1 node: c\n");
        let file = offered(&stopped);
        let again = site.run(&line, &Vec::from_iter(file.as_deref())).await;
        assert_eq!((again.code(), changes(NODES)), (0, [1, 1, 2]), "{again:#?}");
    }
}

#[tokio::test(start_paused = true)]
async fn node_that_has_passed_every_step_is_done_after_a_stop() {
    let (site, _) = Site::of_machines(&NODES).await;
    let line = site.playbook("{}", &rollout("", &[CHANGE, REST])) + " --job x";

    assert_ends(&site.run_and_stop(&line, 150, "").await, 2, "The job is held");
    assert_eq!(site.states().await, json!([["a", "b"], [], [], ["c"]]));

    site.jobs("retry x").await;
    assert_ends(&site.run_and_stop(&line, 50, "").await, 2, "Job x was finished");
    assert_eq!(changes(NODES), [1; 3]);
}

#[tokio::test(start_paused = true)]
async fn hook_does_not_make_a_node_begin_its_steps() {
    let (site, _) = Site::of_machines(&NODES).await;
    let hook = "]\nalways: [{name: hook, on: fleet, action: puppet.enable}";
    let line = site.playbook("{}", &(rollout("", &[CHANGE, REST]) + hook)) + " --job x";

    let stopped = site.run_and_stop(&line, 50, "").await;

    assert!(
        stopped.out.contains("failed, 3 nodes") && !stopped.out.contains("middle"),
        "{stopped:#?}"
    );
    assert_eq!(site.states().await, json!([["a"], [], [], ["b", "c"]]));
}

#[tokio::test(start_paused = true)]
async fn stop_between_attempts_neither_fails_a_node_nor_calls_it_silent() {
    let (site, _) = Site::of_machines(&NODES).await;
    let back = "{name: back, action: puppet.status, retry: {times: 60, silent: true}}";
    let line = site.playbook("{}", &rollout("", &[CHANGE, back])) + " --job x";
    let stop = async || {
        site.set_power("a", true);
        site.run("playbook stop", &[]).await;
    };
    // The discovery and the first step.
    machines::with("a", |machine| machine.answers_left = Some(2));

    let stopped = site.run_and(&line, 200, stop).await;

    assert!(
        stopped.out.contains("stopped between the attempts of roll / back: a\n"),
        "{stopped:#?}"
    );
    assert_eq!(site.states().await, json!([[], ["a"], [], ["b", "c"]]));
}

#[tokio::test(start_paused = true)]
async fn paused_run_names_its_outer_steps_and_keeps_its_job_from_late_nodes() {
    let (site, _) = Site::of_machines(&NODES).await;
    let steps = format!("{QUIET}, {}", rollout("", &[CHANGE, REST, RESTORE]));
    let line = site.playbook("{}", &steps) + " --job x";
    site.set_power("c", false);

    let paused = site.run_and_stop(&line, 50, "--after-batch").await;

    assert_eq!((paused.code(), changes(NODES)), (2, [1, 0, 0]), "{paused:#?}");
    for text in ["  still in effect: quiet on a, b\n", "to continue: antiphon playbook resume"] {
        assert!(paused.out.contains(text) && !paused.out.contains("middle"), "{paused:#?}");
    }
    let report = site.run("playbook show -j", &[]).await.json();
    assert_eq!(json!([report["state"], report["paused"]]), json!(["interrupted", true]));
    assert_eq!(report["requests"].as_array().unwrap().last().unwrap()["step"], "roll / restore");
    site.set_power("c", true);
    let rerun = site.run(&line, &[]).await;
    assert_ends(&rerun, 2, "antiphon playbook resume");
    assert_eq!(changes(NODES), [1, 0, 0], "{rerun:#?}");
}

#[tokio::test(start_paused = true)]
async fn playbook_without_a_rollout_cannot_pause() {
    let (site, _) = Site::of_machines(&NODES).await;
    let line = site.playbook("{}", &format!("{QUIET}, {REST}"));
    let pause = async || {
        assert_ends(&site.run("playbook stop --after-batch", &[]).await, 64, "has no rollout");
    };

    assert_eq!(site.run_and(&line, 50, pause).await.code(), 0);
}

/// Simulates a machine whose shell commands are its changes.
fn shell(identity: &str, body: &Value) -> Vec<String> {
    machines::with(identity, |machine| {
        if machine.answers_left == Some(0) {
            Vec::new()
        } else if body == "ping" {
            vec!["pong".to_owned()]
        } else {
            machine.changes += 1;
            let stdout = if machine.is_broken { "s3cret" } else { "fine" };
            vec![ok(body, json!({"success": true, "exitcode": 0, "stdout": stdout, "stderr": ""}))]
        }
    })
}

async fn site_with_shells(nodes: &[&'static str]) -> (Site, crate::jobs::Switch) {
    let (site, us) = Site::with_us(Us::Disconnected(0), &[]).await;
    for node in nodes {
        site.start(&[(node, shell)]).await;
        site.set_power(node, true);
    }
    (site, us)
}

#[tokio::test(start_paused = true)]
async fn canary_region_that_is_lost_before_its_turn_stops_the_rollout() {
    const BOTH: [&str; 2] = ["b.far.us", "a"];
    for (option, code, changed) in [("", 2, [0, 0]), (" --allow-missing-regions us", 1, [0, 1])] {
        let (site, _us) = site_with_shells(&BOTH).await;
        let steps = format!("{REST}, {}", rollout("regions: [us, rest]", &[FOLLOWED]));
        let line = site.playbook("{}", &steps) + " --job x" + option;

        let ended = site.run_and(&line, 50, async || site.set_power("b.far.us", false)).await;

        assert_eq!((ended.code(), changes(BOTH)), (code, changed), "{ended:#?}");
        assert_eq!(ended.out.contains("all nodes of us were missed"), code == 2, "{ended:#?}");
        assert!(
            site.nodes_of("x").await["missed"].as_array().unwrap().contains(&json!("b.far.us"))
        );
        site.set_power("b.far.us", true);
        assert_eq!((site.run(&line, &[]).await.code(), changes(BOTH)), (0, [1, 1]));
    }
}

#[tokio::test(start_paused = true)]
async fn rerun_passes_an_offline_canary_region_only_if_the_job_has_done_nodes_there() {
    const ALL: [&str; 3] = ["b.far.us", "c.far.us", "a"];
    for (offline, changed) in [(&ALL[..2], [0, 0, 1]), (&ALL[1..2], [1, 0, 2])] {
        let (site, _us) = site_with_shells(&ALL).await;
        let first = FOLLOWED.replace("name: change", "name: first, on: fleet");
        let roll = rollout("regions: [us, rest]", &["{name: look, action: rpcutil.ping}", REST]);
        let line = site.playbook("{}", &format!("{REST}, {first}, {roll}")) + " --job x";
        let lose_nodes = async || {
            offline.iter().for_each(|node| site.set_power(node, false));
            sleep(Duration::from_secs(100)).await;
            site.run("playbook stop", &[]).await;
        };
        assert_ends(&site.run_and(&line, 50, lose_nodes).await, 2, "The job is held");
        site.jobs("retry x").await;
        site.set_power("b.far.us", false);

        let again = site.run(&line, &[]).await;

        let is_stopped = again.out.contains("all nodes of us were missed");
        assert_eq!(is_stopped, changed[0] == 0, "{again:#?}");
        assert_eq!(site.nodes_of("x").await["done"].as_array().unwrap().len(), changed[0] * 2);
    }
}

#[tokio::test(start_paused = true)]
async fn lost_broker_is_a_silent_attempt_only_if_the_step_retries_those() {
    const ALL: [&str; 3] = ["a", "b", "c"];
    for follow in [false, true] {
        for (silent, code, changed) in [(true, 0, [1; 3]), (false, 2, [0; 3])] {
            let (site, _us) = site_with_shells(&ALL).await;
            let step = format!(
                "{{name: back, on: fleet, action: shell.run, inputs: {{command: x}}, follow: {follow}, \
                 retry: {{times: 9, silent: {silent}}}}}"
            );
            let reboot = async || {
                site.broker.stop();
                sleep(Duration::from_secs(120)).await;
                site.broker.start();
            };

            let line = site.playbook("{}", &format!("{REST}, {step}"));
            let ended = site.run_and(&line, 50, reboot).await;

            assert_eq!((ended.code(), changes(ALL)), (code, changed), "{ended:#?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn page_judges_answers_as_the_run_has() {
    let (site, _us) = site_with_shells(&NODES).await;
    machines::with("b", |machine| machine.is_broken = true);
    let steps = format!("{{{LOOK}, allow_failed: 1}}, {}", rollout("", &[FOLLOWED]));
    site.run(&site.playbook("{}", &steps), &[]).await;

    let page = site.page().await;

    assert!(page.contains(" 2 of 3</summary>") && !page.contains("3 of 3"), "{page}");
    let row = page.split("<tr class=\"bad\"><td>b</td>").nth(1).unwrap();
    assert!(row.split("</tr>").next().unwrap().contains("stdout is not shown here"), "{row}");
    assert_eq!(page.matches("(allowed by allow_failed)").count(), 2, "{page}");
    let numbers = [3, 3, 1].map(|number| format!("<td class=\"n\">{number}</td>")).concat();
    assert!(page.contains(&format!("<td>eu</td>{numbers}")), "{page}");
}

#[tokio::test(start_paused = true)]
async fn page_and_terminal_name_no_node_as_midway_that_keeps_no_change() {
    for first in [QUIET, "{name: look, on: fleet, action: puppet.status}"] {
        let (site, _) = Site::of_machines(&NODES).await;
        machines::with("a", |machine| machine.is_broken = true);
        let line = site.playbook("{}", &format!("{first}, {}", rollout("", &[CHANGE])));

        let ended = site.run(&line, &[]).await;

        for text in [ended.out, site.page().await] {
            assert!(text.contains("middle of their steps") && !text.contains("b, c"), "{text}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn error_carries_no_standard_output_into_the_page() {
    let (site, _us) = site_with_shells(&["a"]).await;
    machines::with("a", |machine| machine.is_broken = true);
    let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let hook = format!(
        r#"on_failure: [{{name: tell, command: [echo, "${{error}} (1)"]}}]
always: [{{name: chat, webhook: "http://{closed}/?why=${{error}}"}}"#
    );

    let ended = site.run(&site.playbook("{}", &format!("{{{LOOK}}}]\n{hook}")), &[]).await;

    let page = site.page().await;
    assert!(ended.out.contains("s3cret") && !page.contains("s3cret"), "{page}");
    assert!(page.contains("here: echo look failed on a: stdout is not shown here"), "{page}");
    assert!(page.contains("?why=look%20failed%20on%20a%3A%20stdout%20is%20not%20shown"), "{page}");
}

#[tokio::test(start_paused = true)]
async fn page_shows_no_change_if_only_a_reading_step_has_run() {
    let (site, _) = Site::of_machines(&NODES).await;
    let look = "{name: look, on: fleet, action: puppet.status, expect: [status = idle]}";
    site.run(&site.playbook("{}", &format!("{look}, {}", rollout("", &[CHANGE]))), &[]).await;

    let page = site.page().await;

    let numbers = [3, 0, 3].map(|number| format!("<td class=\"n\">{number}</td>")).concat();
    assert!(page.contains(&format!("<td>eu</td>{numbers}")), "{page}");
    assert!(page.contains("no node was changed") && !page.contains("allow_failed"), "{page}");
}
