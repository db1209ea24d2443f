//! The checks, confirmations and final steps that a run leaves to the next one.

use std::fs;
use std::time::Duration;

use serde_json::json;
use tokio::time::timeout;

use super::logged::{CHANGE, FINAL, LOCAL_CHECK, NODE_CHECK};
use crate::jobs::{Site, Switch, assert_ends, offered};
use crate::machines;

const NODES: [&str; 3] = ["a", "b", "c.far.us"];
const NOTHING: [&str; 0] = [];

/// Returns a rollout that changes `eu` at once, and `us` after 100 s. It ends after another 100 s.
fn rollout(check: &str) -> String {
    format!(
        "{{name: roll, on: fleet, steps: [{CHANGE}], \
         rollout: {{regions: [eu, us], settle: 100s, check: [{check}]}}}}"
    )
}

/// Returns a site whose job was stopped after so many seconds and then released, and the line of that job.
async fn stopped_after(seconds: u64, steps: &str) -> (Site, Switch, String) {
    let (site, us) = Site::with_log(&NODES).await;
    let line = site.playbook("{classes: [old]}", steps) + " --job x";
    assert_ends(&site.run_and_stop(&line, seconds, "").await, 2, "The job is held");
    assert_ends(&site.run(&line, &[]).await, 2, "The job is held");
    assert_ends(&site.jobs("retry x").await, 0, "no longer held");
    site.take_log();
    (site, us, line)
}

#[tokio::test(start_paused = true)]
async fn rerun_checks_the_canary_before_the_next_wave() {
    let on_set = NODE_CHECK.replace("probe,", "probe, on: fleet,");
    for (check, expected) in [
        (LOCAL_CHECK, "check eu, change c.far.us, check us"),
        (NODE_CHECK, "check a, check b, change c.far.us, check c.far.us"),
        (&on_set, "check a, check b, check c.far.us, change c.far.us, check a"),
    ] {
        let (site, _us, line) = stopped_after(50, &rollout(check)).await;
        assert_eq!(site.job().await["owed_checks"], json!(["eu"]));
        // The change has ended their match with the filter.
        for node in ["a", "b"] {
            machines::with(node, |machine| machine.is_changed = true);
        }

        assert_ends(&site.run(&line, &[]).await, 0, "was finished");

        let log = site.take_log().join(", ");
        assert!(log.starts_with(expected), "{log}");
    }
}

#[tokio::test(start_paused = true)]
async fn owed_check_that_fails_holds_the_job_like_any_other() {
    let (site, _us, line) = stopped_after(50, &rollout(LOCAL_CHECK)).await;
    site.set_failing("eu", true);

    assert_ends(&site.run(&line, &[]).await, 2, "The job is held");
    assert_eq!(site.states().await, json!([[], ["a", "b"], [], ["c.far.us"]]));

    // This ends the hold, but leaves the nodes of `eu` as they are.
    site.jobs("retry x --failed").await;
    assert_ends(&site.run(&line, &[]).await, 2, "none of its changed nodes is done: a, b");
    assert_eq!(site.take_log(), NOTHING);
}

#[tokio::test(start_paused = true)]
async fn decision_about_a_failed_node_does_not_skip_the_check() {
    for (decision, expected) in [
        ("dismiss x --failed", &["check a", "change c.far.us"][..]),
        ("retry x", &["change b", "check a", "check b", "change c.far.us"]),
    ] {
        let (site, _us) = Site::with_log(&NODES).await;
        let line = site.playbook("{}", &rollout(NODE_CHECK)) + " --job x";
        machines::with("b", |machine| machine.is_broken = true);
        assert_ends(&site.run(&line, &[]).await, 2, "the check of eu");
        machines::with("b", |machine| machine.is_broken = false);
        site.jobs(decision).await;
        site.take_log();

        assert_eq!(site.run(&line, &[]).await.code(), 0);

        assert_eq!(site.take_log()[..expected.len()], *expected);
    }
}

#[tokio::test(start_paused = true)]
async fn job_without_a_name_pays_its_debts_with_its_file() {
    for (seconds, expected) in [(50, "check a"), (150, "check c.far.us")] {
        let (site, _us) = Site::with_log(&NODES).await;
        let line = site.playbook("{}", &rollout(NODE_CHECK));
        let file = offered(&site.run_and_stop(&line, seconds, "").await).unwrap();
        site.take_log();
        NODES.iter().for_each(|node| site.set_power(node, false));
        assert_ends(&site.run(&line, &[&file]).await, 2, "its done nodes are offline");
        NODES.iter().for_each(|node| site.set_power(node, true));

        assert_eq!(site.run(&line, &[&file]).await.code(), 0);

        assert_eq!(site.take_log()[0], expected);
    }
}

#[tokio::test(start_paused = true)]
async fn offline_canary_keeps_the_job_waiting_until_it_is_back_or_dismissed() {
    for (is_dismissed, first) in [(false, "check b"), (true, "change c.far.us")] {
        let (site, _us, line) = stopped_after(50, &rollout(NODE_CHECK)).await;
        site.set_power("a", false);
        site.set_power("b", false);

        assert_ends(&site.run(&line, &[]).await, 2, "its done nodes are offline: a, b");
        assert_eq!(site.take_log(), NOTHING);

        if is_dismissed {
            assert_ends(&site.jobs("dismiss x --region eu").await, 0, "its check will not run");
        } else {
            site.set_power("b", true);
        }
        assert_eq!((site.run(&line, &[]).await.code(), &*site.take_log()[0]), (0, first));
    }
}

#[tokio::test(start_paused = true)]
async fn canary_that_has_failed_whole_blocks_until_it_is_dismissed_and_then_owes_nothing() {
    let (site, _us) = Site::with_log(&["a", "c.far.us"]).await;
    let line = site.playbook("{}", &format!("{}, {FINAL}", rollout(NODE_CHECK))) + " --job x";
    machines::with("a", |machine| machine.is_broken = true);
    site.run(&line, &[]).await;
    let job = site.job().await;
    assert!(job["owed_checks"].is_null() && job["owed_steps"].is_null(), "{job}");

    site.jobs("retry x --silent").await;
    let blocked = site.run(&line, &[]).await;
    assert!(blocked.out.contains("have not passed an earlier run"), "{blocked:#?}");
    site.jobs("dismiss x --failed").await;

    assert_eq!(site.run(&line, &[]).await.code(), 0);
    assert_eq!(site.take_log(), ["change c.far.us", "check c.far.us", "final"]);
}

#[tokio::test(start_paused = true)]
async fn canary_on_which_puppet_is_disabled_stops_the_rollout() {
    let (site, _us) = Site::with_log(&NODES).await;
    let first = "{name: disable, on: fleet, action: puppet.disable, allow_failed: 2}";
    let line = site.playbook("{}", &format!("{first}, {}", rollout(NODE_CHECK)));
    for node in ["a", "b"] {
        machines::with(node, |machine| machine.disable_refusal = Some("Already disabled"));
    }

    let ended = site.run(&line, &[]).await;

    assert!(ended.out.contains("no node of eu could be given the change"), "{ended:#?}");
    assert_eq!((ended.code(), site.take_log().len()), (2, 0));
}

#[tokio::test(start_paused = true)]
async fn run_with_only_debts_repeats_no_other_step() {
    let (site, _us) = Site::with_log(&NODES).await;
    let steps = format!("{}, {FINAL}", rollout(NODE_CHECK));
    let line = site.playbook("{}", &steps) + " --job x";
    let stopped = site.run_and_stop(&line, 150, "").await;
    assert_ends(&stopped, 2, "3 done in eu, us; left: the check of us, the step notify");
    site.jobs("retry x").await;
    site.take_log();
    let other = |name: &str| FINAL.replace("notify", name).replace("echo final", "echo other");
    site.playbook("{}", &format!("{}, {steps}]\nalways: [{}", other("first"), other("hook")));

    assert_ends(&site.run(&line, &[]).await, 0, "was finished");
    assert_eq!(site.run(&line, &[]).await.code(), 0);

    assert_eq!(site.take_log(), ["check c.far.us", "final"]);
}

#[tokio::test(start_paused = true)]
async fn final_step_waits_for_the_waves_that_are_offline() {
    let steps = format!("{}, {FINAL}", rollout(NODE_CHECK));
    let (site, _us, line) = stopped_after(50, &steps).await;
    site.set_power("c.far.us", false);

    for expected in [&["check a", "check b"][..], &[]] {
        assert_ends(&site.run(&line, &[]).await, 1, "the step notify");
        assert_eq!(site.take_log(), expected);
    }

    assert_ends(&site.jobs("dismiss x --missed").await, 0, "is not finished");
    assert_eq!((site.run(&line, &[]).await.code(), &*site.take_log().concat()), (0, "final"));
}

#[tokio::test(start_paused = true)]
async fn owed_final_step_that_fails_leaves_the_last_nodes_passed() {
    let steps = format!("{}, {{name: rest, wait: 100s}}, {FINAL}", rollout(NODE_CHECK));
    let (site, _us, line) = stopped_after(250, &steps).await;
    site.set_failing("final", true);

    assert_ends(&site.run(&line, &[]).await, 2, "The job is held");

    assert_eq!(site.states().await, json!([["a", "b"], ["c.far.us"], [], []]));
    assert_ends(&site.jobs("dismiss x --passed").await, 0, "is finished");
}

#[tokio::test(start_paused = true)]
async fn killed_run_keeps_its_debt_from_reruns_until_it_is_resumed_or_undone() {
    for command in ["resume", "undo"] {
        let (site, _us) = Site::with_log(&["a", "c.far.us", "late.far.us"]).await;
        let line = site.playbook("{}", &rollout(NODE_CHECK)) + " --job x";
        site.set_power("late.far.us", false);
        assert!(timeout(Duration::from_secs(50), site.run(&line, &[])).await.is_err());
        let stored = fs::read_to_string(site.file_of("x").await).unwrap();
        assert!(stored.contains(r#""needs_check":true"#), "{stored}");
        site.set_power("late.far.us", true);

        assert_ends(&site.run(&line, &[]).await, 2, "antiphon playbook resume");
        assert_eq!(site.take_log(), ["change a"]);

        site.run(&format!("playbook {command}"), &[]).await;
        site.jobs("retry x").await;
        assert_eq!((site.run(&line, &[]).await.code(), &*site.take_log()[0]), (0, "check a"));
    }
}

#[tokio::test(start_paused = true)]
async fn failed_check_passes_before_a_region_that_has_returned_is_changed() {
    let (site, _us) = Site::with_log(&NODES).await;
    let steps = rollout(LOCAL_CHECK).replace("[eu, us]", "[rest]");
    let line = site.playbook("{}", &steps) + " --job x";
    ["a", "b"].iter().for_each(|node| site.set_power(node, false));
    site.set_failing("us", true);
    assert_eq!(site.run(&line, &[]).await.code(), 2);
    ["a", "b"].iter().for_each(|node| site.set_power(node, true));
    site.jobs("retry x").await;

    assert_eq!(site.run(&line, &[]).await.code(), 2);

    let log = site.take_log();
    assert!(log.iter().all(|line| line == "change c.far.us"), "{log:?}");
}

#[tokio::test(start_paused = true)]
async fn retried_node_comes_before_a_late_node_of_an_earlier_wave_or_of_its_step() {
    let plain = CHANGE.replace("change,", "change, on: fleet,");
    let before_rollout =
        format!("{plain}, {}", rollout(NODE_CHECK).replace("name: change", "name: b"));
    let group = format!("{{name: group, on: fleet, steps: [{CHANGE}]}}");
    for steps in [rollout(NODE_CHECK), plain, before_rollout, group] {
        let (site, _us) = Site::with_log(&NODES).await;
        let line = site.playbook("{}", &steps) + " --job x";
        site.set_power("b", false);
        machines::with("c.far.us", |machine| machine.is_broken = true);
        assert_eq!(site.run(&line, &[]).await.code(), 2);
        site.set_power("b", true);
        site.take_log();

        site.jobs("retry x").await;
        assert_eq!(site.run(&line, &[]).await.code(), 2);
        assert!(!site.take_log().contains(&"change b".to_owned()), "{steps}");

        site.jobs("retry x").await;
        site.set_power("c.far.us", false);
        assert_ends(&site.run(&line, &[]).await, 2, "retried nodes are offline");
        assert_eq!(site.take_log(), NOTHING);

        site.set_power("c.far.us", true);
        machines::with("c.far.us", |machine| machine.is_broken = false);
        site.run(&line, &[]).await;
        assert_ends(&site.run(&line, &[]).await, 0, "was finished");
    }
}

async fn assert_retry_changes_eu_first(site: &Site, line: &str) {
    site.jobs("retry x").await;
    assert_ends(&site.run(line, &[]).await, 0, "was finished");
    let changes = site.take_log().into_iter().filter(|line| line.starts_with("change"));
    assert_eq!(Vec::from_iter(changes), ["change a", "change b", "change c.far.us"]);
}

#[tokio::test(start_paused = true)]
async fn node_that_has_failed_before_the_rollout_does_not_overtake_the_canary() {
    let (site, _us) = Site::with_log(&NODES).await;
    let before = NODE_CHECK.replace("probe,", "before, on: fleet,");
    let steps = format!("{before}, {}", rollout(NODE_CHECK));
    let line = site.playbook("{}", &steps) + " --job x --allow-missing-regions eu";
    site.set_failing("us", true);
    assert_eq!(site.run(&line, &[]).await.code(), 2);
    site.set_failing("us", false);

    assert_retry_changes_eu_first(&site, &line).await;
}

#[tokio::test(start_paused = true)]
async fn node_that_has_failed_in_a_hook_overtakes_no_wave() {
    for regions in ["[eu, us]", "[rest, us]"] {
        let (site, _us) = Site::with_log(&NODES).await;
        let hook = NODE_CHECK.replace("probe,", "after, on: fleet,");
        let steps = format!(
            "{FINAL}, {}]\nalways: [{hook}",
            rollout(NODE_CHECK).replace("[eu, us]", regions)
        );
        let line = site.playbook("{}", &steps) + " --job x";
        ["final", "us"].iter().for_each(|what| site.set_failing(what, true));
        assert_eq!(site.run(&line, &[]).await.code(), 2);
        ["final", "us"].iter().for_each(|what| site.set_failing(what, false));

        assert_retry_changes_eu_first(&site, &line).await;
    }
}

#[tokio::test(start_paused = true)]
async fn retried_node_does_not_overtake_a_canary_that_has_only_failed() {
    let (site, _us) = Site::with_log(&NODES).await;
    let line = site.playbook("{}", &rollout(NODE_CHECK)) + " --job x";
    let set_broken = |node, is_broken| machines::with(node, |it| it.is_broken = is_broken);
    site.set_power("b", false);
    set_broken("a", true);
    set_broken("c.far.us", true);
    assert_eq!(site.run(&line, &[]).await.code(), 2);
    site.jobs("dismiss x a").await;
    site.jobs("retry x").await;
    assert_eq!(site.run(&format!("{line} --allow-missing-regions eu"), &[]).await.code(), 2);
    site.set_power("b", true);
    set_broken("c.far.us", false);
    site.jobs("retry x").await;

    assert_ends(&site.run(&line, &[]).await, 0, "was finished");

    assert_eq!(site.take_log(), ["change b", "check b", "change c.far.us", "check c.far.us"]);
}
