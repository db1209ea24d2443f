//! Steps that know their batch, and the nodes that a run leaves in the middle of their steps.

use std::time::Duration;

use antiphon_playbook::{
    Action, Answer, AskId, Event, HERE, Name, Playbook, Request, Run, Trial, Trouble, Verdict,
};
use serde_json::json;

use crate::world::{EPOCH, Fate, Seen, World};

const DRAIN: &str = r#"{name: drain, command: [lb, out, "${batch.nodes}"], after_crash: again}"#;
const CHECK: &str = "{name: check, action: service.status, after_crash: again}";
const RESTORE: &str = r#"{name: restore, command: [lb, in, "${batch.nodes}"], after_crash: again}"#;

fn rollout(settings: &str, steps: &[&str]) -> String {
    format!(
        "playbook: 1\nname: x\nnodes: {{fleet: {{}}}}\nsteps:\n\
         - {{name: roll, on: fleet, rollout: {{{settings}}}, steps: [{}]}}\n",
        steps.join(", ")
    )
}

fn bad_if(is_bad: impl Fn(&Seen) -> bool) -> impl FnMut(&Seen) -> Fate {
    move |seen| if is_bad(seen) { Fate::Bad } else { Fate::Good(json!({})) }
}

fn names(nodes: &[&str]) -> Vec<Name> {
    nodes.iter().map(|node| Name::from(*node)).collect()
}

/// Starts a run on two nodes. Returns it with its first request.
fn started(text: &str) -> (Run, Request) {
    let world = World::new(text, &[("eu", 2)], bad_if(|_| false));
    let mut run = Run::new(world.playbook, world.setup);
    let Some(Action::Ask(asked)) = run.handle(Event::Started, Duration::ZERO).pop() else {
        panic!("{text}")
    };
    (run, asked.request)
}

#[test]
fn failed_node_is_not_restored_even_if_its_failure_is_tolerated() {
    let text = rollout("batch: 2, stop_at: 2", &[DRAIN, CHECK, RESTORE]);
    let mut world =
        World::new(&text, &[("eu", 3)], bad_if(|it| ["eu00", "eu02"].contains(&&*it.node)));

    assert_eq!(world.run().verdict, Verdict::Good);

    assert_eq!(world.requests("roll / drain"), ["here: lb out eu00 eu01", "here: lb out eu02"]);
    assert_eq!(world.requests("roll / restore"), ["here: lb in eu01"]);
}

#[test]
fn nodes_are_arguments_of_a_command_and_a_list_elsewhere() {
    let first = |step: &str| json!(started(&rollout("", &[step, CHECK])).1);
    let both = json!(["eu00", "eu01"]);

    assert_eq!(first(DRAIN)["command"]["program"], json!(["lb", "out", "eu00", "eu01"]));
    let hook = r#"{name: a, webhook: "http://x", body: {out: {nodes: "${batch.nodes}"}}}"#;
    assert_eq!(first(hook)["webhook"]["body"]["out"]["nodes"], both);
    let task = r#"{name: a, task: lb, inputs: {nodes: "${ batch.nodes }"}}"#;
    assert_eq!(first(task)["task"]["inputs"]["nodes"], both);
}

#[test]
fn shell_command_gets_the_nodes_as_words() {
    for action in ["shell.run", "shell.start"] {
        let step = format!(
            r#"{{name: a, action: {action}, inputs: {{command: "lb ${{batch.nodes}} && log ${{batch.nodes}}"}}}}"#
        );
        let command = &json!(started(&rollout("", &[&step])).1)["action"]["inputs"]["command"];
        assert_eq!(command, "lb eu00 eu01 && log eu00 eu01");
    }
}

#[test]
fn unsafe_name_does_not_reach_a_shell_command() {
    let step = r#"{name: a, action: shell.run, inputs: {command: "lb ${batch.nodes}"}}"#;
    let mut world = World::new(&rollout("stop_at: 1", &[step]), &[("eu", 1)], bad_if(|_| false));
    world.setup.fleet.add("fleet", "a;b", "eu");

    world.run();

    assert_eq!(world.requests("roll / a"), ["shell.run (followed) command=lb eu00"]);
}

#[test]
fn list_input_stays_one_argument() {
    let step = r#"{name: a, command: [lb, "${inputs.all}"]}"#;
    let text = rollout("", &[step, CHECK]) + "inputs: {all: {type: list, default: [a, b]}}";
    assert_eq!(json!(started(&text).1)["command"]["program"], json!(["lb", r#"["a","b"]"#]));
}

#[test]
fn nodes_must_be_a_whole_value() {
    for step in [
        r#"command: [sh, -c, "lb out ${batch.nodes}"]"#,
        r#"command: ["${batch.nodes}", out]"#,
        r#"command: [lb], env: {NODES: "${batch.nodes}"}"#,
        r#"command: [lb], undo: {command: [lb, "--in=${batch.nodes}"]}"#,
        r#"webhook: "${batch.nodes}""#,
        r#"webhook: "http://x", body: {text: "on ${batch.nodes}"}"#,
        r#"action: shell.run, inputs: {command: "echo -n=${batch.nodes}"}"#,
        r#"action: shell.start, inputs: {command: "echo '${batch.nodes} '"}"#,
        r#"action: shell.run, inputs: {command: "echo ${batch.nodes}; true"}"#,
        r#"action: shell.run, inputs: {command: "echo ${run.id}${batch.nodes}"}"#,
        r#"action: shell.run, inputs: {command: x, user: "a ${batch.nodes}"}"#,
        r#"action: a.b, expect: ["name = ${batch.nodes}"]"#,
    ] {
        let text = rollout("", &[&format!("{{name: a, {step}}}"), CHECK]);
        let problems = Playbook::parse(&text).unwrap_err().to_string();
        assert!(problems.starts_with("line 5: ") && problems.contains("whole"), "{problems}");
    }
}

#[test]
fn placeholders_are_refused_outside_the_steps_of_a_rollout() {
    for name in ["nodes", "started"] {
        let step = format!(r#"{{name: a, command: [lb, "${{batch.{name}}}"]}}"#);
        for (text, line) in [
            (rollout("", &[CHECK]) + &format!("- {step}"), 6),
            (rollout("", &[CHECK]) + &format!("- {{name: b, on: fleet, steps: [{step}]}}"), 6),
            (rollout("", &[CHECK]) + &format!("always: [{step}]"), 6),
            (rollout(&format!("check: [{step}]"), &[CHECK]), 5),
        ] {
            let problems = Playbook::parse(&text).unwrap_err().0;
            assert_eq!((problems.len(), problems[0].line), (1, line), "{problems:?}");
            assert!(problems[0].message.contains("only in the steps of a rollout"), "{problems:?}");
        }
    }
}

#[test]
fn unsafe_name_fails_its_node_before_the_step() {
    for (stop_at, drained) in [(0, &[][..]), (3, &["here: lb out a_b-1.EU"])] {
        let text = rollout(&format!("stop_at: {stop_at}"), &[DRAIN, CHECK]);
        let mut world = World::new(&text, &[], bad_if(|_| false));
        for node in ["--all", "a_b-1.EU", "a;reboot", "wéb"] {
            world.setup.fleet.add("fleet", node, "eu");
        }

        let outcome = world.run();

        assert_eq!(
            Vec::from_iter(outcome.failed.into_keys()),
            names(&["--all", "a;reboot", "wéb"])
        );
        assert_eq!(world.requests("roll / drain"), drained);
        assert_eq!(world.who("roll / check", false).len(), drained.len());
    }
}

#[test]
fn undo_gets_the_nodes_and_the_time_that_its_step_had() {
    let undo = r#", undo: {command: [lb, in, "${batch.started}", "${batch.nodes}"]}}"#;
    let drain = format!("{}{undo}", DRAIN.strip_suffix('}').unwrap());
    let text = rollout("batch: 2, stop_at: 100%, pause: 7s", &[&drain, CHECK]);
    let mut world = World::new(&text, &[("eu", 3)], bad_if(|it| it.undo || &*it.node == "eu00"));

    let outcome = world.run();

    assert_eq!(world.requests("roll / drain")[1], format!("here: lb in {EPOCH} eu00 eu01"));
    assert_eq!(outcome.left[0].nodes, names(&[HERE, "eu00", "eu01"]));
    let repeated = world.replayed().handle(Event::Undo, world.now);
    let [Action::Ask(asked)] = repeated.as_slice() else { panic!("{repeated:?}") };
    assert_eq!(asked.request.to_string(), format!("here: lb in {EPOCH} eu00 eu01"));
}

#[test]
fn failed_undo_on_this_host_counts_for_each_node() {
    let drain = r#"{name: drain, command: [lb], undo: {command: [lb, in, "${batch.nodes}"]}}"#;
    let text = rollout("batch: 1, stop_at: 1", &[drain, CHECK]);
    let mut world = World::new(&text, &[("eu", 4)], bad_if(|seen| seen.undo));

    assert_eq!(world.run().error.unwrap(), "roll: 2 of 4 nodes failed in eu (allowed: 1)");
}

#[test]
fn batch_keeps_its_start_time_through_any_crash() {
    let tell = r#"{name: tell, command: [tell, "${batch.started}"], after_crash: again}"#;
    let text = rollout("batch: 1", &[CHECK, "{name: wait, wait: 50s}", tell]);
    let fresh = || World::new(&text, &[("eu", 2)], bad_if(|_| false));
    let mut whole = fresh();
    whole.run();

    for kill in 0..=whole.operations {
        let mut world = fresh();
        world.kills = [kill].into();
        world.run();
        let mut told = world.requests("roll / tell");
        told.dedup();
        assert_eq!(told, [EPOCH, EPOCH + 50].map(|at| format!("here: tell {at}")), "{kill}");
    }
}

#[test]
fn drained_node_is_touched_and_so_fails_if_it_is_absent() {
    let run = "{name: run, action: puppet.runonce, follow: true}";
    let fate = |seen: &Seen| if &*seen.node == HERE { Fate::Good(json!({})) } else { Fate::Absent };
    let mut world = World::new(&rollout("batch: 1", &[DRAIN, run, RESTORE]), &[("eu", 2)], fate);

    assert!(world.run().failed.contains_key("eu00"));
    assert_eq!(world.requests("roll / drain").len(), 1);
    assert!(world.replayed().missed().is_empty());
}

#[test]
fn rollout_during_a_freeze_does_not_drain_every_node() {
    let run = "{name: run, action: puppet.runonce, follow: true}";
    let fate = |it: &Seen| if &*it.node == HERE { Fate::Good(json!({})) } else { Fate::Disabled };
    let mut world = World::new(&rollout("batch: 1", &[DRAIN, run, RESTORE]), &[("eu", 3)], fate);

    assert_eq!(world.run().verdict, Verdict::Failed);
    assert_eq!(world.requests("roll / drain"), ["here: lb out eu00"]);
}

#[test]
fn stop_separates_the_healthy_nodes_of_its_batch_from_the_failed() {
    let text = rollout("batch: 2", &[DRAIN, CHECK, RESTORE]);
    let mut world = World::new(&text, &[("eu", 6)], bad_if(|seen| &*seen.node == "eu03"));

    world.run();

    let midway = world.replayed().midway();
    assert_eq!(midway.healthy, [("roll / check".into(), names(&["eu02"]))].into());
    assert_eq!(midway.failed, names(&["eu03"]));
}

#[test]
fn nodes_are_midway_between_an_earlier_step_and_their_batch() {
    let text = rollout("batch: 1", &[CHECK])
        .replace("steps:\n", "steps:\n- {name: first, on: fleet, action: a.b}\n");
    let is_bad = |seen: &Seen| &*seen.node == "eu01" && seen.step != "first";
    let mut world = World::new(&text, &[("eu", 3), ("us", 1)], bad_if(is_bad));

    world.run();

    let healthy = world.replayed().midway().healthy;
    assert_eq!(healthy, [("first".into(), names(&["eu02", "us00"]))].into());
}

#[test]
fn progress_names_the_node_its_attempt_and_its_pending_undo() {
    let drain = "{name: drain, action: a.out, undo: {action: a.in}}";
    let back = "{name: back, action: a.b, retry: {times: 60, every: 1s}}";
    let (mut run, _) = started(&rollout("batch: 1", &[drain, back]));
    let answer = |ask, status| Event::Answered {
        ask: AskId(ask),
        node: "eu00".into(),
        answer: Answer { status, ..Answer::default() },
    };
    let pending = [("roll / drain".to_owned(), names(&["eu00"]))];
    assert_eq!(
        (run.activity().unwrap(), &*run.pending_undos()),
        ("eu00: drain".into(), &pending[..])
    );

    run.handle(answer(1, 0), Duration::ZERO);
    run.handle(answer(2, 1), Duration::ZERO);
    run.handle(Event::Tick, Duration::from_secs(1));

    assert_eq!(run.activity().unwrap(), "eu00: back (attempt 2 of 60)");
    assert_eq!(run.pending_undos(), pending);
}

#[test]
fn simulation_reaches_the_nodes_that_a_command_gets() {
    let world = World::new(&rollout("batch: 1", &[DRAIN]), &[("eu", 2)], bad_if(|_| false));
    let simulated = Trial::new(&world.playbook, world.setup).run(&Trouble::default());
    assert_eq!(Vec::from_iter(simulated.reached), names(&["eu00", "eu01"]));
}

#[test]
fn command_that_fails_for_a_batch_counts_towards_stop_at() {
    let probe = r#"{name: probe, command: [probe, "${batch.nodes}"]}"#;
    for (stop_at, restored) in [(0, 0), (1, 2)] {
        let text = rollout(&format!("batch: 1, stop_at: {stop_at}"), &[DRAIN, probe, RESTORE]);
        let mut probes = 0;
        let mut world = World::new(&text, &[("eu", 3)], |seen: &Seen| {
            probes += usize::from(seen.step == "roll / probe");
            if seen.step == "roll / probe" && probes == 1 {
                Fate::Bad
            } else {
                Fate::Good(json!({}))
            }
        });

        world.run();

        assert_eq!(world.requests("roll / restore").len(), restored);
    }
}

#[test]
fn node_whose_check_was_skipped_after_a_crash_is_not_restored() {
    let check = "{name: check, action: service.status, after_crash: skip}";
    let text = rollout("batch: 1, stop_at: 1", &[DRAIN, check, RESTORE]);
    for kill in 1..20 {
        let mut world = World::new(&text, &[("eu", 1)], bad_if(|it| &*it.node == "eu00"));
        world.kills = [kill].into();

        world.run();

        assert_eq!(world.requests("roll / restore"), [""; 0], "killed at {kill}");
    }
}
