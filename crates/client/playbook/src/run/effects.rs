//! The steps that are still in effect on each node, from which a run learns whom it has left midway.
//!
//! A node with further steps needs attention only if an earlier step has left something behind. A step that
//! only reads does not, and neither does one that was undone. An `undo` is also the author's way out of its list:
//!
//! ```yaml
//! - {name: drain, …, undo: …}
//! - {name: restart, …}
//! - {name: healthy, …}
//! ```
//!
//! After a stop behind `restart`, the node is back in service. It keeps the restart, which the undo is said to
//! *cover*. An undo does not cover the steps of an inner list that ended early: enabling Puppet after a rollout
//! does not restore a node that its batch has left drained.

use std::collections::{BTreeMap, BTreeSet};

use crate::Name;

/// The nodes that have got one of the playbook's own steps, which excludes hooks and checks. Limit: the
/// nodes of the run, each with at most all steps of the playbook.
#[derive(Debug, Default)]
pub(super) struct Effects(BTreeMap<Name, NodeEffects>);

/// The steps of one node.
#[derive(Debug)]
pub(super) struct NodeEffects {
    /// The last step that it has got, even if that has changed nothing.
    pub(super) last_step: Name,
    /// True if a stop has cancelled the further attempts of that step.
    pub(super) was_retrying: bool,
    /// The steps that may have changed it and were not undone, in order.
    steps: Vec<(Name, Coverage)>,
    /// The steps that have given it a change, whether or not that has succeeded.
    pub(super) changes: BTreeSet<Name>,
}

/// The relation between a step and the `undo` of an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Coverage {
    Open,
    Covered,
    /// The step's list has ended early for the node, so no further undo covers it.
    Stranded,
}

impl Effects {
    pub(super) fn of(&self, node: &str) -> Option<&NodeEffects> {
        self.0.get(node)
    }

    pub(super) fn nodes(&self) -> impl Iterator<Item = &Name> {
        self.0.keys()
    }

    /// Notes that a node has got a step, and returns its entry.
    pub(super) fn visit(&mut self, node: &Name, step: &Name) -> &mut NodeEffects {
        let new = || NodeEffects {
            last_step: step.clone(),
            was_retrying: false,
            steps: Vec::new(),
            changes: BTreeSet::new(),
        };
        let effects = self.0.entry(node.clone()).or_insert_with(new);
        effects.last_step = step.clone();
        effects
    }

    pub(super) fn of_mut(&mut self, node: &str) -> Option<&mut NodeEffects> {
        self.0.get_mut(node)
    }
}

impl NodeEffects {
    /// Notes that a step may have changed the node. A load balancer gets the same step for each batch.
    pub(super) fn add(&mut self, step: &Name) {
        self.remove(step);
        self.steps.push((step.clone(), Coverage::Open));
    }

    pub(super) fn remove(&mut self, step: &str) {
        self.steps.retain(|(known, _)| &**known != step);
    }

    /// Lets the undo of a step cover those that the node has got since.
    pub(super) fn cover_from(&mut self, step: &str) {
        for (_, coverage) in self.steps.iter_mut().skip_while(|(known, _)| &**known != step) {
            if *coverage == Coverage::Open {
                *coverage = Coverage::Covered;
            }
        }
    }

    /// Notes that the list whose steps begin with this prefix has ended early for the node.
    pub(super) fn strand(&mut self, prefix: &str) {
        for (step, coverage) in &mut self.steps {
            if *coverage == Coverage::Open && step.starts_with(prefix) {
                *coverage = Coverage::Stranded;
            }
        }
    }

    /// Returns true if the node keeps a step that no undo has covered.
    pub(super) fn has_uncovered_step(&self) -> bool {
        self.steps.iter().any(|(_, coverage)| *coverage != Coverage::Covered)
    }

    /// Returns the last step that is in effect.
    pub(super) fn last_kept(&self) -> Option<&Name> {
        self.steps.last().map(|(step, _)| step)
    }
}
