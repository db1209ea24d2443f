//! The exchange of the list of regions with peers.
//!
//! When a link comes up, both ends send a checksum of their list. If these differ, each offers the
//! checksums of its regions, and the other requests those that it lacks. A later change is offered
//! in the same way. Nothing is sent while no list changes.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use crate::{
    Action, Control, Gateway, LinkId, RegionId,
    gateway::fabric::links::send,
    model::hash::fnv1a_of,
    regions::{ListMessage, OFFERED_MAX, SignedEntry, Source, WANTED_MAX},
};

/// The time in which a peer earns an answer to a summary, which costs a pass over the whole list.
const SUMMARY_PERIOD: Duration = Duration::from_secs(1);
/// The summaries that a peer may send at once. It sends one for each link and each reload.
const SUMMARIES_MAX: u32 = 16;

/// The exchanges with peers that use a list, by link. Limit: one for each link.
#[derive(Debug, Default)]
pub(crate) struct ListExchanges(BTreeMap<LinkId, Exchange>);

/// The entries that this gateway fetches from one peer.
#[derive(Debug, Default)]
struct Exchange {
    /// The offered regions that are not requested yet, with their checksums. Limit: [`OFFERED_MAX`].
    offered: BTreeMap<RegionId, u64>,
    /// The regions whose entries are on their way. Limit: [`WANTED_MAX`].
    requested: BTreeSet<RegionId>,
    /// True if the peer has offered its whole list.
    is_whole: bool,
    /// When the peer will have earned the answers to its summaries.
    earned: Duration,
}

impl Gateway {
    /// Begins the exchange on a new link.
    pub(crate) fn begin_list_exchange(&mut self, link: LinkId) {
        self.fabric.lists.0.retain(|link, _| self.peers.at(*link).is_some());
        if self.config.regions.is_some() {
            self.send_list(link, ListMessage::Summary(self.list_checksum()));
        }
    }

    /// Compares the lists again on all links, because entries that were refused may count now.
    pub(crate) fn restart_list_exchanges(&mut self) {
        if self.config.regions.is_none() {
            return;
        }
        let summary = self.list_checksum();
        let links = self.peers.values().filter_map(|peer| Some(peer.link.as_ref()?.id));
        for link in links.collect::<Vec<_>>() {
            self.send_list(link, ListMessage::Summary(summary));
            if self.fabric.lists.0.contains_key(&link) {
                self.offer_whole_list(link);
            }
        }
    }

    pub(crate) fn on_list_message(&mut self, link: LinkId, message: ListMessage) {
        if self.peers.at(link).is_none() {
            return;
        }
        // The peer is remembered even if this gateway uses no list, because a reload may change that.
        let exchange = self.fabric.lists.0.entry(link).or_default();
        if matches!(message, ListMessage::Summary(_)) {
            let earned = exchange.earned.max(self.now.mono) + SUMMARY_PERIOD;
            if earned > self.now.mono + SUMMARY_PERIOD * SUMMARIES_MAX {
                return;
            }
            exchange.earned = earned;
        }
        if self.config.regions.is_none() {
            return;
        }
        match message {
            ListMessage::Summary(theirs) if theirs == self.list_checksum() => {}
            ListMessage::Summary(_) => self.offer_whole_list(link),
            ListMessage::Offer { regions, is_whole } => self.on_offer(link, regions, is_whole),
            ListMessage::Want(regions) => {
                for region in regions.into_iter().take(WANTED_MAX) {
                    self.send_entries(link, region);
                }
            }
            ListMessage::Entries { region, entries } => self.on_entries(link, &region, entries),
        }
    }

    /// Offers changed regions to the peers. A gateway of such a region gets its entries at once,
    /// because they may end its link, and it has to learn why.
    pub(crate) fn offer_changes(&mut self, changed: &BTreeSet<RegionId>) {
        let offered = self.checksums(changed.iter());
        let peer = |link: &LinkId| Some((*link, self.peers.at(*link)?.hello.clone()));
        for (link, hello) in self.fabric.lists.0.keys().filter_map(peer).collect::<Vec<_>>() {
            if changed.contains(&hello.region) {
                self.send_entries(link, hello.region.clone());
            }
            if !self.rules.membership.excludes(&hello.region, &hello.gateway) {
                let regions = offered.clone();
                self.send_list(link, ListMessage::Offer { regions, is_whole: false });
            }
        }
    }

    fn offer_whole_list(&mut self, link: LinkId) {
        if self.rules.membership.has_list {
            let regions = self.checksums(self.region_list().regions());
            self.send_list(link, ListMessage::Offer { regions, is_whole: true });
        }
    }

    fn on_offer(&mut self, link: LinkId, regions: Vec<(RegionId, u64)>, is_whole: bool) {
        let Some(exchange) = self.fabric.lists.0.get_mut(&link) else { return };
        exchange.is_whole |= is_whole;
        let room = OFFERED_MAX.saturating_sub(exchange.offered.len());
        exchange.offered.extend(regions.into_iter().take(room));
        self.request_entries(link);
    }

    fn on_entries(&mut self, link: LinkId, region: &RegionId, entries: Vec<Arc<SignedEntry>>) {
        let is_first_list = !self.rules.membership.has_list && self.is_sibling_link(link);
        let source = if is_first_list { Source::Trusted } else { Source::Untrusted };
        let peer = self.peers.at(link).map(|peer| peer.hello.gateway.clone());
        if let Some((from, refusal)) = peer.zip(self.merge_entries(entries, source, Some(link))) {
            self.actions.push(Action::EntryRefused { from, refusal });
        }
        if let Some(exchange) = self.fabric.lists.0.get_mut(&link) {
            exchange.requested.remove(region);
        }
        self.request_entries(link);
    }

    /// Requests the next offered regions whose entries differ from ours, unless a request is open.
    fn request_entries(&mut self, link: LinkId) {
        let Some(exchange) = self.fabric.lists.0.get_mut(&link) else { return };
        if !exchange.requested.is_empty() {
            return;
        }
        while exchange.requested.len() < WANTED_MAX
            && let Some((region, checksum)) = exchange.offered.pop_first()
        {
            if self.rules.membership.list.checksum(&region) != Some(checksum) {
                exchange.requested.insert(region);
            }
        }
        if !exchange.requested.is_empty() {
            let regions = exchange.requested.iter().cloned().collect();
            self.send_list(link, ListMessage::Want(regions));
        } else if exchange.is_whole && self.is_sibling_link(link) {
            self.complete_list();
        }
    }

    fn send_entries(&mut self, link: LinkId, region: RegionId) {
        let entries = self.region_list().shared(&region);
        self.send_list(link, ListMessage::Entries { region, entries });
    }

    fn send_list(&mut self, link: LinkId, message: ListMessage) {
        self.actions.push(send(link, Control::List(message)));
    }

    fn is_sibling_link(&self, link: LinkId) -> bool {
        self.peers.at(link).is_some_and(|peer| peer.hello.region == self.me.region)
    }

    fn checksums<'a>(&self, regions: impl Iterator<Item = &'a RegionId>) -> Vec<(RegionId, u64)> {
        let pair = |region: &RegionId| Some((region.clone(), self.region_list().checksum(region)?));
        regions.filter_map(pair).take(OFFERED_MAX).collect()
    }

    /// Returns the checksum of all that peers get, or `None` while this gateway has no list.
    fn list_checksum(&self) -> Option<u64> {
        let list = self.region_list();
        let sums = list.regions().filter_map(|region| list.checksum(region));
        let bytes: Vec<u8> = sums.flat_map(u64::to_be_bytes).collect();
        self.rules.membership.has_list.then(|| fnv1a_of(&[&bytes]))
    }
}
