//! The orders of our region about forwarding. They travel in adverts, and are not stored.

use std::{collections::BTreeMap, time::Duration};

use crate::model::order::{AHEAD_MAX, FOREVER, ORDERS_MAX, Order, OrderGiven, Stop};

/// The newest order about each collective. It does not expire, because a region must not stop
/// forwarding by itself. Limit: [`ORDERS_MAX`]; orders about further collectives are ignored.
#[derive(Debug)]
pub(super) struct Forwarding {
    orders: BTreeMap<Stop, Order>,
    /// The time when this gateway started, since 1970-01-01 UTC.
    started: Duration,
}

impl Forwarding {
    pub(super) const fn new(started: Duration) -> Self {
        Self { orders: BTreeMap::new(), started }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Order> {
        self.orders.values()
    }

    /// Returns the orders that override the configuration. An order to forward from before the start
    /// does not: an operator who starts a gateway with `observe` must not have to know what was
    /// ordered earlier.
    pub(super) fn in_force(&self) -> impl Iterator<Item = &Order> {
        self.iter().filter(|order| order.is_stop || order.made >= self.started)
    }

    /// Takes an order from an advert. Returns true if it is newer than the known one.
    pub(super) fn take(&mut self, order: Order) -> bool {
        let is_newer = match self.orders.get(&order.stop) {
            Some(known) => known.made < order.made,
            None => self.orders.len() < ORDERS_MAX,
        };
        if is_newer {
            self.orders.insert(order.stop.clone(), order);
        }
        is_newer
    }

    /// Takes an order that an operator gives now.
    pub(super) fn give(&mut self, given: OrderGiven, unix: Duration) {
        let OrderGiven { stop, is_stop, by, reason, .. } = given;
        let after = self.orders.get(&stop).map(|known| known.made + Duration::from_micros(1));
        // The clock may have been set back since the start.
        let made = unix.max(self.started).max(after.unwrap_or_default());
        self.take(Order { stop, is_stop, by, reason, made, until: FOREVER, ends: None });
    }

    /// Notes the time, which may have been corrected since the start.
    pub(super) fn on_clock(&mut self, unix: Duration) {
        if self.started > unix.saturating_add(AHEAD_MAX) {
            self.started = unix;
        }
    }
}
