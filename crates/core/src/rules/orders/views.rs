//! The known orders as operators see them.

use std::collections::BTreeSet;

use super::{
    OrderStore,
    following::Following,
    matter::{Held, Matter, State, kept, named},
};
use crate::model::{
    order::{HaltSettings, Order, OrderEffect, OrderId, OrderView, Stop},
    policy::Policy,
};

impl OrderStore {
    /// Returns all orders that have an effect somewhere, and which of them are in force here.
    pub(crate) fn views(&self, policy: &Policy) -> Vec<OrderView> {
        let (following, mut all) = (self.settings(policy), Vec::new());
        for matter in self.matters.values() {
            let holders = self.holders(matter, following);
            let mut views: Vec<_> = current(matter).collect();
            let holds = |held: &Held| holders.contains(&&held.entry);
            // An order may be known in several forms, from several suppliers.
            views.sort_by_key(|held| {
                (held.entry.id(), !holds(held), !following.follows(&held.entry))
            });
            views.dedup_by_key(|held| (held.entry.id(), held.entry.order.is_stop));
            all.extend(views.into_iter().map(|held| {
                let mut order = Order { ends: None, ..held.entry.order.clone() };
                // A halt that has expired still ends the orders that it names.
                if order.until <= self.unix {
                    (order.is_stop, order.until) = (false, kept(&held.entry));
                }
                OrderView {
                    order,
                    region: held.entry.region.clone(),
                    followed: following.follows(&held.entry),
                    holds: holds(held),
                    is_outdated: held.is_active && held.state == State::Outdated,
                    lifted_by: held.entry.notes.lifted_by.clone(),
                    replaced: held.entry.notes.replaced.clone(),
                    suppliers: held.entry.suppliers.clone(),
                }
            }));
        }
        all.extend(self.forwarding().map(|order| OrderView::new(self.ours.clone(), order.clone())));
        all
    }

    /// Returns the halts that are not in force under `policy`, and would be after a change.
    pub(crate) fn returning(&self, policy: &Policy, then: HaltSettings<'_>) -> Vec<OrderView> {
        let before = self.settings(policy);
        let sites = self.sites.under(then);
        let after = Following { ours: then.region, policy: then.policy, sites: &sites };
        let mut returning = Vec::new();
        for (_, matter) in self.matters.iter().filter(|(stop, _)| stop.is_halt()) {
            let mut seen: BTreeSet<_> =
                self.holders(matter, before).iter().map(|halt| halt.id()).collect();
            let mut remaining = matter.clone();
            remaining
                .retain(|held| !held.entry.sources().any(|region| then.removed.contains(region)));
            for halt in self.holders(&remaining, after) {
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
        let mut all = self.matters.get(&order.stop).into_iter().flat_map(Matter::entries);
        all.any(|it| it.region == *region && it.order.made == order.made && !it.order.is_stop)
    }

    /// Returns the effect that an order has here.
    pub(crate) fn effect(&self, stop: &Stop, id: &OrderId, policy: &Policy) -> OrderEffect {
        let following = self.settings(policy);
        let all = self.matters.get(stop).into_iter().flat_map(Matter::iter);
        let all = all.filter(|held| held.is_reviewed);
        let mut copies = all.clone().filter(|held| held.entry.id() == *id).peekable();
        if copies.peek().is_none() {
            let is_ended = all.flat_map(|held| named(&held.entry)).any(|named| named == id);
            return if is_ended { OrderEffect::Ended } else { OrderEffect::Missing };
        }
        let followed = copies.filter(|held| following.follows(&held.entry));
        let Some(order) = followed.max_by_key(|held| held.is_active) else {
            return OrderEffect::NotFollowed;
        };
        if order.entry.order.is_stop {
            return if order.is_active { OrderEffect::InForce } else { OrderEffect::Ended };
        }
        // At the other end of a link, the same target has our region's name.
        let is_theirs = stop.link() == Some(&self.ours);
        let here = if is_theirs { Stop::Link { with: id.region.clone() } } else { stop.clone() };
        self.force.origin(&here).cloned().map_or(OrderEffect::InForce, OrderEffect::StillStopped)
    }

    /// Returns the orders of our region about forwarding.
    pub(crate) fn forwarding(&self) -> impl Iterator<Item = &Order> {
        self.forwarding.iter()
    }
}

/// Returns the orders with a target that have neither expired nor been ended by their own region.
fn current(matter: &Matter) -> impl Iterator<Item = &Held> {
    matter.iter().filter(|held| held.state != State::Expired && !matter.is_withdrawn(&held.entry))
}
