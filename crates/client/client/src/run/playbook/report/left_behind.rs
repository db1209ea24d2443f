//! Describes what a run that ended early or was paused has left on its nodes, for the terminal and the page alike.

use antiphon_playbook::Name;

use super::{Report, State};
use crate::run::playbook::describe::unfinished_nodes;

/// Some nodes, with what they have in common.
pub(crate) struct NodeGroup {
    pub(crate) label: String,
    /// The names, as one line.
    pub(crate) nodes: String,
}

impl NodeGroup {
    fn new(label: String, nodes: &[Name]) -> Option<Self> {
        (!nodes.is_empty()).then(|| Self { label, nodes: unfinished_nodes(nodes) })
    }
}

impl Report {
    /// Returns the nodes that the run has left in the middle of their steps, for example drained.
    pub(crate) fn midway_groups(&self) -> Vec<NodeGroup> {
        if !self.has_ended_early() {
            return Vec::new();
        }
        let position = if self.state == State::Interrupted { "at" } else { "after" };
        let healthy = self.midway.healthy.iter().flat_map(|(step, nodes)| {
            let (retried, others): (Vec<_>, Vec<_>) =
                nodes.iter().cloned().partition(|node| self.midway.not_retried.contains(node));
            [
                NodeGroup::new(format!("not failed, {position} {step}"), &others),
                NodeGroup::new(format!("stopped between the attempts of {step}"), &retried),
            ]
        });
        healthy
            .chain([NodeGroup::new("failed".to_owned(), &self.midway.failed)])
            .flatten()
            .collect()
    }

    /// Returns the nodes on which an undo has ended the steps early, and which keep the changes of others.
    pub(crate) fn undone_groups(&self) -> Vec<NodeGroup> {
        let undone = self.midway.undone.iter().filter(|_| self.has_ended_early());
        let group = |(step, nodes): (&Name, &Vec<Name>)| {
            NodeGroup::new(format!("undone early, after {step}"), nodes)
        };
        undone.filter_map(group).collect()
    }

    /// Returns the line for an ended run that has achieved nothing, which it may do without failing.
    pub(crate) fn lack_of_effect(&self) -> Option<&'static str> {
        if matches!(self.state, State::Running | State::Interrupted) {
            None
        } else if !self.asked_nodes() {
            Some("no node was changed, because no requests were made to nodes")
        } else if self.changed_no_node() {
            Some("no node was changed")
        } else if self.failed.len() == self.node_regions.len() {
            Some("no node passed all its steps")
        } else {
            None
        }
    }

    /// Returns false if no node can be left midway. A good run has only failed ones, which have their own list.
    fn has_ended_early(&self) -> bool {
        let is_early = match self.state {
            State::Good | State::Running => false,
            State::Interrupted => !self.paused,
            State::Failed | State::Nobody => true,
        };
        is_early && !self.changed_no_node()
    }
}
