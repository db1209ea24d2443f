//! The result of a node's last Puppet run, which the client adds to the outputs of `last_run_summary`.
//!
//! The agent's own outputs do not show it: a run that got no catalog has no failed resource. Only the log shows
//! a compile error, but it is too large to keep, and not for display. So [`LastRun::mark`] adds its verdict to the
//! reply, as one of two further outputs.

use antiphon_output::human;
use serde_json::{Map, Value};

use crate::replies::puppet_run::{ExpectedRun, RunResult, RunSummary, RunVerdict};
use crate::request::ddl::Action;

/// The names of the outputs.
pub(crate) const RESULT: &str = "result";
pub(crate) const DETAIL: &str = "detail";
/// The output with a failure that only the log shows.
const LOG_FAILURE: &str = "log_failure";
/// The output that is true if a run looks successful, but has no log.
const UNCONFIRMED: &str = "unconfirmed";

/// The result of a run, for people.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LastRun {
    result: RunResult,
    /// The number of resources that the run has changed, or would have.
    resources: u64,
    is_unconfirmed: bool,
}

impl LastRun {
    /// The values of the output [`RESULT`].
    pub(crate) const RESULTS: [&str; 4] = ["unchanged", "changed", "pending", "failed"];

    /// Returns true if the replies to this action describe a run.
    pub(crate) fn is_in_replies(agent: &str, action: &Action) -> bool {
        agent == "puppet" && action.name == "last_run_summary"
    }

    /// Adds the verdict of a reply's log to the reply, or the mark that its log is missing.
    pub(crate) fn mark(node: &str, data: &mut Map<String, Value>) {
        let verdict = judge(node, data);
        if verdict.is_unconfirmed {
            data.insert(UNCONFIRMED.to_owned(), true.into());
        } else if let RunResult::Failed(reason) = verdict.result
            && has_log(data)
        {
            data.insert(LOG_FAILURE.to_owned(), reason.into());
        }
    }

    pub(crate) fn is_marked_unconfirmed(data: &Map<String, Value>) -> bool {
        data.get(UNCONFIRMED).is_some_and(|is_unconfirmed| *is_unconfirmed == true)
    }

    /// Returns false if Puppet has never run on the node, so that it has no log.
    pub(crate) fn has_run(data: &Map<String, Value>) -> bool {
        data.get("lastrun").and_then(Value::as_u64) != Some(0)
    }

    /// Judges the reply of a node.
    pub(crate) fn of(node: &str, data: &Map<String, Value>) -> Self {
        let counter = |name: &str| data.get(name).and_then(Value::as_u64);
        let result = match data.get(LOG_FAILURE).and_then(Value::as_str) {
            Some(reason) => RunResult::Failed(reason.to_owned()),
            None => judge(node, data).result,
        };
        let resources = match result {
            RunResult::Changed => counter("changed_resources"),
            RunResult::Pending => counter("out_of_sync_resources"),
            RunResult::Failed(_) | RunResult::Unchanged => None,
        };
        Self {
            result,
            resources: resources.unwrap_or(0),
            is_unconfirmed: Self::is_marked_unconfirmed(data),
        }
    }

    /// Returns one of [`Self::RESULTS`].
    pub(crate) fn result(&self) -> &'static str {
        let [unchanged, changed, pending, failed] = Self::RESULTS;
        match self.result {
            RunResult::Unchanged => unchanged,
            RunResult::Changed => changed,
            RunResult::Pending => pending,
            RunResult::Failed(_) => failed,
        }
    }

    /// Returns the reason for a failure, or the number of resources, and whether the log was missing. May be empty.
    pub(crate) fn detail(&self) -> String {
        let resources = || human::count(self.resources, "resource");
        let detail = match &self.result {
            RunResult::Unchanged => String::new(),
            RunResult::Changed => resources(),
            RunResult::Pending => format!("{} (noop)", resources()),
            RunResult::Failed(reason) => reason.clone(),
        };
        if !self.is_unconfirmed {
            detail
        } else if detail.is_empty() {
            UNCONFIRMED.to_owned()
        } else {
            format!("{detail}; {UNCONFIRMED}")
        }
    }
}

/// Judges a reply by its counters, and by its log if it has one.
fn judge(node: &str, data: &Map<String, Value>) -> RunVerdict {
    let summary = RunSummary(data);
    let counter = |name: &str| data.get(name).and_then(Value::as_u64);
    let result = if !LastRun::has_run(data) {
        RunResult::Failed("Puppet has never run".to_owned())
    } else if data.get("summary").is_some_and(Value::is_object) {
        let began = if has_log(data) { summary.began_at() } else { None };
        let after = began.unwrap_or(0).saturating_sub(1);
        return summary.judge(ExpectedRun { node, after, node_clock: None, environment: None });
    } else if let Some(failed @ 1..) = counter("failed_resources") {
        // Without Puppet's own summary, the rule would take every run for one without a catalog.
        RunResult::Failed(format!("{} failed", human::count(failed, "resource")))
    } else if counter("changed_resources") > Some(0) {
        RunResult::Changed
    } else {
        RunResult::Unchanged
    };
    let is_unconfirmed = !matches!(result, RunResult::Failed(_));
    RunVerdict { result, is_unconfirmed, errors: Vec::new() }
}

fn has_log(data: &Map<String, Value>) -> bool {
    data.get("logs").and_then(Value::as_array).is_some_and(|lines| !lines.is_empty())
}
