//! The state in which the run of a playbook leaves each node of its job. Pure.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_playbook::{HERE, Name, NodeProgress, Steps};
use antiphon_wire::Identity;

use crate::environment::program::without_standard_output;
use crate::job::{NodeResult, Remark, RunEnd, RunSoFar, State};
use crate::replies::puppet_run::FailureDetails;
use crate::run::playbook;
use crate::run::playbook::{Answered, Playbook, Purpose, Report, Work};
use crate::run::tasks::UNREPORTED;

/// The message of a node that a check or a final step keeps from being done.
const UNVERIFIED: &str = "it has passed its steps, but a check after them has failed";

/// The results of the nodes of a run that has ended.
pub(super) struct Results<'a> {
    report: &'a Report,
    /// The nodes that got a request.
    asked: BTreeMap<&'a str, Asked<'a>>,
    /// The nodes that were offline.
    skipped: BTreeSet<&'a str>,
    /// The steps that could not be undone, by node.
    not_undone: BTreeMap<&'a str, Vec<&'a str>>,
}

/// The requests that one node has got.
#[derive(Default)]
struct Asked<'a> {
    /// The names of its steps in order, each with the answer to its last attempt.
    steps: Vec<(&'a str, &'a Answered)>,
    /// True if it was asked to undo a step before it had passed all steps beside that one. After these,
    /// a good run asks for that too.
    has_undone: bool,
    /// The steps that it was asked to undo.
    undone: BTreeSet<&'a str>,
}

impl Asked<'_> {
    /// Returns true if the node has reported the result of its last step.
    fn has_answered(&self) -> bool {
        self.steps.last().is_some_and(|(_, answer)| {
            // An unknown result of a task has no status, except in the journals of early releases, which have
            // only this message.
            answer.status.is_some() && !answer.message.starts_with(UNREPORTED)
        })
    }

    fn has_passed(&self, wanted: &str) -> bool {
        self.steps.iter().any(|(step, answer)| *step == wanted && answer.status == Some(0))
    }

    /// Returns the steps that were undone, and the others, whose changes the node keeps.
    fn describe_undo(&self) -> String {
        let steps = self.steps.iter().map(|(step, _)| *step);
        let (undone, kept): (Vec<_>, Vec<_>) = steps.partition(|step| self.undone.contains(step));
        let undone = format!("the run ended early, and undid: {}", undone.join(", "));
        if kept.is_empty() {
            return undone;
        }
        format!("{undone}; the node keeps any changes from: {}", kept.join(", "))
    }

    /// Returns the step and the status message of a failure. The report's `reason` is not stored,
    /// because for a failed condition it quotes the data of the answer.
    fn message(&self, node: &str, failed_step: &str, run: &str) -> String {
        let mut steps = self.steps.iter().rev();
        match steps.find(|(step, _)| *step == failed_step) {
            Some((step, answer)) if answer.status != Some(0) => answer
                .last_lines(node)
                .stored_with(&format!("{step}: {}", without_standard_output(&answer.message))),
            Some((step, _)) => format!("{step}: not as expected; see antiphon playbook show {run}"),
            None => format!("see antiphon playbook show {run}"),
        }
    }
}

impl<'a> Results<'a> {
    pub(super) fn of(playbook: &Playbook, report: &'a Report) -> Self {
        let mut asked: BTreeMap<&str, Asked<'_>> = BTreeMap::new();
        for request in &report.requests {
            for (node, answer) in &request.nodes {
                let node = asked.entry(node).or_default();
                if request.purpose == Purpose::Undo {
                    let last = last_step_beside(&playbook.steps, &request.step);
                    node.has_undone |= !last.is_some_and(|last| node.has_passed(&last));
                    node.undone.insert(&request.step);
                    continue;
                }
                node.steps.pop_if(|(step, _)| *step == request.step);
                node.steps.push((&request.step, answer));
            }
        }
        let mut not_undone: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for left in &report.left {
            left.nodes.iter().for_each(|node| not_undone.entry(node).or_default().push(&left.step));
        }
        let skipped = report.skipped.iter().map(|node| &**node).collect();
        Self { report, asked, skipped, not_undone }
    }

    /// Returns the further failures of each node that has failed a followed Puppet run.
    pub(super) fn details(&self) -> impl Iterator<Item = (Identity, FailureDetails)> {
        self.report.failed_steps.iter().filter_map(|(node, failed_step)| {
            let mut steps = self.asked.get(&**node)?.steps.iter().rev();
            let (_, answer) = steps.find(|(step, _)| **step == **failed_step)?;
            Some((node.parse().ok()?, FailureDetails::of(node, answer.data.as_object()?)?))
        })
    }

    pub(super) fn has_asked(&self, node: &str) -> bool {
        self.asked.contains_key(node)
    }

    pub(super) fn of_node(&self, node: &str) -> NodeResult {
        let Some(asked) = self.asked.get(node) else {
            // A node with an unsafe name fails before its step.
            if let Some(reason) = self.report.failed.get(node) {
                return NodeResult::new(State::Failed, reason);
            }
            if self.skipped.contains(node) {
                return State::Missed.into();
            }
            if self.report.unverified.contains(node) {
                return NodeResult::new(State::Passed, UNVERIFIED);
            }
            // In a good run, conditions have skipped all its steps, as they would in a later run.
            return if self.is_good() { State::Done } else { State::Missed }.into();
        };
        let progress = self.report.progress.get(node);
        let failed = |message: &str| NodeResult::new(State::Failed, message);
        if self.report.unknown.contains_key(node) {
            State::Silent.into()
        } else if let Some(step) = self.report.failed_steps.get(node) {
            if !asked.has_answered() {
                State::Silent.into()
            } else if self.not_undone.get(node).is_some_and(|steps| steps.contains(&&**step)) {
                failed(&format!("{step}: the undo failed in run {}", self.report.run))
            } else {
                failed(&asked.message(node, step, &self.report.run))
            }
        } else if self.not_undone.contains_key(node) {
            failed("a step could not be undone")
        } else if self.is_good() || progress == Some(&NodeProgress::Complete) {
            if self.report.unconfirmed.contains(node) {
                NodeResult::new(State::Done, "unconfirmed").with_remark(Some(Remark::Unconfirmed))
            } else {
                State::Done.into()
            }
        } else if progress != Some(&NodeProgress::Partial) && self.report.unverified.contains(node)
        {
            NodeResult::new(State::Passed, UNVERIFIED)
        } else if progress.is_none() {
            // The node has got only hooks.
            State::Missed.into()
        } else if asked.has_undone {
            NodeResult::new(State::Undone, asked.describe_undo())
        } else {
            let steps: Vec<_> = asked.steps.iter().map(|(step, _)| *step).collect();
            NodeResult::new(State::Passed, format!("steps: {}", steps.join(", ")))
        }
    }

    /// Returns the results of a run that is interrupted.
    pub(super) fn so_far(&self) -> RunSoFar {
        let unanswered: BTreeSet<_> = self.report.unanswered().into_iter().collect();
        let result = |node: &Name| {
            let result = self.of_node(node);
            let is_changed = self.report.changed.contains(node);
            let has_steps_left = matches!(result.state, State::Missed | State::Passed);
            if self.skipped.contains(&**node) || !has_steps_left {
                result
            } else if !is_changed {
                NodeResult::from(State::Missed).with_remark(Some(Remark::Untouched))
            } else if unanswered.contains(node) {
                State::Silent.into()
            } else {
                // The node may have answered a first step that still waits for others.
                NodeResult { state: State::Passed, ..result }
            }
        };
        let nodes = self.report.node_regions.keys();
        let results = nodes.filter_map(|node| Some((node.parse().ok()?, result(node))));
        RunSoFar { results: results.collect(), debts: self.report.debts.clone() }
    }

    pub(super) fn run_end(&self) -> RunEnd {
        let Report { failed, unverified, debts, .. } = self.report;
        let unverified = failed.keys().chain(unverified).filter_map(|node| node.parse().ok());
        RunEnd { to_blame: self.to_blame(), unverified: unverified.collect(), debts: debts.clone() }
    }

    /// Returns the nodes because of which the job is held, which may be none. Returns `None` if the run
    /// has succeeded, or has neither asked a node nor worked on a debt.
    fn to_blame(&self) -> Option<BTreeSet<Identity>> {
        if self.is_good() || !(self.report.asked_nodes() || self.report.has_worked_on_debts) {
            return None;
        }
        let has_failed = |node: &str| {
            if self.report.failed.is_empty() {
                // The run was stopped, so the user decides about the nodes whose steps it has undone.
                matches!(self.of_node(node).state, State::Failed | State::Undone)
            } else {
                self.report.failed.contains_key(node)
            }
        };
        let nodes = self.asked.keys().copied().chain(self.report.failed.keys().map(|node| &**node));
        let nodes = nodes.filter(|node| *node != HERE && has_failed(node));
        Some(nodes.filter_map(|node| node.parse().ok()).collect())
    }

    fn is_good(&self) -> bool {
        self.report.state == playbook::State::Good
    }
}

/// Returns the last step that concerns nodes, with its outer steps, as reports name it.
fn last_step_for_nodes(steps: &Steps) -> Option<String> {
    steps.iter().rev().find_map(|step| match &step.work {
        Work::Request(_) => step.concerns_nodes().then(|| step.name.clone()),
        Work::Steps { steps, .. } => {
            Some(format!("{} / {}", step.name, last_step_for_nodes(steps)?))
        }
        Work::Wait(_) => None,
    })
}

/// Returns the last step that concerns nodes in the list that has a step. Both are named as in reports.
fn last_step_beside(steps: &Steps, wanted: &str) -> Option<String> {
    if steps.iter().any(|step| step.name == wanted) {
        return last_step_for_nodes(steps);
    }
    steps.iter().find_map(|step| {
        let Work::Steps { steps, .. } = &step.work else { return None };
        let inner = wanted.strip_prefix(&step.name)?.strip_prefix(" / ")?;
        Some(format!("{} / {}", step.name, last_step_beside(steps, inner)?))
    })
}
