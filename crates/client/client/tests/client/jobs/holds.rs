//! A playbook that has failed holds its job, and a later run serves the nodes that are left.

mod debts;
mod draining;
mod interrupted;
mod logged;
mod stopped;
mod thawing;
mod whole_jobs;

use std::fs;

use serde_json::json;

use super::{Site, Us, assert_ends};
use crate::machines::{self, changes};

const NODES: [&str; 4] = ["a", "b", "c", "d.far.us"];
const DISABLE: &str = "{name: disable, action: puppet.disable}";
const HELD: &str = "The job is held";

/// Returns a step that changes one node after the other.
fn rollout(stop_at: usize) -> String {
    let rollout = format!("{{regions: [eu, rest], batch: 1, stop_at: {stop_at}}}");
    format!("{{name: roll, on: fleet, rollout: {rollout}, steps: [{DISABLE}]}}")
}

/// Returns a site whose job has failed on `b`, and the line of that job. `c` was off, and is back.
async fn failed_on_b(steps: &str) -> (Site, String) {
    let (site, _) = Site::of_machines(&NODES).await;
    let line = site.playbook("{}", steps) + " --job x";
    machines::with("b", |machine| machine.is_broken = true);
    site.set_power("c", false);
    assert_ends(&site.run(&line, &[]).await, 2, HELD);
    site.set_power("c", true);
    (site, line)
}

#[tokio::test(start_paused = true)]
async fn failed_rollout_asks_no_further_node() {
    let (site, line) = failed_on_b(&rollout(0)).await;
    let file = site.jobs("-j").await.json()["jobs"][0]["file"].as_str().unwrap().to_owned();

    assert_ends(&site.run(&line, &[]).await, 2, HELD);
    assert_ends(&site.run(&line.replace("--job x", ""), &[&file]).await, 2, HELD);
    assert_ends(&site.jobs("dismiss x d.far.us").await, 0, "The job is held");
    assert_ends(&site.run(&line, &[]).await, 2, "  b: roll / disable: disk full");

    assert_eq!(changes(NODES), [1, 1, 0, 0]);
}

#[tokio::test(start_paused = true)]
async fn hold_ends_with_a_decision_about_the_failed_node() {
    for (decision, on_b) in [("retry x", 2), ("retry x b", 2), ("dismiss x --failed", 1)] {
        let (site, line) = failed_on_b(&rollout(0)).await;
        machines::with("b", |machine| machine.is_broken = false);

        assert_ends(&site.jobs(decision).await, 0, "no longer held");

        assert_eq!(site.run(&line, &[]).await.code(), 0);
        assert_eq!(changes(NODES), [1, on_b, 1, 1]);
    }
}

#[tokio::test(start_paused = true)]
async fn tolerated_failure_holds_nothing() {
    let (site, _) = Site::of_machines(&NODES).await;
    let line = site.playbook("{}", &rollout(1)) + " --job x";
    machines::with("b", |machine| machine.is_broken = true);
    site.set_power("c", false);
    assert!(!site.run(&line, &[]).await.err.contains(HELD));

    site.set_power("c", true);
    assert_ends(&site.run(&line, &[]).await, 2, "3 done in eu, us; left: 1 failed\n");
}

#[tokio::test(start_paused = true)]
async fn only_retry_of_the_failed_nodes_spares_those_that_have_passed() {
    let last = "{name: last, on: fleet, action: puppet.status}";
    let (site, line) = failed_on_b(&format!("{}, {last}", rollout(0))).await;
    let nodes = site.nodes_of("x").await;
    assert_eq!((&nodes["passed"], &nodes["failed"]), (&json!(["a"]), &json!(["b"])));
    machines::with("b", |machine| machine.is_broken = false);

    site.jobs("retry x --failed").await;
    assert_ends(
        &site.run(&line, &[]).await,
        2,
        "3 done in eu, us; left: 1 passed only some steps\n",
    );
    assert_eq!(changes(NODES), [1, 2, 1, 1]);

    site.jobs("retry x a").await;
    assert_eq!((site.run(&line, &[]).await.code(), changes(NODES)), (0, [2, 2, 1, 1]));
}

#[tokio::test(start_paused = true)]
async fn late_nodes_are_served_after_the_first_region_has_stopped_matching() {
    let (site, us) = Site::of_machines(&NODES).await;
    let set = "{classes: [old], at_least: 3}";
    let line = site.playbook(set, &rollout(0)) + " --job x --allow-missing-regions us";
    site.set_power("d.far.us", false);
    us.set(Us::Lost);
    assert_eq!(site.run(&line, &[]).await.code(), 1);
    for node in ["a", "b", "c"] {
        machines::with(node, |machine| machine.is_changed = true);
    }
    site.set_power("d.far.us", true);
    us.set(Us::Disconnected(0));

    site.set_power("a", false);
    site.set_power("b", false);
    assert_ends(&site.run(&line, &[]).await, 1, "found 2 nodes, but at_least is 3");
    site.set_power("a", true);

    assert_eq!((site.run(&line, &[]).await.code(), changes(NODES)), (0, [1; 4]));
}

#[tokio::test(start_paused = true)]
async fn retried_node_runs_the_playbook_although_it_no_longer_matches() {
    let (site, _) = Site::of_machines(&["a", "d.far.us"]).await;
    let line = site.playbook("{classes: [old]}", &rollout(0)) + " --job x";
    machines::with("d.far.us", |machine| machine.is_broken = true);
    site.run(&line, &[]).await;
    for node in ["a", "d.far.us"] {
        machines::with(node, |machine| (machine.is_broken, machine.is_changed) = (false, true));
    }

    site.jobs("retry x").await;

    assert_eq!((site.run(&line, &[]).await.code(), changes(["a", "d.far.us"])), (0, [1, 2]));
}

#[tokio::test(start_paused = true)]
async fn only_an_undo_before_the_end_of_its_steps_makes_a_node_undone() {
    let quiet = "{name: quiet, action: puppet.status, undo: {action: puppet.enable}}";
    let last = "{name: last, on: fleet, action: puppet.status}";
    let in_each_batch = rollout(0).replace("steps: [", &format!("steps: [{quiet}, "));
    let around_all = format!("{}, {}", quiet.replace("quiet,", "quiet, on: fleet,"), rollout(0));
    for (steps, undone) in [(in_each_batch, json!([])), (around_all, json!(["a", "d.far.us"]))] {
        let (site, _) = failed_on_b(&format!("{steps}, {last}")).await;
        assert_eq!(site.nodes_of("x").await["undone"], undone, "{steps}");
    }
}

#[tokio::test(start_paused = true)]
async fn failed_condition_stores_no_data_of_the_answer() {
    let (site, _) = Site::of_machines(&["a"]).await;
    let step = "{name: look, on: fleet, action: puppet.status, expect: [status = quoted]}";
    let job =
        site.run(&(site.playbook("{}", step) + " --job x -j"), &[]).await.json()["job"].clone();

    let stored = fs::read_to_string(job["file"].as_str().unwrap()).unwrap();

    assert!(stored.contains("look: not as expected") && !stored.contains("quoted"), "{stored}");
}
