//! One copy of a region's list of nodes, as far as the client has it.

use std::collections::BTreeMap;
use std::time::Duration;

use antiphon_wire::RequestId;
use antiphon_wire::reach::{NamesQuestion, SenderHash, Senders, Tally};

use super::fetch::{Fetch, Name, Names};
use super::{ExpectedRepliers, LISTS_MAX, NodeListSource};
use crate::{Absence, MissedNodes};

/// A tally, and the names behind it.
#[derive(Debug)]
pub(super) struct List {
    /// The gateways with this tally. Limit: [`LISTS_MAX`].
    sources: Vec<NodeListSource>,
    tally: Tally,
    fetch: Option<Fetch>,
    /// The time of the latest reply before the fetch, whose names leave out most nodes that had answered.
    latest_before_fetch: Duration,
}

/// The replies that a list is compared with.
#[derive(Debug)]
pub(super) struct Answered<'a> {
    pub(super) expected: ExpectedRepliers,
    /// The nodes of all regions, each with the time of its first reply.
    pub(super) anywhere: &'a BTreeMap<SenderHash, Duration>,
    /// The nodes that have answered from the list's region.
    pub(super) here: Senders,
    pub(super) latest_here: Duration,
}

impl Answered<'_> {
    fn lacks(&self, node: &Name) -> bool {
        !self.anywhere.contains_key(&node.hash)
    }
}

impl List {
    pub(super) fn new(source: NodeListSource, tally: Tally) -> Self {
        Self { sources: vec![source], tally, fetch: None, latest_before_fetch: Duration::ZERO }
    }

    /// Adds a gateway if it has the same tally. Returns true if it is a source of this list.
    pub(super) fn adopt(&mut self, source: &NodeListSource, tally: &Tally) -> bool {
        if self.sources.iter().any(|known| known.gateway == source.gateway) {
            return true;
        }
        if self.tally == *tally && self.sources.len() < LISTS_MAX {
            self.sources.push(source.clone());
        }
        self.tally == *tally
    }

    /// Returns true if the list has all nodes of its region.
    pub(super) fn is_whole(&self) -> bool {
        !self.tally.is_partial
    }

    pub(super) fn fetch(&self) -> Option<&Fetch> {
        self.fetch.as_ref()
    }

    pub(super) fn fetch_mut(&mut self) -> Option<&mut Fetch> {
        self.fetch.as_mut()
    }

    /// Returns true if a node may have been missed, and the client has not asked for names yet.
    pub(super) fn lacks_names(&self, answered: &Answered<'_>) -> bool {
        self.fetch.is_none() && !self.is_matched(answered)
    }

    pub(super) fn begin_fetch(&mut self, fetch: Fetch, answered: &Answered<'_>) {
        self.fetch = Some(fetch);
        self.latest_before_fetch = answered.latest_here;
    }

    pub(super) fn drop_fetch(&mut self) {
        self.fetch = None;
    }

    pub(super) fn drop_unfinished_fetch(&mut self) {
        self.fetch.take_if(|fetch| fetch.names().is_none());
    }

    pub(super) fn question(
        &mut self,
        unused_number: u32,
        request: &RequestId,
        now: Duration,
    ) -> Option<NamesQuestion> {
        let turn = self.fetch.as_mut()?.ask(unused_number, now)?;
        // The gateway that was asked last may have stopped.
        let NodeListSource { via, gateway } =
            self.sources.iter().cycle().nth(turn.retries)?.clone();
        Some(NamesQuestion {
            number: turn.number,
            request: request.clone(),
            via,
            gateway,
            query: turn.query,
        })
    }

    /// Returns the time of the latest first reply of a known node, if connected ones are still silent.
    pub(super) fn progress(&self, answered: &Answered<'_>) -> Option<Duration> {
        let Some(names) = self.names() else {
            return (self.least_silent(answered) > 0).then_some(answered.latest_here);
        };
        let times = names.connected().filter_map(|node| answered.anywhere.get(&node.hash));
        let latest = times.copied().fold(self.latest_before_fetch, Duration::max);
        names.connected().any(|node| answered.lacks(node)).then_some(latest)
    }

    /// Returns true if at least half of a server's connected nodes are silent. Returns `None` if only
    /// names could show that, and the client has none that fit the tally.
    pub(super) fn lacks_a_server(&self, answered: &Answered<'_>) -> Option<bool> {
        let Some(names) = self.names() else { return self.is_matched(answered).then_some(false) };
        let lacks_one = names.servers.values().any(|server| {
            let silent = server.names.iter().filter(|node| answered.lacks(node)).count() as u64;
            silent > 0 && silent * 2 >= server.connected
        });
        // The names come after the report, so they may already omit a server whose loss was not reported.
        let has_new_absences = names.absent.len() as u64 > self.tally.absent;
        (lacks_one || !has_new_absences).then_some(lacks_one)
    }

    /// Returns true if the tally alone shows that no node was missed.
    fn is_matched(&self, answered: &Answered<'_>) -> bool {
        let may_be_missed = match answered.expected {
            ExpectedRepliers::All => self.tally.known.nodes,
            ExpectedRepliers::Matching => self.tally.absent,
        };
        may_be_missed == 0 || self.tally.known == answered.here
    }

    /// Returns a lower bound, because nodes that the list lacks may have answered.
    fn least_silent(&self, answered: &Answered<'_>) -> u64 {
        match answered.expected {
            ExpectedRepliers::All => self.tally.connected().saturating_sub(answered.here.nodes),
            ExpectedRepliers::Matching => 0,
        }
    }

    fn names(&self) -> Option<&Names> {
        self.fetch.as_ref()?.names()
    }
}

/// Returns the nodes that are in any copy of a region's list, and have not answered.
pub(super) fn missed(lists: &[List], answered: &Answered<'_>) -> MissedNodes {
    let mut missed = MissedNodes::default();
    for names in lists.iter().filter_map(List::names) {
        let absent = names.absent.iter().map(|(node, absence)| (node, *absence));
        let all = absent.chain(names.connected().map(|node| (node, Absence::Silent)));
        for (node, absence) in all.filter(|(node, _)| answered.lacks(node)) {
            let state = missed.named.entry(node.text.clone()).or_insert(absence);
            *state = absence.max(*state);
        }
    }
    let unnamed = lists.iter().filter(|list| list.names().is_none() && !list.is_matched(answered));
    let number = |list: &&List| list.tally.absent.saturating_add(list.least_silent(answered));
    if let Some(list) = unnamed.max_by_key(number) {
        // The copies have most nodes in common, so the named ones are taken to be among these.
        let further = number(&list).saturating_sub(missed.named.len() as u64);
        missed.unnamed_disconnected = further.min(list.tally.absent);
        missed.unnamed_silent = further - missed.unnamed_disconnected;
        missed.is_uncertain = further == 0;
    }
    missed
}
