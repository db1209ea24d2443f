//! The comparison of the list of regions and of the orders with each peer.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use crate::{
    Action, Control, Disagreement, Gateway, LinkId, OrderEntry, OrderKey, OrdersMessage, RegionId,
    fabric::comparison::{Comparison, Replica},
    gateway::{
        fabric::{adverts::sharing::Sharing, links::send, peer::Peer},
        rules::membership::Membership,
    },
    regions::{EntryRefusal, ListMessage, SignedEntry, Source},
    rules::orders::{OrderStore, weight},
};

/// The comparisons, by link. Limit: one for each link.
#[derive(Debug, Default)]
pub(crate) struct Comparisons {
    links: BTreeMap<LinkId, LinkComparisons>,
    /// The time when one of them may have work.
    due: Option<Duration>,
}

#[derive(Debug, Default)]
struct LinkComparisons {
    list: Comparison<RegionId>,
    orders: Comparison<OrderKey>,
}

impl Comparisons {
    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.due
    }
}

impl Replica for Membership {
    type Key = RegionId;
    type Entry = Arc<SignedEntry>;
    /// The entries of one region can be large, so few regions are requested at a time.
    const WINDOW: usize = 16;

    fn is_whole(&self) -> bool {
        self.has_list()
    }

    fn keys(&self) -> impl Iterator<Item = &RegionId> {
        self.list().regions()
    }

    fn checksum(&self, region: &RegionId) -> Option<u64> {
        self.list().checksum(region)
    }

    fn entries(&self, region: &RegionId) -> Vec<Self::Entry> {
        self.list().shared(region)
    }

    fn size(entry: &Self::Entry) -> usize {
        entry.sealed.text.len()
    }
}

/// The orders that this gateway shares with one peer.
struct OrdersFor<'a>(&'a OrderStore, &'a Sharing, &'a Peer);

impl OrdersFor<'_> {
    fn shared(&self, key: &OrderKey) -> impl Iterator<Item = (&OrderEntry, u64)> {
        let Self(store, sharing, peer) = self;
        // A spoke keeps the halts that it got from another site before they became spokes.
        let is_sibling = sharing.is_sibling(peer);
        store.shared(key).filter(move |(entry, _)| {
            is_sibling || entry.sources().all(|region| sharing.shares_region(peer, region))
        })
    }
}

impl Replica for OrdersFor<'_> {
    type Key = OrderKey;
    type Entry = OrderEntry;

    fn is_whole(&self) -> bool {
        true
    }

    fn keys(&self) -> impl Iterator<Item = &OrderKey> {
        self.0.keys()
    }

    fn checksum(&self, key: &OrderKey) -> Option<u64> {
        self.shared(key).map(|(_, checksum)| checksum).reduce(u64::wrapping_add)
    }

    fn entries(&self, key: &OrderKey) -> Vec<OrderEntry> {
        self.shared(key).map(|(entry, _)| entry.clone()).collect()
    }

    fn size(entry: &OrderEntry) -> usize {
        weight(entry)
    }
}

impl Gateway {
    /// Begins to compare the lists on a new link.
    pub(crate) fn compare_lists(&mut self, link: LinkId) {
        self.fabric.comparisons.links.retain(|link, _| self.peers.at(*link).is_some());
        self.compare(link, |it| it.list.ask());
    }

    /// Compares the orders with a peer that has sent a digest. Only then does this gateway know
    /// whether the peer names spokes, whose orders the link leaves out.
    pub(crate) fn compare_orders(&mut self, link: LinkId) {
        self.compare(link, |it| it.orders.ask());
    }

    /// Compares the lists again on all links, because entries that were refused may count now.
    pub(crate) fn compare_lists_again(&mut self) {
        self.compare_all(|it| {
            it.list.ask();
            it.list.offer_all();
        });
    }

    /// Compares the orders again on all links, because trust or the clock has changed.
    pub(crate) fn compare_orders_again(&mut self) {
        self.compare_all(|it| {
            if it.orders.is_open() {
                it.orders.ask();
            }
        });
    }

    /// Offers changed regions to the peers. A gateway of such a region gets its entries at once,
    /// because they may end its link, and it has to learn why.
    pub(crate) fn offer_list_changes(&mut self, changed: &BTreeSet<RegionId>) {
        for link in self.peers.current_links() {
            let is_open =
                self.fabric.comparisons.links.get(&link).is_some_and(|it| it.list.is_open());
            let Some(hello) = self.peers.at(link).map(Peer::hello).filter(|_| is_open) else {
                continue;
            };
            if changed.contains(&hello.region) {
                let entries = self.rules.membership.entries(&hello.region);
                let message = ListMessage::Entries { key: hello.region.clone(), entries };
                self.actions.push(send(link, Control::List(message)));
            }
            if !self.rules.membership.excludes(&hello.region, &hello.gateway) {
                self.compare(link, |it| it.list.offer(changed));
            }
        }
    }

    pub(crate) fn offer_order_changes(&mut self, changed: &[OrderKey]) {
        if !changed.is_empty() {
            self.compare_all(|it| it.orders.offer(changed));
        }
    }

    /// Sends an order of our operator to all peers. An offer would take another round trip.
    pub(crate) fn send_orders(&mut self, key: &OrderKey) {
        for (link, _) in self.fabric.comparisons.links.iter().filter(|(_, it)| it.orders.is_open())
        {
            let Some(peer) = self.peers.at(*link) else { continue };
            let entries =
                OrdersFor(self.rules.orders.store(), self.adverts.sharing(), peer).entries(key);
            let message = OrdersMessage::Entries { key: key.clone(), entries };
            self.actions.push(send(*link, Control::Orders(message)));
        }
    }

    pub(crate) fn on_list_message(&mut self, link: LinkId, message: ListMessage) {
        let Some(peer) = self.peers.at(link).map(|peer| peer.hello().clone()) else { return };
        let is_sibling = peer.region == self.me.region;
        // The peer is remembered even if this gateway uses no list, because a reload may change that.
        let arrived = self.compare(link, |it| it.list.on_message(message)).flatten();
        if self.config.regions.is_none() {
            return;
        }
        if let Some((region, entries)) = arrived {
            let is_first_list = !self.has_region_list() && is_sibling;
            let source = if is_first_list { Source::Trusted } else { Source::Untrusted };
            let refusal = self.merge_entries(entries, source, Some(link));
            // A gateway whose keys sign only for some regions is meant to ignore the others.
            let fault = refusal.as_ref().filter(|it| !matches!(it, EntryRefusal::NoSigner(_)));
            let (fault, now) = (fault.map(ToString::to_string), self.now.mono);
            let from = peer.gateway;
            self.actions.extend(refusal.map(|refusal| Action::EntryRefused { from, refusal }));
            self.compare(link, |it| it.list.on_merged(region, fault, now));
        }
        let state = self.fabric.comparisons.links.get(&link);
        if is_sibling && state.is_some_and(|it| it.list.has_fetched_all()) {
            self.complete_list();
        }
    }

    pub(crate) fn on_orders_message(&mut self, link: LinkId, message: OrdersMessage) {
        let Some(supplier) = self.peers.at(link).map(|peer| peer.region().clone()) else {
            return;
        };
        let arrived = self.compare(link, |it| it.orders.on_message(message)).flatten();
        let Some((key, entries)) = arrived else { return };
        let mut refusal = None;
        for entry in entries {
            refusal = self.take_order(entry, &supplier).err().or(refusal);
        }
        let (refusal, now) = (refusal.map(|refusal| refusal.to_string()), self.now.mono);
        self.compare(link, |it| it.orders.on_merged(key, refusal, now));
    }

    /// Sends the answers that peers had to wait for, and requests refused entries again.
    pub(crate) fn continue_comparisons(&mut self) {
        if self.fabric.comparisons.due.take_if(|due| *due <= self.now.mono).is_some() {
            self.compare_all(|_| {});
        }
    }

    /// Returns true if this gateway has all orders and entries that a linked peer had for it.
    pub(crate) fn has_compared(&self, peer: &Peer) -> bool {
        let state = peer.link().and_then(|link| self.fabric.comparisons.links.get(&link.id));
        // The peer's summaries precede its answer to our digest.
        peer.is_synchronised()
            && state.is_some_and(|it| {
                it.orders.is_done() && (self.config.regions.is_none() || it.list.is_done())
            })
    }

    /// Returns what each peer has, and this gateway has lacked for a minute. A region that is shut
    /// out cannot cause such a fault.
    pub(crate) fn disagreements(&self, now: Duration) -> Vec<Disagreement> {
        let of_link = |(link, state): (&LinkId, &LinkComparisons)| {
            let peer = self.peers.at(*link).filter(|peer| !self.rules.shuts_out(peer.region()))?;
            let list = state.list.differences(&self.rules.membership, now);
            let list = list.map(|(region, why)| (format!("a list entry of region {region}"), why));
            let orders = OrdersFor(self.rules.orders.store(), self.adverts.sharing(), peer);
            let mut orders = state.orders.differences(&orders, now).peekable();
            let is_foreign_list = orders.peek().is_none() && *peer.region() != self.me.region;
            let list = list.filter(|_| self.config.regions.is_some());
            let mut all = list.chain(orders.map(|(key, why)| (key.to_string(), why)));
            let (about, reason) = all.next()?;
            let gateway = peer.hello().gateway.clone();
            Some(Disagreement {
                gateway,
                about,
                reason: reason.to_owned(),
                more: all.count(),
                is_foreign_list,
            })
        };
        self.fabric.comparisons.links.iter().filter_map(of_link).collect()
    }

    fn compare_all(&mut self, change: impl Fn(&mut LinkComparisons)) {
        for link in self.peers.current_links() {
            self.compare(link, &change);
        }
    }

    /// Changes the comparisons of a link, and sends the messages that are due. Returns `None` if the
    /// link is gone.
    fn compare<T>(
        &mut self,
        link: LinkId,
        change: impl FnOnce(&mut LinkComparisons) -> T,
    ) -> Option<T> {
        let (peer, now) = (self.peers.at(link)?, self.now.mono);
        let mut state = self.fabric.comparisons.links.remove(&link).unwrap_or_default();
        let result = change(&mut state);
        let (mut messages, mut due) = (Vec::new(), vec![self.fabric.comparisons.due]);
        if self.config.regions.is_some() {
            let list = state.list.poll(&self.rules.membership, now);
            messages.extend(list.into_iter().map(Control::List));
            due.push(state.list.next_deadline());
        }
        let orders = state
            .orders
            .poll(&OrdersFor(self.rules.orders.store(), self.adverts.sharing(), peer), now);
        messages.extend(orders.into_iter().map(Control::Orders));
        due.push(state.orders.next_deadline());
        self.actions.extend(messages.into_iter().map(|message| send(link, message)));
        self.fabric.comparisons.links.insert(link, state);
        self.fabric.comparisons.due = due.into_iter().flatten().min();
        Some(result)
    }
}
