//! The rule that judges a Puppet run by the replies of Choria's `puppet` agent. Pure.
//!
//! The agent never reports whether a run has succeeded. `runonce` replies before Puppet starts, `status`
//! only shows whether Puppet is applying a catalog, and `last_run_summary` returns counters and the log.
//! The obvious ways to read these replies are wrong:
//!
//! - **Clean counters do not show success.** After a compile error, Puppet applies its cached catalog, and
//!   counts no failure. Only the log shows that. A run that got no catalog at all, or was ended by SIGTERM,
//!   counts no failure either, but its summary lacks the time for applying the catalog.
//! - **An error in the log does not show failure.** A `notify` resource or a broken custom fact logs
//!   errors in a run that succeeds. So only the errors in [`FATAL_BEGINNINGS`] and [`PLUGIN_SOURCE`] count.
//! - **A new `lastrun` does not show that the run has ended.** It changes while Puppet still uploads its
//!   report, and the log is then the previous run's. It also changes after a `puppet apply`.
//! - **The log may belong to an earlier run,** because Puppet does not replace it with `report = false`.
//! - **A `lastrun` after the request may be the previous run's,** if the node's clock was set back since.
//! - **A run without any error may not have asked for new code,** if `puppet.conf` has `use_cached_catalog`.
//!
//! All times here are whole seconds on the node's clock, and are compared only with each other.

mod changes;
mod error_text;
mod failures;
mod missing_logs;

use std::time::UNIX_EPOCH;

use antiphon_puppet::LogLine;
use serde_json::{Map, Value};

pub(crate) use self::changes::{RESOURCES, RESOURCES_INCOMPLETE, resources_text};
pub(crate) use self::error_text::without_node;
pub(crate) use self::failures::{
    EXEC_OUTPUT, FAILURES, FailureDetails, RunFailure, RunFailures, package_error_in,
};
pub(crate) use self::missing_logs::{LOG_LOST, missing_logs_warning};
use crate::replies::results::RpcReply;

/// The data of a reply.
type Data = Map<String, Value>;

/// The beginnings of the errors that show a failure although no resource has failed.
const FATAL_BEGINNINGS: [&str; 4] = [
    "Could not retrieve catalog",
    "Could not select a functional",
    "Failed to generate additional",
    "Could not run command from",
];
/// The beginning of the source of an error in the download of plugins or facts, after which Puppet applies
/// its cached catalog. The resources of a catalog begin with `/Stage[` instead.
const PLUGIN_SOURCE: &str = "/File[";
/// The number of errors that are kept of one run. Further ones still decide its result.
const ERRORS_MAX: usize = 10;
/// The time that may pass on a node between reading its clock and reading Puppet's files.
const CLOCK_SLACK_SECONDS: u64 = 2;

/// The reason why a node has refused `runonce`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// Another run is in progress.
    Busy,
    /// Puppet is disabled, with the message of its lock, which may be empty.
    Disabled(String),
    Other(String),
}

/// The reply to `status`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AgentStatus {
    pub(crate) is_applying: bool,
    /// The message of the lock, if Puppet is disabled.
    pub(crate) lock: Option<String>,
    /// The time at which the last run ended.
    pub(crate) last_run: u64,
}

/// The reply to `last_run_summary`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RunSummary<'a>(pub(crate) &'a Data);

/// The run that a summary is expected to describe.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ExpectedRun<'a> {
    /// The name of the node, which is removed from errors, so that those of several nodes are equal.
    pub(crate) node: &'a str,
    /// A time before the run began. A log without any later line belongs to an earlier run.
    pub(crate) after: u64,
    /// The time on the node's clock, if it is known. A log from after it belongs to an earlier run too.
    pub(crate) node_clock: Option<u64>,
    /// The environment that was requested, if any.
    pub(crate) environment: Option<&'a str>,
}

/// The result of a run that has ended.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RunResult {
    Changed,
    Unchanged,
    /// A run with `noop` would have changed something.
    Pending,
    /// The run has failed, for this reason.
    Failed(String),
}

/// The result of a run, with the evidence for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RunVerdict {
    pub(crate) result: RunResult,
    /// True if the counters show success, but there is no log to rule out a cached catalog.
    pub(crate) is_unconfirmed: bool,
    /// The first errors in the log. A successful run may have some too.
    pub(crate) errors: Vec<String>,
}

impl Refusal {
    /// Reads a failed reply to `runonce`. The agent uses one status code for all reasons.
    pub(crate) fn read(reply: &RpcReply) -> Self {
        const BUSY: [&str; 2] =
            ["Puppet is currently applying a catalog", "Cannot run when the agent is running"];
        let reason = reply.reason();
        if BUSY.iter().any(|beginning| reason.starts_with(beginning)) {
            return Self::Busy;
        }
        let Some(rest) = reason.strip_prefix(antiphon_playbook::PUPPET_DISABLED) else {
            return Self::Other(without_node(reason, &reply.sender));
        };
        let lock = rest.strip_prefix(": ").unwrap_or_default();
        let unquoted = lock.strip_prefix('\'').and_then(|lock| lock.strip_suffix('\''));
        Self::Disabled(unquoted.unwrap_or(lock).to_owned())
    }
}

/// Returns the time at which a node has accepted `runonce`, if its reply has one.
pub(crate) fn initiated_at(runonce: &Data) -> Option<u64> {
    runonce.get("initiated_at")?.as_u64().filter(|at| *at > 0)
}

/// Returns the longest delay of a run in seconds, if the reply to `runonce` shows it. The agent quotes
/// Puppet's command line, which also has the node's own defaults.
pub(crate) fn splay_seconds(runonce: &Data) -> Option<u64> {
    let summary = runonce.get("summary")?.as_str()?;
    if summary.contains("--no-splay") || summary.starts_with("Signalled") {
        return Some(0);
    }
    let (_, limit) = summary.split_once("--splaylimit")?;
    limit.trim_start_matches([' ', '=']).split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}

/// Returns the time on a node's clock, from its reply to `status` or `last_run_summary`.
pub(crate) fn node_clock(reply: &RpcReply) -> Option<u64> {
    let last_run = reply.data.get("lastrun")?.as_u64().filter(|at| *at > 0)?;
    match reply.data.get("since_lastrun")?.as_i64()? {
        // Nodes of 0.9.0 report 0 instead of a negative number. The reply's own time may be a little
        // earlier than the action's, so it only counts if it shows a clear difference.
        0 => {
            let sent_at = reply.time.duration_since(UNIX_EPOCH).ok()?.as_secs();
            Some(if is_in_future(last_run, Some(sent_at)) { sent_at } else { last_run })
        }
        since => last_run.checked_add_signed(since),
    }
}

/// Returns true if a time is clearly later than a node's clock, which was then set back in between.
fn is_in_future(time: u64, node_clock: Option<u64>) -> bool {
    node_clock.is_some_and(|now| time > now.saturating_add(CLOCK_SLACK_SECONDS))
}

impl AgentStatus {
    /// Reads a successful reply. Returns `None` if it lacks an output.
    pub(crate) fn read(data: &Data) -> Option<Self> {
        let is_enabled = data.get("enabled")?.as_bool()?;
        let message = data.get("disable_message").and_then(Value::as_str).unwrap_or_default();
        Some(Self {
            is_applying: data.get("applying")?.as_bool()?,
            lock: (!is_enabled).then(|| message.to_owned()),
            last_run: data.get("lastrun")?.as_u64()?,
        })
    }

    /// Returns true if a run has ended after this time, and has written its log. A run that ended within
    /// that very second is the previous one.
    pub(crate) fn has_run_after(&self, time: u64) -> bool {
        !self.is_applying && self.last_run > time
    }
}

impl<'a> RunSummary<'a> {
    /// Returns the time at which the run ended, or 0 if Puppet has never run.
    pub(crate) fn ended_at(self) -> u64 {
        self.0.get("lastrun").and_then(Value::as_u64).unwrap_or(0)
    }

    /// Returns the time at which the run began, rounded down, if the summary has its duration.
    pub(crate) fn began_at(self) -> Option<u64> {
        let seconds = self.field("time", "total")?.as_f64()?;
        let duration = std::time::Duration::try_from_secs_f64(seconds.ceil()).ok()?;
        Some(self.ended_at().saturating_sub(duration.as_secs()))
    }

    /// Returns false for the summary of a `puppet apply`, which overwrites that of the agent.
    pub(crate) fn is_from_agent(self) -> bool {
        self.field("application", "run_mode").is_none_or(|mode| mode == "agent" || mode.is_null())
    }

    /// Returns a counter of resources, such as `changed`.
    pub(crate) fn resources(self, name: &str) -> u64 {
        counter(self.section("resources"), name)
    }

    /// Returns the result of the run. Without a log in the reply, only the counters decide.
    pub(crate) fn judge(self, expected: ExpectedRun<'_>) -> RunVerdict {
        let log = self.log(expected);
        let lines = log.as_deref().unwrap_or_default();
        let errors: Vec<_> = lines.iter().filter(|line| line.is_error()).collect();
        let text = |error: &LogLine<'_>| error_text::describe(error, expected.node);
        let result = if let Some(applied) = self.other_environment(expected.environment) {
            RunResult::Failed(format!(
                "environment {applied} was applied instead of the requested one"
            ))
        } else if let Some(reason) = self.failure_in_counters() {
            RunResult::Failed(cause(lines).or(errors.first().copied()).map_or(reason, text))
        } else if let Some(error) = errors.iter().find(|error| is_fatal(error)) {
            RunResult::Failed(text(error))
        } else if self.resources("changed") > 0 {
            RunResult::Changed
        } else if counter(self.section("events"), "noop") > 0 {
            RunResult::Pending
        } else {
            RunResult::Unchanged
        };
        RunVerdict {
            is_unconfirmed: log.is_none() && !matches!(result, RunResult::Failed(_)),
            result,
            errors: errors.into_iter().take(ERRORS_MAX).map(text).collect(),
        }
    }

    /// Returns true if a run that has not failed has applied its cached catalog, without asking for a new one.
    pub(crate) fn has_used_cached_catalog(self, expected: ExpectedRun<'_>) -> bool {
        let log = self.log(expected).unwrap_or_default();
        if log.iter().any(|line| line.level == "info") {
            return log.iter().any(LogLine::is_cached_catalog);
        }
        // A daemon does not log at that level. But such a run also skips the download of plugins, which
        // otherwise happens only after an error or for an unknown environment, and is then logged.
        let has_other_reason = log.iter().any(|line| {
            line.source == "Puppet"
                && (line.is_error() || line.message.contains("skipping initial pluginsync"))
        });
        // Versions of Puppet that report no `run_mode` may have the setting `pluginsync = false`.
        self.field("application", "run_mode").is_some_and(Value::is_string)
            && self.field("time", "fact_generation").is_some()
            && self.field("time", "plugin_sync").is_none()
            && !has_other_reason
    }

    fn failed_resources(self) -> u64 {
        self.resources("failed").max(self.resources("failed_to_restart"))
    }

    /// Describes the failure that the counters show, for a run without an error to quote.
    fn failure_in_counters(self) -> Option<String> {
        let failed = self.failed_resources();
        // Simulated nodes of 0.8.0 report no such time, and their runs are never interrupted.
        let is_complete = self.field("time", "catalog_application").is_some_and(Value::is_number)
            || self.0.get("simulated").is_some_and(|is_simulated| *is_simulated == true);
        match failed {
            0 if is_complete => None,
            0 if self.resources("total") == 0 => Some("no catalog was applied".to_owned()),
            0 => Some("the run was interrupted".to_owned()),
            1 => Some("1 resource failed".to_owned()),
            _ => Some(format!("{failed} resources failed")),
        }
    }

    /// Returns the environment that was applied, if another one was requested. Puppet falls back to
    /// `production` without an error if the server does not know the requested one.
    fn other_environment(self, requested: Option<&str>) -> Option<String> {
        let requested = requested?;
        let applied = self.field("application", "converged_environment")?.as_str()?;
        (applied != requested).then(|| error_text::one_line(applied))
    }

    /// Returns the lines of the log, unless it belongs to another run.
    fn log(self, expected: ExpectedRun<'_>) -> Option<Vec<LogLine<'a>>> {
        let lines = self.0.get("logs")?.as_array()?;
        let ended_at = lines.iter().filter_map(|line| line.get("time")?.as_u64()).max()?;
        let is_own = ended_at > expected.after && !is_in_future(ended_at, expected.node_clock);
        let read = |line: &'a Value| {
            let text = |key: &str| line.get(key).and_then(Value::as_str).unwrap_or_default();
            LogLine { level: text("level"), source: text("source"), message: text("msg") }
        };
        is_own.then(|| lines.iter().map(read).collect())
    }

    fn field(self, section: &str, name: &str) -> Option<&'a Value> {
        self.section(section)?.get(name)
    }

    fn section(self, name: &str) -> Option<&'a Value> {
        self.0.get("summary")?.get(name)
    }
}

/// Returns a counter in a section of a summary, or 0 if it is absent.
fn counter(section: Option<&Value>, name: &str) -> u64 {
    section.and_then(|section| section.get(name)?.as_u64()).unwrap_or(0)
}

/// Returns the error that has failed a run. Harmless errors, such as those of a custom fact, come before it.
fn cause<'l, 'a>(log: &'l [LogLine<'a>]) -> Option<&'l LogLine<'a>> {
    let is_from_resource =
        |error: &LogLine<'_>| error.source.starts_with('/') && !error.source.contains("/Notify[");
    log.iter().find(|line| line.is_error() && (is_fatal(line) || is_from_resource(line)))
}

/// Returns true if an error fails a run whose counters are clean.
fn is_fatal(error: &LogLine<'_>) -> bool {
    error.source.starts_with(PLUGIN_SOURCE)
        || FATAL_BEGINNINGS.iter().any(|beginning| error.message.starts_with(beginning))
}

#[cfg(test)]
mod recorded_logs;
#[cfg(test)]
mod tests;
