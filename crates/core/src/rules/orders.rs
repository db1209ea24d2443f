//! The orders of all regions, and which of them are in force here.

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
    following::Following,
    forwarding::Forwarding,
    matter::{Held, Matter, State, kept},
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

/// Limit on the orders in one account, in bytes.
const ACCOUNT_BYTES_MAX: usize = 8 << 20;
/// Limit on all orders that count here, and on all others, in bytes. Ours may exceed it.
const STORE_BYTES_MAX: usize = 64 << 20;
/// The least size with which an order counts towards these limits, so that they limit the number of
/// orders too.
const WEIGHT_MIN: usize = 4 << 10;
const DAY_SECONDS: u64 = 24 * 3600;

/// All known orders.
///
/// Limits: [`ACCOUNT_BYTES_MAX`] and [`STORE_BYTES_MAX`]. Beyond them, an account loses its oldest
/// orders that stop nothing here. If it has no such orders, further ones are refused.
#[derive(Debug)]
pub(crate) struct OrderStore {
    ours: RegionId,
    sites: Sites,
    matters: BTreeMap<Stop, Matter>,
    forwarding: Forwarding,
    /// The time of the last review, since 1970-01-01 UTC. The other fields below are its result.
    unix: Duration,
    force: ActiveOrders,
    /// The checksum of the shared orders with each key.
    checksums: BTreeMap<OrderKey, u64>,
}

/// The reason why an order that a peer has is not in force here, or is not stored.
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
            matters: BTreeMap::new(),
            forwarding: Forwarding::new(unix),
            unix,
            force: ActiveOrders::default(),
            checksums: BTreeMap::new(),
        }
    }

    /// Takes the sites. Returns true if they have changed.
    pub(crate) fn set_sites(&mut self, sites: &Sites) -> bool {
        let has_changed = self.sites != *sites;
        if has_changed {
            self.sites.clone_from(sites);
        }
        has_changed
    }

    pub(crate) fn len(&self) -> usize {
        self.held().count()
    }

    /// Takes an order from a peer. Returns true if it is new, and the reason if it would count here
    /// and this gateway does not apply it.
    pub(crate) fn take(
        &mut self,
        mut entry: OrderEntry,
        policy: &Policy,
        unix: Duration,
    ) -> (bool, Result<(), OrderRefusal>) {
        without_renewals(&mut entry.order);
        entry.compared = Some(day_of(unix));
        entry.notes = OrderNotes::default();
        entry.renewed = entry.credible_renewal(unix);
        let is_followed = self.settings(policy).follows(&entry);
        let (is_new, result) = self.admit(&Held::new(entry, State::Shared, is_followed), unix);
        (is_new, if is_followed { result } else { Ok(()) })
    }

    fn admit(&mut self, new: &Held, unix: Duration) -> (bool, Result<(), OrderRefusal>) {
        let entry = &new.entry;
        if entry.order.ends.is_none() && entry.order.made > unix.saturating_add(AHEAD_MAX) {
            // Such an order would end all those that release 0.2.0 gives until its date.
            return (false, Err(OrderRefusal::Ahead));
        }
        if matches!(entry.order.stop, Stop::Forwarding { .. }) {
            let is_ours = entry.region == self.ours && entry.suppliers.is_empty();
            return (is_ours && self.forwarding.take(entry.order.clone()), Ok(()));
        }
        let matter = self.matters.get(&entry.order.stop);
        // It is stored all the same, because it holds if our clock turns out to be wrong.
        let is_expired = entry.order.is_stop
            && entry.order.until.max(kept(entry)) <= unix
            && !matter.is_some_and(|matter| matter.is_withdrawn(entry));
        let result = if is_expired { Err(OrderRefusal::Expired) } else { Ok(()) };
        if matter.is_some_and(|matter| matter.covers(new)) {
            return (false, result);
        }
        if entry.suppliers.len() > SUPPLIERS_MAX {
            return (false, Err(OrderRefusal::TooManySuppliers));
        }
        match self.make_room(new) {
            Ok(true) => {
                self.add(new);
                (true, result)
            }
            refused => (false, refused.map(drop)),
        }
    }

    /// Takes an order from this gateway's own driver. Its date is not checked, because the clock of
    /// a machine that has just booted may be far behind.
    pub(crate) fn restore(&mut self, mut entry: OrderEntry, policy: &Policy) {
        without_renewals(&mut entry.order);
        entry.compared.get_or_insert(day_of(self.unix));
        if !matches!(entry.order.stop, Stop::Forwarding { .. }) {
            let is_followed = self.settings(policy).follows(&entry);
            self.add(&Held::new(entry, State::Shared, is_followed));
        }
    }

    /// Returns the orders of our region that peers get, except those that only another region's word
    /// supports.
    pub(crate) fn own(&self) -> impl Iterator<Item = &OrderEntry> {
        let shared = self.held().filter(|held| held.state == State::Shared).map(|held| &held.entry);
        shared.filter(|entry| entry.region == self.ours && entry.suppliers.is_empty())
    }

    /// Replaces the signature of one of these orders.
    pub(crate) fn renew(&mut self, signed: &OrderEntry) {
        if let Some(matter) = self.matters.get_mut(&signed.order.stop) {
            matter.renew(signed, self.unix);
        }
    }

    /// Returns the checksum that the shared orders with a key had with their previous signatures.
    pub(crate) fn former_checksum(&self, key: &OrderKey) -> Option<u64> {
        let held = self.matters.get(&key.stop)?.iter();
        let shared =
            held.filter(|held| held.state == State::Shared && held.entry.region == key.region);
        shared.map(|held| held.former_checksum).reduce(u64::wrapping_add)
    }

    /// Takes an order that an operator gives now. Returns it if it has to be signed.
    pub(crate) fn give(
        &mut self,
        given: OrderGiven,
        policy: &Policy,
        unix: Duration,
    ) -> Option<OrderEntry> {
        // Links carry microseconds, and all gateways must have the same date.
        let unix = unix - Duration::from_nanos(u64::from(unix.subsec_nanos() % 1000));
        if matches!(given.stop, Stop::Forwarding { .. }) {
            self.forwarding.give(given, unix);
            return None;
        }
        let none = Matter::default();
        let matter = self.matters.get(&given.stop).unwrap_or(&none);
        let stays = |Held { entry, is_active, .. }: &Held| {
            *is_active
                && entry.region == self.ours
                && entry.suppliers.is_empty()
                && draft::spares(&given, &entry.order, unix)
        };
        if matter.iter().any(stays) {
            return None;
        }
        let order = matter.draft(given, self.settings(policy), unix);
        let compared = Some(day_of(unix));
        let entry = OrderEntry { compared, ..OrderEntry::unsigned(self.ours.clone(), order) };
        let held = Held::new(entry, State::Unsigned, true);
        // It is added even without room, because `is_full` limits our orders in force.
        self.make_room(&held).unwrap_or_default();
        self.add(&held);
        Some(held.entry)
    }

    /// Removes all orders that these regions have given or supplied. Returns true if there were any.
    pub(crate) fn forget(&mut self, regions: &BTreeSet<RegionId>) -> bool {
        let before = self.len();
        self.retain(|held| !held.entry.sources().any(|region| regions.contains(region)));
        self.len() < before
    }

    /// Removes the orders that had expired at the last review. The clock must be trusted for that.
    pub(crate) fn forget_expired(&mut self) {
        self.retain(|held| held.state != State::Expired);
    }

    /// Notes that this gateway would have learnt of any lift until the last review.
    pub(crate) fn note_compared(&mut self) {
        let day = day_of(self.unix);
        self.matters.values_mut().for_each(|matter| matter.note_compared(day));
    }

    /// Updates the orders in force. Returns the keys whose shared orders have changed.
    pub(crate) fn review(&mut self, policy: &Policy, unix: Duration) -> Vec<OrderKey> {
        self.unix = unix;
        self.forwarding.on_clock(unix);
        let following = Following { ours: &self.ours, policy, sites: &self.sites };
        self.matters.values_mut().for_each(|matter| matter.review(following, unix));
        self.force = self.following(policy);
        let mut checksums = BTreeMap::new();
        for held in self.held().filter(|held| held.state == State::Shared) {
            let sum: &mut u64 = checksums.entry(held.entry.key()).or_default();
            *sum = sum.wrapping_add(held.checksum);
        }
        let before = std::mem::replace(&mut self.checksums, checksums);
        let changed = self.checksums.iter().filter(|(key, sum)| before.get(key) != Some(sum));
        changed.map(|(key, _)| key.clone()).collect()
    }

    /// Returns the orders that were in force at the last review.
    pub(crate) const fn in_force(&self) -> &ActiveOrders {
        &self.force
    }

    /// Returns the known orders that would be in force under this policy.
    pub(crate) fn following(&self, policy: &Policy) -> ActiveOrders {
        let following = self.settings(policy);
        let holders = self.matters.values().flat_map(|matter| self.holders(matter, following));
        let mut holders: Vec<_> = holders.collect();
        // A rejection names the last order about its matter, and our operators can lift ours.
        holders.sort_by_key(|entry| entry.region == self.ours);
        let mut force = ActiveOrders::default();
        holders.iter().for_each(|entry| force.add(&entry.region, &entry.order, &self.ours));
        self.forwarding.in_force().for_each(|order| force.add(&self.ours, order, &self.ours));
        force
    }

    /// Returns the regions whose halts of this matter are in force here.
    pub(crate) fn halting(&self, stop: &Stop) -> impl Iterator<Item = &RegionId> {
        let matter = self.matters.get(stop).filter(|_| stop.is_halt());
        let held = matter.into_iter().flat_map(Matter::iter);
        held.filter(|held| held.is_active).map(|held| &held.entry.region)
    }

    /// Returns true if our region has an order about this matter that may be in force anywhere.
    pub(crate) fn has_own(&self, stop: &Stop) -> bool {
        self.matters.get(stop).is_some_and(|matter| {
            matter
                .entries()
                .any(|entry| entry.region == self.ours && matter.could_hold(entry, self.unix))
        })
    }

    /// Returns true if our region has no room for an order about this matter.
    pub(crate) fn is_full(&self, stop: &Stop) -> bool {
        let ours = self.held().filter(|held| held.is_active && held.entry.region == self.ours);
        let orders = ours.map(|held| &held.entry.order).chain(self.forwarding.iter());
        let others: BTreeSet<_> =
            orders.map(|order| &order.stop).filter(|it| *it != stop).collect();
        others.len() >= ORDERS_MAX
    }

    /// Returns the time when the next order expires, by the wall clock; `None` without any orders.
    pub(crate) fn next_change(&self) -> Option<Duration> {
        let times = self.held().flat_map(|held| [held.entry.order.until, kept(&held.entry)]);
        times.map(|time| if time > self.unix { time } else { Duration::MAX }).min()
    }

    /// Returns the keys of the orders that peers get.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &OrderKey> {
        self.checksums.keys()
    }

    /// Returns the orders with this key that peers get, each with its checksum.
    pub(crate) fn shared(
        &self,
        key: &OrderKey,
    ) -> impl Iterator<Item = (&OrderEntry, u64)> + use<'_> {
        let held = self.matters.get(&key.stop).into_iter().flat_map(Matter::iter);
        let is_shared =
            |held: &&Held| held.state == State::Shared && held.entry.region == key.region;
        let mut shared: Vec<_> = held.filter(is_shared).collect();
        shared.sort_by_key(|held| held.entry.suppliers.len());
        shared.into_iter().take(ORDER_ENTRIES_MAX).map(|held| (&held.entry, held.checksum))
    }

    /// Returns the orders to keep for the next start.
    pub(crate) fn stored(&self) -> Vec<OrderEntry> {
        self.held().map(|held| held.entry.clone()).collect()
    }

    fn held(&self) -> impl Iterator<Item = &Held> {
        self.matters.values().flat_map(Matter::iter)
    }

    fn settings<'a>(&'a self, policy: &'a Policy) -> Following<'a> {
        Following { ours: &self.ours, policy, sites: &self.sites }
    }

    /// Returns the orders about a matter that are in force, the newest last.
    fn holders<'a>(&self, matter: &'a Matter, following: Following<'_>) -> Vec<&'a OrderEntry> {
        matter.entries().filter(|entry| matter.is_active(entry, following, self.unix)).collect()
    }

    fn add(&mut self, new: &Held) {
        self.matters.entry(new.entry.order.stop.clone()).or_default().add(new);
    }

    fn retain(&mut self, keep: impl Fn(&Held) -> bool) {
        self.matters.values_mut().for_each(|matter| matter.retain(&keep));
        self.matters.retain(|_, matter| matter.iter().next().is_some());
    }

    /// Removes old orders from the account of a new one, until that fits. Returns false if the new
    /// one is needed less than all that could go.
    fn make_room(&mut self, new: &Held) -> Result<bool, OrderRefusal> {
        let (account, stop) = (new.account(), &new.entry.order.stop);
        let is_owned = |held: &Held| held.account() == account;
        let need = self.matters.get(stop).unwrap_or(&Matter::default()).need(new, self.unix);
        loop {
            let alike = self.held().filter(|held| held.is_followed == new.is_followed);
            let all: usize = alike.map(|held| weight(&held.entry)).sum();
            let owned = self.held().filter(|held| is_owned(held));
            let owned: usize = owned.map(|held| weight(&held.entry)).sum();
            // An order about a known matter usually replaces one, and a lift must always fit.
            let is_known = self.matters.get(stop).is_some_and(|it| it.iter().any(is_owned));
            let has_room = owned + weight(&new.entry) <= ACCOUNT_BYTES_MAX
                && (all + weight(&new.entry) <= STORE_BYTES_MAX || *account.region == self.ours);
            if has_room || (is_known && owned <= 2 * ACCOUNT_BYTES_MAX) {
                return Ok(true);
            }
            // All its orders about a matter go together, or a halt could outlast its lift.
            let needless = self.matters.iter().filter_map(|(stop, matter)| {
                let owned = matter.iter().filter(|held| is_owned(held));
                let need = owned.map(|held| matter.need(held, self.unix)).max();
                need.filter(|(is_active, ..)| !is_active).map(|need| (need, stop))
            });
            let least = needless.min().ok_or(OrderRefusal::Full)?;
            // Otherwise, two gateways would swap their oldest orders for ever.
            if (need, stop) < least {
                return Ok(false);
            }
            let least = least.1.clone();
            self.retain(|held| held.entry.order.stop != least || !is_owned(held));
        }
    }
}

/// Returns the size with which an order counts towards the limits, in bytes.
pub(crate) fn weight(entry: &OrderEntry) -> usize {
    let names = entry.order.ends.as_ref().map_or(0, |ends| ends.orders.len());
    (entry.sealed.len() + names * size_of::<crate::OrderId>()).max(WEIGHT_MIN)
}

/// Restores the date of an order of release 0.2.0 without an end. That release dates such an order to
/// a whole second, and counts its renewals in the microseconds.
fn without_renewals(order: &mut Order) {
    if order.ends.is_none() && order.is_forever() {
        order.made = Duration::from_secs(order.made.as_secs());
    }
}

fn day_of(unix: Duration) -> Duration {
    Duration::from_secs(unix.as_secs() - unix.as_secs() % DAY_SECONDS)
}

#[cfg(test)]
mod tests;
