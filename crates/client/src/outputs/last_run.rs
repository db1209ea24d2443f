//! The result of a node's last Puppet run, which the client adds to the outputs of `last_run_summary`.
//!
//! The agent's own outputs do not show it: a run that got no catalog has no failed resource.

use antiphon_output::human;
use serde_json::{Map, Value};

use crate::ddl::Action;
use crate::puppet_run::{ExpectedRun, RunResult, RunSummary};

/// The names of the outputs.
pub(crate) const RESULT: &str = "result";
pub(crate) const DETAIL: &str = "detail";

/// The result of a run, for people.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LastRun {
    result: RunResult,
    /// The number of resources that the run has changed, or would have.
    resources: u64,
}

impl LastRun {
    /// The values of the output [`RESULT`].
    pub(crate) const RESULTS: [&str; 4] = ["unchanged", "changed", "pending", "failed"];

    /// Returns true if the replies to this action describe a run.
    pub(crate) fn is_in_replies(agent: &str, action: &Action) -> bool {
        agent == "puppet" && action.name == "last_run_summary"
    }

    /// Judges the reply of a node. Its log counts only if the user has asked for it.
    pub(crate) fn of(node: &str, data: &Map<String, Value>) -> Self {
        let summary = RunSummary(data);
        let counter = |name: &str| data.get(name).and_then(Value::as_u64);
        let result = if counter("lastrun") == Some(0) {
            RunResult::Failed("Puppet has never run".to_owned())
        } else if data.get("summary").is_some_and(Value::is_object) {
            let has_log = data.get("logs").is_some_and(Value::is_array);
            let began = if has_log { summary.began_at() } else { None };
            let after = began.unwrap_or(0).saturating_sub(1);
            summary.judge(ExpectedRun { node, after, node_clock: None, environment: None }).result
        } else if let Some(failed @ 1..) = counter("failed_resources") {
            // Without Puppet's own summary, the rule would take every run for one without a catalog.
            RunResult::Failed(format!("{} failed", human::count(failed, "resource")))
        } else if counter("changed_resources") > Some(0) {
            RunResult::Changed
        } else {
            RunResult::Unchanged
        };
        let resources = match result {
            RunResult::Changed => counter("changed_resources"),
            RunResult::Pending => counter("out_of_sync_resources"),
            RunResult::Failed(_) | RunResult::Unchanged => None,
        };
        Self { result, resources: resources.unwrap_or(0) }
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

    /// Returns the reason for a failure, or the number of resources. May be empty.
    pub(crate) fn detail(&self) -> String {
        let resources = || human::count(self.resources, "resource");
        match &self.result {
            RunResult::Unchanged => String::new(),
            RunResult::Changed => resources(),
            RunResult::Pending => format!("{} (noop)", resources()),
            RunResult::Failed(reason) => reason.clone(),
        }
    }
}
