//! Rollouts that have missed all nodes of a region that they name.

use antiphon_playbook::{Name, Outcome, Verdict};
use serde_json::json;

use crate::world::{Fate, Seen, World};

const RUN: &str = "action: puppet.runonce, follow: true";

/// Runs a rollout in which nodes are offline if their names begin like one of these. Each node is a rack.
/// Returns the outcome and the changed nodes.
fn roll_out(before: &str, rollout: &str, offline: &[&str], required: &[&str]) -> (Outcome, String) {
    let text = format!(
        "{{playbook: 1, name: x, nodes: {{all: {{}}}}, steps: [{before}\
         {{name: roll, on: all, rollout: {{{rollout}}}, steps: [{{name: run, {RUN}}}]}}]}}"
    );
    let fate = |seen: &Seen| {
        let is_offline = offline.iter().any(|start| seen.node.starts_with(start));
        if is_offline { Fate::Absent } else { Fate::Good(json!({})) }
    };
    let mut world = World::new(&text, &[("ap", 2), ("eu", 1), ("us", 1)], fate);
    for node in ["ap00", "ap01", "eu00", "us00"] {
        world.setup.fleet.add_fact("rack", node, &node.into());
    }
    world.setup.required_regions = required.iter().map(|region| Name::from(*region)).collect();
    let outcome = world.run();
    assert!(outcome.failed.is_empty(), "{outcome:?}");
    (outcome, world.who("roll / run", false).join(" "))
}

#[test]
fn missed_region_stops_the_waves_after_it() {
    let first = format!("{{name: first, on: all, {RUN}}}, ");
    for (before, rollout, lost, changed) in [
        ("", "regions: [ap, rest], confirm: first", "ap", ""),
        ("", "regions: [ap, rest], by: rack", "ap", ""),
        ("", "regions: [ap, eu, us]", "eu", "ap00 ap01"),
        ("", "regions: [[ap, eu], us]", "ap", "eu00"),
        ("", "regions: [[ap, eu], us], by: rack", "ap", ""),
        (&first, "regions: [ap, rest]", "ap", ""),
        (&first, "regions: [rest, eu, us]", "eu", "ap00 ap01"),
    ] {
        let (outcome, nodes) = roll_out(before, rollout, &[lost], &["ap", "eu", "us"]);

        assert_eq!((outcome.verdict, nodes.as_str()), (Verdict::Failed, changed), "{rollout}");
        assert!(outcome.error.unwrap().contains(&format!("all nodes of {lost} were missed")));
    }
}

#[test]
fn other_missed_nodes_stop_nothing() {
    for (rollout, offline, required, changed) in [
        ("regions: [ap, rest], by: rack", "ap00", "ap", "ap01 eu00 us00"),
        ("regions: [ap, rest], by: rack", "ap01", "ap", "ap00 eu00 us00"),
        ("regions: [ap, rest]", "eu", "eu", "ap00 ap01 us00"),
        ("regions: [rest, us]", "us", "us", "ap00 ap01 eu00"),
        ("regions: [ap, rest]", "ap", "eu", "eu00 us00"),
    ] {
        let (outcome, nodes) = roll_out("", rollout, &[offline], &[required]);

        assert_eq!((outcome.verdict, nodes.as_str()), (Verdict::Good, changed), "{rollout}");
    }
}
