//! Orders of operators: how they are accepted, advertised and applied. See [`crate::Order`].
//!
//! Halts are checked where a request enters the fabric, at every gateway that passes it on (as far
//! as possible without parsing the request), and where it leaves. Replies are never checked,
//! because they belong to a request that was allowed.

use std::{cmp::Reverse, collections::BTreeSet, time::Duration};

use antiphon_wire::RequestHead;

use crate::{
    AdvertContent, AdvertDraft, AdvertKind, Body, DropReason, EndToEnd, Gateway, ORDER_TEXT_MAX,
    ORDERS_FIRST_MAX, ORDERS_MAX, Order, OrderError, OrderGiven, OrderView, Orders, RegionId,
    Rejection, Stop, StoredOrder,
    model::{
        policy::{Halts, Policy},
        steady_clock::SteadyClock,
    },
    rules::orders::{ActiveOrders, OrderOrigin, OrderStore},
};

/// Longest time between two reviews of the orders. Their ends are times of the wall clock, which may
/// have been corrected since.
const REVIEW_MAX: Duration = Duration::from_secs(3600);
/// Time without a jump after which the clock is trusted enough to forget the orders that it skipped.
const TRUST_AFTER: Duration = Duration::from_secs(24 * 3600);

/// The known orders, and when they have to be reviewed.
#[derive(Debug, Default)]
pub(crate) struct OrderState {
    store: OrderStore,
    /// True if something has changed that decides which orders are in force.
    pub(crate) stale: bool,
    /// When the next order expires, as far as that is known.
    due: Option<Duration>,
    /// See [`Gateway::order_reviews`].
    reviews: u64,
    /// The clock by which orders expire, so that a moment of wrong time lifts no halt.
    clock: SteadyClock,
    /// When the clock is trusted, unless it jumps before; `None` once it is.
    trusted_at: Option<Duration>,
    /// The orders of the store that the audit log has: matter, region and time.
    pub(super) audited: BTreeSet<(Stop, RegionId, Duration)>,
}

impl OrderState {
    /// Creates the state of a gateway of this region that starts at `unix`.
    pub(crate) fn new(ours: RegionId, unix: Duration) -> Self {
        Self { store: OrderStore::new(ours, unix), ..Self::default() }
    }

    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.due.into_iter().chain(self.trusted_at).min()
    }

    /// Returns true if an order has taken links between our region and this one out of use.
    pub(crate) fn has_disabled_links(&self, region: &RegionId) -> bool {
        self.store.in_force().has_disabled_links(region)
    }

    /// Returns the orders in force here.
    pub(crate) const fn in_force(&self) -> &ActiveOrders {
        self.store.in_force()
    }

    /// Returns the orders that would be in force here under this policy.
    pub(crate) fn under(&self, policy: &Policy, me: &RegionId) -> ActiveOrders {
        self.store.following(me, policy)
    }
}

impl Gateway {
    /// Checks whether an operator's order can be accepted here. Changes nothing.
    ///
    /// # Errors
    /// Returns the reason if the order cannot be accepted.
    pub fn may_order(&self, given: &OrderGiven) -> Result<(), OrderError> {
        let (stop, me) = (&given.stop, &self.me.region);
        match stop {
            Stop::Pair { one: region, other } if region == other => {
                return Err(OrderError::SameRegion(region.clone()));
            }
            Stop::Link { with } if with == me => {
                return Err(OrderError::SameRegion(me.clone()));
            }
            Stop::Forwarding { collective } if !self.config.export.contains(collective) => {
                return Err(OrderError::NotExported(collective.clone()));
            }
            Stop::Pair { .. }
            | Stop::Link { .. }
            | Stop::Collective { .. }
            | Stop::Caller { .. }
            | Stop::Forwarding { .. } => {}
        }
        let store = &self.rules.orders.store;
        if store.is_full(me, stop) {
            return Err(OrderError::Full(me.clone()));
        }
        if given.is_stop {
            return Ok(());
        }
        if self.is_spoke()
            && self.policy().halts == Halts::Shared
            && let Some(region) = store.halted_by_other(stop, me, self.policy())
            && !self.is_apart(region)
        {
            return Err(OrderError::AtSpoke(stop.clone(), region.clone()));
        }
        match store.holding(stop, me) {
            // The configuration may make the gateways observe, without an order to lift.
            None if matches!(stop, Stop::Forwarding { .. }) => Ok(()),
            None => Err(OrderError::NothingHolds(stop.clone())),
            Some(region) if !stop.is_halt() && region != me => {
                Err(OrderError::TheirsToLift(stop.clone(), region.clone()))
            }
            Some(region) if self.policy().halts == Halts::Separate && region != me => {
                Err(OrderError::TheirHalt(stop.clone(), region.clone()))
            }
            Some(_) => Ok(()),
        }
    }

    /// Returns all known orders, and which of them are in force here.
    #[must_use]
    pub fn orders(&self) -> Vec<OrderView> {
        self.rules.orders.store.views(&self.me.region, self.policy())
    }

    /// Returns the orders that the driver has to keep for the next start.
    #[must_use]
    pub fn stored_orders(&self) -> Vec<StoredOrder> {
        self.rules.orders.store.stored()
    }

    /// Returns a number that grows whenever [`Self::stored_orders`] may have changed.
    #[must_use]
    pub const fn order_reviews(&self) -> u64 {
        self.rules.orders.reviews
    }

    pub(crate) fn on_orders_restored(&mut self, orders: Vec<StoredOrder>) {
        self.rules.orders.store.restore(orders, self.now.unix);
        self.rules.orders.trusted_at = Some(self.now.mono + TRUST_AFTER);
        self.rules.orders.stale = true;
        self.forget_orders_of_removed();
    }

    /// Forgets the orders of the regions that are removed from the list.
    pub(crate) fn forget_orders_of_removed(&mut self) {
        let removed = self.removed_regions().clone();
        self.rules.orders.stale |= self.rules.orders.store.forget(&removed);
    }

    /// Handles an order that an operator gives here, in the name of our region.
    pub(crate) fn on_ordered(&mut self, given: OrderGiven) {
        if self.may_order(&given).is_err() {
            return;
        }
        let (made, until) = self.rules.orders.store.period_of(&given, self.now.unix);
        let OrderGiven { stop, is_stop, by, reason, lasts: _ } = given;
        let by = cut(format!("{by} at {}", self.me.gateway));
        let order = Order { stop, is_stop, by, reason: cut(reason), made, until };
        self.rules.orders.stale |=
            self.rules.orders.store.take(order, &self.me.region, self.now.unix);
    }

    /// Takes the orders from an advert: those of other regions, those of our siblings, and those
    /// that this gateway advertised before a restart and other gateways have kept.
    pub(crate) fn learn_orders(&mut self, draft: &AdvertDraft) {
        let AdvertContent::Orders(orders) = &draft.content else { return };
        for order in orders.orders.iter().take(ORDERS_MAX) {
            let news = self.rules.orders.store.take(order.clone(), &draft.region, self.now.unix);
            self.rules.orders.stale |= news;
        }
    }

    /// Works out which orders are in force, if that may have changed. Halted requests that wait
    /// here are dropped, and frames that wait for a link that is out of use get another route.
    pub(crate) fn update_orders(&mut self) {
        let due = self.rules.orders.due.is_some_and(|due| due <= self.now.mono);
        let (unix, has_jumped) = self.rules.orders.clock.read(self.now);
        let state = &mut self.rules.orders;
        if has_jumped {
            state.store.on_clock_jump(unix);
            state.trusted_at = Some(self.now.mono + TRUST_AFTER);
        } else if state.trusted_at.take_if(|at| *at <= self.now.mono).is_some() {
            state.store.forget_skipped();
            state.stale = true;
        }
        if !std::mem::take(&mut self.rules.orders.stale) && !due && !has_jumped {
            return;
        }
        let me = self.me.region.clone();
        let before = self.rules.orders.store.alarms(&me);
        let policy = &self.rules.policing.policy;
        self.rules.orders.store.set_spokes(&self.config.spokes);
        let changed = self.rules.orders.store.review(&me, policy, unix);
        let ends = self.rules.orders.store.ends(&me);
        let left = ends.map(|ends| ends.saturating_sub(unix).min(REVIEW_MAX));
        self.rules.orders.due = left.map(|left| self.now.mono + left);
        self.rules.orders.reviews += 1;
        self.audit_orders();
        self.fabric.adverts.task.wake();
        if changed {
            self.carry_out(before);
        }
    }

    /// Applies a change of the orders in force to alarms, links and waiting frames.
    fn carry_out(&mut self, before: Vec<crate::Alarm>) {
        let after = self.rules.orders.store.alarms(&self.me.region);
        let staying: BTreeSet<_> = after.iter().collect();
        for alarm in before.into_iter().filter(|alarm| !staying.contains(alarm)) {
            self.clear_alarm(alarm);
        }
        for alarm in after {
            self.raise_alarm(alarm);
        }
        self.review_avoided_links();
    }

    /// Returns the advert with the orders of our region, or `None` if there have never been any.
    pub(crate) fn orders_to_advertise(&self) -> Option<AdvertContent> {
        let mut orders: Vec<Order> =
            self.rules.orders.store.of_region(&self.me.region).cloned().collect();
        if orders.len() > ORDERS_FIRST_MAX {
            // Gateways of 0.1.0 read only the first ones: give them the stops, then the latest lifts.
            orders.sort_by_key(|order| Reverse((order.is_stop, order.made)));
        }
        let advertised = self.fabric.adverts.has_advertised(AdvertKind::Orders);
        (advertised || !orders.is_empty()).then_some(AdvertContent::Orders(Orders { orders }))
    }

    /// Returns true if the halts in force here apply to requests between these regions.
    pub(crate) fn halts_apply_between(&self, from: &RegionId, to: &RegionId) -> bool {
        self.policy().halts == Halts::Shared || [from, to].contains(&self.region())
    }

    /// Checks whether the halts in force let a frame pass, as far as possible without parsing its
    /// request, and that neither of its regions is shut out.
    pub(crate) fn check_halts_of_frame(&self, end: &EndToEnd) -> Result<(), DropReason> {
        self.check_shut_out(&end.creator.region, &end.to)?;
        let (from, to) = (&end.creator.region, &end.to);
        let request = match &end.body {
            Body::Request(request) => request,
            Body::Bucket(_) => return self.check_halts_between(from, to),
            Body::Reply(_) | Body::NodeEvent(_) => return Ok(()),
        };
        self.check_halts_between(from, to)?;
        let stopped = self.rules.orders.in_force().stops_collective(&request.collective);
        let is_halted = stopped.is_some() && self.halts_apply_between(from, to);
        if is_halted { Err(DropReason::Halted) } else { Ok(()) }
    }

    /// Checks that no halt of the pair of two regions applies here.
    pub(crate) fn check_halts_between(
        &self,
        from: &RegionId,
        to: &RegionId,
    ) -> Result<(), DropReason> {
        let stopped = self.rules.orders.in_force().stops_pair(from, to);
        let is_halted = stopped.is_some() && self.halts_apply_between(from, to);
        if is_halted { Err(DropReason::Halted) } else { Ok(()) }
    }

    /// Checks whether the halts in force allow a request from another gateway to be published here.
    pub(crate) fn check_halts_at_exit(
        &self,
        end: &EndToEnd,
        head: &RequestHead,
    ) -> Result<(), DropReason> {
        check_halts(self.rules.orders.in_force(), head).map_err(|rejection| rejection.reason())?;
        self.check_halts_of_frame(end)
    }
}

/// Checks that no halt applies to the request itself.
pub(crate) fn check_halts(force: &ActiveOrders, head: &RequestHead) -> Result<(), Rejection> {
    let collective = force.stops_collective(head.collective.as_str());
    let caller = || head.caller_ids().find_map(|id| force.stops_caller(&id));
    halted(collective.or_else(caller))
}

/// Checks that no halt applies to requests between these two regions.
pub(crate) fn check_halted_pair(
    force: &ActiveOrders,
    region: &RegionId,
    other: &RegionId,
) -> Result<(), Rejection> {
    halted(force.stops_pair(region, other))
}

fn halted(origin: Option<&OrderOrigin>) -> Result<(), Rejection> {
    let Some(OrderOrigin { region, by, reason }) = origin else { return Ok(()) };
    let (region, by, reason) = (region.clone(), by.clone(), reason.clone());
    Err(Rejection::Halted { region, by, reason })
}

/// Removes control characters from a text and cuts it to [`ORDER_TEXT_MAX`], so that a terminal can
/// show it.
fn cut(mut text: String) -> String {
    text.retain(|c| !c.is_control());
    let end = (0..=ORDER_TEXT_MAX.min(text.len())).rev().find(|at| text.is_char_boundary(*at));
    text.truncate(end.unwrap_or(0));
    text
}
