//! The orders of all regions about one matter, and which of them end which.
//!
//! The set only grows, whatever the order of arrival. It loses an order only to another one that has
//! all its effects, or when the order can have no effect any more.

use std::{cmp::Reverse, time::Duration};

use super::following::Following;
use crate::model::{
    hash::fnv1a,
    id::RegionId,
    order::{
        LIFT_KEPT, Lift, ORDER_LASTS_MAX, ORDERS_NAMED_MAX, Order, OrderEntry, OrderId,
        ReplacedHalt,
    },
};

/// Limit on the orders about one matter in one [`Account`]. The oldest ones go.
const OWNED_MAX: usize = 16;
/// Limit on the replaced halts that an order remembers. There is more than one only if several
/// gateways of a region took one at the same time.
const REPLACED_MAX: usize = 4;

/// The orders about one matter, the oldest first. Limit: [`OWNED_MAX`] for each account.
#[derive(Clone, Debug, Default)]
pub(super) struct Matter(Vec<Held>);

/// An order, and the result of the last review.
#[derive(Clone, Debug)]
pub(super) struct Held {
    pub(super) entry: OrderEntry,
    /// A hash of all that decides about its effect, and of the date of its signature.
    pub(super) checksum: u64,
    /// The checksum before its signature was last replaced.
    pub(super) former_checksum: u64,
    pub(super) state: State,
    /// True if it stops something here.
    pub(super) is_active: bool,
    /// True if it counts here.
    pub(super) is_followed: bool,
    /// False until the first review. The other results are guesses until then.
    pub(super) is_reviewed: bool,
}

/// The orders that share a limit. What a region passes on cannot displace its own orders, and what
/// does not count here cannot displace what does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Account<'a> {
    /// The region that has supplied the orders last, or else their own.
    pub(super) region: &'a RegionId,
    is_supplied: bool,
    is_followed: bool,
}

impl Held {
    pub(super) fn new(entry: OrderEntry, state: State, is_followed: bool) -> Self {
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

    /// Returns true if an entry differs at most in its signature and in the notes of a gateway.
    fn is_copy(&self, other: &OrderEntry) -> bool {
        let OrderEntry { region, order, suppliers, .. } = &self.entry;
        *region == other.region && *order == other.order && *suppliers == other.suppliers
    }

    fn replace_signature(&mut self, copy: &OrderEntry) {
        self.entry.signer.clone_from(&copy.signer);
        self.entry.sealed = copy.sealed.clone();
        let is_later = std::mem::replace(&mut self.entry.renewed, copy.renewed) < copy.renewed;
        let before = std::mem::replace(&mut self.checksum, checksum(&self.entry));
        // A later signature that could not be verified is worth fetching again, as trust may change.
        self.former_checksum = if is_later { before } else { self.checksum };
    }

    pub(super) fn account(&self) -> Account<'_> {
        let supplier = self.entry.suppliers.last();
        Account {
            region: supplier.unwrap_or(&self.entry.region),
            is_supplied: supplier.is_some(),
            is_followed: self.is_followed,
        }
    }
}

/// The use that a gateway has for an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// Our operator has just given it, and peers get it once it is signed.
    Unsigned,
    /// Peers get it.
    Shared,
    /// It is a halt whose lift all other gateways may have forgotten, so peers do not get it.
    Outdated,
    /// It has no effect any more, unless the clock turns out to be wrong.
    Expired,
}

impl Matter {
    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = &Held> + Clone {
        self.0.iter()
    }

    pub(super) fn entries(&self) -> impl DoubleEndedIterator<Item = &OrderEntry> + Clone {
        self.0.iter().map(|held| &held.entry)
    }

    pub(super) fn retain(&mut self, keep: impl FnMut(&Held) -> bool) {
        self.0.retain(keep);
    }

    /// Returns true if an order would add nothing.
    pub(super) fn covers(&self, new: &Held) -> bool {
        let is_known = |held: &&Held| covers(&held.entry, &new.entry);
        // A copy from a peer proves that an outdated halt has not been lifted.
        let is_renewed = |held: &Held| {
            new.is_followed && held.entry.order == new.entry.order && held.state != State::Shared
        };
        self.0
            .iter()
            .find(is_known)
            .is_some_and(|held| held.state == State::Expired || !is_renewed(held))
    }

    /// Adds an order, and removes those that it makes needless.
    pub(super) fn add(&mut self, new: &Held) {
        if let Some(known) = self.0.iter_mut().find(|held| held.is_copy(&new.entry)) {
            known.entry.notes.is_given_here |= new.entry.notes.is_given_here;
            if !covers(&known.entry, &new.entry) {
                known.replace_signature(&new.entry);
            }
        }
        if let Some(known) = self.0.iter_mut().find(|held| covers(&held.entry, &new.entry)) {
            if known.entry.order == new.entry.order {
                known.entry.compared = known.entry.compared.max(new.entry.compared);
                known.state = new.state;
            }
            return;
        }
        let mut added = new.clone();
        // An order from our own file has its notes already.
        if added.entry.notes.replaced.is_empty() {
            added.entry.notes.replaced = self.replaced_by(&new.entry);
        }
        self.0.retain(|held| !covers(&new.entry, &held.entry));
        self.0.push(added);
        self.0.sort_by(|a, b| (a.entry.order.made, &a.entry).cmp(&(b.entry.order.made, &b.entry)));
        let is_owned = |held: &Held| held.account() == new.account();
        if self.0.iter().filter(|held| is_owned(held)).count() > OWNED_MAX
            && let Some(oldest) =
                self.0.iter().position(|held| is_owned(held) && held.state != State::Unsigned)
        {
            self.0.remove(oldest);
        }
    }

    /// Returns the halts of its own region that a new order ends.
    fn replaced_by(&self, new: &OrderEntry) -> Vec<ReplacedHalt> {
        let ended = self
            .entries()
            .filter(|old| withdraws(new, old) && self.could_hold(old, new.order.made));
        let replaced = ended.map(|old| ReplacedHalt {
            order: Order { ends: None, ..old.order.clone() },
            lifted_by: old.notes.lifted_by.clone(),
        });
        replaced.take(REPLACED_MAX).collect()
    }

    /// Returns the lift of another region that ends a halt here.
    fn lift_of(&self, halt: &OrderEntry, following: Following<'_>) -> Option<Box<Lift>> {
        if !halt.order.is_stop {
            return None;
        }
        let mut lifts =
            self.entries().filter(|lift| names(lift, halt) && following.may_lift(lift, halt));
        // Later orders of the lifting region repeat the name, but have other operators.
        if let Some(noted) = &halt.notes.lifted_by
            && lifts.clone().any(|lift| lift.region == noted.id.region)
        {
            return Some(noted.clone());
        }
        let lift = lifts.next()?;
        let by = if lift.order.is_stop { String::new() } else { lift.order.by.clone() };
        Some(Box::new(Lift { id: lift.id(), by }))
    }

    /// Takes a signature from our driver. While the driver worked, the order may have been replaced,
    /// or a sibling may have signed it.
    pub(super) fn renew(&mut self, signed: &OrderEntry, unix: Duration) {
        if let Some(known) = self.0.iter_mut().find(|held| held.is_copy(signed))
            && known.entry.credible_renewal(unix) <= signed.renewed
        {
            known.replace_signature(signed);
        }
    }

    /// Works out the state of each order at this time.
    pub(super) fn review(&mut self, following: Following<'_>, unix: Duration) {
        let results = self.0.iter().map(|Held { entry, state, .. }| {
            let is_old = entry.compared.is_some_and(|day| day.saturating_add(LIFT_KEPT) < unix);
            let state = if *state == State::Unsigned {
                State::Unsigned
            } else if self.is_expired(entry, unix) {
                State::Expired
            } else if is_old && entry.order.is_stop && entry.order.is_forever() {
                State::Outdated
            } else {
                State::Shared
            };
            (state, self.is_active(entry, following, unix), self.lift_of(entry, following))
        });
        let results: Vec<_> = results.collect();
        for (held, result) in self.0.iter_mut().zip(results) {
            (held.state, held.is_active, held.entry.notes.lifted_by) = result;
            (held.is_followed, held.is_reviewed) = (following.follows(&held.entry), true);
        }
    }

    /// Notes that this gateway would have learnt of a lift on this day.
    pub(super) fn note_compared(&mut self, day: Duration) {
        for held in self.0.iter_mut().filter(|held| held.state == State::Shared) {
            held.entry.compared = held.entry.compared.max(Some(day));
        }
    }

    /// Returns true if an order stops its matter at a gateway with these settings.
    pub(super) fn is_active(
        &self,
        halt: &OrderEntry,
        following: Following<'_>,
        unix: Duration,
    ) -> bool {
        self.could_hold(halt, unix)
            && following.follows(halt)
            && !self.entries().any(|lift| names(lift, halt) && following.may_lift(lift, halt))
    }

    /// Returns true if an order stops its matter wherever no lift of another region counts.
    pub(super) fn could_hold(&self, halt: &OrderEntry, unix: Duration) -> bool {
        halt.order.is_stop && halt.order.until > unix && !self.is_withdrawn(halt)
    }

    /// Returns how much an order is needed. At a limit, those with the least need go.
    pub(super) fn need(&self, held: &Held, unix: Duration) -> (bool, bool, Duration) {
        let lifts_other = named(&held.entry).any(|id| id.region != held.entry.region);
        let could_hold = self.could_hold(&held.entry, unix);
        let is_needed = held.state != State::Expired && (lifts_other || could_hold);
        (held.is_active && could_hold, is_needed, held.entry.order.made)
    }

    /// Returns true if a later order of its own region has ended an order.
    pub(super) fn is_withdrawn(&self, entry: &OrderEntry) -> bool {
        self.entries().any(|later| withdraws(later, entry))
    }

    /// Returns true if an order can have no effect any more. A halt and the order that has ended it
    /// expire together, or the halt would hold again.
    fn is_expired(&self, entry: &OrderEntry, unix: Duration) -> bool {
        let is_over = |entry: &OrderEntry| entry.order.until.max(kept(entry)) <= unix;
        let is_void = |entry: &OrderEntry| {
            kept(entry) <= unix && self.entries().any(|it| is_over(it) && withdraws(it, entry))
        };
        let is_held_back = |halt: &OrderEntry| {
            halt.order.is_stop && halt.order.until > unix && names(entry, halt) && !is_void(halt)
        };
        is_void(entry) || (is_over(entry) && !self.entries().any(is_held_back))
    }
}

/// Returns the time until which gateways remember which orders this one has ended.
pub(super) fn kept(entry: &OrderEntry) -> Duration {
    let Order { is_stop, made, until, ends, .. } = &entry.order;
    match (ends, is_stop) {
        (Some(ends), true) => ends.kept,
        (Some(ends), false) => ends.kept.max(*until),
        // A halt of release 0.2.0 does not show whether it has replaced a longer one.
        (None, true) => made.saturating_add(ORDER_LASTS_MAX),
        (None, false) => *until,
    }
}

pub(super) fn named(entry: &OrderEntry) -> impl Iterator<Item = &OrderId> {
    entry.order.ends.iter().flat_map(|ends| &ends.orders)
}

/// Returns true if `later` ends `earlier` wherever it may do so.
fn names(later: &OrderEntry, earlier: &OrderEntry) -> bool {
    let lists = |entry: &OrderEntry, other: &OrderEntry| {
        entry.order.ends.as_ref().is_some_and(|ends| ends.orders.contains(&other.id()))
    };
    if later.order.ends.is_some() {
        return lists(later, earlier);
    }
    let is_lift = !later.order.is_stop && later.order.stop.is_halt();
    later.order.made > earlier.order.made
        && (is_lift || later.region == earlier.region)
        && !lists(earlier, later)
}

/// Returns true if `entry` is of the same region as `other`, and counts wherever that does.
fn speaks_for(entry: &OrderEntry, other: &OrderEntry) -> bool {
    entry.region == other.region && entry.suppliers.iter().all(|it| other.suppliers.contains(it))
}

/// Returns true if `later` ends `earlier` at every gateway.
fn withdraws(later: &OrderEntry, earlier: &OrderEntry) -> bool {
    speaks_for(later, earlier) && names(later, earlier)
}

/// Returns true if `old` changes nothing at any gateway that has `new`.
fn covers(new: &OrderEntry, old: &OrderEntry) -> bool {
    if !speaks_for(new, old) {
        return false;
    }
    if new.order == old.order {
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
            // At the limit, an order leaves out the oldest orders of its own region.
            let is_full = ends.orders.len() >= ORDERS_NAMED_MAX;
            let is_named =
                |id: &OrderId| ends.orders.contains(id) || (is_full && id.region == new.region);
            new_order.made > old_order.made
                && names(new, old)
                && named(old).all(is_named)
                && kept(new) >= kept(old)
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
