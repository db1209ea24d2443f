//! Describes the work that a run has begun and not finished, for the user who must clean up after it.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::Serialize;

use super::{
    Active, Frame, HERE, Phase, Purpose, Run, SharedStep,
    asking::Asking,
    event::{NAMED_MAX, names_or_number},
    list::List,
};
use crate::{Name, Work};

/// The nodes that keep the changes of some of their steps, but have not passed all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Midway {
    /// The nodes that have not failed, by the last step that they got.
    pub healthy: BTreeMap<Name, Vec<Name>>,
    /// The nodes that have failed.
    pub failed: Vec<Name>,
    /// Those of the healthy nodes that have not passed their last step, because a stop has cancelled its further
    /// attempts. Left out if there are none.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(extend("$comment" = "since 0.11.0"))]
    pub not_retried: BTreeSet<Name>,
    /// Further nodes that have not failed, and on which an undo has ended their steps early, by the last step
    /// whose changes they keep. Left out if there are none.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("$comment" = "since 0.11.0"))]
    pub undone: BTreeMap<Name, Vec<Name>>,
}

impl Midway {
    /// Returns true if there are no such nodes.
    pub fn is_empty(&self) -> bool {
        self.healthy.is_empty() && self.failed.is_empty() && self.undone.is_empty()
    }
}

impl Run {
    /// Returns the nodes that would be left in the middle of their steps if the run ended now.
    pub fn midway(&self) -> Midway {
        let is_stranded =
            |node: &&Name| self.effects.of(node).is_some_and(|it| it.has_uncovered_step());
        let failed = self.failed.keys().filter(is_stranded).cloned().collect();
        let mut midway = Midway { failed, ..Midway::default() };
        let current = self.current_step();
        let at_work: BTreeSet<_> = current.iter().flat_map(|asking| asking.concerned()).collect();
        for node in self.alive(&Vec::from_iter(self.unfinished())) {
            let effects = self.effects.of(&node);
            let is_stranded = is_stranded(&&node);
            if let Some(asking) = current.filter(|_| at_work.contains(&node))
                && (is_stranded || asking.step.may_change())
            {
                midway.healthy.entry(asking.path.as_str().into()).or_default().push(node);
            } else if let Some(effects) = effects.filter(|_| is_stranded) {
                midway.not_retried.extend(effects.was_retrying.then(|| node.clone()));
                midway.healthy.entry(effects.last_step.clone()).or_default().push(node);
            } else if let Some(step) = effects.and_then(|effects| effects.last_kept()) {
                midway.undone.entry(step.clone()).or_default().push(node);
            }
        }
        midway
    }

    /// Returns the steps outside rollouts that have changed something and were not undone, each with its nodes.
    pub fn outer_steps_in_effect(&self) -> &[(String, Vec<Name>)] {
        &self.outer_steps
    }

    /// Returns the nodes that have further steps, or had them when the run ended.
    pub(super) fn unfinished(&self) -> BTreeSet<Name> {
        let mut unfinished = self.cut_short.clone();
        let mut is_in_rollout = false;
        for frame in self.stack.iter().filter(|_| self.phase == Phase::Main) {
            match frame {
                Frame::List(list) => unfinished.extend(self.waiting_in(list, is_in_rollout)),
                Frame::Rolling(rolling) => {
                    is_in_rollout = true;
                    unfinished.extend(rolling.waiting().cloned());
                }
            }
        }
        unfinished
            .extend(self.current_step().iter().flat_map(|asking| asking.concerned()).cloned());
        unfinished.remove(HERE);
        unfinished
    }

    /// Returns the current request, unless it is an undo, or belongs to a hook or a check.
    pub(super) fn current_step(&self) -> Option<&Asking> {
        self.asking().filter(|asking| asking.purpose == Purpose::Do && self.is_in_own_steps())
    }

    /// Returns the steps whose undo has not completed yet, in the order of these undos, each with its nodes.
    pub fn pending_undos(&self) -> Vec<(String, Vec<Name>)> {
        let current = self.asking().filter(|asking| asking.step.undo.is_some());
        let current = current.map(|asking| {
            let nodes: BTreeSet<_> = asking.concerned().cloned().collect();
            (asking.path.clone(), nodes.into_iter().collect())
        });
        let completed = self.stack.iter().rev().flat_map(|frame| match frame {
            Frame::List(list) => list.done.iter().rev(),
            Frame::Rolling(_) => [].iter().rev(),
        });
        let completed = completed.chain(self.left.iter().map(|(taken, _)| taken));
        current.into_iter().chain(completed.map(|it| (it.path.clone(), it.concerned()))).collect()
    }

    /// Describes the current request with its nodes, as in `web07: back (attempt 6 of 60)`. Returns `None`
    /// for a first attempt, unless it belongs to a small batch.
    pub fn activity(&self) -> Option<String> {
        let asking = self.asking()?;
        let batch = self.current_batch().map(|batch| self.alive(&batch.nodes));
        let is_small = batch.as_ref().is_some_and(|nodes| nodes.len() <= NAMED_MAX);
        if !is_small && !asking.is_retry() {
            return None;
        }
        let nodes =
            if asking.request.is_for_nodes() && (self.is_on_batch(asking) || batch.is_none()) {
                asking.unfinished().cloned().collect()
            } else if asking.batch.nodes.is_empty() {
                batch.unwrap_or_default()
            } else {
                asking.batch.nodes.clone()
            };
        let step = asking.describe(&asking.step.name);
        Some(if nodes.is_empty() {
            step
        } else {
            format!("{}: {step}", names_or_number(nodes.iter()))
        })
    }

    /// Returns the nodes for which a list has further steps.
    pub(super) fn waiting_in(&self, list: &List, is_in_rollout: bool) -> BTreeSet<Name> {
        let mut nodes = BTreeSet::new();
        let is_due = |step: &SharedStep| self.is_due(step);
        // Any step of a rollout serves its batch, even one that runs on this host or a load balancer.
        let is_work = |step: &SharedStep| !matches!(step.work, Work::Wait(_));
        if self.phase != Phase::Main {
            return nodes;
        } else if !is_in_rollout {
            self.add_nodes_of(list.remaining(), &list.nodes, &is_due, &mut nodes);
        } else if list.remaining().iter().any(|step| is_due(step) && is_work(step)) {
            let around = self.current_batch().map_or(&[][..], |batch| &batch.nodes);
            nodes.extend(if list.is_batch { &list.nodes } else { around }.iter().cloned());
        }
        nodes
    }

    /// Returns true unless a condition on the inputs skips the step.
    pub(super) fn is_due(&self, step: &SharedStep) -> bool {
        step.when.iter().all(|when| {
            let inputs = self.setup.for_conditions(&self.playbook);
            self.unmet(when, &inputs).is_none() || self.invalid(when).is_some()
        })
    }

    /// Adds the nodes that steps would concern. `around` are those of the enclosing step.
    fn add_nodes_of(
        &self,
        steps: &[SharedStep],
        around: &[Name],
        is_due: &dyn Fn(&SharedStep) -> bool,
        nodes: &mut BTreeSet<Name>,
    ) {
        for step in steps.iter().filter(|step| is_due(step)) {
            let own = step.on.as_ref().map_or(around, |set| self.setup.fleet.set(set));
            if let Work::Steps { steps, .. } = &step.work {
                self.add_nodes_of(steps, own, is_due, nodes);
            } else if step.concerns_nodes() {
                nodes.extend(own.iter().cloned());
            }
        }
    }

    pub(super) fn asking(&self) -> Option<&Asking> {
        match &self.active {
            Some(Active::Asking(asking)) => Some(asking),
            Some(Active::Pause { .. } | Active::Confirm { .. }) | None => None,
        }
    }
}
