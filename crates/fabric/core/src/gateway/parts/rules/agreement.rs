//! Connects the comparisons with the list of regions and the orders.

use std::{sync::Arc, time::Duration};

use super::{
    Rules,
    comparisons::{Arrived, Comparisons, Holdings},
};
use crate::{
    Action, Disagreement, GatewayId, LinkId, OrdersMessage, RegionId,
    gateway::{fabric::peer::Peer, parts::view::FabricView},
    regions::{ListComparisonMessage, SignedEntry},
};

impl Rules {
    /// Changes the comparisons, and sends the messages that follow.
    pub(super) fn compare<T>(
        &mut self,
        view: FabricView<'_>,
        actions: &mut Vec<Action>,
        change: impl FnOnce(&mut Comparisons, Holdings<'_>) -> T,
    ) -> T {
        // The holdings borrow all rules.
        let mut comparisons = std::mem::take(&mut self.comparisons);
        let result = change(&mut comparisons, self.holdings(view));
        actions.extend(comparisons.take_messages());
        self.comparisons = comparisons;
        result
    }

    pub(crate) fn continue_comparisons(&mut self, view: FabricView<'_>, actions: &mut Vec<Action>) {
        if self.comparisons.next_deadline().is_some() {
            self.compare(view, actions, Comparisons::resume);
        }
    }

    pub(crate) fn on_orders_message(
        &mut self,
        link: LinkId,
        message: OrdersMessage,
        view: FabricView<'_>,
        actions: &mut Vec<Action>,
    ) {
        let Some(supplier) = view.peers.at(link).map(|peer| peer.region().clone()) else {
            return;
        };
        let arrived =
            self.compare(view, actions, |all, ours| all.on_orders_message(link, message, ours));
        let Some((key, entries)) = arrived else { return };
        let mut refusal = None;
        for entry in entries {
            refusal = self.take_order(entry, &supplier, view, actions).err().or(refusal);
        }
        let arrived = Arrived { link, key, refusal: refusal.map(|refusal| refusal.to_string()) };
        self.compare(view, actions, |all, ours| all.on_orders_merged(arrived, ours));
    }

    /// Returns true if this gateway has all orders and entries that a linked peer had for it.
    pub(super) fn has_compared(&self, peer: &Peer, view: FabricView<'_>) -> bool {
        self.comparisons.is_done(peer, self.holdings(view))
    }

    /// Returns what each peer has, and this gateway has lacked for a minute.
    pub(crate) fn disagreements(&self, now: Duration, view: FabricView<'_>) -> Vec<Disagreement> {
        self.comparisons.disagreements(Holdings { now, ..self.holdings(view) })
    }

    /// Returns true if a linked peer has entries of the list that this gateway has refused.
    pub(crate) fn refuses_entries_of(&self, peer: &GatewayId, view: FabricView<'_>) -> bool {
        let link = view.peers.get(peer).and_then(Peer::link_id);
        link.is_some_and(|link| self.comparisons.refuses_list(link))
    }

    fn holdings<'a>(&'a self, view: FabricView<'a>) -> Holdings<'a> {
        Holdings {
            rules: self,
            sharing: view.adverts.sharing_rules(),
            peers: view.peers,
            uses_list: view.config.regions.is_some(),
            now: view.now.mono,
        }
    }

    /// Begins to compare the lists on a new link.
    pub(crate) fn compare_lists(
        &mut self,
        link: LinkId,
        view: FabricView<'_>,
        actions: &mut Vec<Action>,
    ) {
        self.compare(view, actions, |all, ours| all.begin_list(link, ours));
    }

    /// Begins to compare the orders with a peer that has sent its digest.
    pub(crate) fn compare_orders(
        &mut self,
        link: LinkId,
        view: FabricView<'_>,
        actions: &mut Vec<Action>,
    ) {
        self.compare(view, actions, |all, ours| all.begin_orders(link, ours));
    }

    /// Compares the lists again on all links, because entries that were refused may count now.
    pub(crate) fn compare_lists_again(&mut self, view: FabricView<'_>, actions: &mut Vec<Action>) {
        self.compare(view, actions, Comparisons::repeat_lists);
    }

    /// Compares the orders again on all links, because trust has changed.
    pub(crate) fn compare_orders_again(&mut self, view: FabricView<'_>, actions: &mut Vec<Action>) {
        self.compare(view, actions, Comparisons::repeat_orders);
    }

    /// Handles a message. Returns the entries in it, for which [`Self::on_list_merged`] must follow.
    pub(crate) fn on_list_message(
        &mut self,
        link: LinkId,
        message: ListComparisonMessage,
        view: FabricView<'_>,
        actions: &mut Vec<Action>,
    ) -> Option<(RegionId, Vec<Arc<SignedEntry>>)> {
        self.compare(view, actions, |all, ours| all.on_list_message(link, message, ours))
    }

    pub(crate) fn on_list_merged(
        &mut self,
        arrived: Arrived<RegionId>,
        view: FabricView<'_>,
        actions: &mut Vec<Action>,
    ) {
        self.compare(view, actions, |all, ours| all.on_list_merged(arrived, ours));
    }

    /// Returns true if the peer on a link has offered its whole list, and that has arrived.
    pub(crate) fn has_fetched_list(&self, link: LinkId) -> bool {
        self.comparisons.has_fetched_list(link)
    }

    pub(crate) fn comparisons_deadline(&self) -> Option<Duration> {
        self.comparisons.next_deadline()
    }
}
