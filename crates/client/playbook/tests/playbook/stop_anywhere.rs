//! Stops random rollouts at every moment and in every way, and compares the result with what the nodes have seen.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use antiphon_playbook::journal::{Record, replay};
use antiphon_playbook::{
    Action, Answer, Asked, Decision, Event, HERE, Name, NodeProgress, Playbook, Purpose, Request,
    Run, Setup,
};
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed, TestRunner};
use proptest::{collection::vec, sample::select};

const NODES: [&str; 4] = ["ap1", "ap2", "ap3", "eu1"];
const READING: &str = "action: service.status";
const WAIT: &str = "wait: 5s";
const RETRY: &str = "retry: {times: 3, every: 1s}";
const KINDS: [&str; 9] = [
    "action: service.stop",
    "action: shell.run, follow: true",
    "action: shell.start, follow: true",
    "action: puppet.runonce, follow: true",
    "task: shop",
    r#"command: [lb, "${batch.nodes}"]"#,
    r#"webhook: "http://lb", body: {nodes: "${batch.nodes}"}"#,
    READING,
    WAIT,
];
const UNDOS: [&str; 3] = ["action: a.b", "action: shell.run, follow: true", "task: back"];

#[derive(Clone, Debug)]
struct Step {
    kind: &'static str,
    undo: Option<&'static str>,
    /// True if each node fails the first of its attempts.
    needs_retry: bool,
}

#[derive(Clone, Debug)]
struct Case {
    steps: Vec<Step>,
    batch: usize,
    /// True if `ap2` fails the second step for nodes, which the rollout tolerates.
    has_broken_node: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StopKind {
    Stop,
    StopThenKillAndResume,
    KillAndUndo,
    PauseAndResume,
    PauseAndUndo,
}

fn cases() -> impl Strategy<Value = Case> {
    let undo = proptest::option::weighted(0.4, select(UNDOS.to_vec()));
    let step = (select(KINDS.to_vec()), undo, proptest::bool::weighted(0.3));
    let step = step.prop_map(|(kind, undo, needs_retry)| {
        let undo = undo.map(|undo| if kind.contains("lb") { "command: [lb]" } else { undo });
        Step { kind, undo: undo.filter(|_| kind != WAIT), needs_retry: needs_retry && kind != WAIT }
    });
    let case = (vec(step, 1..5), 1..4_usize, any::<bool>());
    case.prop_map(|(steps, batch, has_broken_node)| Case { steps, batch, has_broken_node })
        .prop_filter("no step for nodes", |case| case.steps.iter().any(|step| step.kind != WAIT))
}

impl Case {
    fn playbook(&self) -> Playbook {
        let steps = self.steps.iter().enumerate().map(|(number, step)| {
            let undo = step.undo.map(|undo| format!(", undo: {{{undo}}}")).unwrap_or_default();
            let retry = if step.needs_retry { format!(", {RETRY}") } else { String::new() };
            format!("{{name: s{number}, {}{undo}{retry}}}", step.kind)
        });
        let text = format!(
            "playbook: 1\nname: x\nnodes: {{all: {{}}}}\nalways: [{{name: hook, on: all, action: a.b}}]\n\
             steps:\n- {{name: outer, on: all, action: puppet.disable, undo: {{action: puppet.enable}}}}\n\
             - {{name: roll, on: all, steps: [{}], rollout: {{batch: {}, pause: 1s, settle: 1s, \
             stop_at: 1, confirm: first, check: [{{name: probe, command: [probe]}}]}}}}\n",
            steps.collect::<Vec<_>>().join(", "),
            self.batch
        );
        Playbook::parse(&text).unwrap_or_else(|problems| panic!("{text}{problems}"))
    }

    /// Returns the steps of the rollout that are requests, with their paths.
    fn requests(&self) -> impl Iterator<Item = (String, &Step)> {
        let steps = self.steps.iter().enumerate().filter(|(_, step)| step.kind != WAIT);
        steps.map(|(number, step)| (format!("roll / s{number}"), step))
    }

    fn is_broken(&self, step: &str, node: &str) -> bool {
        let second = self.requests().nth(1);
        self.has_broken_node && node == "ap2" && second.is_some_and(|(path, _)| path == step)
    }
}

/// One operation of the driver. A stop can arrive between any two.
enum Operation {
    Journal(Asked),
    Send(Asked, Name),
    Handle(Event),
}

/// A driver that sends a request to one node at a time, and the requests that the nodes have seen.
struct Stage<'c> {
    case: &'c Case,
    playbook: &'c Playbook,
    setup: Setup,
    run: Run,
    records: Vec<Record>,
    operations: VecDeque<Operation>,
    now: Duration,
    /// The number of successes by step and node. A node that has only failed has 0.
    got: BTreeMap<(String, Name), usize>,
    undone: BTreeSet<(String, Name)>,
}

impl<'c> Stage<'c> {
    fn new(case: &'c Case, playbook: &'c Playbook) -> Self {
        let mut setup = Setup::default();
        NODES.iter().for_each(|node| setup.fleet.add("all", node, &node[..2]));
        Self {
            case,
            playbook,
            run: Run::new(playbook.clone(), setup.clone()),
            setup,
            records: Vec::new(),
            operations: [Operation::Handle(Event::Started)].into(),
            now: Duration::ZERO,
            got: BTreeMap::new(),
            undone: BTreeSet::new(),
        }
    }

    fn handle(&mut self, event: Event) {
        self.records.push(Record::Event { at: self.now, event: event.clone() });
        for action in self.run.handle(event, self.now) {
            match action {
                Action::Ask(asked) => {
                    self.operations.push_back(Operation::Journal(asked.clone()));
                    let send = |node: &Name| Operation::Send(asked.clone(), node.clone());
                    self.operations.extend(asked.nodes.iter().map(send));
                }
                Action::Confirm { ask, .. } => {
                    let event = Event::Confirmed { ask, go_on: true };
                    self.operations.push_back(Operation::Handle(event));
                }
                Action::Doubt { step, .. } => panic!("doubt about {step}"),
                Action::Tell(_) | Action::Done(_) => {}
            }
        }
    }

    /// Executes one operation. Returns false if the run has ended or paused.
    fn advance(&mut self) -> bool {
        if self.run.is_done() || self.run.is_paused() {
            return false;
        }
        match self.operations.pop_front() {
            Some(Operation::Journal(asked)) => self.records.push(Record::Asked(asked)),
            Some(Operation::Send(asked, node)) => self.send(&asked, node),
            Some(Operation::Handle(event)) => self.handle(event),
            None => {
                self.now = self.now.max(self.run.next_deadline().expect("a deadline"));
                self.handle(Event::Tick);
            }
        }
        true
    }

    fn send(&mut self, asked: &Asked, node: Name) {
        let is_followed = matches!(asked.request, Request::Action { follow: true, .. });
        if is_followed && self.run.is_request_cancelled() {
            return self.handle(Event::Withheld { ask: asked.id, node });
        }
        let step = self.case.requests().find(|(path, _)| *path == asked.step);
        let is_early = step.is_some_and(|(_, step)| step.needs_retry) && asked.attempt == 1;
        let fails =
            asked.purpose == Purpose::Do && (is_early || self.case.is_broken(&asked.step, &node));
        let own = std::slice::from_ref(&node);
        for served in if &*node == HERE { &asked.on_behalf_of } else { own } {
            let key = (asked.step.clone(), served.clone());
            match asked.purpose {
                Purpose::Do => *self.got.entry(key).or_default() += usize::from(!fails),
                Purpose::Undo => drop(self.undone.insert(key)),
            }
        }
        let answer = Answer { status: fails.into(), ..Answer::default() };
        self.operations.push_back(Operation::Handle(Event::Answered {
            ask: asked.id,
            node,
            answer,
        }));
    }

    /// Lets another process continue from the journal.
    fn take_over(&mut self, undoes: bool) {
        let replayed = replay(self.playbook.clone(), self.setup.clone(), &self.records).unwrap();
        let (published, decision) = (replayed.published, Some(Decision::Again));
        self.run = replayed.run;
        self.operations.clear();
        self.handle(if undoes {
            Event::ResumedToUndo { published, decision }
        } else {
            Event::Resumed { published, decision }
        });
    }

    fn stop(&mut self, kind: StopKind) {
        match kind {
            StopKind::Stop => self.handle(Event::Stop { reason: "stopped".into() }),
            StopKind::StopThenKillAndResume => {
                self.stop(StopKind::Stop);
                self.take_over(false);
            }
            StopKind::KillAndUndo => self.take_over(true),
            StopKind::PauseAndResume | StopKind::PauseAndUndo => {
                self.handle(Event::StopAfterBatch);
                while self.advance() {}
                if self.run.is_paused() {
                    self.check_pause();
                    self.take_over(kind == StopKind::PauseAndUndo);
                }
            }
        }
    }

    fn successes(&self, step: &str, node: &str) -> Option<usize> {
        self.got.get(&(step.to_owned(), node.into())).copied()
    }

    fn is_undone(&self, step: &str, node: &str) -> bool {
        self.undone.contains(&(step.to_owned(), node.into()))
    }

    fn has_passed_all(&self, node: &str) -> bool {
        self.case.requests().all(|(path, _)| self.successes(&path, node) > Some(0))
    }

    fn check_pause(&self) {
        let failed = self.run.outcome().failed;
        for node in NODES {
            let has_begun = self.case.requests().any(|(it, _)| self.successes(&it, node).is_some());
            assert!(!has_begun || self.has_passed_all(node) || failed.contains_key(node), "{node}");
            assert!(!self.is_undone("outer", node) && self.successes("hook", node).is_none());
            self.check_undos_of_batch(node);
        }
        let in_effect = [("outer".to_owned(), NODES.map(Name::from).to_vec())];
        assert_eq!(self.run.outer_steps_in_effect(), in_effect);
    }

    fn check_undos_of_batch(&self, node: &str) {
        for (path, _) in self.case.requests().filter(|(_, step)| step.undo.is_some()) {
            let has_completed = self.successes(&path, node) > Some(0);
            assert_eq!(self.is_undone(&path, node), has_completed, "undo of {path} on {node}");
        }
    }

    /// Checks a run that has ended. Returns the number of healthy nodes that it has left midway.
    fn check_end(&self, kind: StopKind) -> usize {
        let (outcome, midway) = (self.run.outcome(), self.run.midway());
        let progress = self.run.node_progress();
        let named: BTreeSet<&str> = midway.healthy.values().flatten().map(|it| &**it).collect();
        // After a kill, the summary names these as unknown, and their steps as not undone.
        let kills = matches!(kind, StopKind::KillAndUndo | StopKind::StopThenKillAndResume);
        assert!(kills || (outcome.unknown.is_empty() && outcome.left.is_empty()), "{outcome:?}");
        for node in NODES.into_iter().filter(|node| !outcome.unknown.contains_key(*node)) {
            self.check_undos_of_batch(node);
            assert_eq!(self.is_undone("outer", node), self.successes("outer", node).is_some());
            if let Some(why) = outcome.failed.get(node) {
                let step = why.split(':').next().unwrap();
                assert!(self.case.is_broken(step, node), "{node}: {why}");
                assert_eq!(self.successes(step, node), Some(0), "{node}: {why}");
                assert!(!named.contains(node));
                continue;
            }
            assert!(self.successes("hook", node).is_some(), "no hook on {node}");
            let is_complete = progress.get(node) == Some(&NodeProgress::Complete);
            assert_eq!(is_complete, self.has_passed_all(node), "progress of {node}");
            let mut changes = self.case.requests().filter(|(path, step)| {
                self.successes(path, node).is_some()
                    && (step.kind != READING || step.undo.is_some())
            });
            let is_changed = changes.next().is_some_and(|(path, _)| !self.is_undone(&path, node));
            assert_eq!(named.contains(node), is_changed && !is_complete, "{node} in {midway:?}");
            assert!(is_complete || kind != StopKind::PauseAndResume, "{node}");
        }
        assert!(kills || self.got.values().all(|successes| *successes <= 1), "{:?}", self.got);
        let replayed = replay(self.playbook.clone(), self.setup.clone(), &self.records).unwrap();
        assert_eq!((replayed.outcome(), replayed.run.midway()), (Some(outcome), midway.clone()));
        named.len()
    }
}

/// Stops a rollout before each of its operations. Returns the number of stops that have left nodes midway.
fn stop_at_every_moment(case: &Case, kind: StopKind) -> usize {
    let playbook = case.playbook();
    let mut hard_stops = 0;
    for moment in 1.. {
        let mut stage = Stage::new(case, &playbook);
        if !(0..moment).all(|_| stage.advance()) || stage.run.is_done() {
            break;
        }
        stage.stop(kind);
        while stage.advance() {}
        assert!(stage.run.is_done(), "{kind:?} at {moment}");
        hard_stops += usize::from(stage.check_end(kind) > 0);
    }
    hard_stops
}

#[test]
fn stop_at_any_moment_undoes_all_steps_blames_no_node_and_names_those_left_midway() {
    use StopKind::{KillAndUndo, PauseAndResume, PauseAndUndo, Stop, StopThenKillAndResume};
    let config = Config {
        cases: 16,
        failure_persistence: None,
        max_shrink_iters: 50,
        rng_seed: RngSeed::Fixed(1),
        ..Config::default()
    };
    let hard_stops = Cell::new(0);
    let ran = TestRunner::new(config).run(&cases(), |case| {
        for kind in [Stop, StopThenKillAndResume, KillAndUndo, PauseAndResume, PauseAndUndo] {
            hard_stops.set(hard_stops.get() + stop_at_every_moment(&case, kind));
        }
        Ok(())
    });
    ran.unwrap_or_else(|error| panic!("{error}"));
    assert!(hard_stops.get() > 100, "too few hard cases: {}", hard_stops.get());
}
