//! Turns an operator's command into an order: chooses the orders that it ends, and a date that is
//! unique as its id.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::{
    following::FollowRules,
    matter::{OrdersOfTarget, ids_ended_by, must_be_kept_until},
};
use crate::model::order::{
    AHEAD_MAX, EndedOrders, FOREVER, LIFT_KEPT, ORDER_LASTS_MAX, ORDERS_NAMED_MAX, Order,
    OrderEntry, OrderGiven, OrderId, OrderTerms,
};

/// The importance of naming an order in a new one. If there are more than [`ORDERS_NAMED_MAX`]
/// candidates, the least important are left out, the oldest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum EndedOrderPriority {
    /// A later order of the same region has already ended it.
    Withdrawn,
    /// This gateway does not have the order, but another gateway may.
    Unknown,
    /// This gateway has the order.
    Stored,
    /// The order is in force at this gateway.
    Active,
}

impl OrdersOfTarget {
    /// Returns the order for an operator's command. It takes effect whatever dates the known orders
    /// have, because it names those that it ends.
    pub(super) fn draft_order(
        &self,
        given: OrderGiven,
        rules: FollowRules<'_>,
        unix: Duration,
    ) -> Order {
        let ends = self.orders_to_end(&given, rules, unix);
        let OrderGiven { stop, is_stop, by, reason, lasts, .. } = given;
        let until =
            if is_stop { expiry_of(lasts, unix) } else { ends.kept.max(expiry_of(None, unix)) };
        let mut order = Order { stop, is_stop, by, reason, made: unix, until, ends: None };
        // Dates still decide against orders that release 0.2.0 has stored, so the new order is
        // dated after the known ones. That release compares whole seconds if an order never
        // expires.
        let is_near = |entry: &&OrderEntry| entry.order.made <= unix.saturating_add(AHEAD_MAX);
        let earlier = self.entries().filter(is_near).filter(|entry| rules.follows(entry));
        order.made =
            earlier.map(|entry| earliest_date_after(&entry.order)).fold(unix, Duration::max);
        if order.is_forever() && order.made.subsec_nanos() > 0 {
            order.made = earliest_date_after(&order);
        }
        // The date is the order's id, and must be unused. A clock that was set back repeats dates.
        // Another region may also have named a future id, which would end the order at once.
        let named = self
            .entries()
            .flat_map(ids_ended_by)
            .cloned()
            .chain(self.entries().map(OrderEntry::id));
        let taken: BTreeSet<_> =
            named.filter(|id| id.region == *rules.ours).map(|id| id.made).collect();
        while taken.contains(&order.made) {
            order.made = earliest_date_after(&order);
        }
        Order { ends: Some(ends), ..order }
    }

    /// Returns the orders that a new order of our region ends, and how long gateways must remember
    /// that.
    fn orders_to_end(
        &self,
        given: &OrderGiven,
        rules: FollowRules<'_>,
        unix: Duration,
    ) -> EndedOrders {
        let mut priorities = BTreeMap::new();
        let mut keep_until = Duration::ZERO;
        for entry in
            self.entries().filter(|entry| self.should_be_ended_by(entry, given, rules, unix))
        {
            let is_ours = entry.region == *rules.ours;
            let priority = if self.is_active(entry, rules, unix) {
                EndedOrderPriority::Active
            } else {
                EndedOrderPriority::Stored
            };
            let known = priorities.entry(entry.id()).or_insert(priority);
            *known = priority.max(*known);
            // Repeat the names in our earlier orders, so that the new order supersedes them.
            if is_ours && entry.suppliers.is_empty() {
                for id in ids_ended_by(entry) {
                    priorities
                        .entry(id.clone())
                        .or_insert_with(|| self.priority_of_inherited_id(id));
                }
                keep_until = keep_until.max(must_be_kept_until(entry));
            }
            // Another region's halt stays in force wherever our region is not followed, and can
            // come back from there at any time. So our lift must be kept for as long as that halt
            // lasts.
            let limit = if is_ours { unix.saturating_add(LIFT_KEPT) } else { FOREVER };
            if entry.order.is_stop {
                keep_until = keep_until.max(limit.min(entry.order.until));
            }
        }
        let mut priorities: Vec<_> = priorities.into_iter().collect();
        priorities.sort_by_key(|(id, priority)| Reverse((*priority, id.made)));
        let orders = priorities.into_iter().map(|(id, _)| id).take(ORDERS_NAMED_MAX).collect();
        EndedOrders { orders, kept: keep_until }
    }

    /// Returns true if the order for this command should name a stored order as ended.
    fn should_be_ended_by(
        &self,
        entry: &OrderEntry,
        given: &OrderGiven,
        rules: FollowRules<'_>,
        unix: Duration,
    ) -> bool {
        let order = &entry.order;
        if entry.region == *rules.ours {
            let is_spared = if given.is_stop {
                must_keep_longer_halt(given, order, unix)
            } else {
                !given.terms.lifts_halts_of(rules.ours, rules.ours)
            };
            !(is_spared && self.is_unexpired_and_not_withdrawn(entry, unix))
        } else if given.is_stop {
            // A halt leaves the orders of other regions alone, with one exception: a lift of
            // release 0.2.0 that is dated in the future would end the new halt.
            given.stop.is_halt() && !order.is_stop && order.ends.is_none() && order.made > unix
        } else {
            // Name only the halts that our operator may lift here. The lift also counts in regions
            // with another policy, and must not end further halts there.
            given.terms.lifts_halts_of(&entry.region, rules.ours)
                && rules.is_shared(&given.stop)
                && self.is_active(entry, rules, unix)
        }
    }

    /// Returns the importance of repeating a name from an earlier order of our region.
    fn priority_of_inherited_id(&self, id: &OrderId) -> EndedOrderPriority {
        let mut of_region = self.entries().filter(|entry| entry.region == id.region);
        if of_region.clone().any(|entry| entry.order.made == id.made) {
            EndedOrderPriority::Stored
        } else if of_region.any(|entry| entry.suppliers.is_empty() && entry.order.made > id.made) {
            EndedOrderPriority::Withdrawn
        } else {
            EndedOrderPriority::Unknown
        }
    }
}

/// Returns true if a new halt must leave an existing halt of our region in force, because the
/// operator asked not to shorten it and it lasts at least as long.
pub(super) fn must_keep_longer_halt(given: &OrderGiven, old: &Order, unix: Duration) -> bool {
    given.is_stop
        && given.terms == OrderTerms::NoShorten
        && old.until >= expiry_of(given.lasts, unix)
}

/// Returns the time at which an order with this duration expires, if it is given at `unix`.
fn expiry_of(lasts: Option<Duration>, unix: Duration) -> Duration {
    if lasts == Some(FOREVER) {
        return FOREVER;
    }
    unix.saturating_add(lasts.unwrap_or(ORDER_LASTS_MAX).min(ORDER_LASTS_MAX))
}

/// Returns the earliest date that release 0.2.0 treats as later than an order and all its renewals.
fn earliest_date_after(order: &Order) -> Duration {
    if order.until.saturating_sub(order.made) > ORDER_LASTS_MAX {
        return Duration::from_secs(order.made.as_secs().saturating_add(1));
    }
    order.made.saturating_add(Duration::from_micros(1))
}
