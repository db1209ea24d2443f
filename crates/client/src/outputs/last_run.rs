//! The result of a node's last Puppet run, which the client adds to the outputs of `last_run_summary`.
//!
//! The agent's own outputs do not show it: a run that got no catalog has no failed resource.

use antiphon_output::human;
use serde_json::{Map, Value};

use crate::ddl::Action;
use crate::puppet_run::{ExpectedRun, RunResult, RunSummary};

/// The name of the output.
pub(crate) const RESULT: &str = "result";

/// The result of a run, for people.
#[derive(PartialEq, Eq, Hash)]
pub(crate) struct LastRun {
    /// `failed`, `changed`, `pending` or `unchanged`.
    pub(crate) result: &'static str,
    /// The reason for a failure, or the number of resources. May be empty.
    pub(crate) detail: String,
}

impl LastRun {
    /// Returns true if the replies to this action describe a run.
    pub(crate) fn is_in_replies(agent: &str, action: &Action) -> bool {
        agent == "puppet" && action.name == "last_run_summary"
    }

    /// Judges the reply of a node. Its log counts only if the user has asked for it.
    pub(crate) fn of(node: &str, data: &Map<String, Value>) -> Self {
        let summary = RunSummary(data);
        let counter = |name: &str| data.get(name).and_then(Value::as_u64);
        let resources = |name| human::count(counter(name).unwrap_or(0), "resource");
        let result = if counter("lastrun") == Some(0) {
            RunResult::Failed("Puppet has never run".to_owned())
        } else if data.get("summary").is_some_and(Value::is_object) {
            let has_log = data.get("logs").is_some_and(Value::is_array);
            let began = if has_log { summary.began_at() } else { None };
            let after = began.unwrap_or(0).saturating_sub(1);
            summary.judge(ExpectedRun { node, after, environment: None }).result
        } else if counter("failed_resources") > Some(0) {
            // Without Puppet's own summary, the rule would take every run for one without a catalog.
            RunResult::Failed(format!("{} failed", resources("failed_resources")))
        } else if counter("changed_resources") > Some(0) {
            RunResult::Changed
        } else {
            RunResult::Unchanged
        };
        let (result, detail) = match result {
            RunResult::Failed(reason) => ("failed", reason),
            RunResult::Changed => ("changed", resources("changed_resources")),
            RunResult::Pending => {
                ("pending", format!("{} (noop)", resources("out_of_sync_resources")))
            }
            RunResult::Unchanged => ("unchanged", String::new()),
        };
        Self { result, detail }
    }
}
