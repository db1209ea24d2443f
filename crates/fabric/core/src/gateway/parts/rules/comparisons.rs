//! The comparison of the list of regions and of the orders with each peer.

mod replicas;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use self::replicas::OrdersFor;
use super::Rules;
use crate::{
    Action, Control, Disagreement, LinkId, OrderEntry, OrderKey, OrdersMessage, RegionId,
    fabric::comparison::{PeerComparison, Replica},
    gateway::fabric::{adverts::sharing::Sharing, links::send, peer::Peer, peers::Peers},
    regions::{ListComparisonMessage, SignedEntry},
};

/// The comparisons, by link. Limit: one for each link.
#[derive(Debug, Default)]
pub(crate) struct Comparisons {
    links: BTreeMap<LinkId, LinkComparisons>,
    /// The time when one of them may have work.
    due: Option<Duration>,
    /// The messages for peers, until [`Self::take_messages`], which follows each change.
    messages: Vec<Action>,
}

#[derive(Debug, Default)]
struct LinkComparisons {
    list: PeerComparison<RegionId>,
    orders: PeerComparison<OrderKey>,
}

/// The entries that this gateway has at one moment, and the peers with which it compares them.
#[derive(Clone, Copy)]
pub(crate) struct Holdings<'a> {
    pub(crate) rules: &'a Rules,
    pub(crate) sharing: &'a Sharing,
    pub(crate) peers: &'a Peers,
    /// True if the configuration has a list of regions.
    pub(crate) uses_list: bool,
    pub(crate) now: Duration,
}

impl<'a> Holdings<'a> {
    fn orders_for(self, peer: &'a Peer) -> OrdersFor<'a> {
        OrdersFor { store: self.rules.orders.store(), sharing: self.sharing, peer }
    }
}

impl Comparisons {
    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.due
    }

    /// Returns the messages that have become due since the last call.
    pub(crate) fn take_messages(&mut self) -> Vec<Action> {
        std::mem::take(&mut self.messages)
    }

    /// Begins to compare the lists on a new link, and forgets the links that are gone.
    pub(crate) fn begin_list(&mut self, link: LinkId, ours: Holdings<'_>) {
        self.links.retain(|link, _| ours.peers.at(*link).is_some());
        self.change(link, ours, |state| state.list.schedule_summary());
    }

    /// Compares the orders with a peer that has sent a digest. Only then does this gateway know
    /// whether the peer names spokes, whose orders the link leaves out.
    pub(crate) fn begin_orders(&mut self, link: LinkId, ours: Holdings<'_>) {
        self.change(link, ours, |state| state.orders.schedule_summary());
    }

    /// Compares the lists again on all links, because entries that were refused may count now.
    pub(crate) fn repeat_lists(&mut self, ours: Holdings<'_>) {
        self.change_all(ours, |state| {
            state.list.schedule_summary();
            state.list.schedule_full_offer();
        });
    }

    /// Compares the orders again on all links, because trust or the clock has changed.
    pub(crate) fn repeat_orders(&mut self, ours: Holdings<'_>) {
        self.change_all(ours, |state| {
            if state.orders.peer_takes_part() {
                state.orders.schedule_summary();
            }
        });
    }

    /// Offers changed regions to the peers. A gateway of such a region gets its entries at once,
    /// because they may end its link, and it has to learn why.
    pub(crate) fn offer_regions(&mut self, changed: &BTreeSet<RegionId>, ours: Holdings<'_>) {
        let membership = &ours.rules.membership;
        for link in ours.peers.current_links() {
            let Some(hello) = ours.peers.at(link).map(Peer::hello) else { continue };
            if !self.links.get(&link).is_some_and(|state| state.list.peer_takes_part()) {
                continue;
            }
            if changed.contains(&hello.region) {
                let entries = membership.entries(&hello.region);
                let message = ListComparisonMessage::Entries { key: hello.region.clone(), entries };
                self.messages.push(send(link, Control::List(message)));
            }
            if !membership.excludes(&hello.region, &hello.gateway) {
                self.change(link, ours, |state| state.list.schedule_offer_of(changed));
            }
        }
    }

    pub(crate) fn offer_orders(&mut self, changed: &[OrderKey], ours: Holdings<'_>) {
        if !changed.is_empty() {
            self.change_all(ours, |state| state.orders.schedule_offer_of(changed));
        }
    }

    /// Sends an order of our operator to all peers. An offer would take another round trip.
    pub(crate) fn send_orders(&mut self, key: &OrderKey, ours: Holdings<'_>) {
        for (link, _) in self.links.iter().filter(|(_, state)| state.orders.peer_takes_part()) {
            let Some(peer) = ours.peers.at(*link) else { continue };
            let entries = ours.orders_for(peer).entries(key);
            let message = OrdersMessage::Entries { key: key.clone(), entries };
            self.messages.push(send(*link, Control::Orders(message)));
        }
    }

    /// Handles a message. Returns the entries in it, for which [`Self::on_list_merged`] must follow.
    pub(crate) fn on_list_message(
        &mut self,
        link: LinkId,
        message: ListComparisonMessage,
        ours: Holdings<'_>,
    ) -> Option<(RegionId, Vec<Arc<SignedEntry>>)> {
        self.change(link, ours, |state| state.list.on_message(message))?
    }

    pub(crate) fn on_list_merged(&mut self, arrived: Arrived<RegionId>, ours: Holdings<'_>) {
        let Arrived { link, key, refusal } = arrived;
        self.change(link, ours, |state| state.list.on_entries_merged(key, refusal, ours.now));
    }

    /// Handles a message. Returns the orders in it, for which [`Self::on_orders_merged`] must follow.
    pub(crate) fn on_orders_message(
        &mut self,
        link: LinkId,
        message: OrdersMessage,
        ours: Holdings<'_>,
    ) -> Option<(OrderKey, Vec<OrderEntry>)> {
        self.change(link, ours, |state| state.orders.on_message(message))?
    }

    pub(crate) fn on_orders_merged(&mut self, arrived: Arrived<OrderKey>, ours: Holdings<'_>) {
        let Arrived { link, key, refusal } = arrived;
        self.change(link, ours, |state| state.orders.on_entries_merged(key, refusal, ours.now));
    }

    /// Sends the answers that peers had to wait for, and requests refused entries again.
    pub(crate) fn resume(&mut self, ours: Holdings<'_>) {
        if self.due.take_if(|due| *due <= ours.now).is_some() {
            self.change_all(ours, |_| {});
        }
    }

    /// Returns true if the peer on a link has offered its whole list, and that has arrived.
    pub(crate) fn has_fetched_list(&self, link: LinkId) -> bool {
        self.links.get(&link).is_some_and(|state| state.list.has_fetched_all())
    }

    /// Returns true if the peer on a link has entries of the list that this gateway has refused.
    pub(crate) fn refuses_list(&self, link: LinkId) -> bool {
        self.links.get(&link).is_some_and(|state| state.list.has_refused_entries())
    }

    /// Returns true if this gateway has all orders and entries that a linked peer had for it.
    pub(crate) fn is_done(&self, peer: &Peer, ours: Holdings<'_>) -> bool {
        let state = peer.link().and_then(|link| self.links.get(&link.id));
        // The peer's summaries precede its answer to our digest.
        peer.is_synchronised()
            && state.is_some_and(|state| {
                state.orders.awaits_nothing_from_peer()
                    && (!ours.uses_list || state.list.awaits_nothing_from_peer())
            })
    }

    /// Returns what each peer has, and this gateway has lacked for a minute. A region that is shut
    /// out cannot cause such a fault.
    pub(crate) fn disagreements(&self, ours: Holdings<'_>) -> Vec<Disagreement> {
        let linked =
            self.links.iter().filter_map(|(link, state)| Some((ours.peers.at(*link)?, state)));
        let trusted = linked.filter(|(peer, _)| !ours.rules.shuts_out(peer.region()));
        trusted.filter_map(|(peer, state)| state.disagreement(peer, ours)).collect()
    }

    fn change_all(&mut self, ours: Holdings<'_>, change: impl Fn(&mut LinkComparisons)) {
        for link in ours.peers.current_links() {
            self.change(link, ours, &change);
        }
    }

    /// Changes the comparisons of a link, and adds the messages that are due. Returns `None` if the
    /// link is gone.
    fn change<T>(
        &mut self,
        link: LinkId,
        ours: Holdings<'_>,
        change: impl FnOnce(&mut LinkComparisons) -> T,
    ) -> Option<T> {
        let peer = ours.peers.at(link)?;
        let state = self.links.entry(link).or_default();
        let result = change(state);
        let mut list_due = None;
        if ours.uses_list {
            let list = state.list.take_due_messages(&ours.rules.membership, ours.now);
            self.messages
                .extend(list.into_iter().map(|message| send(link, Control::List(message))));
            list_due = state.list.next_deadline();
        }
        let orders = state.orders.take_due_messages(&ours.orders_for(peer), ours.now);
        self.messages
            .extend(orders.into_iter().map(|message| send(link, Control::Orders(message))));
        self.due = [self.due, list_due, state.orders.next_deadline()].into_iter().flatten().min();
        Some(result)
    }
}

/// The result of taking the entries that a peer has sent for one key.
pub(crate) struct Arrived<K> {
    pub(crate) link: LinkId,
    pub(crate) key: K,
    /// The reason why one of the entries was refused.
    pub(crate) refusal: Option<String>,
}

impl LinkComparisons {
    fn disagreement(&self, peer: &Peer, ours: Holdings<'_>) -> Option<Disagreement> {
        let mut lacking = Vec::new();
        if ours.uses_list {
            let regions = self.list.long_missing_entries(&ours.rules.membership, ours.now);
            lacking.extend(
                regions.map(|(region, why)| (format!("a list entry of region {region}"), why)),
            );
        }
        let of_list = lacking.len();
        let orders = ours.orders_for(peer);
        lacking.extend(
            self.orders
                .long_missing_entries(&orders, ours.now)
                .map(|(key, why)| (key.to_string(), why)),
        );
        let ((about, reason), others) = lacking.split_first()?;
        Some(Disagreement {
            gateway: peer.hello().gateway.clone(),
            about: about.clone(),
            reason: (*reason).to_owned(),
            more: others.len(),
            is_foreign_list: lacking.len() == of_list && !ours.sharing.is_sibling(peer),
        })
    }
}

#[cfg(test)]
mod tests;
