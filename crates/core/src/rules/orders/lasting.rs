//! Orders that outlast a restart, and orders without an end.
//!
//! Gateways of 0.1.0 keep an order for 30 days, and accept it again only with a later time. So an
//! order without an end is dated to a whole second, and its microseconds count its renewals. All
//! gateways of its region then make the same renewals, and none of them overtakes a later order.

use std::time::Duration;

use super::{AHEAD_MAX, OrderStore, RENEWED_FOR, STORE_MAX};
use crate::model::{
    id::RegionId,
    order::{FOREVER, ORDER_LASTS_MAX, Order, OrderGiven, Stop, StoredOrder},
};

/// The most renewals that the microseconds of one second can count.
const RENEWALS_MAX: u64 = 999_999;

impl OrderStore {
    /// Returns the time and the end of an order that an operator gives now.
    pub(crate) fn period_of(&self, given: &OrderGiven, unix: Duration) -> (Duration, Duration) {
        let made = self.next_time(&given.stop, unix);
        let is_endless = if given.is_stop {
            given.lasts == Some(FOREVER) && is_stored(&given.stop)
        } else {
            // A halt without an end would be in force again once its lift expired.
            self.orders.iter().any(|((stop, _), order)| *stop == given.stop && order.is_forever())
        };
        if is_endless {
            let seconds = made.as_secs().saturating_add(u64::from(made.subsec_nanos() > 0));
            return (Duration::from_secs(seconds), FOREVER);
        }
        let lasts = given.lasts.filter(|_| given.is_stop).unwrap_or(ORDER_LASTS_MAX);
        (made, unix.saturating_add(lasts.min(ORDER_LASTS_MAX)))
    }

    /// Returns the orders to keep for the next start.
    pub(crate) fn stored(&self) -> Vec<StoredOrder> {
        let skipped = self.skipped.iter();
        let skipped = skipped.filter(|(key, _)| self.orders.get(*key, Duration::ZERO).is_none());
        let kept = self.orders.iter().chain(skipped).filter(|((stop, _), _)| is_stored(stop));
        kept.map(|((_, region), order)| StoredOrder {
            region: region.clone(),
            order: order.clone(),
        })
        .collect()
    }

    /// Takes the orders that were stored before the start. Their times are not checked again,
    /// because the clock of a machine that has just booted may be far behind. It may also be far
    /// ahead, so those that have ended are kept aside.
    pub(crate) fn restore(&mut self, orders: Vec<StoredOrder>, unix: Duration) {
        for StoredOrder { region, order } in orders {
            if order.until > unix {
                self.enter(order, &region, unix);
            } else if self.skipped.len() < STORE_MAX {
                self.skipped.insert((order.stop.clone(), region), order);
            }
        }
    }

    /// Follows a jump of the clock: keeps aside the orders that it ends, and takes back those that
    /// have not ended by the new time.
    pub(crate) fn on_clock_jump(&mut self, unix: Duration) {
        // Orders about forwarding are dated after the start, which must not be in the far future.
        if self.started > unix.saturating_add(AHEAD_MAX) {
            self.started = unix;
        }
        let orders = self.stored();
        self.skipped.clear();
        self.restore(orders, unix);
    }

    /// Forgets the orders that were kept aside, because the clock is trusted now.
    pub(crate) fn forget_skipped(&mut self) {
        self.skipped.clear();
    }

    /// Renews the orders of our region that have no end, once in each [`RENEWED_FOR`].
    pub(super) fn renew_endless(&mut self, me: &RegionId, unix: Duration) {
        let renewal = |order: &Order| {
            let given = Duration::from_secs(order.made.as_secs());
            let renewals = unix.saturating_sub(given).as_secs() / RENEWED_FOR.as_secs();
            let made = given.saturating_add(Duration::from_micros(renewals.min(RENEWALS_MAX)));
            (order.is_forever() && made > order.made).then(|| Order { made, ..order.clone() })
        };
        for order in self.of_region(me).filter_map(renewal).collect::<Vec<_>>() {
            self.orders.insert((order.stop.clone(), me.clone()), order, FOREVER);
        }
    }
}

/// Returns the order that replaces the known one of the same matter and region, or `None` if the
/// known one stays.
pub(super) fn successor(known: Option<&Order>, order: Order) -> Option<Order> {
    let Some(known) = known else { return Some(order) };
    if order.made == known.made {
        // A gateway of 0.1.0 advertises a shortened copy, which may have arrived first.
        let is_same = order.is_stop == known.is_stop;
        return (is_same && order.is_forever() && !known.is_forever()).then_some(order);
    }
    // A gateway of 0.1.0 gives every lift an end, and shortens the renewals that it passes on.
    let is_renewal = order.made.as_secs() == known.made.as_secs();
    let inherits = known.is_forever() && (!order.is_stop || is_renewal);
    let until = if inherits { FOREVER } else { order.until };
    (order.made > known.made).then_some(Order { until, ..order })
}

/// Returns the earliest time that is later than an order and all its renewals.
pub(super) fn time_after(order: &Order) -> Duration {
    if order.is_forever() {
        return Duration::from_secs(order.made.as_secs().saturating_add(1));
    }
    order.made.saturating_add(Duration::from_micros(1))
}

/// Returns false for orders about forwarding: a gateway that starts follows its configuration.
const fn is_stored(stop: &Stop) -> bool {
    stop.is_halt() || stop.link().is_some()
}
