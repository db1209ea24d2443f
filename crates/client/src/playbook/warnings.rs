//! Finds the steps of a valid playbook whose failure would go unnoticed, or whose success cannot occur.

use std::sync::Arc;

use antiphon_playbook::{Condition, Operator, Playbook, Problem, Request, Step, Values, Work};
use serde_json::json;

use super::check::{is_open, place};
use crate::rollout::{RESULT, followed_work};

const DECIDE: &str = "add follow: true, or follow: false to accept that";

/// Returns the warnings about a playbook. `values` has the known values, without secrets.
pub(crate) fn warnings(playbook: &Playbook, values: &Values) -> Vec<Problem> {
    let mut warnings = Vec::new();
    let steps = playbook.all_steps();
    let checks: Vec<_> = steps.iter().flat_map(|step| check_of(step)).collect();
    let is_check = |step: &Arc<Step>| {
        !step.expect.is_empty() || checks.iter().any(|check| Arc::ptr_eq(check, step))
    };
    let last_check = steps.iter().rposition(is_check);
    for (index, step) in steps.iter().enumerate() {
        let Work::Request(request) = &step.work else { continue };
        let mut warn = |key, message| {
            warnings.push(Problem { line: step.line, key: place(step, key), message });
        };
        let any_exit_code = || format!("shell.run is good whatever its exit code: {DECIDE}");
        match action_of(request).filter(|_| step.follow.is_none()) {
            Some(("shell", "run")) if step.expect.is_empty() => warn("action", any_exit_code()),
            // The step's own conditions see only the reply that announces the run.
            Some(("puppet", "runonce")) if last_check <= Some(index) => warn(
                "action",
                format!(
                    "puppet.runonce is good even if the run fails, and no later step checks it: {DECIDE}"
                ),
            ),
            Some(_) | None => {}
        }
        let undo = step.undo.as_ref().and_then(action_of);
        if undo == Some(("shell", "run")) && step.undo_follow.is_none() {
            warn("undo", any_exit_code());
        }
        for message in impossible_results(step, request, values) {
            warn("expect", message);
        }
    }
    warnings
}

/// Returns the steps in the `check` of a step's rollout.
fn check_of(step: &Step) -> &[Arc<Step>] {
    match &step.work {
        Work::Steps { rollout: Some(rollout), .. } => &rollout.check,
        Work::Steps { .. } | Work::Request(_) | Work::Wait(_) => &[],
    }
}

fn action_of(request: &Request) -> Option<(&str, &str)> {
    match request {
        Request::Action { agent, action, .. } => Some((agent, action)),
        Request::Task { .. } | Request::Command { .. } | Request::Webhook { .. } => None,
    }
}

/// Describes each condition on the result of a followed step that every node, or none, would fail.
fn impossible_results(step: &Step, request: &Request, values: &Values) -> Vec<String> {
    let work = action_of(request).and_then(|(agent, action)| followed_work(agent, action));
    let Some(work) = work.filter(|_| step.follow == Some(true)) else { return Vec::new() };
    // A node with any other result has failed before its conditions are tested.
    let successes = work.result_kinds().iter().filter(|kind| kind.is_done());
    let successes: Vec<_> = successes.map(|kind| kind.word()).collect();
    let is_impossible = |condition: &&Condition| {
        let holds = |result: &&str| condition.check(&json!({RESULT: result}), values).is_ok();
        if condition.operator == Operator::NotEqual {
            work.results().iter().all(holds)
        } else {
            !successes.iter().any(holds)
        }
    };
    let known = step.expect.iter().filter(|condition| {
        condition.path == RESULT && !is_open(&condition.value.as_str().into(), values)
    });
    let describe = |condition: &Condition| {
        format!(
            "\"{condition}\" tests for a result that cannot occur here; a successful node has one of: {}",
            successes.join(", ")
        )
    };
    known.filter(is_impossible).map(describe).collect()
}
