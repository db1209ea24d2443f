//! The known orders as operators see them.

use std::collections::BTreeSet;

use super::{
    OrderStore,
    following::FollowRules,
    matter::{OrdersOfTarget, SharingState, StoredOrder, ids_ended_by, must_be_kept_until},
};
use crate::model::{
    order::{HaltSettings, Order, OrderEffect, OrderId, OrderView, Stop},
    policy::Policy,
};

impl OrderStore {
    /// Returns all orders that have an effect somewhere, and which of them are in force here.
    pub(crate) fn views(&self, policy: &Policy) -> Vec<OrderView> {
        let (following, mut all) = (self.follow_rules(policy), Vec::new());
        for orders in self.by_target.values() {
            let active_entries = self.active_orders_of_target(orders, following);
            let mut views: Vec<_> = current(orders).collect();
            let holds = |stored: &StoredOrder| active_entries.contains(&&stored.entry);
            // An order may be known in several forms, from several suppliers.
            views.sort_by_key(|stored| {
                (stored.entry.id(), !holds(stored), !following.follows(&stored.entry))
            });
            views.dedup_by_key(|stored| (stored.entry.id(), stored.entry.order.is_stop));
            all.extend(views.into_iter().map(|stored| {
                let mut order = Order { ends: None, ..stored.entry.order.clone() };
                // A halt that has expired still ends the orders that it names.
                if order.until <= self.unix {
                    (order.is_stop, order.until) = (false, must_be_kept_until(&stored.entry));
                }
                OrderView {
                    order,
                    region: stored.entry.region.clone(),
                    followed: following.follows(&stored.entry),
                    holds: holds(stored),
                    is_outdated: stored.is_active && stored.state == SharingState::Outdated,
                    lifted_by: stored.entry.notes.lifted_by.clone(),
                    replaced: stored.entry.notes.replaced.clone(),
                    suppliers: stored.entry.suppliers.clone(),
                }
            }));
        }
        all.extend(self.forwarding().map(|order| OrderView::new(self.ours.clone(), order.clone())));
        all
    }

    /// Returns the halts that are not in force under `policy`, and would be after a change.
    pub(crate) fn returning(&self, policy: &Policy, then: HaltSettings<'_>) -> Vec<OrderView> {
        let before = self.follow_rules(policy);
        let sites = self.sites.under(then);
        let after = FollowRules { ours: then.region, policy: then.policy, sites: &sites };
        let mut returning = Vec::new();
        for (_, orders) in self.by_target.iter().filter(|(stop, _)| stop.is_halt()) {
            let mut seen: BTreeSet<_> =
                self.active_orders_of_target(orders, before).iter().map(|halt| halt.id()).collect();
            let mut remaining = orders.clone();
            remaining.retain(|stored| {
                !stored.entry.sources().any(|region| then.removed.contains(region))
            });
            for halt in self.active_orders_of_target(&remaining, after) {
                if seen.insert(halt.id()) {
                    let view = OrderView::new(
                        halt.region.clone(),
                        Order { ends: None, ..halt.order.clone() },
                    );
                    returning.push(OrderView { lifted_by: halt.notes.lifted_by.clone(), ..view });
                }
            }
        }
        returning
    }

    /// Returns true if an operator gave this order as a lift. An expired halt looks the same.
    pub(crate) fn is_lift(&self, OrderView { order, region, .. }: &OrderView) -> bool {
        let mut all = self.by_target.get(&order.stop).into_iter().flat_map(OrdersOfTarget::entries);
        all.any(|it| it.region == *region && it.order.made == order.made && !it.order.is_stop)
    }

    /// Returns the effect that an order has here.
    pub(crate) fn effect(&self, stop: &Stop, id: &OrderId, policy: &Policy) -> OrderEffect {
        let following = self.follow_rules(policy);
        let all = self.by_target.get(stop).into_iter().flat_map(OrdersOfTarget::iter);
        let all = all.filter(|stored| stored.is_reviewed);
        let mut copies = all.clone().filter(|stored| stored.entry.id() == *id).peekable();
        if copies.peek().is_none() {
            let is_ended =
                all.flat_map(|stored| ids_ended_by(&stored.entry)).any(|named| named == id);
            return if is_ended { OrderEffect::Ended } else { OrderEffect::Missing };
        }
        let followed = copies.filter(|stored| following.follows(&stored.entry));
        let Some(order) = followed.max_by_key(|stored| stored.is_active) else {
            return OrderEffect::NotFollowed;
        };
        if order.entry.order.is_stop {
            return if order.is_active { OrderEffect::InForce } else { OrderEffect::Ended };
        }
        // At the other end of a link, the same target has our region's name.
        let is_theirs = stop.link() == Some(&self.ours);
        let here = if is_theirs { Stop::Link { with: id.region.clone() } } else { stop.clone() };
        self.active.origin(&here).cloned().map_or(OrderEffect::InForce, OrderEffect::StillStopped)
    }

    /// Returns the orders of our region about forwarding.
    pub(crate) fn forwarding(&self) -> impl Iterator<Item = &Order> {
        self.forwarding.iter()
    }
}

/// Returns the orders with a target that have neither expired nor been ended by their own region.
fn current(orders: &OrdersOfTarget) -> impl Iterator<Item = &StoredOrder> {
    orders.iter().filter(|stored| {
        stored.state != SharingState::Expired && !orders.is_withdrawn_by_own_region(&stored.entry)
    })
}
