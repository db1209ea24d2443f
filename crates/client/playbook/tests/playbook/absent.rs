//! Nodes that ignore the pings before a followed step.

use antiphon_playbook::Verdict;
use serde_json::json;

use crate::world::{Fate, Seen, World};

const RUN: &str = "action: puppet.runonce, follow: true";

fn rollout(steps: &str) -> String {
    format!(
        "{{playbook: 1, name: x, nodes: {{fleet: {{}}}}, steps: [\
         {{name: roll, on: fleet, rollout: {{batch: 1}}, steps: [{steps}]}}]}}"
    )
}

/// Returns nodes that all work, except for those that are absent.
fn absent_if(is_absent: impl Fn(&Seen) -> bool) -> impl FnMut(&Seen) -> Fate {
    move |seen| if is_absent(seen) { Fate::Absent } else { Fate::Good(json!({})) }
}

fn missed<F: FnMut(&Seen) -> Fate>(world: &World<F>) -> Vec<String> {
    world.replayed().missed().iter().map(ToString::to_string).collect()
}

#[test]
fn untouched_node_is_missed_and_gets_nothing_more() {
    let text = rollout(&format!(
        "{{name: run, {RUN}, retry: {{times: 3, silent: true}}, undo: {{action: puppet.enable}}}}, \
         {{name: look, action: puppet.status}}"
    ));
    let is_absent = |seen: &Seen| {
        (&*seen.node, seen.step.as_str(), seen.attempt, seen.undo)
            == ("eu01", "roll / run", 1, false)
    };
    let fresh = || World::new(&text, &[("eu", 3)], absent_if(is_absent));
    let mut whole = fresh();

    let outcome = whole.run();

    assert_eq!((outcome.verdict, outcome.failed.len()), (Verdict::Good, 0));
    for (step, is_undo) in [("roll / run", false), ("roll / look", false), ("roll / run", true)] {
        assert_eq!(whole.who(step, is_undo), ["eu00", "eu02"], "{step}");
    }
    for kill in 1..=whole.operations {
        let mut world = fresh();
        world.kills = [kill].into();
        assert_eq!(world.run().error, None, "killed before operation {kill}");
        assert_eq!(missed(&world), ["eu01"], "killed before operation {kill}");
    }
}

#[test]
fn step_that_takes_its_node_offline_stops_after_the_first_batch() {
    let text = rollout(&format!("{{name: harm, action: service.stop}}, {{name: run, {RUN}}}"));
    let mut world = World::new(&text, &[("eu", 3)], absent_if(|seen| seen.step == "roll / run"));

    let outcome = world.run();

    assert_eq!(outcome.error.unwrap(), "roll: 1 of 3 nodes failed in eu (allowed: 0)");
    assert_eq!(world.who("roll / harm", false), ["eu00"]);
    assert!(missed(&world).is_empty());
}

#[test]
fn touched_node_is_retried_until_it_returns() {
    let steps = format!("{{name: boot, action: a.b}}, {{name: run, {RUN}, retry: {{times: 3}}}}");
    let is_down = |seen: &Seen| seen.step == "roll / run" && seen.attempt < 3;
    let mut world = World::new(&rollout(&steps), &[("eu", 1)], absent_if(is_down));

    assert_eq!(world.run().verdict, Verdict::Good);
    assert_eq!(world.who("roll / run", false), ["eu00"]);
}

#[test]
fn earlier_attempt_has_touched_a_node() {
    let text = rollout(&format!("{{name: run, {RUN}, retry: {{times: 2}}}}"));
    let fate = |seen: &Seen| if seen.attempt == 1 { Fate::Bad } else { Fate::Absent };
    let mut world = World::new(&text, &[("eu", 2)], fate);

    assert_eq!(world.run().failed.len(), 1);
    assert!(missed(&world).is_empty());
}

#[test]
fn absent_node_is_not_undone() {
    let text = rollout("{name: drain, action: a.b, undo: {action: shell.run, follow: true}}");
    let mut world = World::new(&text, &[("eu", 2)], absent_if(|seen| seen.undo));

    let outcome = world.run();

    assert_eq!(outcome.verdict, Verdict::Failed);
    assert_eq!(outcome.left[0].nodes, ["eu00".into()]);
    assert!(missed(&world).is_empty());
}

#[test]
fn run_that_misses_all_nodes_has_heard_none() {
    let text = rollout(&format!("{{name: run, {RUN}}}"));
    let mut world = World::new(&text, &[("eu", 2)], absent_if(|_| true));

    assert_eq!(world.run().verdict, Verdict::Nobody);
    assert_eq!(missed(&world), ["eu00", "eu01"]);
}

#[test]
fn steps_do_not_continue_without_the_other_set_that_they_need() {
    let prepare = format!("{{name: prepare, on: other, {RUN}}}");
    let change = "{name: change, action: a.b}";
    for steps in [
        format!("{{name: roll, on: web, rollout: {{batch: 1}}, steps: [{prepare}, {change}]}}"),
        format!("{prepare}, {{name: roll, on: web, steps: [{change}]}}"),
    ] {
        let text = format!(
            "{{playbook: 1, name: x, nodes: {{web: {{}}, other: {{}}}}, steps: [{steps}]}}"
        );
        let mut world = World::new(&text, &[], absent_if(|seen| &*seen.node == "lb"));
        world.setup.fleet.add("web", "web1", "eu");
        world.setup.fleet.add("other", "lb", "eu");

        assert!(world.run().error.unwrap().contains("prepare"), "{steps}");
        assert!(world.done.is_empty(), "{steps}");
    }
}
