//! Follows each node's way through the steps, so that a run that ends early knows which nodes are done.

use std::collections::{BTreeMap, BTreeSet};

use super::{Frame, HERE, Phase, Run, asking::Asking, list::List};
use crate::Name;

/// The progress of a node that has got a step. Hooks do not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeProgress {
    /// The node has further steps.
    Partial,
    /// The node has got all its steps, but a check that concerns it has failed.
    Unverified,
    /// The node has got all its steps.
    Complete,
}

impl Run {
    /// Returns the progress of each node that has got a step, whether or not it has failed.
    pub fn node_progress(&self) -> BTreeMap<Name, NodeProgress> {
        let unfinished = self.unfinished();
        let progress = |node: &Name| {
            if unfinished.contains(node) {
                NodeProgress::Partial
            } else if self.unverified.contains(node) {
                NodeProgress::Unverified
            } else {
                NodeProgress::Complete
            }
        };
        self.effects.nodes().map(|node| (node.clone(), progress(node))).collect()
    }

    /// Returns the nodes that were given a change by one of the playbook's own steps. A step outside its rollouts
    /// no longer counts once it is undone.
    pub fn changed_nodes(&self) -> BTreeSet<Name> {
        let has_changes =
            |node: &&Name| self.effects.of(node).is_some_and(|it| !it.changes.is_empty());
        let current = self.current_step().filter(|asking| asking.step.may_change());
        let at_work = current.into_iter().flat_map(Asking::concerned).filter(|it| &***it != HERE);
        self.effects.nodes().filter(has_changes).chain(at_work).cloned().collect()
    }

    /// Returns the nodes that a failed check or final step keeps from being done. That includes nodes whose steps
    /// an earlier run has executed.
    pub fn unverified(&self) -> &BTreeSet<Name> {
        &self.unverified
    }

    /// Returns true if the current list has the playbook's own steps, and is neither a hook nor a check.
    pub(super) fn is_in_own_steps(&self) -> bool {
        let is_check = |frame: &Frame| matches!(frame, Frame::List(list) if list.region.is_some());
        self.phase == Phase::Main && !self.stack.iter().any(is_check)
    }

    /// Notes the nodes that have got a step, and those among them that it may have changed.
    pub(super) fn note_step(&mut self, asking: &Asking) {
        if !self.is_in_own_steps() {
            return;
        }
        let step = Name::from(asking.path.as_str());
        let has_effect = asking.step.may_change();
        let nodes: BTreeSet<_> = asking.reached().cloned().collect();
        let changed = || nodes.iter().filter(|node| !asking.unchanged.contains(*node));
        for node in nodes.iter().filter(|node| &***node != HERE) {
            let effects = self.effects.visit(node, &step);
            effects.was_retrying =
                asking.not_retried.contains(node) || asking.not_retried.contains(HERE);
            if has_effect && !asking.unchanged.contains(node) {
                effects.add(&step);
                if !asking.disabled.contains(node) && !asking.already_so.contains(node) {
                    effects.changes.insert(step.clone());
                }
            }
        }
        if has_effect && !self.is_in_rollout() {
            let kept: Vec<_> =
                changed().filter(|it| !asking.bad.contains_key(*it)).cloned().collect();
            self.outer_steps.extend((!kept.is_empty()).then(|| (asking.path.clone(), kept)));
        }
        self.owe_wave(&nodes);
        self.note_nodes_with_change(asking);
        self.close_final_step(&asking.path);
        if nodes.iter().any(|node| &**node != HERE) {
            self.latest_nodes = nodes;
        }
    }

    /// Notes a step that has failed as a whole, and so not for the nodes that it serves.
    pub(super) fn note_failed_step(&mut self, asking: &Asking) {
        if self.current_batch().is_some() {
            self.cut_step_short(asking, Vec::new());
        } else if self.is_in_own_steps() && !asking.request.is_for_nodes() {
            // A program or webhook after the nodes' last step may be a check in all but name.
            self.unverified.extend(self.latest_nodes.iter().cloned());
            self.close_final_steps_after_failure(&asking.path);
        }
    }

    /// Notes that these nodes have not passed a step. If it serves a batch from elsewhere, as a load
    /// balancer does, neither has the batch.
    pub(super) fn cut_step_short(&mut self, asking: &Asking, mut nodes: Vec<Name>) {
        if !self.is_in_own_steps() {
            return;
        }
        if !(asking.request.is_for_nodes() && self.is_on_batch(asking)) {
            nodes.extend(self.current_batch().iter().flat_map(|batch| &batch.nodes).cloned());
        }
        self.cut_short.extend(nodes);
    }

    /// Notes the nodes on which an undo has succeeded.
    pub(super) fn note_undo(&mut self, asking: &Asking) {
        let mut nodes = asking.good.clone();
        if asking.bad.is_empty() && asking.unknown.is_empty() {
            nodes.extend(asking.batch.nodes.iter().cloned());
            // A program may undo a step that has run on nodes.
            if let Some(Frame::List(list)) = self.stack.last().filter(|_| asking.is_local()) {
                let own = asking.step.on.as_ref().map(|set| self.setup.fleet.set(set));
                nodes.extend_from_slice(own.unwrap_or(&list.nodes));
            }
        }
        // Such a step, which disables Puppet for example, prepares all nodes for a rollout that may never reach them.
        let is_preparation = self.playbook.has_rollout() && !self.is_in_rollout();
        for node in &nodes {
            let is_early = self.has_left_early(node);
            let Some(effects) = self.effects.of_mut(node) else { continue };
            if is_early {
                effects.cover_from(&asking.path);
            }
            effects.remove(&asking.path);
            if is_preparation {
                effects.changes.remove(asking.path.as_str());
            }
        }
        self.outer_steps.retain(|(step, _)| *step != asking.path);
    }

    /// Notes the end of a list, after its undos.
    pub(super) fn note_end_of(&mut self, list: &List) {
        let prefix = format!("{} / ", list.around);
        for node in &list.nodes {
            if self.has_left_early(node)
                && let Some(effects) = self.effects.of_mut(node)
            {
                effects.strand(&prefix);
            }
        }
        let has_failed = list.failure.is_some() && list.failure != self.stopping;
        if list.region.is_some() && has_failed {
            self.note_failed_check();
        } else if let Some(region) = &list.region
            && list.failure.is_none()
        {
            self.conclude_check(list, region);
        }
    }

    /// Notes that the current check has failed, so the nodes of its region and of the wave's further regions
    /// are not done.
    pub(super) fn note_failed_check(&mut self) {
        let nodes = self.rolling().into_iter().flat_map(|it| it.unchecked(&self.setup.fleet));
        let nodes: Vec<_> = nodes.cloned().collect();
        self.unverified.extend(nodes);
    }

    fn has_left_early(&self, node: &Name) -> bool {
        self.cut_short.contains(node) || self.failed.contains_key(node)
    }
}
