//! The changes that a search makes to a job. Pure.

use std::collections::BTreeSet;

use antiphon_wire::Identity;

use super::Progress;
use crate::job::record::{NODES_MAX, Record};
use crate::job::scope::{Coverage, Gap, Scope};
use crate::job::state::{Reason, State};
use crate::shortfall::missed::Missed;

/// Limit on the nodes of a job up to which it stores the names from regions' lists. Beyond it, a region
/// counts with their number, so that invented names cannot make a command fail.
pub(super) const LISTED_MAX: usize = NODES_MAX / 4;

/// The result of a discovery.
pub(crate) struct Search<'a> {
    /// The nodes that match, each with the region that its reply names.
    pub(crate) nodes: Vec<(&'a Identity, Option<&'a str>)>,
    /// The known nodes that may match, and have not answered.
    pub(crate) missed: &'a Missed,
    /// True if the filter has conditions that only a node can check, such as facts and classes.
    pub(crate) has_conditions: bool,
    /// True if neither a gateway nor the user has listed the nodes, so that offline ones are unknown.
    pub(crate) is_unchecked: bool,
    pub(crate) coverage: &'a Coverage,
    /// The regions that have got the search.
    pub(crate) reached: &'a BTreeSet<String>,
}

impl Progress {
    /// Returns the records that add the new nodes of a search, and fix the regions that it has covered.
    pub(in crate::job) fn after_search(&self, search: &Search<'_>) -> Vec<Record> {
        let found = search.nodes.iter().filter(|(node, region)| match self.state(node) {
            Some(State::Absent) => true,
            state => {
                state.is_none_or(State::has_dropped_out)
                    && self.scope.admits(*region, search.coverage)
            }
        });
        let found: Vec<_> = found.map(|(node, _)| (*node).clone()).collect();
        let (missed, coverage) = self.new_missed(search, self.len() + found.len());
        let missed_state = if search.has_conditions { State::Absent } else { State::Missed };
        // The nodes come before the regions, because a crash may lose the end of the records.
        let mut records = self.change(missed, missed_state, |_| true);
        records.extend(self.change(found, State::Missed, |_| true));
        records.extend(self.cover(search.reached.iter().filter(|it| self.scope.contains(it))));
        if self.scope == Scope::Everywhere && coverage.is_guess() && search.is_unchecked {
            records.push(Record::Blind);
        }
        records.extend(self.scope.changes(&coverage).map(Record::Regions));
        records
    }

    /// Returns the missed nodes that join a job of this size. Also returns the coverage of the search,
    /// with a gap for each region whose nodes are too many.
    fn new_missed(&self, search: &Search<'_>, size: usize) -> (Vec<Identity>, Coverage) {
        let mut coverage = search.coverage.clone();
        let mut nodes = Vec::new();
        for (region, missed) in &search.missed.nodes {
            if !self.scope.contains(region) {
                continue;
            }
            let new = missed.names().filter(|name| self.state_by_name(name).is_none());
            let new: Vec<Identity> = new.filter_map(|name| name.parse().ok()).collect();
            if new.is_empty() || size + nodes.len() + new.len() <= LISTED_MAX {
                nodes.extend(new);
            } else if let Coverage::Regions { gaps, .. } = &mut coverage {
                gaps.entry(region.clone())
                    .or_default()
                    .get_or_insert(Gap::Unnamed(new.len() as u64));
            }
        }
        (nodes, coverage)
    }

    /// Returns the record that adds regions to those that the job has reached, if any is new.
    pub(in crate::job) fn cover(
        &self,
        regions: impl Iterator<Item = impl AsRef<str>>,
    ) -> Option<Record> {
        let new = regions.filter(|region| !self.covered.contains(region.as_ref()));
        let new: BTreeSet<_> = new.map(|region| region.as_ref().to_owned()).collect();
        (!new.is_empty()).then_some(Record::Covered(new))
    }

    /// Returns the waiting nodes among these that leave the job for a reason.
    pub(in crate::job) fn leaving(
        &self,
        nodes: &BTreeSet<String>,
        reason: Reason,
    ) -> Vec<Identity> {
        let waiting = self.in_states(State::is_waiting).filter(|it| nodes.contains(it.as_str()));
        // The failed attempt itself may have changed the fact by which a retried node was selected.
        let leaving = waiting.filter(|node| reason != Reason::Unmatched || !self.was_asked(node));
        leaving.cloned().collect()
    }
}
