//! Turns the summary of a Puppet run into a result with its outputs. Pure.

use std::time::Duration;

use serde_json::{Map, Value, json};

use crate::job::AcceptedRun;
use crate::replies::puppet_run::{
    EXEC_OUTPUT, ExpectedRun, FAILURES, RESOURCES, RESOURCES_INCOMPLETE, RunFailures, RunResult,
    RunSummary, node_clock,
};
use crate::replies::results::RpcReply;
use crate::run::rollout::result::{NOTE, ResultKind, WorkResult};
use crate::run::rollout::settings::Settings;

/// The message of a node whose Puppet run has not asked for a catalog.
const CACHED_CATALOG: &str = "Puppet applied its cached catalog, because of the node's puppet.conf. The input use_cached_catalog=false fetches a new one, and use_cached_catalog=true accepts the cached one";

/// Returns the result of the run that a node has accepted, from its reply to `last_run_summary`.
pub(super) fn judge(reply: &RpcReply, acceptance: AcceptedRun, settings: &Settings) -> WorkResult {
    let summary = RunSummary(&reply.data);
    let is_later = is_later_run(summary, acceptance, settings);
    let environment = settings.inputs.get("environment").and_then(Value::as_str);
    let expected = ExpectedRun {
        node: &reply.sender,
        after: acceptance.initiated_at,
        node_clock: node_clock(reply),
        environment: environment.filter(|name| !name.is_empty()),
    };
    let verdict = summary.judge(expected);
    let mut failures = RunFailures::default();
    let (kind, message) = match verdict.result {
        RunResult::Failed(reason) => {
            failures = summary.failures(expected);
            let later = if is_later { "in a later run: " } else { "" };
            (ResultKind::Failed, format!("{later}{}", failures.message().unwrap_or(reason)))
        }
        _ if !is_requested("use_cached_catalog", settings)
            && summary.has_used_cached_catalog(expected) =>
        {
            (ResultKind::CachedCatalog, CACHED_CATALOG.to_owned())
        }
        _ if verdict.is_unconfirmed && settings.is_strict => {
            (ResultKind::Unknown, "no log, so a cached catalog may have been applied".to_owned())
        }
        // An operator has looked into a failure with `--noop`, which does not make up for the requested run.
        RunResult::Pending if is_later && !is_requested("noop", settings) => {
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
    let changes = summary.changes(expected);
    let exec_output = failures.listed.first().map(|cause| cause.output.join("\n"));
    let outputs = [
        (NOTE, notes.into_iter().flatten().collect::<Vec<_>>().join("; ").into()),
        ("unconfirmed", verdict.is_unconfirmed.into()),
        ("later_run", is_later.into()),
        ("errors", verdict.errors.into()),
        (FAILURES, json!(failures.listed)),
        (EXEC_OUTPUT, exec_output.unwrap_or_default().into()),
        (RESOURCES, changes.names.into()),
        (RESOURCES_INCOMPLETE, changes.is_incomplete.into()),
        ("changed_resources", summary.resources("changed").into()),
        ("failed_resources", summary.resources("failed").into()),
        ("config_version", summary.0.get("config_version").cloned().unwrap_or_default()),
        ("lastrun", summary.ended_at().into()),
    ];
    let mut result = result(acceptance, kind, message);
    result.outputs.extend(outputs.map(|(name, value)| (name.to_owned(), value)));
    result
}

/// Returns true if the user has turned on this input of `runonce`.
pub(super) fn is_requested(input: &str, settings: &Settings) -> bool {
    settings.inputs.get(input).is_some_and(|value| *value == true)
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
