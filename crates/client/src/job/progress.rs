//! The state of a job, and the decisions that follow from it: which nodes to ask, and what is left.
//!
//! This part is pure. A decision returns [`Record`]s, which the caller stores and then applies.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_wire::Identity;

use super::record::{NODES_MAX, Names, NodeCounts, Record, State};
use super::scope::{Coverage, Gap, Scope};
use crate::missed::Missed;

/// Limit on the nodes of a job up to which it stores the names from regions' lists. Beyond it, a region
/// counts with their number, so that invented names cannot make a command fail.
const LISTED_MAX: usize = NODES_MAX / 4;

/// The sum of a job's records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    /// Limit: [`NODES_MAX`].
    nodes: BTreeMap<Identity, State>,
    /// The nodes among those left out whose names may be misspelt.
    pub(crate) unchecked: BTreeSet<Identity>,
    pub(crate) scope: Scope,
    /// The time after which no silent node can begin to act.
    pub(crate) requests_expire_ms: u64,
    /// The runs of a playbook that have not ended. Each holds some of the silent nodes.
    pub(crate) runs: BTreeSet<String>,
    pub(crate) finished_ms: Option<u64>,
    /// The numbers that an expired job has instead of its nodes.
    shrunk: Option<NodeCounts>,
}

/// The result of a discovery.
pub(crate) struct Search<'a> {
    /// The nodes that match, each with the region that its reply names.
    pub(crate) nodes: Vec<(&'a Identity, Option<&'a str>)>,
    /// The known nodes that may match, and have not answered.
    pub(crate) missed: &'a Missed,
    pub(crate) coverage: &'a Coverage,
}

/// The result of a job so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// Each node has acted or is left out, and no region is left to search.
    Finished,
    /// Only missed nodes and open regions remain.
    Waiting,
    /// A node has failed, or may have.
    Troubled,
}

impl Progress {
    pub(super) fn apply(&mut self, record: &Record) {
        self.finished_ms = None;
        if let Some((state, nodes)) = record.nodes() {
            return self.nodes.extend(nodes.iter().map(|node| (node.clone(), state)));
        }
        match record {
            Record::Unmeant(Names(nodes)) => {
                for node in nodes {
                    self.nodes.remove(node);
                }
            }
            Record::Unchecked(Names(entries)) => {
                let known = entries.iter().filter(|entry| self.nodes.contains_key(*entry));
                self.unchecked.extend(known.cloned());
            }
            Record::Checked(Names(entries)) => {
                for entry in entries {
                    self.unchecked.remove(entry);
                }
            }
            Record::Regions(changes) => self.scope.apply(changes),
            Record::RequestsExpireMs(at) => {
                self.requests_expire_ms = self.requests_expire_ms.max(*at);
            }
            Record::RunBegun(run) => drop(self.runs.insert(run.clone())),
            Record::RunEnded(run) => drop(self.runs.remove(run)),
            Record::FinishedMs(at) => self.finished_ms = Some(*at),
            Record::Shrunk(counts) => self.shrunk = Some(*counts),
            Record::Done(_)
            | Record::Failed(_)
            | Record::Asked(_)
            | Record::Running(_)
            | Record::Missed(_)
            | Record::LeftOut(_) => {}
        }
    }

    /// Returns records whose sum is this state. There is at least one.
    pub(super) fn records(&self) -> Vec<Record> {
        let mut records = vec![Record::RequestsExpireMs(self.requests_expire_ms)];
        records
            .extend(Record::for_all(self.nodes.iter().map(|(node, state)| (node.clone(), *state))));
        if !self.unchecked.is_empty() {
            records.push(Record::Unchecked(Names(self.unchecked.iter().cloned().collect())));
        }
        if let Scope::Regions(open) = &self.scope {
            let gaps = open.iter().map(|(region, gap)| (region.clone(), Some(*gap)));
            records.push(Record::Regions(gaps.collect()));
        }
        records.extend(self.runs.iter().cloned().map(Record::RunBegun));
        records.extend(self.shrunk.map(Record::Shrunk));
        records.extend(self.finished_ms.map(Record::FinishedMs));
        records
    }

    /// Replaces the nodes by their numbers.
    pub(super) fn shrink(&mut self) {
        self.shrunk = Some(self.counts());
        self.nodes.clear();
        self.unchecked.clear();
    }

    pub(crate) fn is_shrunk(&self) -> bool {
        self.shrunk.is_some()
    }

    pub(crate) fn len(&self) -> usize {
        self.nodes.len()
    }

    pub(crate) fn state(&self, node: &Identity) -> Option<State> {
        self.nodes.get(node).copied()
    }

    pub(crate) fn state_by_name(&self, node: &str) -> Option<State> {
        self.nodes.get(node).copied()
    }

    pub(crate) fn in_state(&self, wanted: State) -> impl Iterator<Item = &Identity> {
        self.nodes.iter().filter(move |(_, state)| **state == wanted).map(|(node, _)| node)
    }

    pub(crate) fn counts(&self) -> NodeCounts {
        let mut counts = self.shrunk.unwrap_or_default();
        self.nodes.values().for_each(|state| counts.add(*state));
        counts
    }

    /// Returns true if some node must not be asked.
    pub(crate) fn excludes_any(&self) -> bool {
        self.nodes.values().any(|state| *state != State::Missed)
    }

    /// Returns true if a search may find a node to ask.
    pub(crate) fn needs_search(&self) -> bool {
        !self.scope.is_empty() || self.counts().missed > 0
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.standing() == Standing::Finished
    }

    pub(crate) fn standing(&self) -> Standing {
        let NodeCounts { failed, silent, running, missed, .. } = self.counts();
        if failed + silent + running > 0 {
            Standing::Troubled
        } else if missed == 0 && self.scope.is_empty() {
            Standing::Finished
        } else {
            Standing::Waiting
        }
    }

    /// Returns the records that add the new nodes of a search, and fix the regions that it has covered.
    pub(super) fn after_search(&self, search: &Search<'_>) -> Vec<Record> {
        let mut coverage = search.coverage.clone();
        let found = search.nodes.iter().filter(|(node, region)| {
            self.state(node).is_none() && self.scope.admits(*region, search.coverage)
        });
        let mut nodes: Vec<_> = found.map(|(node, _)| (*node).clone()).collect();
        for (region, missed) in &search.missed.nodes {
            if !self.scope.contains(region) {
                continue;
            }
            let new = missed.names().filter(|name| self.state_by_name(name).is_none());
            let new: Vec<Identity> = new.filter_map(|name| name.parse().ok()).collect();
            if new.is_empty() || self.len() + nodes.len() + new.len() <= LISTED_MAX {
                nodes.extend(new);
            } else if let Coverage::Regions { gaps, .. } = &mut coverage {
                gaps.entry(region.clone())
                    .or_default()
                    .get_or_insert(Gap::Unnamed(new.len() as u64));
            }
        }
        // The nodes come first, because a crash may lose the end of the records.
        let mut records = self.change(nodes, State::Missed, |_| true);
        records.extend(self.scope.changes(&coverage).map(Record::Regions));
        records
    }

    /// Returns the record that removes the missed nodes among these. Returns none if there are none.
    pub(super) fn without(&self, unmeant: &BTreeSet<String>) -> Vec<Record> {
        let missed = self.in_state(State::Missed).filter(|node| unmeant.contains(node.as_str()));
        let nodes: Vec<_> = missed.cloned().collect();
        if nodes.is_empty() { Vec::new() } else { vec![Record::Unmeant(Names(nodes))] }
    }

    /// Returns the record that gives a state to those nodes whose present one is accepted by `from`.
    /// Returns none if no node changes.
    pub(super) fn change(
        &self,
        mut nodes: Vec<Identity>,
        state: State,
        from: impl Fn(Option<State>) -> bool,
    ) -> Vec<Record> {
        nodes.retain(|node| {
            let present = self.state(node);
            present != Some(state) && from(present)
        });
        if nodes.is_empty() { Vec::new() } else { vec![Record::of(state, nodes)] }
    }
}

#[cfg(test)]
mod tests;
