//! Turns the summary of a Puppet run into a result with its outputs. Pure.

use std::time::Duration;

use serde_json::{Map, Value};

use crate::job::AcceptedRun;
use crate::puppet_run::{ExpectedRun, RunResult, RunSummary};
use crate::rollout::result::{NOTE, ResultKind, WorkResult};
use crate::rollout::settings::Settings;

/// Returns the result of the run that a node has accepted, from the summary that it has left.
pub(super) fn judge(
    summary: RunSummary<'_>,
    node: &str,
    acceptance: AcceptedRun,
    settings: &Settings,
) -> WorkResult {
    let is_later = is_later_run(summary, acceptance, settings);
    let environment = settings.inputs.get("environment").and_then(Value::as_str);
    let is_noop_requested = settings.inputs.get("noop").is_some_and(|noop| *noop == true);
    let verdict = summary.judge(ExpectedRun {
        node,
        after: acceptance.initiated_at,
        environment: environment.filter(|name| !name.is_empty()),
    });
    let (kind, message) = match verdict.result {
        RunResult::Failed(reason) if is_later => {
            (ResultKind::Failed, format!("in a later run: {reason}"))
        }
        RunResult::Failed(reason) => (ResultKind::Failed, reason),
        _ if verdict.is_unconfirmed && settings.is_strict => {
            (ResultKind::Unknown, "no log, so a cached catalog may have been applied".to_owned())
        }
        // An operator has looked into a failure with `--noop`, which does not make up for the requested run.
        RunResult::Pending if is_later && !is_noop_requested => {
            (ResultKind::Unknown, "a later noop run has replaced the result".to_owned())
        }
        RunResult::Changed => (ResultKind::Changed, String::new()),
        RunResult::Unchanged => (ResultKind::Unchanged, String::new()),
        RunResult::Pending => (ResultKind::Pending, String::new()),
    };
    let notes = [
        verdict.is_unconfirmed.then(|| "unconfirmed".to_owned()),
        is_later.then(|| "from a later run".to_owned()),
        verdict.errors.first().filter(|_| kind.is_done()).map(|error| format!("error: {error}")),
    ];
    let outputs = [
        (NOTE, notes.into_iter().flatten().collect::<Vec<_>>().join("; ").into()),
        ("unconfirmed", verdict.is_unconfirmed.into()),
        ("later_run", is_later.into()),
        ("errors", verdict.errors.into()),
        ("changed_resources", summary.resources("changed").into()),
        ("failed_resources", summary.resources("failed").into()),
        ("config_version", summary.0.get("config_version").cloned().unwrap_or_default()),
        ("lastrun", summary.ended_at().into()),
    ];
    let mut result = result(acceptance, kind, message);
    result.outputs.extend(outputs.map(|(name, value)| (name.to_owned(), value)));
    result
}

/// Returns true if a run began so long after the request that it cannot be the requested one.
fn is_later_run(summary: RunSummary<'_>, acceptance: AcceptedRun, settings: &Settings) -> bool {
    let AcceptedRun { initiated_at, splay_seconds, .. } = acceptance;
    let is_beyond = |time: u64, limit: Duration| {
        time.saturating_sub(initiated_at) > limit.as_secs().saturating_add(splay_seconds)
    };
    summary.began_at().map_or_else(
        || is_beyond(summary.ended_at(), settings.limits.end),
        |began_at| is_beyond(began_at, settings.limits.start),
    )
}

/// Returns a result that has only the time of the request as its output.
pub(super) fn result(
    acceptance: AcceptedRun,
    kind: ResultKind,
    message: impl Into<String>,
) -> WorkResult {
    let initiated_at = ("initiated_at".to_owned(), acceptance.initiated_at.into());
    WorkResult { outputs: Map::from_iter([initiated_at]), ..WorkResult::new(kind, message) }
}
