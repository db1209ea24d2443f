//! Lists the resources that a run has changed, or would change, from its log.

use std::collections::BTreeSet;

use antiphon_puppet::{ResourceChange, resource_lines};
use serde_json::Value;

use super::error_text::without_node;
use super::{Data, ExpectedRun, RunSummary, counter};
use crate::text::cut;

/// The outputs of a result that hold a [`ResourceList`].
pub(crate) const RESOURCES: &str = "resources";
pub(crate) const RESOURCES_INCOMPLETE: &str = "resources_incomplete";

/// Limit on the resources of one run. Beyond it, the list is incomplete.
const RESOURCES_MAX: usize = 100;
/// Limit on the characters of a resource's type and title. A longer one is cut.
const CHARACTERS_MAX: usize = 200;

/// The resources that a run has changed, or would change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ResourceList {
    /// Their types and titles, sorted, with a placeholder for the node's own name. Titles may be secret.
    pub(crate) names: Vec<String>,
    /// True if there may be further ones.
    pub(crate) is_incomplete: bool,
}

impl RunSummary<'_> {
    /// Returns the resources that the run has changed or refreshed, or would have.
    pub(crate) fn changes(self, expected: ExpectedRun<'_>) -> ResourceList {
        let Some(log) = self.log(expected) else {
            return ResourceList { names: Vec::new(), is_incomplete: true };
        };
        let resources = resource_lines(&log);
        // A property may also log a mere warning, which only the counters tell from a change.
        let has_changed = self.resources("changed") > 0;
        let is_pending = counter(self.section("events"), "noop") > 0;
        let changes = resources.iter().filter_map(|(name, lines)| Some((*name, lines.change?.0)));
        let changes: Vec<_> = changes
            .filter(|(_, change)| match change {
                ResourceChange::Changed | ResourceChange::Refreshed => has_changed,
                ResourceChange::Pending => is_pending,
                ResourceChange::PendingRefresh => true,
            })
            .collect();
        // A pending refresh is not out of sync, so it must not make up for a resource that the log lacks.
        let named = changes.iter().filter(|(_, it)| *it != ResourceChange::PendingRefresh).count();
        let is_hidden = named as u64 + self.failed_resources() < self.resources("out_of_sync");
        let name = |(name, _): &(&str, _)| cut(&without_node(name, expected.node), CHARACTERS_MAX);
        let names: BTreeSet<_> = changes.iter().map(name).collect();
        ResourceList {
            is_incomplete: is_hidden || names.len() > RESOURCES_MAX,
            names: names.into_iter().take(RESOURCES_MAX).collect(),
        }
    }
}

/// Returns the resources in the outputs of a result for people, one on each line. The mark of an incomplete
/// list comes first, because a screen may lack the room for all lines.
pub(crate) fn resources_text(outputs: &Data) -> String {
    let is_incomplete = outputs.get(RESOURCES_INCOMPLETE).is_some_and(|value| *value == true);
    let names = outputs.get(RESOURCES).and_then(Value::as_array).into_iter().flatten();
    let mark = is_incomplete.then_some("(incomplete list)");
    mark.into_iter().chain(names.filter_map(Value::as_str)).collect::<Vec<_>>().join("\n")
}
