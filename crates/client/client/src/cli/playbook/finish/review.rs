//! Compares a job with the journals of its ended runs, to learn which steps are left to undo.
//!
//! The same review follows each run, notices a later `playbook undo`, and completes the jobs of releases
//! that did not store these facts.

use std::collections::BTreeSet;

use antiphon_playbook::HERE;

use super::results::Results;
use super::{open_report, stored_run};
use crate::environment::Environment;
use crate::job::{
    Content, Job, JobError, NotUndone, Progress, Review, RunSoFar, State as NodeState,
};
use crate::run::playbook::{Name, Playbook, Purpose, Report, State, Store};

/// Steps, each with one of its nodes.
type Steps = BTreeSet<(String, Name)>;

/// Reviews a job that the command has opened, and stores the result.
pub(in crate::cli) fn review_job(job: &mut Job, environment: &Environment) -> Result<(), JobError> {
    let Ok(store) = Store::of(environment) else { return Ok(()) };
    job.add_review(review(job.progress(), &store))
}

/// Reviews a job that the command only reads.
pub(in crate::cli) fn review_content(content: &mut Content, environment: &Environment) {
    if let Ok(store) = Store::of(environment) {
        content.progress.add_review(review(&content.progress, &store));
        for run in interrupted_runs(&content.progress, &store) {
            content.progress.show_run(run);
        }
    }
}

/// Lets a job show how far its interrupted runs have got. Only the command's closing lines may follow.
pub(in crate::cli) fn show_interrupted_runs(job: &mut Job, environment: &Environment) {
    if let Ok(store) = Store::of(environment) {
        interrupted_runs(job.progress(), &store).into_iter().for_each(|run| job.show_run(run));
    }
}

pub(super) fn interrupted_runs(progress: &Progress, store: &Store) -> Vec<RunSoFar> {
    let runs = progress.runs.iter().filter_map(|run| stored_run(run, store));
    let interrupted = runs.filter(|(_, report)| report.state == State::Interrupted);
    interrupted.map(|(playbook, report)| Results::of(&playbook, &report).so_far()).collect()
}

/// Returns what the journals add to a job. A run whose journal cannot be read changes nothing.
pub(super) fn review(progress: &Progress, store: &Store) -> Review {
    let mut left: Vec<(&str, Steps)> = Vec::new();
    for known in &progress.undos.open {
        let Some((_, report)) = ended_run(&known.run, store) else { continue };
        let mut steps = steps_left(&report);
        // The journal does not show that a later run has undone a step.
        steps.retain(|(_, node)| {
            known.nodes.contains(&**node) || (known.on_this_host && &**node == HERE)
        });
        left.push((&known.run, steps));
    }
    // Nodes that 0.6.0 has stored as failed have no message.
    let failed = progress.in_state(NodeState::Failed);
    let unexplained: Vec<_> = failed.filter(|node| progress.messages.of(node).is_none()).collect();
    let mut undone = BTreeSet::new();
    for run in &progress.undos.unreviewed {
        let Some((playbook, report)) = ended_run(run, store) else { continue };
        let now_undone = steps_undone(&report);
        left.iter_mut().for_each(|(_, steps)| steps.retain(|step| !now_undone.contains(step)));
        left.push((run, steps_left(&report)));
        let results = Results::of(&playbook, &report);
        for node in unexplained.iter().filter(|node| results.has_asked(node.as_str())) {
            if results.of_node(node.as_str()).state == NodeState::Undone {
                undone.insert(*node);
            } else {
                undone.remove(*node);
            }
        }
    }
    let runs = left.iter().map(|(run, steps)| NotUndone {
        run: (*run).to_owned(),
        nodes: steps.iter().filter_map(|(_, node)| node.parse().ok()).collect(),
        on_this_host: steps.iter().any(|(_, node)| &**node == HERE),
    });
    // A run that only pays debts reserves no node, so no retry or dismissal of one would end it.
    let mut abandoned = Vec::new();
    if progress.counts().silent == 0 {
        abandoned
            .extend(progress.runs.iter().filter(|it| open_report(it, store).is_none()).cloned());
    }
    Review {
        abandoned,
        undone: undone.into_iter().cloned().collect(),
        runs: runs.filter(|run| !progress.undos.open.contains(run)).collect(),
    }
}

/// Returns a run with its report. Returns `None` during `playbook undo`, when the report lists no steps
/// that are left.
fn ended_run(run: &str, store: &Store) -> Option<(Playbook, Report)> {
    stored_run(run, store)
        .filter(|(_, it)| !matches!(it.state, State::Running | State::Interrupted))
}

fn steps_left(report: &Report) -> Steps {
    let left = report.left.iter();
    left.flat_map(|left| left.nodes.iter().map(|node| (left.step.clone(), node.clone()))).collect()
}

fn steps_undone(report: &Report) -> Steps {
    let undos = report.requests.iter().filter(|request| request.purpose == Purpose::Undo);
    let asked =
        undos.flat_map(|undo| undo.nodes.keys().map(|node| (undo.step.clone(), node.clone())));
    &asked.collect::<Steps>() - &steps_left(report)
}
