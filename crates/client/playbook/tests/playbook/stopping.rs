//! The nodes that are done after a run has ended early, and runs that pause after a batch.

use std::time::Duration;

use antiphon_playbook::journal::{self, Record};
use antiphon_playbook::{
    Action, Answer, AskId, Event, HERE, Name, NodeProgress, Purpose, Revision, Run,
};
use serde_json::json;

use crate::world::{Fate, Seen, World};

const CHANGE: &str = "{name: change, action: a.b}";

fn playbook(rollout: &str, steps: &str, after: &str) -> String {
    format!(
        "{{playbook: 1, name: x, nodes: {{all: {{}}, lb: {{}}}}, steps: [\
         {{name: roll, on: all, rollout: {{{rollout}}}, steps: [{steps}]}}{after}]}}"
    )
}

fn world(text: &str, is_bad: impl Fn(&Seen) -> bool) -> World<impl FnMut(&Seen) -> Fate> {
    let fate = move |seen: &Seen| if is_bad(seen) { Fate::Bad } else { Fate::Good(json!({})) };
    let mut world = World::new(text, &[], fate);
    for node in ["ap1", "ap2", "eu1"] {
        world.setup.fleet.add("all", node, &node[..2]);
    }
    world.setup.fleet.add("lb", "lb", "eu");
    world
}

fn nodes_with(run: &Run, wanted: NodeProgress) -> String {
    let nodes = run.node_progress().into_iter().filter(|(_, progress)| *progress == wanted);
    nodes.map(|(node, _)| node).collect::<Vec<Name>>().join(" ")
}

fn started(text: &str) -> Run {
    let world = world(text, |_| false);
    let mut run = Run::new(world.playbook, world.setup);
    run.handle(Event::Started, Duration::ZERO);
    run
}

fn answer(run: &mut Run, node: &str) -> Vec<Action> {
    let ask = run.open_ask().unwrap();
    run.handle(
        Event::Answered { ask, node: node.into(), answer: Answer::default() },
        Duration::ZERO,
    )
}

#[test]
fn failed_check_keeps_its_nodes_from_being_done() {
    let check = "batch: 1, check: [{name: probe, command: [probe]}]";
    for (text, unverified, complete) in [
        (playbook(check, CHANGE, ""), "ap1 ap2", ""),
        (playbook("batch: 1", CHANGE, ", {name: probe, command: [probe]}"), "eu1", "ap1 ap2"),
    ] {
        let mut world = world(&text, |seen| &*seen.node == HERE);

        world.run();

        let run = world.replayed();
        assert_eq!(nodes_with(&run, NodeProgress::Unverified), unverified);
        assert_eq!(nodes_with(&run, NodeProgress::Complete), complete);
    }
}

#[test]
fn check_that_fails_on_one_node_keeps_the_others_from_being_done() {
    let text = playbook("check: [{name: probe, action: a.probe}]", CHANGE, "");
    let mut world = world(&text, |seen| &*seen.node == "ap1" && seen.step == "check ap / probe");

    world.run();

    assert_eq!(nodes_with(&world.replayed(), NodeProgress::Complete), "");
}

#[test]
fn check_that_is_stopped_after_a_failed_attempt_keeps_its_nodes_from_being_done() {
    let check = "check: [{name: probe, command: [probe], retry: {times: 9}}]";
    let mut run = started(&playbook(check, CHANGE, ""));
    answer(&mut run, "ap1");
    answer(&mut run, "ap2");
    let (ask, failure) = (run.open_ask().unwrap(), Answer { status: 1, ..Answer::default() });
    run.handle(Event::Answered { ask, node: HERE.into(), answer: failure }, Duration::ZERO);

    run.handle(Event::Stop { reason: "stopped".into() }, Duration::ZERO);
    run.handle(Event::Tick, Duration::ZERO);

    assert!(run.is_done());
    assert_eq!(nodes_with(&run, NodeProgress::Unverified), "ap1 ap2");
}

#[test]
fn last_program_that_is_stopped_after_a_failed_attempt_keeps_its_nodes_from_being_done() {
    let probe = ", {name: probe, command: [probe], retry: {times: 9}}";
    let mut run = started(&playbook("batch: 1", CHANGE, probe));
    for node in ["ap1", "ap2", "eu1"] {
        answer(&mut run, node);
    }
    let (ask, failure) = (run.open_ask().unwrap(), Answer { status: 1, ..Answer::default() });
    run.handle(Event::Answered { ask, node: HERE.into(), answer: failure }, Duration::ZERO);

    run.handle(Event::Stop { reason: "stopped".into() }, Duration::ZERO);
    run.handle(Event::Tick, Duration::ZERO);

    assert!(run.is_done());
    assert_eq!(nodes_with(&run, NodeProgress::Unverified), "eu1");
}

#[test]
fn batch_is_left_midway_if_its_last_step_fails_elsewhere() {
    for restore in [
        "{name: restore, command: [lb]}",
        "{name: restore, on: lb, action: a.in}",
        "{name: restore, on: lb, steps: [{name: a, action: a.in}, {name: b, action: a.in}]}",
    ] {
        let text = playbook("batch: 1", &format!("{CHANGE}, {restore}"), "");
        let mut world = world(&text, |seen| seen.step != "roll / change");

        world.run();

        let healthy = world.replayed().midway().healthy;
        assert_eq!(healthy, [("roll / change".into(), vec!["ap1".into()])].into(), "{restore}");
    }
}

#[test]
fn undo_ends_its_own_list_in_order_but_not_the_batch_of_a_rollout() {
    let quiet = "name: quiet, action: a.off, undo: {action: a.on}";
    let steps = format!("{CHANGE}, {{name: last, action: a.c}}");
    let inner = playbook("", &format!("{{{quiet}}}, {steps}"), "");
    let outer = playbook("", &steps, "").replacen(
        "steps: [",
        &format!("steps: [{{{quiet}, on: all}}, "),
        1,
    );
    for (text, is_midway) in [(inner, false), (outer, true)] {
        let mut world = world(&text, |seen| &*seen.node == "ap2" && seen.step == "roll / change");

        world.run();

        let midway = world.replayed().midway();
        let (named, other) = if is_midway {
            (midway.healthy, midway.undone)
        } else {
            (midway.undone, midway.healthy)
        };
        assert_eq!(named, [("roll / change".into(), vec!["ap1".into()])].into());
        assert_eq!((other.len(), midway.failed.len()), (0, usize::from(is_midway)));
    }
}

#[test]
fn stop_between_attempts_fails_the_node_only_in_a_run_of_0_10_0() {
    let text = playbook("batch: 1", "{name: back, action: a.b, retry: {times: 9}}", "");
    for (revision, failed) in [(Revision::V0_10, 1), (Revision::V0_11, 0)] {
        let mut world = world(&text, |_| true);
        world.setup.rules.revision = revision;
        world.stop_at = Some(3);

        assert_eq!(world.run().failed.len(), failed);
        assert_eq!(world.replayed().midway().not_retried.len(), 1 - failed);
    }
}

#[test]
fn resumed_run_makes_up_for_the_check_and_the_question_that_its_pause_has_put_off() {
    let mut run =
        started(&playbook("confirm: first, check: [{name: probe, command: [probe]}]", CHANGE, ""));
    let resume = |run: &mut Run| {
        assert!(run.is_paused());
        run.handle(Event::Resumed { published: true, decision: None }, Duration::ZERO)
    };
    run.handle(Event::StopAfterBatch, Duration::ZERO);
    answer(&mut run, "ap1");
    answer(&mut run, "ap2");

    assert!(matches!(&*resume(&mut run), [Action::Ask(asked)] if asked.step == "check ap / probe"));
    answer(&mut run, HERE);
    run.handle(Event::StopAfterBatch, Duration::ZERO);
    assert!(matches!(&*resume(&mut run), [Action::Confirm { ask: AskId(3), .. }]));
}

#[test]
fn run_that_was_killed_in_a_wait_sends_its_undo_once() {
    let steps = "{name: drain, action: a.out, undo: {action: a.in}}, {name: rest, wait: 9s}";
    let mut run = started(&playbook("batch: 1", steps, ""));
    answer(&mut run, "ap1");

    let event = Event::ResumedToUndo { published: true, decision: None };
    let actions = run.handle(event, Duration::ZERO);

    assert!(matches!(&*actions, [Action::Ask(it)] if it.purpose == Purpose::Undo), "{actions:?}");
}

#[test]
fn journal_in_which_0_10_0_has_sent_an_undo_twice_is_replayed() {
    let text = playbook("batch: 1", "{name: drain, action: a.out, undo: {action: a.in}}", "");
    let mut world = world(&text, |_| false);
    let outcome = world.run();
    let mut records = journal::read(&world.journal).unwrap();
    let is_undo =
        |it: &Record| matches!(it, Record::Asked(asked) if asked.purpose == Purpose::Undo);
    let undo = records.iter().position(is_undo).unwrap();

    // The copy follows the answer.
    records.insert(undo + 2, records[undo].clone());

    let replayed = journal::replay(world.playbook, world.setup, &records).unwrap();
    assert_eq!(replayed.outcome(), Some(outcome));
}
