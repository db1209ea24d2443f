//! The outputs of Puppet's results, the columns of their table, and the notes and warnings below it.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde_json::Value;

use super::verdict::is_requested;
use crate::replies::outputs::WOULD_CHANGE;
use crate::replies::puppet_run::{
    EXEC_OUTPUT, FAILURES, RESOURCES, RESOURCES_INCOMPLETE, RunFailure, missing_logs_warning,
};
use crate::replies::show_if;
use crate::replies::show_if::{Condition, Match};
use crate::run::rollout::result::{LOG_ERROR, NOTE, NodeResults, RESULT, ResultKind, WorkResult};
use crate::run::rollout::settings::Settings;
use crate::text::some_nodes;

/// The number of nodes that the note about unrequested noop runs names.
const PENDING_NAMED: usize = 10;
/// The number of rows that get a whole error as an example. A job keeps one for each row.
const EXAMPLES_MAX: usize = 3;

/// The outputs of a result besides the common ones, each with its heading.
pub(super) const OUTPUTS: [(&str, &str); 14] = [
    (NOTE, "Note"),
    ("unconfirmed", "Unconfirmed"),
    (LOG_ERROR, "Reason for the Missing Log"),
    ("later_run", "From a Later Run"),
    ("errors", "Errors"),
    (FAILURES, "Failures"),
    (EXEC_OUTPUT, "Output of the Exec"),
    (RESOURCES, "Resources"),
    (RESOURCES_INCOMPLETE, "Resources Incomplete"),
    ("changed_resources", "Changed Resources"),
    ("failed_resources", "Failed Resources"),
    ("config_version", "Config Version"),
    ("initiated_at", "Initiated At"),
    ("lastrun", "Last Run"),
];

/// Returns the columns of the table. It has one for pending resources or for notes only if a selected node
/// has any. The resources of a real run get none, so that all changed nodes share a row.
pub(super) fn columns(results: &NodeResults<'_>, conditions: &[Condition]) -> Vec<&'static str> {
    let any_selected = |is_wanted: fn(&WorkResult) -> bool| {
        let is_selected =
            |result: &WorkResult| show_if::test(conditions, &result.data()) == Match::Yes;
        results.iter().any(|(_, result)| is_wanted(result) && is_selected(result))
    };
    let has_pending = any_selected(|result| result.kind == ResultKind::Pending);
    let has_notes = any_selected(|result| result.kind.is_done() && !result.note().is_empty());
    [RESULT]
        .into_iter()
        .chain(has_pending.then_some(WOULD_CHANGE))
        .chain(has_notes.then_some(NOTE))
        .collect()
}

/// Returns the notes below the table.
pub(super) fn notes(results: &NodeResults<'_>, settings: &Settings) -> Vec<String> {
    let mut notes = error_examples(results);
    let pending = results.iter().filter(|(_, result)| result.kind == ResultKind::Pending);
    let nodes = some_nodes(pending.map(|(node, _)| node.as_str()), PENDING_NAMED);
    if !nodes.is_empty() && !is_requested("noop", settings) {
        notes.push(format!(
            "You did not request noop, but changes were not applied on {nodes}. Either puppet.conf has noop = true, which the input noop=false overrides, or the resources are noop"
        ));
    }
    notes
}

/// Returns one node's whole error for the commonest rows that show only its first line.
fn error_examples(results: &NodeResults<'_>) -> Vec<String> {
    let mut examples = BTreeMap::new();
    for (node, result) in results {
        let cause = RunFailure::in_outputs(&result.outputs).into_iter().next();
        if let Some(cause) = cause.filter(|cause| !cause.quoted.is_empty()) {
            examples.entry(cause.headline.clone()).or_insert((0_usize, node, cause)).0 += 1;
        }
    }
    let mut examples: Vec<_> = examples.into_values().collect();
    examples.sort_by_key(|(nodes, ..)| Reverse(*nodes));
    let examples = examples.into_iter().take(EXAMPLES_MAX);
    examples
        .map(|(_, node, cause)| format!("For example, on {node}: {}", cause.text("    | ")))
        .collect()
}

/// Returns the warnings that follow the results.
pub(super) fn warnings(results: &NodeResults<'_>, is_brief: bool) -> Vec<String> {
    let unconfirmed =
        results.iter().filter(|(_, result)| result.kind.is_done() && result.is_unconfirmed());
    let nodes: Vec<_> = unconfirmed
        .map(|(node, result)| {
            (node.as_str(), result.outputs.get(LOG_ERROR).and_then(Value::as_str))
        })
        .collect();
    Vec::from_iter(missing_logs_warning(&nodes, is_brief))
}
