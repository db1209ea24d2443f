//! Disturbs a job at random over several runs, and compares what its nodes have seen with a simple model.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::fs;
use std::future::poll_fn;
use std::task::Poll;

use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed, TestRunner};
use proptest::{collection::vec, sample::select};
use serde_json::Value;

use super::logged::{CHANGE, FINAL, LOCAL_CHECK, NODE_CHECK, region_of};
use crate::jobs::Site;
use crate::machines;

const NODES: [&str; 4] = ["a", "b", "c.far.us", "d.far.us"];
const REGIONS: [&str; 2] = ["eu", "us"];
const DISABLE: &str = "{name: disable, on: fleet, action: puppet.disable, allow_failed: 100%, \
    undo: {action: puppet.enable}},";
const DECISIONS: [&str; 10] = [
    "retry x",
    "retry x",
    "retry x",
    "retry x --failed",
    "retry x --failed",
    "dismiss x --failed",
    "dismiss x --passed --silent",
    "dismiss x --undone",
    "dismiss x --region eu",
    "show x",
];

#[derive(Clone, Debug)]
struct Case {
    first_step: &'static str,
    check: &'static str,
    regions: &'static str,
    batch: usize,
    stop_at: usize,
    turns: Vec<Turn>,
    /// True if the user gives up on the remaining nodes at the end, instead of repairing them.
    gives_up: bool,
}

/// One run, with the faults during it and the user's decision after it.
#[derive(Clone, Debug)]
struct Turn {
    faults: Vec<Fault>,
    /// The disturbance comes when the journals have so many further lines.
    disturbance: Option<(usize, Disturbance)>,
    /// The command for a run that is interrupted.
    takeover: &'static str,
    decision: &'static str,
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    Broken(&'static str),
    Disabled(&'static str),
    Offline(&'static str),
    Check(&'static str),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Disturbance {
    Stop,
    Pause,
    Kill,
}

fn cases() -> impl Strategy<Value = Case> {
    let fault = prop_oneof![
        select(&NODES[..]).prop_map(Fault::Broken),
        select(&NODES[..]).prop_map(Fault::Disabled),
        select(&NODES[..]).prop_map(Fault::Offline),
        select(&REGIONS[..]).prop_map(Fault::Check),
    ];
    let kinds = vec![Disturbance::Stop, Disturbance::Stop, Disturbance::Pause, Disturbance::Kill];
    let disturbance = proptest::option::weighted(0.75, (1..14_usize, select(kinds)));
    let takeover = select(vec![
        "resume --after-crash again",
        "resume --after-crash skip",
        "undo --after-crash again",
    ]);
    let turn = (vec(fault, 0..2), disturbance, takeover, select(&DECISIONS[..])).prop_map(
        |(faults, disturbance, takeover, decision)| Turn {
            faults,
            disturbance,
            takeover,
            decision,
        },
    );
    let playbook = (
        select(vec!["", "", DISABLE]),
        select(vec![LOCAL_CHECK, NODE_CHECK]),
        select(vec!["[eu, rest]", "[rest]"]),
        1..3_usize,
        0..2_usize,
    );
    (playbook, vec(turn, 2..6), any::<bool>()).prop_map(
        |((first_step, check, regions, batch, stop_at), turns, gives_up)| Case {
            first_step,
            check,
            regions,
            batch,
            stop_at,
            turns,
            gives_up,
        },
    )
}

/// A job, and what its nodes have seen.
struct Trial {
    site: Site,
    line: String,
    /// The changed nodes whose region has not been checked since.
    unchecked: BTreeSet<String>,
    /// The nodes that were done, and have not been retried since.
    done: BTreeSet<String>,
    /// True if a node has been changed since the last final step.
    lacks_final_step: bool,
    /// The number of checks that a later command has made up for.
    late_checks: usize,
}

fn names(nodes: &Value, states: &[&str]) -> BTreeSet<String> {
    let names = states.iter().flat_map(|state| nodes[state].as_array().unwrap());
    names.map(|name| name.as_str().unwrap().to_owned()).collect()
}

impl Trial {
    fn set_faults(&self, faults: &[Fault]) {
        machines::reset();
        NODES.iter().for_each(|node| self.site.set_power(node, true));
        REGIONS.iter().for_each(|region| self.site.set_failing(region, false));
        for fault in faults {
            match *fault {
                Fault::Broken(node) => machines::with(node, |machine| machine.is_broken = true),
                Fault::Disabled(node) => {
                    machines::with(node, |it| it.disable_refusal = Some("Already disabled"));
                }
                Fault::Offline(node) => self.site.set_power(node, false),
                Fault::Check(region) => self.site.set_failing(region, true),
            }
        }
    }

    fn journal_lines(&self) -> usize {
        let runs = fs::read_dir(self.site.home.path().join(".local/state/antiphon/playbooks"));
        let journals =
            runs.into_iter().flatten().flatten().map(|it| it.path().join("journal.jsonl"));
        journals.map(|path| fs::read_to_string(path).unwrap_or_default().lines().count()).sum()
    }

    async fn interrupted_run(&self) -> Option<String> {
        self.site.job().await["runs"][0].as_str().map(str::to_owned)
    }

    /// Runs a command, and checks what it has done.
    async fn run(&mut self, line: &str, disturbance: Option<(usize, Disturbance)>) {
        let due = disturbance.map(|(lines, _)| self.journal_lines() + lines);
        // This is polled whenever the command wakes up, so it can act at each of its waits.
        let is_due = poll_fn(|_| {
            if due.is_some_and(|due| self.journal_lines() >= due) {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        });
        let mut command = Box::pin(self.site.run(line, &[]));
        let kind = tokio::select! {
            biased;
            () = is_due => disturbance.map(|(_, kind)| kind),
            _ = &mut command => None,
        };
        if let Some(kind) = kind.filter(|kind| *kind != Disturbance::Kill) {
            let option = if kind == Disturbance::Pause { "--after-batch" } else { "" };
            self.site.run(&format!("playbook stop {option}"), &[]).await;
            (&mut command).await;
        }
        drop(command);
        self.check_log(line).await;
    }

    async fn check_log(&mut self, line: &str) {
        let (log, nodes) = (self.site.take_log(), self.site.nodes_of("x").await);
        let excused = names(&nodes, &["failed", "left_out"]);
        let is_owed = |node: &&String| !excused.contains(*node);
        let mut earlier = self.unchecked.clone();
        for (index, entry) in log.iter().enumerate() {
            let context = format!("{line}: entry {index} of {log:?}; {nodes}");
            let owed: BTreeSet<_> =
                self.unchecked.iter().filter(is_owed).map(|it| region_of(it)).collect();
            match entry.split_once(' ') {
                Some(("change", node)) => {
                    assert!(
                        region_of(node) == "eu" || !owed.contains("eu"),
                        "unchecked: {context}"
                    );
                    assert!(!self.done.contains(node), "changed again: {context}");
                    assert!(
                        !log[..index].contains(&"final".to_owned()),
                        "after the end: {context}"
                    );
                    self.unchecked.insert(node.to_owned());
                    self.lacks_final_step = true;
                }
                Some((_, place)) => {
                    let region = if REGIONS.contains(&place) { place } else { region_of(place) };
                    self.unchecked.retain(|node| region_of(node) != region);
                    let paid = earlier.extract_if(.., |node| region_of(node) == region).count();
                    self.late_checks += usize::from(paid > 0);
                }
                None => {
                    assert!(owed.is_empty(), "early final step: {context}");
                    self.lacks_final_step = false;
                }
            }
        }
        self.unchecked.retain(|node| !excused.contains(node));
        self.done.extend(names(&nodes, &["done"]));
    }

    async fn decide(&mut self, decision: &str) {
        let is_accepted = self.site.jobs(decision).await.code() == 0;
        let nodes = self.site.nodes_of("x").await;
        if is_accepted && let Some((_, region)) = decision.split_once("--region ") {
            self.unchecked.retain(|node| region_of(node) != region);
        }
        if decision.starts_with("retry") {
            self.done = &self.done - &names(&nodes, &["missed"]);
        }
    }

    async fn play(&mut self, turn: &Turn) {
        self.set_faults(&turn.faults);
        let mut line = self.line.clone();
        if let Some(run) = self.interrupted_run().await {
            assert_eq!(self.site.try_lock().await.code(), 2);
            assert_eq!(
                (self.site.run(&line, &[]).await.code(), self.site.take_log().len()),
                (2, 0)
            );
            line = format!("playbook {} {run}", turn.takeover);
        } else {
            assert_eq!(self.site.try_lock().await.code(), 0);
        }
        self.run(&line, turn.disturbance).await;
        self.decide(turn.decision).await;
    }

    /// Follows the manual until the job is finished.
    async fn finish(&mut self, gives_up: bool) {
        self.set_faults(&[]);
        if let Some(run) = self.interrupted_run().await {
            self.run(&format!("playbook undo --after-crash again {run}"), None).await;
        }
        for run in self.site.nodes_of("x").await["not_undone"].as_object().unwrap().keys() {
            self.run(&format!("playbook undo {run}"), None).await;
        }
        let dismissals = ["dismiss x --silent", "dismiss x --region eu", "dismiss x --region us"];
        for decision in &dismissals[..if gives_up { 3 } else { 1 }] {
            self.decide(decision).await;
        }
        self.decide("retry x").await;
        self.run(&self.line.clone(), None).await;

        let job = self.site.job().await;
        assert!(job["finished"] == true && self.unchecked.is_empty(), "{job}");
    }
}

/// Plays a case. Returns the number of checks that a later command has made up for.
async fn play(case: &Case) -> usize {
    let (site, _us) = Site::with_log(&NODES).await;
    let Case { first_step, check, regions, batch, stop_at, .. } = case;
    let steps = format!(
        "{first_step} {{name: roll, on: fleet, steps: [{CHANGE}], rollout: {{regions: {regions}, \
         batch: {batch}, stop_at: {stop_at}, pause: 2s, settle: 2s, check: [{check}]}}}}, {FINAL}"
    );
    let line = site.playbook_with_lock(&steps) + " --job x";
    let (unchecked, done) = (BTreeSet::new(), BTreeSet::new());
    let mut trial = Trial { site, line, unchecked, done, lacks_final_step: false, late_checks: 0 };
    // The first run finds all nodes, because it would be refused if a region that it names had none.
    let mut first = case.turns[0].clone();
    first.faults.retain(|fault| !matches!(fault, Fault::Offline("a")));
    trial.set_faults(&first.faults);
    trial.run(&trial.line.clone(), first.disturbance).await;
    trial.decide(first.decision).await;
    for turn in &case.turns[1..] {
        trial.play(turn).await;
    }
    trial.finish(case.gives_up).await;

    // A kill may have ended the final step before its program ran, and a step that has begun is not owed.
    let is_killed = |turn: &Turn| matches!(turn.disturbance, Some((_, Disturbance::Kill)));
    let nodes = trial.site.nodes_of("x").await;
    let is_whole = names(&nodes, &["left_out"]).is_empty() && !case.turns.iter().any(is_killed);
    assert!(!(is_whole && trial.lacks_final_step), "no final step");
    trial.late_checks
}

mod slow {
    use super::*;

    #[test]
    fn no_disturbance_lets_a_job_pass_a_check_repeat_a_node_share_its_lock_or_get_stuck() {
        let config = Config {
            cases: 40,
            failure_persistence: None,
            max_shrink_iters: 30,
            rng_seed: RngSeed::Fixed(1),
            ..Config::default()
        };
        let late_checks = Cell::new(0);

        let ran = TestRunner::new(config).run(&cases(), |case| {
            let mut builder = tokio::runtime::Builder::new_current_thread();
            let runtime = builder.enable_all().start_paused(true).build().unwrap();
            late_checks.set(late_checks.get() + runtime.block_on(Box::pin(play(&case))));
            Ok(())
        });

        ran.unwrap_or_else(|error| panic!("{error}"));
        assert!(late_checks.get() > 8, "too few hard cases: {}", late_checks.get());
    }
}
