//! The debts that a run leaves, and how the next run pays them.

use std::time::Duration;

use antiphon_playbook::{Debts, Name, News, Verdict};
use serde_json::json;

use crate::world::{Fate, Seen, World};

const PROBE: &str = "{name: probe, action: a.probe}";
const NODES: [&str; 3] = ["ap00", "ap01", "eu00"];

/// Returns a world in which each node is a rack.
fn world(rollout: &str) -> World<impl FnMut(&Seen) -> Fate + use<>> {
    let text = format!(
        "{{playbook: 1, name: x, nodes: {{all: {{}}}}, steps: [\
         {{name: roll, on: all, rollout: {{{rollout}}}, steps: [{{name: change, action: a.b}}]}}]}}"
    );
    let mut world = World::new(&text, &[("ap", 2), ("eu", 1)], |_: &Seen| Fate::Good(json!({})));
    for node in NODES {
        world.setup.fleet.add_fact("rack", node, &node.into());
    }
    world
}

/// Returns the world of a run that begins so many seconds after the first one, and has only some nodes to change.
fn rerun(
    rollout: &str,
    debts: Debts,
    seconds: u64,
    nodes: &[&str],
) -> World<impl FnMut(&Seen) -> Fate + use<>> {
    let mut world = world(rollout);
    world.setup.fleet.sets.insert("all".into(), nodes.iter().map(|it| Name::from(*it)).collect());
    world.setup.debts = debts;
    world.setup.started_ms = Some(seconds * 1000);
    world
}

/// Asserts that nothing is stored except the waves that have begun.
#[track_caller]
fn assert_owes_nothing(debts: &Debts) {
    let mut stored = serde_json::to_value(debts).unwrap();
    stored.as_object_mut().unwrap().remove("begun");
    assert_eq!(stored, serde_json::to_value(Debts::default()).unwrap());
}

fn debts_after_stop(rollout: &str, event: usize) -> Debts {
    let mut first = world(rollout);
    first.stop_at = Some(event);
    first.run();
    first.replayed().debts()
}

fn steps<F>(world: &World<F>) -> Vec<String> {
    world.done.iter().map(|(seen, _)| format!("{} {}", seen.step, seen.node)).collect()
}

#[test]
fn next_run_waits_for_the_rest_of_settle_with_or_without_a_check() {
    for rollout in ["settle: 60s".to_owned(), format!("settle: 60s, check: [{PROBE}]")] {
        let mut second = rerun(&rollout, debts_after_stop(&rollout, 4), 45, &["eu00"]);

        second.run();

        let rest = News::Pause { what: "settling".into(), lasts: Duration::from_secs(15) };
        assert_eq!(second.news.get(1), Some(&rest), "{:?}", second.news);
        assert_owes_nothing(&second.replayed().debts());
    }
}

#[test]
fn rack_is_checked_before_the_next_one() {
    let rollout = format!("by: rack, settle: 60s, check: [{PROBE}]");
    let mut second = rerun(&rollout, debts_after_stop(&rollout, 3), 0, &NODES[1..]);

    second.run();

    let expected = ["check ap / probe ap00", "roll / change ap01", "check ap / probe ap01"];
    assert_eq!(steps(&second)[..3], expected);
}

#[test]
fn declined_confirmation_is_asked_again_but_its_check_is_not_repeated() {
    let rollout = format!("confirm: first, check: [{PROBE}]");
    let mut first = world(&rollout);
    first.go_on = false;
    first.run();
    let mut second = rerun(&rollout, first.replayed().debts(), 0, &["eu00"]);

    second.run();

    assert_eq!(second.confirms, ["ap completed, continue"]);
    assert_eq!(steps(&second), ["roll / change eu00", "check eu / probe eu00"]);
    assert_owes_nothing(&second.replayed().debts());
}

#[test]
fn check_whose_last_wait_is_stopped_has_not_passed() {
    let rollout = format!("check: [{PROBE}, {{name: soak, wait: 60s}}]");

    assert_eq!(debts_after_stop(&rollout, 6).checks().count(), 1);
}

#[test]
fn no_kill_lets_a_check_pass_without_its_result() {
    let mut unknown_results = 0;
    for kill in 1..20 {
        let mut world = world("check: [{name: probe, command: [probe]}]");
        world.kills = [kill].into();

        let outcome = world.run();

        if outcome.error.is_some_and(|error| error == "check ap: its result is unknown") {
            assert!(!world.who("roll / change", false).contains(&"eu00"));
            assert_eq!(world.replayed().debts().checks().count(), 1);
            unknown_results += 1;
        } else if !world.who("roll / change", false).is_empty() {
            assert!(!world.who("check ap / probe", false).is_empty(), "{kill}");
        }
    }
    assert!(unknown_results > 0);
}

#[test]
fn owed_check_does_not_pass_without_a_node() {
    let rollout = format!("batch: 1, pause: 9s, check: [{PROBE}]");
    let mut second = rerun(&rollout, debts_after_stop(&rollout, 3), 0, &["eu00"]);
    second.setup.fleet.regions.retain(|node, _| &**node == "eu00");

    let outcome = second.run();

    assert_eq!((outcome.verdict, second.done.len()), (Verdict::Failed, 0));
    assert!(!second.replayed().has_worked_on_debts());
}
