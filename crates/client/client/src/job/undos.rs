//! The steps that the runs of a job's playbook could not undo. Pure.
//!
//! The journal of a run shows these steps. The job keeps their nodes, so that each later command can
//! remind the user of them, whatever state these nodes have by then.

use std::collections::BTreeSet;

use antiphon_wire::Identity;
use serde::{Deserialize, Serialize};

use super::record::Record;

/// The places where one run has steps left to undo.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NotUndone {
    pub(crate) run: String,
    pub(crate) nodes: BTreeSet<Identity>,
    /// True if such a step is a program or a webhook.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) on_this_host: bool,
}

/// The runs of a job that have steps left to undo, or may have. Limit: the size of the job's file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Undos {
    /// The runs with such steps, the oldest first.
    pub(crate) open: Vec<NotUndone>,
    /// The ended runs whose journals no command has reviewed yet, the oldest first.
    pub(crate) unreviewed: Vec<String>,
}

/// The facts that the journals of a job's runs add to it.
#[derive(Debug, Default)]
pub(crate) struct Review {
    /// The nodes that are stored as failed, although their steps were only undone.
    pub(crate) undone: Vec<Identity>,
    /// The runs that were reviewed for the first time, or whose steps have been undone since.
    pub(crate) runs: Vec<NotUndone>,
    /// The runs whose end the job lacks, although they can no longer be resumed, and have no reserved node.
    pub(crate) abandoned: Vec<String>,
}

impl Undos {
    /// Returns true if a node has a step left to undo.
    pub(crate) fn contains(&self, node: &Identity) -> bool {
        self.open.iter().any(|run| run.nodes.contains(node))
    }

    /// Notes the end of a run. Its journal matters only if a node is in trouble, or if the run may have
    /// undone the steps of an earlier one.
    pub(super) fn on_run_ended(&mut self, run: &str, has_trouble: bool) {
        if has_trouble || !self.open.is_empty() || !self.unreviewed.is_empty() {
            self.unreviewed.push(run.to_owned());
        }
    }

    pub(super) fn set(&mut self, left: &NotUndone) {
        self.unreviewed.retain(|run| *run != left.run);
        match self.open.iter_mut().find(|known| known.run == left.run) {
            Some(known) => known.clone_from(left),
            None => self.open.push(left.clone()),
        }
        self.open.retain(|run| run.on_this_host || !run.nodes.is_empty());
    }

    /// Returns records that restore these runs.
    pub(super) fn records(&self) -> impl Iterator<Item = Record> {
        let open = self.open.iter().cloned().map(Record::NotUndone);
        open.chain(self.unreviewed.iter().cloned().map(Record::RunEnded))
    }
}

impl Review {
    pub(super) fn into_records(self) -> Vec<Record> {
        let undone = self.undone.into_iter().map(|node| (node, super::State::Undone));
        let mut records = Record::for_all(undone);
        records.extend(self.runs.into_iter().map(Record::NotUndone));
        records.extend(self.abandoned.into_iter().map(Record::RunEnded));
        records
    }
}
