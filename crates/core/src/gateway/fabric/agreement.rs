//! Connects the comparisons with the list of regions and the orders.

use std::time::Duration;

use crate::{
    Action, Disagreement, Gateway, GatewayId, LinkId, OrdersMessage,
    gateway::fabric::{
        comparisons::{Arrived, Comparisons, Holdings},
        peer::Peer,
    },
    regions::{EntryRefusal, ListMessage, Source},
};

impl Gateway {
    /// Changes the comparisons, and sends the messages that follow.
    pub(crate) fn compare<T>(
        &mut self,
        change: impl FnOnce(&mut Comparisons, Holdings<'_>) -> T,
    ) -> T {
        // The holdings borrow the whole gateway.
        let mut comparisons = std::mem::take(&mut self.fabric.comparisons);
        let result = change(&mut comparisons, self.holdings());
        self.actions.extend(comparisons.take_messages());
        self.fabric.comparisons = comparisons;
        result
    }

    pub(crate) fn continue_comparisons(&mut self) {
        if self.fabric.comparisons.next_deadline().is_some() {
            self.compare(Comparisons::resume);
        }
    }

    pub(crate) fn on_list_message(&mut self, link: LinkId, message: ListMessage) {
        let Some(peer) = self.peers.at(link).map(|peer| peer.hello().clone()) else { return };
        let is_sibling = peer.region == self.me.region;
        // The peer is remembered even if this gateway uses no list, because a reload may change that.
        let arrived = self.compare(|all, ours| all.on_list_message(link, message, ours));
        if self.config.regions.is_none() {
            return;
        }
        if let Some((region, entries)) = arrived {
            let is_first_list = !self.has_region_list() && is_sibling;
            let source = if is_first_list { Source::Trusted } else { Source::Untrusted };
            let refusal = self.merge_entries(entries, source, Some(link));
            // A gateway whose keys sign only for some regions is meant to ignore the others.
            let fault = refusal.as_ref().filter(|why| !matches!(why, EntryRefusal::NoSigner(_)));
            let arrived = Arrived { link, key: region, refusal: fault.map(ToString::to_string) };
            let from = peer.gateway;
            self.actions.extend(refusal.map(|refusal| Action::EntryRefused { from, refusal }));
            self.compare(|all, ours| all.on_list_merged(arrived, ours));
        }
        if is_sibling && self.fabric.comparisons.has_fetched_list(link) {
            self.complete_list();
        }
    }

    pub(crate) fn on_orders_message(&mut self, link: LinkId, message: OrdersMessage) {
        let Some(supplier) = self.peers.at(link).map(|peer| peer.region().clone()) else {
            return;
        };
        let arrived = self.compare(|all, ours| all.on_orders_message(link, message, ours));
        let Some((key, entries)) = arrived else { return };
        let mut refusal = None;
        for entry in entries {
            refusal = self.take_order(entry, &supplier).err().or(refusal);
        }
        let arrived = Arrived { link, key, refusal: refusal.map(|refusal| refusal.to_string()) };
        self.compare(|all, ours| all.on_orders_merged(arrived, ours));
    }

    /// Returns true if this gateway has all orders and entries that a linked peer had for it.
    pub(crate) fn has_compared(&self, peer: &Peer) -> bool {
        self.fabric.comparisons.is_done(peer, self.holdings())
    }

    /// Returns what each peer has, and this gateway has lacked for a minute.
    pub(crate) fn disagreements(&self, now: Duration) -> Vec<Disagreement> {
        self.fabric.comparisons.disagreements(Holdings { now, ..self.holdings() })
    }

    /// Returns true if a linked peer has entries of the list that this gateway has refused.
    #[must_use]
    pub fn refuses_entries_of(&self, peer: &GatewayId) -> bool {
        let link = self.peers.get(peer).and_then(Peer::link_id);
        link.is_some_and(|link| self.fabric.comparisons.refuses_list(link))
    }

    fn holdings(&self) -> Holdings<'_> {
        Holdings {
            rules: &self.rules,
            sharing: self.adverts.sharing(),
            peers: &self.peers,
            uses_list: self.config.regions.is_some(),
            now: self.now.mono,
        }
    }
}
