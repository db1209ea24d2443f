//! Finds the steps of a valid playbook that probably do not do what their author expects.

use std::time::Duration;

use antiphon_playbook::{
    BATCH_STARTED, Condition, Operator, Playbook, Problem, Request, Step, Values, Work,
};
use serde_json::json;

use super::check::{is_open, place};
use crate::run::rollout::{RESULT, followed_work};

/// Returns the warnings about a playbook, in the order of their lines. `values` has the known values, without
/// secrets.
pub(crate) fn warnings(playbook: &Playbook, values: &Values) -> Vec<Problem> {
    let mut warnings = playbook.warnings.clone();
    for step in playbook.all_steps() {
        let Work::Request(request) = &step.work else { continue };
        let mut warn = |key, message| {
            warnings.push(Problem { line: step.line, key: place(&step, key), message });
        };
        if step.follows_background_work_by_default() {
            let advice = "add follow: true to confirm that, or follow: false";
            if step.retry.times > 1 {
                let message = "repeats work that has failed, not only a request that was refused";
                warn(
                    "retry",
                    format!("{message}, because the action is followed by default: {advice}"),
                );
            }
            if !step.expect.is_empty() {
                let message = "tests the result of the work, not the first reply";
                warn(
                    "expect",
                    format!("{message}, because the action is followed by default: {advice}"),
                );
            }
        }
        for message in impossible_results(&step, request, values) {
            warn("expect", message);
        }
        if takes_restart_for_reboot(&step, request) {
            warn("expect", "starttime also changes if only the node's server restarts, as after an upgrade, and then several machines may reboot at once: to wait for a reboot, print btime from /proc/stat with shell.run, and expect \"stdout > ${batch.started}\"".to_owned());
        }
        if may_outlast_timeout(&step, &request.expand(values)) {
            warn("timeout", "is shorter than the command may take by its input timeout, so an undo or the next batch may begin while it runs: remove this key, or raise it".to_owned());
        }
    }
    warnings.sort();
    warnings
}

/// Returns true if a step compares the start of the node's server with the start of the batch.
fn takes_restart_for_reboot(step: &Step, request: &Request) -> bool {
    let compares_start =
        |it: &Condition| it.path == "starttime" && it.value.contains(BATCH_STARTED);
    matches!(request, Request::Action { action, .. } if action == "daemon_stats")
        && step.expect.iter().any(compares_start)
}

/// Returns true if the inputs of a request allow it more time than its step waits.
fn may_outlast_timeout(step: &Step, request: &Request) -> bool {
    step.timeout.is_some_and(|timeout| timeout < request.reply_time(Duration::ZERO))
}

/// Describes each condition on the result of a followed step that every node, or none, would fail.
fn impossible_results(step: &Step, request: &Request, values: &Values) -> Vec<String> {
    let Request::Action { agent, action, follow: true, .. } = request else { return Vec::new() };
    let Some(work) = followed_work(agent, action) else { return Vec::new() };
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
