//! The orders of all regions, and which of them are in force at this gateway.
//!
//! An operator can *halt* requests in an emergency, and *lift* the halt later. Both are orders, and
//! every gateway that follows the operator's region must end up with the same result. But orders
//! arrive in any sequence, gateways restart with old files, and clocks are wrong. "The newest order
//! wins" would fail: a halt from a clock that is a day ahead could not be lifted for a day.
//!
//! So an order names the orders that it ends. Its date serves as its id, and says nothing about
//! which order wins.
//!
//! # Example
//!
//! An operator in `eu` halts the collective `web`, while the gateway `ap-1` is running. Then `ap-1`
//! goes down, and the operator lifts the halt. The lift names that halt. When `ap-1` returns with
//! the halt in its file, its peers send it the lift, and ignore its halt. If an operator in `us`
//! has also halted `web` without `eu` having heard of it, the lift does not name that halt, and so
//! it stays in force.
//!
//! # Invariant
//!
//! Gateways with the same settings that have received the same orders have the same orders in
//! force, whatever the sequence of their arrival. Only expiry depends on each gateway's clock. For
//! that, a lift must be remembered for as long as the halt can return, or `ap-1` would halt `web`
//! again everywhere. [`matter`] has these rules.
//!
//! # Terms
//!
//! - An order's *target* is what it stops, such as a collective or a caller. Its type is [`Stop`].
//! - An order is *followed* if this gateway's policy accepts orders from its region
//!   ([`following`]). Other orders are still stored and passed on, because they may count
//!   elsewhere.
//! - A *supplier* is a region that has passed on an order without a valid signature. It may have
//!   invented the order, so the order counts only where the supplier is followed too.
//! - An order is *withdrawn* if a later order of its own region has ended it. That counts
//!   everywhere. A lift from another region counts only where the policy allows it.
//!
//! Gateways exchange orders through `fabric/comparison.rs`. Orders that release 0.2.0 has stored
//! name no other orders, so dates still decide between those.

mod active;
mod draft;
mod following;
mod forwarding;
mod matter;
mod views;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

pub(crate) use self::active::{ActiveOrders, OrderOrigin};
use self::{
    following::FollowRules,
    forwarding::Forwarding,
    matter::{OrdersOfTarget, SharingState, StoredOrder, must_be_kept_until},
};
use crate::{
    SUPPLIERS_MAX,
    model::{
        id::RegionId,
        order::{
            AHEAD_MAX, ORDER_ENTRIES_MAX, ORDERS_MAX, Order, OrderEntry, OrderGiven, OrderKey,
            OrderNotes, Stop,
        },
        policy::Policy,
        sites::Sites,
    },
};

/// Limit on the orders in one quota, in bytes. See `StorageQuotaKey` in [`matter`].
const QUOTA_BYTES_MAX: usize = 8 << 20;
/// Limit on all followed orders, and separately on all others, in bytes. The orders of our own
/// region may exceed it.
const STORE_BYTES_MAX: usize = 64 << 20;
/// The smallest size with which an order counts towards these limits, so that they also limit the
/// number of orders.
const WEIGHT_MIN: usize = 4 << 10;
const DAY_SECONDS: u64 = 24 * 3600;

/// All orders that this gateway knows, whether or not they are in force.
///
/// Limits: [`QUOTA_BYTES_MAX`] and [`STORE_BYTES_MAX`]. Beyond them, the store evicts orders of
/// the same quota that stop nothing here. If there are none, it refuses the new order.
#[derive(Debug)]
pub(crate) struct OrderStore {
    ours: RegionId,
    sites: Sites,
    by_target: BTreeMap<Stop, OrdersOfTarget>,
    forwarding: Forwarding,
    /// The time of the last [`Self::recompute_active_orders`], since 1970-01-01 UTC. The fields
    /// below are the results of that call.
    unix: Duration,
    active: ActiveOrders,
    /// The checksum of the orders that peers get, for each target and region.
    checksums: BTreeMap<OrderKey, u64>,
}

/// The reason why this gateway does not apply, or does not store, an order that a peer has sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum OrderRefusal {
    #[error("it has expired by this gateway's clock: compare the clocks")]
    Expired,
    #[error("it is dated more than a day ahead of this gateway's clock: compare the clocks")]
    Ahead,
    #[error("there is no room for more orders: lift some")]
    Full,
    #[error("it has no valid signature, and has passed through too many regions: give it again")]
    TooManySuppliers,
}

impl OrderStore {
    /// Creates the store of a gateway of this region that starts at `unix`.
    pub(crate) fn new(ours: RegionId, unix: Duration) -> Self {
        Self {
            sites: Sites::none(ours.clone()),
            ours,
            by_target: BTreeMap::new(),
            forwarding: Forwarding::new(unix),
            unix,
            active: ActiveOrders::default(),
            checksums: BTreeMap::new(),
        }
    }

    /// Sets which regions are sites. Returns true if that has changed.
    pub(crate) fn set_sites(&mut self, sites: &Sites) -> bool {
        let has_changed = self.sites != *sites;
        if has_changed {
            self.sites.clone_from(sites);
        }
        has_changed
    }

    pub(crate) fn len(&self) -> usize {
        self.all_stored().count()
    }

    /// Adds an order from a peer. Returns whether the order is new, and an error if this gateway
    /// follows the order but cannot apply it.
    pub(crate) fn add_order_from_peer(
        &mut self,
        mut entry: OrderEntry,
        policy: &Policy,
        unix: Duration,
    ) -> (bool, Result<(), OrderRefusal>) {
        strip_legacy_renewal_count(&mut entry.order);
        entry.compared = Some(start_of_day(unix));
        entry.notes = OrderNotes::default();
        entry.renewed = entry.credible_renewal(unix);
        let is_followed = self.follow_rules(policy).follows(&entry);
        let (is_new, result) = self.store_unless_refused_or_known(
            &StoredOrder::new(entry, SharingState::Shared, is_followed),
            unix,
        );
        // An order that is not followed would have no effect here, so refusing it is not a fault.
        (is_new, if is_followed { result } else { Ok(()) })
    }

    /// Stores an order unless it is refused or adds nothing. Returns the same values as
    /// [`Self::add_order_from_peer`].
    fn store_unless_refused_or_known(
        &mut self,
        new: &StoredOrder,
        unix: Duration,
    ) -> (bool, Result<(), OrderRefusal>) {
        let entry = &new.entry;
        if entry.order.ends.is_none() && entry.order.made > unix.saturating_add(AHEAD_MAX) {
            // An order of release 0.2.0 ends all orders with an earlier date. One that is dated far
            // ahead would also end those that are given until then.
            return (false, Err(OrderRefusal::Ahead));
        }
        if matches!(entry.order.stop, Stop::Forwarding { .. }) {
            // Each region decides alone whether it forwards, so only our own orders count.
            let is_ours = entry.region == self.ours && entry.suppliers.is_empty();
            return (is_ours && self.forwarding.take(entry.order.clone()), Ok(()));
        }
        let orders = self.by_target.get(&entry.order.stop);
        // An expired halt is reported but still stored, because it applies if our clock turns out
        // to be wrong.
        let is_expired = entry.order.is_stop
            && entry.order.until.max(must_be_kept_until(entry)) <= unix
            && !orders.is_some_and(|orders| orders.is_withdrawn_by_own_region(entry));
        let result = if is_expired { Err(OrderRefusal::Expired) } else { Ok(()) };
        if orders.is_some_and(|orders| orders.already_covers(new)) {
            return (false, result);
        }
        if entry.suppliers.len() > SUPPLIERS_MAX {
            return (false, Err(OrderRefusal::TooManySuppliers));
        }
        match self.evict_until_fits(new) {
            Ok(true) => {
                self.add(new);
                (true, result)
            }
            refused => (false, refused.map(drop)),
        }
    }

    /// Adds an order from this gateway's own driver, for example from its file. The date is not
    /// checked, because the clock of a machine that has just booted may be far behind.
    pub(crate) fn restore_persisted_order(&mut self, mut entry: OrderEntry, policy: &Policy) {
        strip_legacy_renewal_count(&mut entry.order);
        entry.compared.get_or_insert(start_of_day(self.unix));
        if !matches!(entry.order.stop, Stop::Forwarding { .. }) {
            let is_followed = self.follow_rules(policy).follows(&entry);
            self.add(&StoredOrder::new(entry, SharingState::Shared, is_followed));
        }
    }

    /// Returns our region's orders that peers get. Leaves out those with a supplier, because that
    /// region may have invented them.
    pub(crate) fn own_shared_orders(&self) -> impl Iterator<Item = &OrderEntry> {
        let shared = self
            .all_stored()
            .filter(|stored| stored.state == SharingState::Shared)
            .map(|stored| &stored.entry);
        shared.filter(|entry| entry.region == self.ours && entry.suppliers.is_empty())
    }

    /// Replaces the signature of one of the orders that [`Self::own_shared_orders`] returns.
    pub(crate) fn store_renewed_signature(&mut self, signed: &OrderEntry) {
        if let Some(orders) = self.by_target.get_mut(&signed.order.stop) {
            orders.store_renewed_signature(signed, self.unix);
        }
    }

    /// Returns the checksum that the orders with this key had before their signatures were renewed.
    /// A peer that offers this checksum has nothing new.
    pub(crate) fn checksum_before_renewal(&self, key: &OrderKey) -> Option<u64> {
        let stored = self.by_target.get(&key.stop)?.iter();
        let shared = stored.filter(|stored| {
            stored.state == SharingState::Shared && stored.entry.region == key.region
        });
        shared.map(|stored| stored.former_checksum).reduce(u64::wrapping_add)
    }

    /// Creates the order for an operator's command, and applies it. Returns it if the driver has to
    /// sign it.
    pub(crate) fn create_order_from_command(
        &mut self,
        given: OrderGiven,
        policy: &Policy,
        unix: Duration,
    ) -> Option<OrderEntry> {
        // The link protocol carries dates in microseconds. The date is the order's id, so it must
        // arrive unchanged.
        let unix = unix - Duration::from_nanos(u64::from(unix.subsec_nanos() % 1000));
        if matches!(given.stop, Stop::Forwarding { .. }) {
            self.forwarding.give(given, unix);
            return None;
        }
        let none = OrdersOfTarget::default();
        let orders = self.by_target.get(&given.stop).unwrap_or(&none);
        let stays = |StoredOrder { entry, is_active, .. }: &StoredOrder| {
            *is_active
                && entry.region == self.ours
                && entry.suppliers.is_empty()
                && draft::must_keep_longer_halt(&given, &entry.order, unix)
        };
        // The operator asked not to shorten a halt, and one of ours already lasts at least as long.
        if orders.iter().any(stays) {
            return None;
        }
        let order = orders.draft_order(given, self.follow_rules(policy), unix);
        let compared = Some(start_of_day(unix));
        let entry = OrderEntry { compared, ..OrderEntry::unsigned(self.ours.clone(), order) };
        let stored = StoredOrder::new(entry, SharingState::Unsigned, true);
        // Our operator's order is stored even if the quota is full. `is_at_own_order_limit` already
        // limits the number of our orders in force.
        self.evict_until_fits(&stored).unwrap_or_default();
        self.add(&stored);
        Some(stored.entry)
    }

    /// Removes all orders that these regions have given or supplied. Returns true if there were any.
    pub(crate) fn forget_orders_from(&mut self, regions: &BTreeSet<RegionId>) -> bool {
        let before = self.len();
        self.retain(|stored| !stored.entry.sources().any(|region| regions.contains(region)));
        self.len() < before
    }

    /// Removes the orders that had expired at the last [`Self::recompute_active_orders`]. Call it
    /// only if the clock is trusted, because a clock that is ahead would remove valid orders for
    /// good.
    pub(crate) fn forget_expired(&mut self) {
        self.retain(|stored| stored.state != SharingState::Expired);
    }

    /// Records that this gateway was in step with another region at the last
    /// [`Self::recompute_active_orders`], and so has missed no lift until then.
    pub(crate) fn note_no_lift_missed(&mut self) {
        let day = start_of_day(self.unix);
        self.by_target.values_mut().for_each(|orders| orders.note_no_lift_missed(day));
    }

    /// Recomputes which orders are in force. Returns the keys whose orders have changed, and must
    /// be offered to peers.
    pub(crate) fn recompute_active_orders(
        &mut self,
        policy: &Policy,
        unix: Duration,
    ) -> Vec<OrderKey> {
        self.unix = unix;
        self.forwarding.on_clock(unix);
        let rules = FollowRules { ours: &self.ours, policy, sites: &self.sites };
        self.by_target.values_mut().for_each(|orders| orders.recompute_states(rules, unix));
        self.active = self.active_orders_under(policy);
        let mut checksums = BTreeMap::new();
        for stored in self.all_stored().filter(|stored| stored.state == SharingState::Shared) {
            let sum: &mut u64 = checksums.entry(stored.entry.key()).or_default();
            *sum = sum.wrapping_add(stored.checksum);
        }
        let before = std::mem::replace(&mut self.checksums, checksums);
        let changed = self.checksums.iter().filter(|(key, sum)| before.get(key) != Some(sum));
        changed.map(|(key, _)| key.clone()).collect()
    }

    /// Returns the orders that were in force at the last [`Self::recompute_active_orders`].
    pub(crate) const fn active_orders(&self) -> &ActiveOrders {
        &self.active
    }

    /// Returns the known orders that would be in force under this policy.
    pub(crate) fn active_orders_under(&self, policy: &Policy) -> ActiveOrders {
        let rules = self.follow_rules(policy);
        let active_entries =
            self.by_target.values().flat_map(|orders| self.active_orders_of_target(orders, rules));
        let mut active_entries: Vec<_> = active_entries.collect();
        // If several orders have one target, a rejection names the one that was added last. Ours go
        // last, because our operators can always lift those.
        active_entries.sort_by_key(|entry| entry.region == self.ours);
        let mut force = ActiveOrders::default();
        active_entries.iter().for_each(|entry| force.add(&entry.region, &entry.order, &self.ours));
        self.forwarding.in_force().for_each(|order| force.add(&self.ours, order, &self.ours));
        force
    }

    /// Returns the regions whose halts of this target are in force here.
    pub(crate) fn regions_halting(&self, target: &Stop) -> impl Iterator<Item = &RegionId> {
        let orders = self.by_target.get(target).filter(|_| target.is_halt());
        let stored = orders.into_iter().flat_map(OrdersOfTarget::iter);
        stored.filter(|stored| stored.is_active).map(|stored| &stored.entry.region)
    }

    /// Returns true if our region has an order with this target that may be in force at any
    /// gateway.
    pub(crate) fn has_own_order_for(&self, target: &Stop) -> bool {
        self.by_target.get(target).is_some_and(|orders| {
            orders.entries().any(|entry| {
                entry.region == self.ours && orders.is_unexpired_and_not_withdrawn(entry, self.unix)
            })
        })
    }

    /// Returns true if our region already has [`ORDERS_MAX`] orders in force with other targets.
    pub(crate) fn is_at_own_order_limit(&self, target: &Stop) -> bool {
        let ours =
            self.all_stored().filter(|stored| stored.is_active && stored.entry.region == self.ours);
        let orders = ours.map(|stored| &stored.entry.order).chain(self.forwarding.iter());
        let others: BTreeSet<_> =
            orders.map(|order| &order.stop).filter(|other| *other != target).collect();
        others.len() >= ORDERS_MAX
    }

    /// Returns the next time at which an order expires or may be forgotten, by the wall clock.
    /// Returns `None` if there are no orders.
    pub(crate) fn next_expiry(&self) -> Option<Duration> {
        let times = self
            .all_stored()
            .flat_map(|stored| [stored.entry.order.until, must_be_kept_until(&stored.entry)]);
        times.map(|time| if time > self.unix { time } else { Duration::MAX }).min()
    }

    /// Returns the keys of the orders that peers get.
    pub(crate) fn shared_keys(&self) -> impl Iterator<Item = &OrderKey> {
        self.checksums.keys()
    }

    /// Returns the orders with this key that peers get, each with its checksum.
    pub(crate) fn shared_orders_with_checksums(
        &self,
        key: &OrderKey,
    ) -> impl Iterator<Item = (&OrderEntry, u64)> + use<'_> {
        let stored = self.by_target.get(&key.stop).into_iter().flat_map(OrdersOfTarget::iter);
        let is_shared = |stored: &&StoredOrder| {
            stored.state == SharingState::Shared && stored.entry.region == key.region
        };
        let mut shared: Vec<_> = stored.filter(is_shared).collect();
        shared.sort_by_key(|stored| stored.entry.suppliers.len());
        shared.into_iter().take(ORDER_ENTRIES_MAX).map(|stored| (&stored.entry, stored.checksum))
    }

    /// Returns the orders to keep for the next start.
    pub(crate) fn orders_to_persist(&self) -> Vec<OrderEntry> {
        self.all_stored().map(|stored| stored.entry.clone()).collect()
    }

    fn all_stored(&self) -> impl Iterator<Item = &StoredOrder> {
        self.by_target.values().flat_map(OrdersOfTarget::iter)
    }

    fn follow_rules<'a>(&'a self, policy: &'a Policy) -> FollowRules<'a> {
        FollowRules { ours: &self.ours, policy, sites: &self.sites }
    }

    /// Returns those orders with one target that are in force, the newest last.
    fn active_orders_of_target<'a>(
        &self,
        orders: &'a OrdersOfTarget,
        rules: FollowRules<'_>,
    ) -> Vec<&'a OrderEntry> {
        orders.entries().filter(|entry| orders.is_active(entry, rules, self.unix)).collect()
    }

    fn add(&mut self, new: &StoredOrder) {
        self.by_target.entry(new.entry.order.stop.clone()).or_default().add_and_drop_redundant(new);
    }

    fn retain(&mut self, keep: impl Fn(&StoredOrder) -> bool) {
        self.by_target.values_mut().for_each(|orders| orders.retain(&keep));
        self.by_target.retain(|_, orders| orders.iter().next().is_some());
    }

    /// Evicts orders from the quota of a new order until the new one fits. Returns false if the new
    /// order is less important than all that could be evicted, and should be ignored.
    fn evict_until_fits(&mut self, new: &StoredOrder) -> Result<bool, OrderRefusal> {
        let (quota, stop) = (new.storage_quota_key(), &new.entry.order.stop);
        let is_in_quota = |stored: &StoredOrder| stored.storage_quota_key() == quota;
        let need = self
            .by_target
            .get(stop)
            .unwrap_or(&OrdersOfTarget::default())
            .eviction_rank(new, self.unix);
        loop {
            let alike = self.all_stored().filter(|stored| stored.is_followed == new.is_followed);
            let all: usize = alike.map(|stored| counted_bytes(&stored.entry)).sum();
            let owned = self.all_stored().filter(|stored| is_in_quota(stored));
            let owned: usize = owned.map(|stored| counted_bytes(&stored.entry)).sum();
            // If the quota already has an order with this target, the new one usually replaces it.
            // It may also be its lift, which must get in even when the quota is full.
            let is_known =
                self.by_target.get(stop).is_some_and(|orders| orders.iter().any(is_in_quota));
            let has_room = owned + counted_bytes(&new.entry) <= QUOTA_BYTES_MAX
                && (all + counted_bytes(&new.entry) <= STORE_BYTES_MAX
                    || *quota.region == self.ours);
            if has_room || (is_known && owned <= 2 * QUOTA_BYTES_MAX) {
                return Ok(true);
            }
            // The quota's orders with one target are evicted together. Otherwise, a lift could be
            // evicted before its halt, which would then apply again.
            let needless = self.by_target.iter().filter_map(|(stop, orders)| {
                let owned = orders.iter().filter(|stored| is_in_quota(stored));
                let need = owned.map(|stored| orders.eviction_rank(stored, self.unix)).max();
                need.filter(|(is_active, ..)| !is_active).map(|need| (need, stop))
            });
            let least = needless.min().ok_or(OrderRefusal::Full)?;
            // Without this check, two full gateways would each evict an order to store the one that
            // the other has kept, and would repeat that for ever.
            if (need, stop) < least {
                return Ok(false);
            }
            let least = least.1.clone();
            self.retain(|stored| stored.entry.order.stop != least || !is_in_quota(stored));
        }
    }
}

/// Returns the size with which an order counts towards the limits, in bytes.
pub(crate) fn counted_bytes(entry: &OrderEntry) -> usize {
    let names = entry.order.ends.as_ref().map_or(0, |ends| ends.orders.len());
    (entry.sealed.len() + names * size_of::<crate::OrderId>()).max(WEIGHT_MIN)
}

/// Restores the original date of an order of release 0.2.0 that never expires. That release dates
/// such an order to a whole second, and counts its renewals in the microseconds.
fn strip_legacy_renewal_count(order: &mut Order) {
    if order.ends.is_none() && order.is_forever() {
        order.made = Duration::from_secs(order.made.as_secs());
    }
}

/// Rounds a time down to the start of its day, in UTC.
fn start_of_day(unix: Duration) -> Duration {
    Duration::from_secs(unix.as_secs() - unix.as_secs() % DAY_SECONDS)
}

#[cfg(test)]
mod tests;
