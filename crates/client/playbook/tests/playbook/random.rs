//! Tests random playbooks in the simulator, with nodes that fail, regions that are out of reach, and
//! crashes of the process that runs the playbook.

use std::{
    cell::Cell,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_playbook::{
    AskId, Asked, Event, HERE, Name, Outcome, Playbook, Purpose, Reach, Request, Setup, Trial,
    Trouble, journal::Record,
};
use proptest::{
    collection::{btree_set, vec},
    prelude::*,
    sample::select,
    test_runner::{Config, TestRunner},
};
use serde_json::{Value, json};

const REGIONS: [&str; 3] = ["ap", "eu", "us"];

/// The steps of a rollout. `N` becomes their number.
const STEPS: [&str; 8] = [
    "{name: N, action: package.install, inputs: {package: nginx}}",
    "{name: N, action: service.restart, inputs: {service: nginx}, retry: {times: 3, every: 2s}}",
    "{name: N, action: service.stop, inputs: {service: nginx}, undo: {action: service.start}}",
    "{name: N, action: puppet.runonce, follow: false, timeout: 10s, after_crash: skip}",
    "{name: N, task: \"shop::deploy\", retry: {times: 2}}",
    "{name: N, command: [drain]}",
    "{name: N, wait: 3s}",
    "{name: N, steps: [{name: a, action: service.stop}, {name: b, task: \"shop::check\"}]}",
];

/// The last step of a rollout, because at least one step must ask nodes.
const LAST: &str = "{name: N, action: service.status, inputs: {service: nginx}}";

/// A step before the rollout.
const FIRST: &str = "  - {name: off, on: fleet, action: puppet.disable, allow_failed: 100%, \
    undo: {action: puppet.enable}}\n";

/// Keys of a rollout, apart from `regions` and `by`.
const SETTINGS: [&str; 10] = [
    "",
    ", batch: 1",
    ", batch: 3, pause: 5s",
    ", batch: 40%, stop_at: 30%",
    ", stop_at: 100%, order: [r10, rest, r1]",
    ", stop_at: 2, settle: 20s",
    ", batch: 2, stop_at: 100%, confirm: each",
    ", batch: 50%, stop_at: 100%, settle: 5s, confirm: first",
    ", stop_at: 100%, check: [{name: healthy, command: [probe, \"${region}\"]}]",
    ", stop_at: 3, check: [{name: look, action: service.status, allow_failed: 1}]",
];

/// A playbook, its nodes, and the faults of a run.
#[derive(Clone, Debug)]
struct Case {
    playbook: String,
    nodes: Vec<(&'static str, Value)>,
    trouble: Trouble,
}

fn playbooks() -> impl Strategy<Value = String> {
    let regions = select(vec!["[rest]", "[us, rest]", "[[ap, us], eu]", "[rest, eu]"]);
    let steps = vec(select(STEPS.to_vec()), 1..5);
    (regions, select(SETTINGS.to_vec()), steps, any::<bool>()).prop_map(
        |(regions, settings, steps, prepares)| {
            let steps = steps.iter().chain(&[LAST]).enumerate();
            let steps = steps.map(|(number, step)| step.replace('N', &format!("s{number}")));
            let steps: Vec<_> = steps.map(|step| format!("      - {step}\n")).collect();
            let first = if prepares { FIRST } else { "" };
            format!(
                "playbook: 1\nname: random\nnodes: {{fleet: {{agents: [a]}}}}\nsteps:\n{first}  \
                 - name: roll\n    on: fleet\n    \
                 rollout: {{regions: {regions}, by: rack{settings}}}\n    steps:\n{}",
                steps.concat()
            )
        },
    )
}

fn cases() -> impl Strategy<Value = Case> {
    let racks = vec![json!("r1"), json!("r2"), json!("r10"), json!(7), Value::Null];
    let nodes = vec((select(REGIONS.to_vec()), select(racks)), 1..30);
    let outages = vec((select(REGIONS.to_vec()), 0_u64..60, 1_u64..60), 0..2);
    let crashes = btree_set((0_u64..40_000).prop_map(Duration::from_millis), 0..4);
    (playbooks(), nodes, outages, crashes, 0_u32..20, any::<u64>()).prop_map(
        |(playbook, nodes, outages, crashes, fail, seed)| {
            let answer = Some(Duration::from_millis(1500));
            let reach = outages.into_iter().map(|(region, from, lasts)| {
                let times = [(0, answer), (from, None), (from + lasts, answer)];
                (
                    region.into(),
                    Reach::from(times.map(|(at, takes)| (Duration::from_secs(at), takes))),
                )
            });
            let fail = f64::from(fail) / 100.0;
            let trouble =
                Trouble { fail, reach: reach.collect(), crashes, seed, ..Trouble::default() };
            Case { playbook, nodes, trouble }
        },
    )
}

/// The nodes and requests of a run so far, to find rules that it breaks.
#[derive(Default)]
struct Observer {
    /// The rack of each node. A node without a rack may be in any, so it counts as a rack of its own.
    racks: BTreeMap<Name, String>,
    /// The requests to nodes that have executed a step, or may have.
    executed: BTreeMap<(String, Name), AskId>,
    /// The steps of requests.
    steps: BTreeMap<AskId, String>,
    /// The steps of nodes whose answers never arrived.
    unanswered: BTreeSet<(String, Name)>,
    /// The rack that the rollout changes.
    rack: Option<String>,
    /// The racks that it has changed before.
    completed: BTreeSet<String>,
}

impl Observer {
    fn asked(&mut self, asked: &Asked) -> Result<(), TestCaseError> {
        let nodes = || asked.nodes.iter().filter(|node| &***node != HERE);
        if asked.step.starts_with("roll / ") {
            for node in nodes() {
                let rack = self.racks.get(node).expect("each node has an entry");
                if self.rack.as_ref() != Some(rack) {
                    self.completed.extend(self.rack.replace(rack.clone()));
                }
                prop_assert!(!self.completed.contains(rack), "{rack} is changed beside others");
            }
        }
        if asked.purpose == Purpose::Undo {
            return Ok(());
        }
        self.steps.insert(asked.id, asked.step.clone());
        for node in nodes() {
            let key = (asked.step.clone(), node.clone());
            // A node runs each task id only once, so a task can be sent again with the same id.
            let is_task = matches!(asked.request, Request::Task { .. });
            let before = self.executed.insert(key.clone(), asked.id);
            let is_repeated = before.is_some_and(|id| !(is_task && id == asked.id));
            prop_assert!(!is_repeated, "{node} runs {} twice", asked.step);
            self.unanswered.insert(key);
        }
        Ok(())
    }

    fn answered(&mut self, ask: AskId, node: &Name, status: u8) {
        let Some(step) = self.steps.get(&ask) else { return };
        let key = (step.clone(), node.clone());
        self.unanswered.remove(&key);
        if status != 0 {
            self.executed.remove(&key);
        }
    }

    /// Checks that every node without an answer is named, and returns the number of these nodes.
    fn ended(&self, outcome: &Outcome) -> Result<usize, TestCaseError> {
        for (step, node) in &self.unanswered {
            let unknown = outcome.unknown.get(node);
            prop_assert!(
                outcome.failed.contains_key(node)
                    || unknown.is_some_and(|steps| steps.contains(step)),
                "{node} is not named, although its result of {step} is unknown"
            );
        }
        Ok(self.unanswered.len())
    }
}

/// Runs a playbook. Returns the number of its racks, and that of results that are unknown.
fn simulate(case: &Case) -> Result<(usize, usize), TestCaseError> {
    let playbook = Playbook::parse(&case.playbook);
    let playbook = playbook.map_err(|problems| TestCaseError::fail(problems.to_string()))?;
    let mut setup = Setup::default();
    let mut observer = Observer::default();
    for (number, (region, rack)) in case.nodes.iter().enumerate() {
        let node = format!("n{number}");
        setup.fleet.add("fleet", &node, region);
        setup.fleet.add_fact("rack", &node, rack);
        let rack = if rack.is_null() { node.clone() } else { format!("{region} {rack}") };
        observer.racks.insert(node.into(), rack);
    }
    let simulated = Trial::new(&playbook, setup).run(&case.trouble);
    for record in &simulated.records {
        match record {
            Record::Asked(asked) => observer.asked(asked)?,
            Record::Event { event: Event::Answered { ask, node, answer }, .. } => {
                observer.answered(*ask, node, answer.status);
            }
            Record::Event { .. }
            | Record::Clock(_)
            | Record::SkipUnsafe
            | Record::Unsent
            | Record::Started { .. } => {}
        }
    }
    Ok((observer.completed.len(), observer.ended(&simulated.outcome)?))
}

#[test]
fn a_thousand_random_playbooks_never_change_two_racks_at_once_nor_repeat_a_step() {
    let config = Config { cases: 1000, failure_persistence: None, ..Config::default() };
    let (many_racks, unknown) = (Cell::new(0), Cell::new(0));
    let ran = TestRunner::new(config).run(&cases(), |case| {
        let (racks, results) = simulate(&case)?;
        many_racks.set(many_racks.get() + usize::from(racks > 3));
        unknown.set(unknown.get() + usize::from(results > 0));
        Ok(())
    });
    ran.unwrap_or_else(|error| panic!("{error}"));
    let (many_racks, unknown) = (many_racks.get(), unknown.get());
    assert!(many_racks > 100 && unknown > 50, "too few hard cases: {many_racks}, {unknown}");
}
