//! Tests of the behaviour that authors of playbooks rely on.

use crate::world;
use crate::world::{Fate, Seen, World};
use serde_json::json;

const UPDATE: &str = "
playbook: 1
name: update
nodes: {fleet: {agents: [package]}}
steps:
  - name: disable
    on: fleet
    action: puppet.disable
    allow_failed: 100%
    undo: {action: puppet.enable}
  - name: update
    on: fleet
    rollout: {regions: [ap, rest], batch: 2, stop_at: 25%, settle: 5m}
    steps:
      - {name: install, action: package.install, inputs: {package: nginx}}
      - {name: verify, action: package.status, expect: [\"ensure = 2\"], retry: {times: 3}}
on_success: [{name: good, command: [tell, good]}]
on_failure: [{name: bad, command: [tell, \"${failed}: ${error}\"]}]
always: [{name: end, command: [tell, end]}]
";

fn good(_: &Seen) -> Fate {
    Fate::Good(json!({"ensure": "2"}))
}

#[test]
fn regions_follow_one_another_and_what_was_done_is_taken_back_at_the_end() {
    let mut world = World::new(UPDATE, &[("ap", 2), ("eu", 3), ("us", 1)], good);

    let outcome = world.run();

    assert_eq!(outcome.error, None);
    let installed = world.who("update / install", false);
    assert_eq!(installed, ["ap00", "ap01", "eu00", "eu01", "eu02", "us00"]);
    assert_eq!(world.who("disable", true).len(), 6);
    let last: Vec<_> =
        world.done.iter().rev().take(2).map(|(seen, _)| seen.step.as_str()).collect();
    assert_eq!(last, ["end", "good"]);
    assert_eq!(world.now.as_secs(), 600, "it settles only between waves");
}

#[test]
fn it_stops_at_the_error_rate_and_takes_back_only_what_was_good() {
    let fate = |seen: &Seen| match (&*seen.node, seen.step.as_str()) {
        ("eu03", "disable") | ("eu00" | "eu01", "update / install") => Fate::Bad,
        _ => good(seen),
    };
    let mut world = World::new(UPDATE, &[("ap", 2), ("eu", 6), ("us", 4)], fate);

    let outcome = world.run();

    // Five nodes of the wave are left, and one of them may fail.
    let error = outcome.error.unwrap();
    assert_eq!(error, "update: 2 of 5 nodes failed in eu (allowed: 1)");
    assert_eq!(world.who("update / install", false), ["ap00", "ap01", "eu00", "eu01"]);
    let enabled = world.who("disable", true);
    assert_eq!(enabled.len(), 11);
    assert!(!enabled.contains(&"eu03"), "it was disabled before");
    assert_eq!(outcome.failed.len(), 3);
    assert_eq!(world.who("bad", false), [world::LOCAL]);
}

#[test]
fn only_those_that_failed_are_tried_again() {
    let fate = |seen: &Seen| match (&*seen.node, seen.step.as_str(), seen.attempt) {
        ("ap01", "update / verify", 1 | 2) => Fate::Good(json!({"ensure": "1"})),
        _ => good(seen),
    };
    let mut world = World::new(UPDATE, &[("ap", 2)], fate);

    assert_eq!(world.run().error, None);

    assert_eq!(world.who("update / verify", false), ["ap00", "ap01", "ap01", "ap01"]);
}

#[test]
fn a_stop_lets_the_running_step_answer_and_takes_back() {
    let mut world = World::new(UPDATE, &[("ap", 2), ("eu", 2)], good);
    world.stop_at = Some(5);

    let outcome = world.run();

    assert_eq!(outcome.error.unwrap(), "stopped by a test");
    assert_eq!(world.who("update / install", false), Vec::<&str>::new());
    assert_eq!(world.who("disable", true), world.who("disable", false));
    assert_eq!(outcome.left, []);
}

#[test]
fn regions_of_one_wave_share_its_batches_and_a_person_decides_after_the_first() {
    let text = "
playbook: 1
name: deploy
nodes: {web: {agents: [puppet]}}
steps:
  - name: deploy
    on: web
    rollout:
      regions: [ap, [eu, us]]
      batch: 50%
      confirm: first
      check: [{name: healthy, command: [curl, \"${region}\"]}]
    steps: [{name: release, task: shop::deploy}]
";
    let mut world = World::new(text, &[("ap", 1), ("eu", 4), ("us", 2)], good);

    assert_eq!(world.run().error, None);

    assert_eq!(world.confirms, ["ap completed, continue"]);
    let order = world.who("deploy / release", false);
    let first: std::collections::BTreeSet<_> = order[1..4].iter().map(|node| &node[..2]).collect();
    assert_eq!(first.len(), 2, "{order:?}");
    for region in ["ap", "eu", "us"] {
        assert_eq!(world.who(&format!("check {region} / healthy"), false).len(), 1);
    }
    let mut refused = World::new(text, &[("ap", 1), ("eu", 4), ("us", 2)], good);
    refused.go_on = false;
    assert!(refused.run().error.is_some());
    assert_eq!(refused.who("deploy / release", false), ["ap00"]);
}

#[test]
fn a_node_that_already_has_the_wanted_state_succeeds_and_keeps_it() {
    let text = "
playbook: 1
name: start
nodes: {web: {agents: [service]}}
steps:
  - name: start
    on: web
    action: service.start
    inputs: {service: nginx}
    allow_failed: 1
    undo: {action: service.stop, inputs: {service: nginx}}
  - {name: remove, on: web, action: package.uninstall, inputs: {package: apache2}}
";
    let fate = |seen: &Seen| match (&*seen.node, seen.step.as_str()) {
        ("eu00", "start") => Fate::Refused(json!({"status": "running"})),
        ("eu01", "start") => Fate::Refused(json!({"status": "stopped"})),
        (_, "remove") => Fate::Refused(json!({"ensure": "purged"})),
        _ => good(seen),
    };
    let mut world = World::new(text, &[("eu", 3)], fate);

    let outcome = world.run();

    assert_eq!(outcome.error, None);
    assert_eq!(outcome.failed.keys().map(|node| &**node).collect::<Vec<_>>(), ["eu01"]);
    assert_eq!(world.who("remove", false), ["eu00", "eu02"]);
    assert_eq!(world.who("start", true), ["eu02"], "only this node was changed");
}

#[test]
fn what_cannot_be_taken_back_is_told() {
    let fate = |seen: &Seen| if seen.undo { Fate::Bad } else { good(seen) };
    let mut world = World::new(UPDATE, &[("ap", 2)], fate);

    let outcome = world.run();

    assert_eq!(outcome.left.len(), 1);
    assert_eq!((outcome.left[0].step.as_str(), outcome.left[0].nodes.len()), ("disable", 2));
    assert_eq!(outcome.verdict, antiphon_playbook::Verdict::Failed);
}

#[test]
fn silence_everywhere_is_a_verdict_of_its_own() {
    let mut world = World::new(UPDATE, &[("ap", 2)], |_: &Seen| Fate::Silent);
    assert_eq!(world.run().verdict, antiphon_playbook::Verdict::Nobody);
}
