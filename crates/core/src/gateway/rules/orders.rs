//! Orders of operators: how they are accepted, advertised and applied. See [`crate::Order`].

use std::{collections::BTreeSet, time::Duration};

use crate::{
    Action, AdvertContent, AdvertDraft, AdvertKind, Gateway, ORDER_TEXT_MAX, ORDERS_MAX, Order,
    OrderEffect, OrderEntry, OrderError, OrderGiven, OrderId, OrderView, Orders, RegionId, Stop,
    gateway::rules::Rules,
    model::{
        policy::{Halts, Policy},
        steady_clock::SteadyClock,
    },
    rules::orders::{ActiveOrders, OrderRefusal, OrderStore},
};

/// Longest time between two reviews of the orders. Their ends are times of the wall clock, which may
/// have been corrected since.
const REVIEW_MAX: Duration = Duration::from_secs(3600);
/// Time without a jump after which the clock is trusted enough to forget orders that have expired.
const TRUST_AFTER: Duration = Duration::from_secs(24 * 3600);
/// The pause after a review, for each thousand orders. Peers send them one by one, and each review
/// visits all.
const PAUSE_PER_THOUSAND: Duration = Duration::from_millis(20);

/// The known orders, and when they have to be reviewed.
#[derive(Debug)]
pub(crate) struct OrderState {
    store: OrderStore,
    /// True if something has changed that decides which orders are in force.
    stale: bool,
    /// When the next order expires, as far as that is known.
    due: Option<Duration>,
    /// The time before which changes wait, unless our operator has made them.
    paused_until: Duration,
    /// See [`Gateway::order_reviews`].
    reviews: u64,
    /// The clock by which orders expire, so that a moment of wrong time lifts no halt.
    clock: SteadyClock,
    /// When the clock is trusted, unless it jumps before.
    trusted_at: Duration,
    /// The orders of the store that the audit log has: matter, region and time.
    audited: BTreeSet<(Stop, RegionId, Duration)>,
}

impl OrderState {
    /// Creates the state of a gateway of this region that starts now.
    pub(crate) fn new(ours: RegionId, now: crate::Now) -> Self {
        Self {
            store: OrderStore::new(ours, now.unix),
            stale: false,
            due: None,
            paused_until: Duration::ZERO,
            reviews: 0,
            clock: SteadyClock::default(),
            trusted_at: now.mono + TRUST_AFTER,
            audited: BTreeSet::new(),
        }
    }

    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.due.into_iter().chain(self.stale.then_some(self.paused_until)).min()
    }

    pub(crate) const fn store(&self) -> &OrderStore {
        &self.store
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
    pub(crate) fn under(&self, policy: &Policy) -> ActiveOrders {
        self.store.following(policy)
    }

    /// Notes a change that may affect which orders are in force.
    pub(crate) fn wake(&mut self) {
        self.stale = true;
    }

    /// Takes the spokes of other hubs, whose lifts end only their own halts.
    pub(crate) fn set_sites(&mut self, sites: BTreeSet<RegionId>) {
        self.stale |= self.store.set_sites(sites);
    }

    /// Notes the date of an advert that a peer in another region has just made.
    pub(crate) fn witness(&mut self, made: Duration, now: Duration) {
        self.clock.witness(made, now);
    }

    pub(crate) fn is_stale(&self) -> bool {
        self.stale
    }

    /// Returns the audit entries for the followed orders that are new since the last call. Those of
    /// our own region are logged as commands, by the gateway that takes them.
    fn audit(&mut self, policy: &Policy, ours: &RegionId) -> Vec<Action> {
        let mut followed = self.store.views(policy);
        // A halt that arrives together with its lift has never stopped anything here.
        followed.retain(|view| view.holds || (view.followed && self.store.is_lift(view)));
        followed.retain(|view| view.region != *ours);
        let key = |OrderView { order, region, .. }: &OrderView| {
            (order.stop.clone(), region.clone(), order.made)
        };
        let known = std::mem::replace(&mut self.audited, followed.iter().map(key).collect());
        let news = followed.into_iter().filter(|view| !known.contains(&key(view)));
        news.map(|view| Action::AuditOrder(Box::new(view))).collect()
    }
}

impl Rules {
    pub(crate) fn restore_orders(&mut self, orders: Vec<OrderEntry>) {
        for entry in orders {
            self.orders.store.restore(entry, self.policing.policy());
        }
        self.orders.wake();
        self.forget_orders_of_removed();
    }

    /// Forgets the orders of the regions that are removed from the list.
    pub(crate) fn forget_orders_of_removed(&mut self) {
        self.orders.stale |= self.orders.store.forget(self.membership.removed());
    }
}

impl Gateway {
    /// Checks whether an operator's order can be accepted here. Changes nothing.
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
        let takes_room = given.is_stop || matches!(stop, Stop::Forwarding { .. });
        if takes_room && store.is_full(stop) {
            return Err(OrderError::Full(me.clone()));
        }
        if given.is_stop {
            return Ok(());
        }
        if self.adverts.sharing().is_spoke()
            && self.policy().halts == Halts::Shared
            && let Some(region) = store.halting(stop).find(|it| *it != me && !self.is_apart(it))
        {
            return Err(OrderError::AtSpoke(stop.clone(), region.clone()));
        }
        match store.in_force().origin(stop) {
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
        self.rules.orders.store.views(self.policy())
    }

    /// Returns the effect that an order has here.
    #[must_use]
    pub fn order_effect(&self, stop: &Stop, id: &OrderId) -> OrderEffect {
        self.rules.orders.store.effect(stop, id, self.policy())
    }

    /// Returns the orders that the driver has to keep for the next start.
    #[must_use]
    pub fn stored_orders(&self) -> Vec<OrderEntry> {
        self.rules.orders.store.stored()
    }

    /// Returns a number that grows whenever [`Self::stored_orders`] may have changed.
    #[must_use]
    pub const fn order_reviews(&self) -> u64 {
        self.rules.orders.reviews
    }

    /// Handles an order that an operator gives here, in the name of our region. It is in force at
    /// once, and peers get it when it is signed.
    pub(crate) fn on_ordered(&mut self, given: OrderGiven) {
        if self.may_order(&given).is_err() {
            return;
        }
        let by = cut(format!("{} at {}", given.by, self.me.gateway));
        let given = OrderGiven { by, reason: cut(given.reason), ..given };
        let unix = self.read_order_clock();
        let state = &mut self.rules.orders;
        let unsigned = state.store.give(given, self.rules.policing.policy(), unix);
        (state.stale, state.paused_until) = (true, Duration::ZERO);
        self.actions.extend(unsigned.map(|entry| Action::SignOrder { entry: Box::new(entry) }));
    }

    pub(crate) fn on_order_signed(&mut self, entry: OrderEntry) {
        let key = entry.key();
        self.rules.orders.store.restore(entry, self.rules.policing.policy());
        (self.rules.orders.stale, self.rules.orders.paused_until) = (true, Duration::ZERO);
        self.send_orders(&key);
    }

    /// Takes an order from a peer in the region `supplier`.
    pub(crate) fn take_order(
        &mut self,
        mut entry: OrderEntry,
        supplier: &RegionId,
    ) -> Result<(), OrderRefusal> {
        // The driver verifies certificates, but the list may also revoke a gateway by its name.
        entry.signer.take_if(|signer| self.rules.membership.excludes(&entry.region, signer));
        let is_own = *supplier == entry.region && entry.suppliers.is_empty();
        if entry.signer.is_some() {
            entry.suppliers.clear();
        } else if !is_own && supplier != self.region() {
            entry.suppliers.retain(|region| region != supplier);
            entry.suppliers.push(supplier.clone());
            entry.sealed.clear();
        }
        if entry.sources().any(|region| self.removed_regions().contains(region)) {
            return Ok(());
        }
        let unix = self.read_order_clock();
        let (is_new, taken) =
            self.rules.orders.store.take(entry, self.rules.policing.policy(), unix);
        self.rules.orders.stale |= is_new;
        taken
    }

    /// Takes the orders about forwarding from an advert of a sibling, or from one that this gateway
    /// made before a restart.
    pub(crate) fn learn_orders(&mut self, draft: &AdvertDraft) {
        let AdvertContent::Orders(orders) = &draft.content else { return };
        // A gateway of 0.3.0 also advertises its halts while it knows one of 0.2.0.
        let is_forwarding = |order: &&Order| matches!(order.stop, Stop::Forwarding { .. });
        for order in orders.orders.iter().filter(is_forwarding).take(ORDERS_MAX) {
            let entry = OrderEntry::unsigned(draft.region.clone(), order.clone());
            // An advert is repeated, so a refused order gets another chance.
            self.take_order(entry, &draft.region).unwrap_or_default();
        }
    }

    /// Returns the time by which orders expire, and notes if it has jumped.
    fn read_order_clock(&mut self) -> Duration {
        let state = &mut self.rules.orders;
        let (unix, has_jumped) = state.clock.read(self.now);
        if has_jumped {
            state.trusted_at = self.now.mono + TRUST_AFTER;
            state.stale = true;
            self.compare_orders_again();
        }
        unix
    }

    /// Works out which orders are in force, if that may have changed. Halted requests that wait
    /// here are dropped, and frames that wait for a link that is out of use get another route.
    pub(crate) fn update_orders(&mut self) {
        let (unix, now) = (self.read_order_clock(), self.now.mono);
        if self.rules.orders.next_deadline().is_none_or(|due| now < due) {
            return;
        }
        let is_linked = self.has_compared_with_other_region();
        let state = &mut self.rules.orders;
        let before = state.store.in_force().clone();
        state.store.set_spokes(&self.config.spokes);
        let changed = state.store.review(self.rules.policing.policy(), unix);
        if is_linked {
            state.store.note_compared();
        }
        if state.trusted_at <= now {
            state.store.forget_expired();
        }
        let left = state.store.next_change().map(|at| at.saturating_sub(unix).min(REVIEW_MAX));
        state.due = left.map(|left| now + left);
        let thousands = u32::try_from(state.store.len() / 1000).unwrap_or(u32::MAX);
        state.paused_until = now + PAUSE_PER_THOUSAND * thousands;
        state.stale = false;
        state.reviews += 1;
        if self.config.audit.is_some() {
            self.actions
                .extend(self.rules.orders.audit(self.rules.policing.policy(), &self.me.region));
        }
        self.offer_order_changes(&changed);
        self.adverts.wake();
        if before != *self.rules.orders.in_force() {
            self.carry_out(&before);
        }
    }

    /// Applies a change of the orders in force to alarms, links and waiting frames.
    fn carry_out(&mut self, before: &ActiveOrders) {
        let before = before.alarms(self.region());
        let after = self.rules.orders.in_force().alarms(self.region());
        self.actions.extend(self.alarms.replace(|alarm| before.contains(alarm), after));
        self.review_avoided_links();
    }

    /// Returns the advert with our orders about forwarding, or `None` if there have never been any.
    pub(crate) fn orders_to_advertise(&self) -> Option<AdvertContent> {
        let store = &self.rules.orders.store;
        let orders: Vec<_> = store.forwarding().cloned().collect();
        let advertised = self.adverts.has_advertised(AdvertKind::Orders);
        (advertised || !orders.is_empty()).then_some(AdvertContent::Orders(Orders { orders }))
    }
}

/// Removes control characters from a text and cuts it to [`ORDER_TEXT_MAX`], so that a terminal can
/// show it.
fn cut(mut text: String) -> String {
    text.retain(|c| !c.is_control());
    let end = (0..=ORDER_TEXT_MAX.min(text.len())).rev().find(|at| text.is_char_boundary(*at));
    text.truncate(end.unwrap_or(0));
    text
}
