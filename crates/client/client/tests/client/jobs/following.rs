//! A playbook's step with `follow: true` judges Puppet's runs as `req --wait` does.

use std::time::Duration;

use tokio::time::timeout;

use super::Site;
use crate::nodes::among;
use crate::playbook::Stage;
use crate::puppet_nodes::{self, PuppetNode, puppet_node, runs, with};
use crate::support::Ended;

const NODES: [&str; 4] = ["a", "b", "c.far.us", "d.far.us"];

type Fault = fn(&mut PuppetNode);

impl Site {
    /// Runs Puppet on one node at a time, beginning in `eu`. `keys` has further keys of the step.
    async fn run_puppet_playbook(&self, keys: &str) -> Ended {
        let step = format!("{{name: puppet, action: puppet.runonce, follow: true, {keys}}}");
        let rollout = format!(
            "{{name: roll, on: fleet, rollout: {{regions: [eu, us], batch: 1}}, steps: [{step}]}}"
        );
        self.run(&format!("{} --job deploy", self.playbook("{}", &rollout)), &[]).await
    }
}

#[tokio::test(start_paused = true)]
async fn rollout_stops_at_the_first_failed_run() {
    let (site, _us) = Site::with_puppet().await;
    with("b", |node| node.is_broken = true);

    let ended = site.run_puppet_playbook("expect: [result = changed]").await;

    assert_eq!((ended.code(), runs(NODES)), (2, [1, 1, 0, 0]), "{ended:?}");
    assert!(ended.out.contains("Unknown variable: 'prot'"), "{ended:?}");
    let start = |node| with(node, |node| node.runs[0].0);
    assert!(start("b") - start("a") >= Duration::from_secs(23));
}

#[tokio::test(start_paused = true)]
async fn disabled_node_does_not_stop_the_rollout_but_is_not_a_success() {
    let (site, _us) = Site::with_puppet().await;
    with("a", |node| node.lock = Some("by bob"));
    with("b", |node| node.busy_replies = 1);
    let step = "{name: puppet, action: puppet.runonce, follow: true}";
    let rollout = format!("{{name: roll, on: fleet, rollout: {{batch: 1}}, steps: [{step}]}}");

    let ended = site.run(&site.playbook("{}", &rollout), &[]).await;

    assert_eq!((ended.code(), runs(NODES)), (2, [0, 1, 1, 1]), "{ended:?}");
    assert!(ended.out.contains("not run: disabled (by bob)"), "{ended:?}");
}

#[tokio::test(start_paused = true)]
async fn retry_repeats_a_failed_run_but_none_that_may_be_in_progress() {
    let cases: [(Fault, _, _); 4] = [
        (|node| node.is_broken = true, 2, "failed"),
        (|node| node.silent_for = &["runonce"], 1, "silent"),
        (|node| node.silent_for = &["status"], 1, "silent"),
        (|node| node.run_time = Duration::from_secs(400), 1, "silent"),
    ];
    for (fault, starts, state) in cases {
        let (site, _us) = Site::with_puppet().await;
        with("a", fault);

        let ended = site.run_puppet_playbook("timeout: 5m, retry: {times: 2, every: 5m}").await;

        assert_eq!((ended.code() != 0, runs(NODES)), (true, [starts, 0, 0, 0]), "{ended:?}");
        assert_eq!(site.jobs("show deploy -j").await.json()["job"]["counts"][state], 1);
    }
}

#[tokio::test(start_paused = true)]
async fn resumed_run_fetches_the_result_of_the_run_in_progress() {
    const PLAYBOOK: &str = "
playbook: 1
name: update
nodes: {fleet: {}}
steps:
  - name: roll
    on: fleet
    rollout: {batch: 1}
    steps: [{name: puppet, action: puppet.runonce, follow: true, timeout: 5m}]
";
    let cases: [(Fault, _); 3] = [
        (|_| {}, [1, 1]),
        (|node| node.is_broken = true, [1, 0]),
        (|node| node.silent_for = &["runonce"], [1, 0]),
    ];
    for (fault, expected) in cases {
        puppet_nodes::reset();
        let (mut client, _) = among(&[("eu1", puppet_node), ("eu2", puppet_node)]).await;
        let stage = Stage::with(PLAYBOOK, &["eu1", "eu2"], "fleet", &[]);
        with("eu1", fault);

        for _ in 0..2 {
            timeout(Duration::from_secs(5), stage.continue_run(&mut client)).await.unwrap_err();
        }
        let outcome = stage.continue_run(&mut client).await;

        assert_eq!(runs(["eu1", "eu2"]), expected, "{outcome:?}");
        assert_eq!(outcome.failed.is_empty(), expected == [1, 1], "{outcome:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn follow_is_refused_for_other_actions() {
    let (site, _us) = Site::with_puppet().await;
    let line = site.playbook("{}", "{name: s, on: fleet, action: puppet.status, follow: true}");

    let ended = site.run(&line, &[]).await;

    assert!(ended.code() == 64 && ended.err.contains("follow works only with"), "{ended:?}");
}
