//! The list of regions and the orders, in the form in which they are compared.

use std::sync::Arc;

use crate::{
    OrderEntry, OrderKey, RegionId,
    fabric::comparison::Replica,
    gateway::{
        fabric::{adverts::sharing::Sharing, peer::Peer},
        parts::rules::membership::Membership,
    },
    regions::SignedEntry,
    rules::orders::{OrderStore, counted_bytes},
};

impl Replica for Membership {
    type Key = RegionId;
    type Entry = Arc<SignedEntry>;
    /// The entries of one region can be large, so few regions are requested at a time.
    const WINDOW: usize = 16;

    fn has_complete_set(&self) -> bool {
        self.has_list()
    }

    fn keys(&self) -> impl Iterator<Item = &RegionId> {
        self.list().regions()
    }

    fn checksum(&self, region: &RegionId) -> Option<u64> {
        self.list().checksum_for_peers(region)
    }

    fn entries(&self, region: &RegionId) -> Vec<Self::Entry> {
        self.list().entries_for_peers(region)
    }

    fn entry_bytes(entry: &Self::Entry) -> usize {
        entry.sealed.text.len()
    }
}

/// The orders that this gateway shares with one peer.
pub(super) struct OrdersFor<'a> {
    pub(super) store: &'a OrderStore,
    pub(super) sharing: &'a Sharing,
    pub(super) peer: &'a Peer,
}

impl OrdersFor<'_> {
    fn shared(&self, key: &OrderKey) -> impl Iterator<Item = (&OrderEntry, u64)> {
        let Self { store, sharing, peer } = self;
        // A spoke keeps the halts that it got from another site before they became spokes.
        let is_sibling = sharing.is_sibling(peer);
        store.shared_orders_with_checksums(key).filter(move |(entry, _)| {
            is_sibling || entry.sources().all(|region| sharing.shares_region(peer, region))
        })
    }
}

impl Replica for OrdersFor<'_> {
    type Key = OrderKey;
    type Entry = OrderEntry;

    fn has_complete_set(&self) -> bool {
        true
    }

    fn keys(&self) -> impl Iterator<Item = &OrderKey> {
        self.store.shared_keys()
    }

    fn checksum(&self, key: &OrderKey) -> Option<u64> {
        self.shared(key).map(|(_, checksum)| checksum).reduce(u64::wrapping_add)
    }

    /// A renewal also replaces the links, on which peers then offer the signatures that they still
    /// have. Fetching these would double the traffic.
    fn already_has(&self, key: &OrderKey, checksum: u64) -> bool {
        [self.checksum(key), self.store.checksum_before_renewal(key)].contains(&Some(checksum))
    }

    fn entries(&self, key: &OrderKey) -> Vec<OrderEntry> {
        self.shared(key).map(|(entry, _)| entry.clone()).collect()
    }

    fn entry_bytes(entry: &OrderEntry) -> usize {
        counted_bytes(entry)
    }
}
