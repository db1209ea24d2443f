//! The state in which the run of a playbook leaves each node of its job. Pure.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_playbook::{HERE, Steps};
use antiphon_wire::Identity;

use crate::job::{NodeResult, State};
use crate::playbook::{self, Playbook, Purpose, Report, Work};

/// The results of the nodes of a run that has ended.
pub(super) struct Results<'a> {
    report: &'a Report,
    /// The nodes that got a request.
    asked: BTreeMap<&'a str, Asked<'a>>,
    /// The nodes that a failed run has taken through all their steps.
    complete: BTreeSet<&'a str>,
    /// The nodes on which a step could not be undone.
    not_undone: BTreeSet<&'a str>,
}

/// The requests that one node has got.
#[derive(Default)]
struct Asked<'a> {
    /// The names of its steps, in order.
    steps: Vec<&'a str>,
    /// True if it has answered the latest of these.
    has_answered: bool,
    /// True if it was asked to undo one.
    has_undone: bool,
}

impl<'a> Results<'a> {
    pub(super) fn of(playbook: &Playbook, report: &'a Report) -> Self {
        let mut asked: BTreeMap<&str, Asked<'_>> = BTreeMap::new();
        for request in &report.requests {
            for (node, answer) in &request.nodes {
                let node = asked.entry(node).or_default();
                if request.purpose == Purpose::Undo {
                    node.has_undone = true;
                    continue;
                }
                node.has_answered = answer.status.is_some();
                if node.steps.last() != Some(&request.step.as_str()) {
                    node.steps.push(&request.step);
                }
            }
        }
        let not_undone = report.left.iter().flat_map(|left| &left.nodes).map(|node| &**node);
        let is_good = report.state == playbook::State::Good;
        let complete = if is_good { BTreeSet::new() } else { complete(playbook, report) };
        Self { report, asked, complete, not_undone: not_undone.collect() }
    }

    pub(super) fn of_node(&self, node: &str) -> NodeResult {
        let Some(asked) = self.asked.get(node) else {
            // In a good run, conditions have skipped all its steps, as they would in a later run.
            return if self.is_good() { State::Done } else { State::Missed }.into();
        };
        let failed =
            |message: &str| NodeResult { state: State::Failed, message: message.to_owned() };
        if self.report.unknown.contains_key(node) {
            State::Silent.into()
        } else if let Some(reason) = self.report.failed.get(node) {
            if asked.has_answered { failed(reason) } else { State::Silent.into() }
        } else if self.not_undone.contains(node) {
            failed("a step could not be undone")
        } else if self.is_good() || self.complete.contains(node) {
            State::Done.into()
        } else if asked.has_undone {
            failed("its steps were undone, because the run has failed or was stopped")
        } else if asked.has_answered {
            NodeResult { state: State::Passed, message: format!("got {}", asked.steps.join(", ")) }
        } else {
            State::Silent.into()
        }
    }

    /// Returns the nodes because of which the job is held, which may be none. Returns `None` if the run
    /// has succeeded, or has asked no node.
    pub(super) fn to_blame(&self) -> Option<BTreeSet<Identity>> {
        if self.is_good() || !self.report.asked_nodes() {
            return None;
        }
        let has_failed = |node: &str| {
            if self.report.failed.is_empty() {
                // The run was stopped, so only nodes whose steps it has undone count as failed.
                self.of_node(node).state == State::Failed
            } else {
                self.report.failed.contains_key(node)
            }
        };
        let nodes = self.asked.keys().filter(|node| **node != HERE && has_failed(node));
        Some(nodes.filter_map(|node| node.parse().ok()).collect())
    }

    fn is_good(&self) -> bool {
        self.report.state == playbook::State::Good
    }
}

/// Returns the nodes that a failed run has taken through all their steps, as a good run would have.
fn complete<'a>(playbook: &Playbook, report: &'a Report) -> BTreeSet<&'a str> {
    let last_step = last_step_for_nodes(&playbook.steps);
    let mut batches: Vec<_> = report
        .requests
        .iter()
        .filter(|request| {
            request.purpose == Purpose::Do && Some(&request.step) == last_step.as_ref()
        })
        .collect();
    // No node has failed, so a check or the user has stopped the run, perhaps because of the last batch.
    if report.failed.is_empty() {
        while batches.pop().is_some_and(|request| request.attempt > 1) {}
    }
    let answers = batches.into_iter().flat_map(|request| &request.nodes);
    answers.filter(|(_, answer)| answer.status == Some(0)).map(|(node, _)| &**node).collect()
}

/// Returns the last step that asks nodes, with its outer steps, as reports name it.
fn last_step_for_nodes(steps: &Steps) -> Option<String> {
    steps.iter().rev().find_map(|step| match &step.work {
        Work::Request(request) => request.is_for_nodes().then(|| step.name.clone()),
        Work::Steps { steps, .. } => {
            Some(format!("{} / {}", step.name, last_step_for_nodes(steps)?))
        }
        Work::Wait(_) => None,
    })
}
