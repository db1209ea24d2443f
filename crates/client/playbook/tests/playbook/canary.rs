//! Rollouts in which no node of a region that they name gets the change.

use antiphon_playbook::{Name, Outcome, Revision, Verdict};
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

/// Returns true if a rollout changes `eu` although all nodes of `ap` have this fate in the step `special`.
fn passes_canary(steps: &str, fate: &Fate, revision: Revision) -> bool {
    let text = format!("{{playbook: 1, name: x, nodes: {{all: {{}}}}, steps: [{steps}]}}");
    let fate = |seen: &Seen| {
        let is_special = seen.node.starts_with("ap") && seen.step.ends_with("special");
        if is_special { fate.clone() } else { Fate::Good(json!({})) }
    };
    let mut world = World::new(&text, &[("ap", 2), ("eu", 1)], fate);
    world.setup.required_regions = ["ap".into()].into();
    world.setup.rules.revision = revision;
    let outcome = world.run();
    let is_in_eu = |seen: &Seen| seen.step.starts_with("roll") && &*seen.node == "eu00";
    let has_passed = world.done.iter().any(|(seen, _)| is_in_eu(seen));
    assert_eq!(outcome.verdict == Verdict::Good, has_passed, "{outcome:?}");
    has_passed
}

#[test]
fn region_without_the_change_stops_the_rollout_whatever_the_reason() {
    let roll = |steps: &str| {
        format!(
            "{{name: roll, on: all, rollout: {{regions: [ap, rest], stop_at: 2}}, steps: [{steps}]}}"
        )
    };
    let (special, other) = ("{name: special, action: a.b}", "{name: other, action: a.c}");
    let before =
        format!("{{name: special, on: all, action: a.b, allow_failed: 2}}, {}", roll(other));
    let running = Fate::Refused(json!({"status": "running"}));
    for (steps, fate, passes) in [
        (before.clone(), Fate::Bad, false),
        (before, Fate::AlreadySo, false),
        (roll(&format!("{{name: special, {RUN}}}")), Fate::Disabled, false),
        (roll(special), Fate::Bad, false),
        (roll(special), Fate::Silent, false),
        (roll(&format!("{special}, {other}")), Fate::AlreadySo, false),
        (roll(&format!("{other}, {special}")), Fate::AlreadySo, true),
        (roll("{name: special, action: service.start}"), running, true),
    ] {
        assert_eq!(passes_canary(&steps, &fate, Revision::V0_12), passes, "{fate:?} in {steps}");
        assert!(passes_canary(&steps, &fate, Revision::V0_11));
    }
}
