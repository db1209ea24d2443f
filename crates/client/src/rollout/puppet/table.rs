//! The outputs of Puppet's results, the columns of their table, and the warnings below it.

use crate::rollout::result::{NOTE, NodeResults, RESULT};
use crate::rollout::settings::Settings;
use crate::show_if::{self, Condition, Match};
use crate::text::some_nodes;

/// The number of nodes that a warning names.
const NAMED: usize = 3;

/// The outputs of a result besides the common ones, each with its heading.
pub(super) const OUTPUTS: [(&str, &str); 9] = [
    (NOTE, "Note"),
    ("unconfirmed", "Unconfirmed"),
    ("later_run", "From a Later Run"),
    ("errors", "Errors"),
    ("changed_resources", "Changed Resources"),
    ("failed_resources", "Failed Resources"),
    ("config_version", "Config Version"),
    ("initiated_at", "Initiated At"),
    ("lastrun", "Last Run"),
];

/// Returns the columns of the table. It has one for notes only if a selected node has any.
pub(super) fn columns(results: &NodeResults<'_>, conditions: &[Condition]) -> Vec<&'static str> {
    let has_notes = results.iter().any(|(_, result)| {
        let is_selected = || show_if::test(conditions, &result.data()) == Match::Yes;
        result.kind.is_done() && !result.note().is_empty() && is_selected()
    });
    [RESULT].into_iter().chain(has_notes.then_some(NOTE)).collect()
}

/// Returns the warnings that follow the results.
pub(super) fn warnings(results: &NodeResults<'_>, _settings: &Settings) -> Vec<String> {
    Vec::from_iter(missing_logs_warning(results))
}

/// Returns one warning for all nodes that count as done by their counters alone, if there are any.
fn missing_logs_warning(results: &NodeResults<'_>) -> Option<String> {
    let unconfirmed =
        results.iter().filter(|(_, result)| result.kind.is_done() && result.is_unconfirmed());
    let nodes = some_nodes(unconfirmed.map(|(node, _)| node.as_str()), NAMED);
    (!nodes.is_empty()).then(|| {
        format!(
            "success is unconfirmed on {nodes}: the agent returned no log, so Puppet may have applied a cached catalog after a compile error. With --strict, such runs do not count as done"
        )
    })
}
