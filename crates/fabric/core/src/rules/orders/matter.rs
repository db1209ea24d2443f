//! The orders of all regions that have the same target, and the rules for which of them end which.
//!
//! The result of adding orders does not depend on their sequence. An order is only removed when
//! another one has all its effects, when it can no longer have any effect, or when a quota is full.
//!
//! For example, `eu` halts `web` (order 1), lifts the halt (order 2, which names 1), and halts it
//! again (order 3). Order 3 names 2, and also repeats the name of 1. It therefore *supersedes*
//! both, and gateways keep only order 3. If it named only 2, a gateway that returned with order 1
//! in its file would bring that halt back.

use std::{cmp::Reverse, time::Duration};

use super::following::FollowRules;
use crate::model::{
    hash::fnv1a,
    id::RegionId,
    order::{
        LIFT_KEPT, Lift, ORDER_LASTS_MAX, ORDERS_NAMED_MAX, Order, OrderEntry, OrderId,
        ReplacedHalt,
    },
};

/// Limit on the orders with one target and one [`StorageQuotaKey`]. Beyond it, the oldest is
/// removed.
const PER_QUOTA_MAX: usize = 16;
/// Limit on the replaced halts that an order remembers for display. There is more than one only if
/// several gateways of a region accepted a halt at the same time.
const REPLACED_MAX: usize = 4;

/// The orders with one target, the oldest first. Limit: [`PER_QUOTA_MAX`] for each quota.
#[derive(Clone, Debug, Default)]
pub(super) struct OrdersOfTarget(Vec<StoredOrder>);

/// An order in the store, with the state that [`OrdersOfTarget::recompute_states`] last computed
/// for it.
#[derive(Clone, Debug)]
pub(super) struct StoredOrder {
    pub(super) entry: OrderEntry,
    /// A hash of everything that determines the order's effect, and of the date of its signature.
    pub(super) checksum: u64,
    /// The checksum before its signature was last replaced.
    pub(super) former_checksum: u64,
    pub(super) state: SharingState,
    /// True if the order stops its target at this gateway.
    pub(super) is_active: bool,
    /// True if this gateway follows the order's region and all its suppliers.
    pub(super) is_followed: bool,
    /// False until [`OrdersOfTarget::recompute_states`] has seen the order. Until then, `state`,
    /// `is_active` and `is_followed` are estimates.
    pub(super) is_reviewed: bool,
}

/// The key of a group of orders that share a storage limit.
///
/// The orders that a region has given and those that it has only supplied have separate quotas, so
/// that a flood of the latter cannot evict the former. For the same reason, followed orders are
/// separate from those that this gateway does not follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct StorageQuotaKey<'a> {
    /// The last supplier of the orders or, if they have none, the region that gave them.
    pub(super) region: &'a RegionId,
    is_supplied: bool,
    is_followed: bool,
}

impl StoredOrder {
    pub(super) fn new(entry: OrderEntry, state: SharingState, is_followed: bool) -> Self {
        let checksum = checksum(&entry);
        let is_active = is_followed && entry.order.is_stop;
        Self {
            entry,
            checksum,
            former_checksum: checksum,
            state,
            is_active,
            is_followed,
            is_reviewed: false,
        }
    }

    /// Returns true if an entry is the same order from the same suppliers. Its signature and local
    /// notes may differ.
    fn is_same_order(&self, other: &OrderEntry) -> bool {
        let OrderEntry { region, order, suppliers, .. } = &self.entry;
        *region == other.region && *order == other.order && *suppliers == other.suppliers
    }

    fn replace_signature(&mut self, copy: &OrderEntry) {
        self.entry.signer.clone_from(&copy.signer);
        self.entry.sealed = copy.sealed.clone();
        let is_later = std::mem::replace(&mut self.entry.renewed, copy.renewed) < copy.renewed;
        let before = std::mem::replace(&mut self.checksum, checksum(&self.entry));
        // Only an older signature is known to add nothing. If a later one was replaced because it
        // could not be verified, it is worth fetching again when trust changes.
        self.former_checksum = if is_later { before } else { self.checksum };
    }

    pub(super) fn storage_quota_key(&self) -> StorageQuotaKey<'_> {
        let supplier = self.entry.suppliers.last();
        StorageQuotaKey {
            region: supplier.unwrap_or(&self.entry.region),
            is_supplied: supplier.is_some(),
            is_followed: self.is_followed,
        }
    }
}

/// The state of a stored order, which decides whether peers get it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SharingState {
    /// Our operator has just given the order. Peers get it once the driver has signed it.
    Unsigned,
    /// Peers get the order.
    Shared,
    /// The order is a halt without an expiry, and this gateway was cut off for longer than
    /// [`LIFT_KEPT`]. The others may have lifted the halt and forgotten the lift, so peers do not
    /// get it.
    Outdated,
    /// The order no longer has any effect, unless the clock turns out to be wrong.
    Expired,
}

impl OrdersOfTarget {
    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = &StoredOrder> + Clone {
        self.0.iter()
    }

    pub(super) fn entries(&self) -> impl DoubleEndedIterator<Item = &OrderEntry> + Clone {
        self.0.iter().map(|stored| &stored.entry)
    }

    pub(super) fn retain(&mut self, keep: impl FnMut(&StoredOrder) -> bool) {
        self.0.retain(keep);
    }

    /// Returns true if adding this order would change nothing.
    pub(super) fn already_covers(&self, new: &StoredOrder) -> bool {
        let is_known = |stored: &&StoredOrder| makes_redundant(&stored.entry, &new.entry);
        // A peer that still shares an outdated halt shows that it has not been lifted. Its copy is
        // therefore news, and makes ours shared again.
        let is_renewed = |stored: &StoredOrder| {
            new.is_followed
                && stored.entry.order == new.entry.order
                && stored.state != SharingState::Shared
        };
        self.0
            .iter()
            .find(is_known)
            .is_some_and(|stored| stored.state == SharingState::Expired || !is_renewed(stored))
    }

    /// Adds an order, and removes those that it supersedes.
    pub(super) fn add_and_drop_redundant(&mut self, new: &StoredOrder) {
        if let Some(known) = self.0.iter_mut().find(|stored| stored.is_same_order(&new.entry)) {
            known.entry.notes.is_given_here |= new.entry.notes.is_given_here;
            if !makes_redundant(&known.entry, &new.entry) {
                known.replace_signature(&new.entry);
            }
        }
        if let Some(known) =
            self.0.iter_mut().find(|stored| makes_redundant(&stored.entry, &new.entry))
        {
            if known.entry.order == new.entry.order {
                known.entry.compared = known.entry.compared.max(new.entry.compared);
                known.state = new.state;
            }
            return;
        }
        let mut added = new.clone();
        // An order from our own file already lists the halts that it replaced, which are gone by
        // now.
        if added.entry.notes.replaced.is_empty() {
            added.entry.notes.replaced = self.halts_replaced_by(&new.entry);
        }
        self.0.retain(|stored| !makes_redundant(&new.entry, &stored.entry));
        self.0.push(added);
        self.0.sort_by(|a, b| (a.entry.order.made, &a.entry).cmp(&(b.entry.order.made, &b.entry)));
        let is_in_quota =
            |stored: &StoredOrder| stored.storage_quota_key() == new.storage_quota_key();
        if self.0.iter().filter(|stored| is_in_quota(stored)).count() > PER_QUOTA_MAX
            && let Some(oldest) = self
                .0
                .iter()
                .position(|stored| is_in_quota(stored) && stored.state != SharingState::Unsigned)
        {
            self.0.remove(oldest);
        }
    }

    /// Returns the halts that a new order withdraws, so that operators can still see them.
    fn halts_replaced_by(&self, new: &OrderEntry) -> Vec<ReplacedHalt> {
        let ended = self.entries().filter(|old| {
            ends_everywhere(new, old) && self.is_unexpired_and_not_withdrawn(old, new.order.made)
        });
        let replaced = ended.map(|old| ReplacedHalt {
            order: Order { ends: None, ..old.order.clone() },
            lifted_by: old.notes.lifted_by.clone(),
        });
        replaced.take(REPLACED_MAX).collect()
    }

    /// Returns the lift from another region that ends a halt at this gateway.
    fn foreign_lift_of(&self, halt: &OrderEntry, rules: FollowRules<'_>) -> Option<Box<Lift>> {
        if !halt.order.is_stop {
            return None;
        }
        let mut lifts = self
            .entries()
            .filter(|lift| ends_where_permitted(lift, halt) && rules.may_lift(lift, halt));
        // Later orders of the lifting region also name this halt, but other operators may have
        // given them. So keep the lift that was noted first.
        if let Some(noted) = &halt.notes.lifted_by
            && lifts.clone().any(|lift| lift.region == noted.id.region)
        {
            return Some(noted.clone());
        }
        let lift = lifts.next()?;
        let by = if lift.order.is_stop { String::new() } else { lift.order.by.clone() };
        Some(Box::new(Lift { id: lift.id(), by }))
    }

    /// Stores a renewed signature from our driver. Ignores it if, while the driver was signing, the
    /// order was replaced or a sibling signed it with a later date.
    pub(super) fn store_renewed_signature(&mut self, signed: &OrderEntry, unix: Duration) {
        if let Some(known) = self.0.iter_mut().find(|stored| stored.is_same_order(signed))
            && known.entry.credible_renewal(unix) <= signed.renewed
        {
            known.replace_signature(signed);
        }
    }

    /// Recomputes the state of each order for this time and these rules.
    pub(super) fn recompute_states(&mut self, rules: FollowRules<'_>, unix: Duration) {
        let results = self.0.iter().map(|StoredOrder { entry, state, .. }| {
            let is_old = entry.compared.is_some_and(|day| day.saturating_add(LIFT_KEPT) < unix);
            let state = if *state == SharingState::Unsigned {
                SharingState::Unsigned
            } else if self.is_expired(entry, unix) {
                SharingState::Expired
            } else if is_old && entry.order.is_stop && entry.order.is_forever() {
                SharingState::Outdated
            } else {
                SharingState::Shared
            };
            (state, self.is_active(entry, rules, unix), self.foreign_lift_of(entry, rules))
        });
        let results: Vec<_> = results.collect();
        for (stored, result) in self.0.iter_mut().zip(results) {
            (stored.state, stored.is_active, stored.entry.notes.lifted_by) = result;
            (stored.is_followed, stored.is_reviewed) = (rules.follows(&stored.entry), true);
        }
    }

    /// Records that this gateway has missed no lift until this day.
    pub(super) fn note_no_lift_missed(&mut self, day: Duration) {
        for stored in self.0.iter_mut().filter(|stored| stored.state == SharingState::Shared) {
            stored.entry.compared = stored.entry.compared.max(Some(day));
        }
    }

    /// Returns true if an order stops its target at a gateway with these rules.
    pub(super) fn is_active(
        &self,
        halt: &OrderEntry,
        rules: FollowRules<'_>,
        unix: Duration,
    ) -> bool {
        self.is_unexpired_and_not_withdrawn(halt, unix)
            && rules.follows(halt)
            && !self
                .entries()
                .any(|lift| ends_where_permitted(lift, halt) && rules.may_lift(lift, halt))
    }

    /// Returns true if an order is a stop that has neither expired nor been withdrawn. It then
    /// applies wherever it is followed, unless another region's lift counts there.
    pub(super) fn is_unexpired_and_not_withdrawn(&self, halt: &OrderEntry, unix: Duration) -> bool {
        halt.order.is_stop && halt.order.until > unix && !self.is_withdrawn_by_own_region(halt)
    }

    /// Returns a key by which orders are evicted, the lowest first. Orders in force here rank
    /// highest, then those that may matter at another gateway, then newer ones.
    pub(super) fn eviction_rank(
        &self,
        stored: &StoredOrder,
        unix: Duration,
    ) -> (bool, bool, Duration) {
        let lifts_other = ids_ended_by(&stored.entry).any(|id| id.region != stored.entry.region);
        let may_apply = self.is_unexpired_and_not_withdrawn(&stored.entry, unix);
        let is_needed = stored.state != SharingState::Expired && (lifts_other || may_apply);
        (stored.is_active && may_apply, is_needed, stored.entry.order.made)
    }

    /// Returns true if a later order of its own region has ended an order.
    pub(super) fn is_withdrawn_by_own_region(&self, entry: &OrderEntry) -> bool {
        self.entries().any(|later| ends_everywhere(later, entry))
    }

    /// Returns true if an order can no longer have any effect.
    ///
    /// A lift does not expire before a halt that it ends, because the halt would then apply again.
    /// Either the lift stays for as long as the halt lasts, or both expire together.
    fn is_expired(&self, entry: &OrderEntry, unix: Duration) -> bool {
        let is_over = |entry: &OrderEntry| entry.order.until.max(must_be_kept_until(entry)) <= unix;
        // A withdrawn order expires together with the order that has withdrawn it.
        let is_void = |entry: &OrderEntry| {
            must_be_kept_until(entry) <= unix
                && self.entries().any(|later| is_over(later) && ends_everywhere(later, entry))
        };
        // A halt that only this order keeps from applying.
        let is_held_back = |halt: &OrderEntry| {
            halt.order.is_stop
                && halt.order.until > unix
                && ends_where_permitted(entry, halt)
                && !is_void(halt)
        };
        is_void(entry) || (is_over(entry) && !self.entries().any(is_held_back))
    }
}

/// Returns the time until which gateways must keep an order, in order to remember what it has
/// ended.
pub(super) fn must_be_kept_until(entry: &OrderEntry) -> Duration {
    let Order { is_stop, made, until, ends, .. } = &entry.order;
    match (ends, is_stop) {
        (Some(ends), true) => ends.kept,
        (Some(ends), false) => ends.kept.max(*until),
        // A halt of release 0.2.0 does not show whether it has replaced a longer one, so assume
        // that it has replaced the longest possible.
        (None, true) => made.saturating_add(ORDER_LASTS_MAX),
        (None, false) => *until,
    }
}

/// Returns the ids of the orders that this order ends.
pub(super) fn ids_ended_by(entry: &OrderEntry) -> impl Iterator<Item = &OrderId> {
    entry.order.ends.iter().flat_map(|ends| &ends.orders)
}

/// Returns true if `later` ends `earlier` at the gateways that accept it as doing so. The caller
/// checks whether this gateway is one of them.
fn ends_where_permitted(later: &OrderEntry, earlier: &OrderEntry) -> bool {
    if later.order.ends.is_some() {
        return later.order.names(&earlier.id());
    }
    // An order of release 0.2.0 names no others, and ends those with an earlier date. But if the
    // other order names it, that order came later, whatever the dates are.
    let is_lift = !later.order.is_stop && later.order.stop.is_halt();
    later.order.made > earlier.order.made
        && (is_lift || later.region == earlier.region)
        && !earlier.order.names(&later.id())
}

/// Returns true if both orders are from the same region, and `entry` is followed wherever `other`
/// is. An order with an additional supplier is followed at fewer gateways.
fn is_followed_wherever(entry: &OrderEntry, other: &OrderEntry) -> bool {
    entry.region == other.region
        && entry.suppliers.iter().all(|supplier| other.suppliers.contains(supplier))
}

/// Returns true if `later` ends `earlier` at every gateway.
fn ends_everywhere(later: &OrderEntry, earlier: &OrderEntry) -> bool {
    is_followed_wherever(later, earlier) && ends_where_permitted(later, earlier)
}

/// Returns true if `new` has all the effects of `old`, so that a gateway with `new` can forget
/// `old`.
fn makes_redundant(new: &OrderEntry, old: &OrderEntry) -> bool {
    if !is_followed_wherever(new, old) {
        return false;
    }
    if new.order == old.order {
        // Of two copies of one order, keep the one with the better proof of its origin. The signed
        // bytes break ties, so that all gateways keep the same copy.
        let proof = |entry: &OrderEntry| {
            (
                Reverse(entry.suppliers.len()),
                entry.signer.is_some(),
                entry.renewed,
                entry.sealed.clone(),
            )
        };
        return proof(new) >= proof(old);
    }
    let (new_order, old_order) = (&new.order, &old.order);
    match (&new_order.ends, &old_order.ends) {
        (Some(ends), Some(_)) => {
            // An order with a full list of names leaves out the oldest orders of its own region,
            // and still supersedes them.
            let is_full = ends.orders.len() >= ORDERS_NAMED_MAX;
            let is_named =
                |id: &OrderId| ends.orders.contains(id) || (is_full && id.region == new.region);
            new_order.made > old_order.made
                && ends_where_permitted(new, old)
                && ids_ended_by(old).all(is_named)
                && must_be_kept_until(new) >= must_be_kept_until(old)
        }
        (None, None) => {
            (new_order.made, new_order) > (old_order.made, old_order)
                && new_order.until >= old_order.until
                && (new_order.is_stop == old_order.is_stop
                    || (old_order.is_stop && new_order.made > old_order.made))
        }
        (Some(_), None) | (None, Some(_)) => false,
    }
}

fn checksum(entry: &OrderEntry) -> u64 {
    let content = (&entry.region, &entry.order, &entry.suppliers);
    let mut bytes = serde_json::to_vec(&content).unwrap_or_default();
    // With its first signature, an order has the same checksum as in release 0.3.0.
    bytes.extend(entry.renewed.iter().flat_map(|date| date.as_micros().to_be_bytes()));
    fnv1a(&bytes)
}
