//! The progress of each region, for the user.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::{Fleet, Name};

/// The progress of a region in the current step. Nodes that have not been asked are only in
/// `nodes`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Region {
    /// The number of nodes.
    pub nodes: usize,
    /// The number of nodes that were asked. In a rollout, this includes nodes between two steps.
    pub asked: usize,
    /// The number of nodes that succeeded.
    pub good: usize,
    /// The number of nodes that failed.
    pub failed: usize,
    /// The number of nodes that did not answer.
    pub silent: usize,
}

/// The moment at which a node counts as successful.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Until {
    /// The successful answer of the node.
    #[default]
    Answer,
    /// The end of its batch.
    Batch,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Waiting,
    Asked,
    Good,
    Failed,
    Silent,
}

#[derive(Debug, Default)]
pub(super) struct Board {
    until: Until,
    nodes: BTreeMap<Name, (Name, State)>,
    regions: BTreeMap<Name, Region>,
}

impl Board {
    pub(super) fn begin(&mut self, fleet: &Fleet, nodes: &[Name], until: Until) {
        *self = Self { until, ..Self::default() };
        for node in nodes {
            let Some(region) = fleet.region(node) else { continue };
            self.regions.entry(region.clone()).or_default().nodes += 1;
            self.nodes.insert(node.clone(), (region.clone(), State::Waiting));
        }
    }

    pub(super) fn regions(&self) -> &BTreeMap<Name, Region> {
        &self.regions
    }

    pub(super) fn ask(&mut self, nodes: &[Name]) {
        nodes.iter().for_each(|node| self.set(node, State::Asked));
    }

    pub(super) fn answer(&mut self, node: &str, good: bool) {
        if good && self.until == Until::Answer {
            self.set(node, State::Good);
        }
    }

    pub(super) fn fail(&mut self, node: &str, why: &str) {
        let silent = why == super::asking::SILENT || why.starts_with(super::asking::NO_RESULT);
        self.set(node, if silent { State::Silent } else { State::Failed });
    }

    pub(super) fn miss(&mut self, node: &str) {
        self.set(node, State::Silent);
    }

    /// Marks the nodes of a completed batch as successful, except those that failed.
    pub(super) fn finish(&mut self, nodes: &[Name]) {
        for node in nodes {
            if matches!(self.nodes.get(node), Some((_, State::Asked | State::Waiting))) {
                self.set(node, State::Good);
            }
        }
    }

    fn set(&mut self, node: &str, state: State) {
        let Some((region, was)) = self.nodes.get_mut(node) else { return };
        let Some(region) = self.regions.get_mut(region) else { return };
        // Nodes that failed keep this state, even while their steps are undone.
        if matches!(was, State::Failed | State::Silent) {
            return;
        }
        if let Some(count) = region.count(*was) {
            *count -= 1;
        }
        if let Some(count) = region.count(state) {
            *count += 1;
        }
        *was = state;
    }
}

impl Region {
    fn count(&mut self, state: State) -> Option<&mut usize> {
        match state {
            State::Waiting => None,
            State::Asked => Some(&mut self.asked),
            State::Good => Some(&mut self.good),
            State::Failed => Some(&mut self.failed),
            State::Silent => Some(&mut self.silent),
        }
    }
}
