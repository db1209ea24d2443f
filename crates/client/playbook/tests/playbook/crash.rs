//! Tests that kill a run at any point and resume it. It must always end, and never repeat a step
//! without permission.

use std::collections::{BTreeMap, BTreeSet};

use crate::world::{Fate, Seen, World};
use proptest::prelude::*;
use serde_json::json;

fn playbook(batch: usize, stop_at: usize, after: &str) -> String {
    format!(
        "
playbook: 1
name: crash
nodes: {{fleet: {{agents: [package]}}}}
steps:
  - name: disable
    on: fleet
    action: puppet.disable
    allow_failed: 50%
    after_crash: {after}
    undo: {{action: puppet.enable}}
  - name: roll
    on: fleet
    rollout:
      regions: [ap, rest]
      batch: {batch}
      stop_at: {stop_at}
      pause: 5s
      check: [{{name: healthy, command: [probe], after_crash: skip}}]
      confirm: each
    steps:
      - name: shards
        task: search::shards
        undo: {{task: search::shards}}
      - name: restart
        action: service.restart
        after_crash: {after}
        retry: {{times: 3, every: 1s}}
always: [{{name: tell, command: [tell], after_crash: skip}}]
"
    )
}

/// Returns a function that decides how nodes answer. The same node, step, attempt and seed always
/// give the same answer, so crashes do not change it.
fn fate(seed: u64, bad: u64) -> impl FnMut(&Seen) -> Fate {
    move |seen| {
        let text = format!("{seed} {} {} {} {}", seen.step, seen.undo, seen.attempt, seen.node);
        // FNV-1a. Any hash function with the same results on all platforms would do.
        let hash = text.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3)
        });
        match (hash >> 20) % 100 {
            share if share < bad => Fate::Bad,
            share if share < bad + bad / 3 => Fate::Silent,
            _ => Fate::Good(json!({})),
        }
    }
}

#[test]
fn a_run_that_was_stopped_and_killed_before_it_began_ends_and_asks_nobody() {
    let mut world = World::new(&playbook(1, 0, "ask"), &[("ap", 2), ("eu", 3)], fate(0, 0));
    world.kills = [2].into();
    world.stop_at = Some(1);
    world.run();
    assert!(world.who("disable", false).is_empty());
}

#[test]
fn stored_run_keeps_its_timeout_although_its_undo_is_now_followed() {
    let text = |follow: &str| {
        format!(
            "{{playbook: 1, name: x, nodes: {{all: {{}}}}, always: [{{name: end, command: [end]}}], \
             steps: [{{name: a, on: all, action: puppet.runonce, follow: true, \
             undo: {{action: shell.run{follow}}}}}]}}"
        )
    };
    // Until 0.9.0, an undo without that key was not followed.
    let fate = |seen: &Seen| if seen.undo { Fate::Silent } else { Fate::Good(json!({})) };
    let mut world = World::new(&text(", follow: false"), &[("eu", 1)], fate);
    let stored = world.run();

    world.playbook = antiphon_playbook::Playbook::parse(&text("")).unwrap();
    world.setup.timeouts.insert("shell".into(), std::time::Duration::from_secs(3600));

    assert_eq!(world.replayed().outcome(), stored);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_killed_run_never_acts_twice_and_always_ends(
        seed in any::<u64>(),
        bad in 0_u64..30,
        batch in 1_usize..4,
        stop_at in 0_usize..3,
        after in prop_oneof![Just("ask"), Just("skip")],
        kills in proptest::collection::btree_set(1_usize..150, 0..6),
        stop in proptest::option::of(1_usize..60),
    ) {
        let text = playbook(batch, stop_at, after);
        let mut world = World::new(&text, &[("ap", 2), ("eu", 3)], fate(seed, bad));
        world.kills = kills;
        world.stop_at = stop;

        let outcome = world.run();

        let mut numbers: BTreeMap<&Seen, BTreeSet<_>> = BTreeMap::new();
        let mut times: BTreeMap<&Seen, usize> = BTreeMap::new();
        for (seen, ask) in &world.done {
            numbers.entry(seen).or_default().insert(*ask);
            *times.entry(seen).or_default() += 1;
        }
        prop_assert!(times.values().all(|times| *times == 1), "{times:?}");
        prop_assert!(numbers.values().all(|numbers| numbers.len() == 1));
        let mut again = fate(seed, bad);
        for step in ["disable", "roll / shards"] {
            taken_back(&world, step, &outcome, &mut again)?;
        }
    }
}

/// Checks that a step was undone, or reported as not undone, where it succeeded, and that it was
/// not undone where it failed.
fn taken_back<F: FnMut(&Seen) -> Fate>(
    world: &World<F>,
    step: &str,
    outcome: &antiphon_playbook::Outcome,
    fate: &mut dyn FnMut(&Seen) -> Fate,
) -> Result<(), TestCaseError> {
    let left = outcome.left.iter().filter(|left| left.step == step);
    let left: BTreeSet<_> = left.flat_map(|left| left.nodes.iter().map(|node| &**node)).collect();
    let undone: BTreeSet<_> = world.who(step, true).into_iter().collect();
    for (seen, _) in world.done.iter().filter(|(seen, _)| seen.step == step && !seen.undo) {
        let node = &*seen.node;
        let good = matches!(fate(seen), Fate::Good(_));
        prop_assert!(
            !good || undone.contains(node) || left.contains(node),
            "{step} is neither undone nor reported on {node}"
        );
        prop_assert!(good || !undone.contains(node), "{step} is undone where it failed: {node}");
    }
    Ok(())
}

#[test]
fn killed_before_every_single_operation_it_comes_to_the_same_end() {
    // A check that is skipped has not passed, and would end the rollout.
    let text =
        playbook(2, 1, "skip").replace("[probe], after_crash: skip", "[probe], after_crash: again");
    let fresh = || World::new(&text, &[("ap", 2), ("eu", 3)], fate(7, 0));
    let mut whole = fresh();
    assert_eq!(whole.run().error, None);
    assert!(whole.operations > 100);
    for kill in 1..=whole.operations {
        let mut world = fresh();
        world.kills = [kill].into();
        let outcome = world.run();
        assert_eq!(outcome.error, None, "killed before operation {kill}");
        let tasks = |world: &World<_>| world.who("roll / shards", false).len();
        assert_eq!(tasks(&world), tasks(&whole), "killed before operation {kill}");
    }
}
