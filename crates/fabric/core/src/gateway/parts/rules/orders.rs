//! The known orders, with the clock by which they expire. See [`crate::Order`].

use std::{collections::BTreeSet, time::Duration};

use crate::{
    Action, Now, OrderEntry, OrderGiven, OrderKey, OrderView, RegionId, Stop,
    model::{policy::Policy, sites::Sites, steady_clock::SteadyClock},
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
    /// The number of reviews so far. The driver stores the orders when it grows.
    reviews: u64,
    /// The clock by which orders expire, so that a moment of wrong time lifts no halt.
    clock: SteadyClock,
    /// When the clock is trusted, unless it jumps before.
    trusted_at: Duration,
    /// The orders of the store that the audit log has: target, region and time.
    audited: BTreeSet<(Stop, RegionId, Duration)>,
}

/// The circumstances of a review.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReviewInput<'a> {
    pub(crate) policy: &'a Policy,
    /// True if this gateway would learn of a lift in another region.
    pub(crate) is_linked: bool,
    /// The time, with the wall clock of [`OrderState::read_clock`].
    pub(crate) now: Now,
}

impl OrderState {
    /// Creates the state of a gateway of this region that starts now.
    pub(crate) fn new(ours: RegionId, now: Now) -> Self {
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
        self.store.active_orders().has_disabled_links(region)
    }

    /// Returns the orders in force here.
    pub(crate) const fn in_force(&self) -> &ActiveOrders {
        self.store.active_orders()
    }

    /// Returns the orders that would be in force here under this policy.
    pub(crate) fn under(&self, policy: &Policy) -> ActiveOrders {
        self.store.active_orders_under(policy)
    }

    /// Notes a change that may affect which orders are in force.
    pub(crate) fn wake(&mut self) {
        self.stale = true;
    }

    /// Takes the sites, whose lifts end only their own halts.
    pub(crate) fn set_sites(&mut self, sites: &Sites) {
        self.stale |= self.store.set_sites(sites);
    }

    /// Notes the date of an advert that a peer in another region has just made.
    pub(crate) fn witness(&mut self, made: Duration, now: Duration) {
        self.clock.witness(made, now);
    }

    /// Notes the date of another region's advert that a third gateway has passed on.
    pub(crate) fn witness_relayed(&mut self, made: Duration, now: Duration) {
        self.clock.witness_relayed(made, now);
    }

    pub(crate) fn is_stale(&self) -> bool {
        self.stale
    }

    pub(crate) const fn reviews(&self) -> u64 {
        self.reviews
    }

    /// Returns the time by which orders expire, and true if it has jumped.
    pub(crate) fn read_clock(&mut self, now: Now) -> (Duration, bool) {
        let (unix, has_jumped) = self.clock.read(now);
        if has_jumped {
            self.trusted_at = now.mono + TRUST_AFTER;
            self.stale = true;
        }
        (unix, has_jumped)
    }

    /// Takes the orders that were stored before the start.
    pub(crate) fn restore(&mut self, orders: Vec<OrderEntry>, policy: &Policy) {
        for entry in orders {
            self.store.restore_persisted_order(entry, policy);
        }
        self.wake();
    }

    /// Takes an order of our operator. Returns it if it has to be signed.
    pub(crate) fn give(
        &mut self,
        given: OrderGiven,
        policy: &Policy,
        unix: Duration,
    ) -> Option<OrderEntry> {
        self.wake_at_once();
        self.store.create_order_from_command(given, policy, unix)
    }

    /// Takes an order of our operator back from the driver, with its signature.
    pub(crate) fn on_signed(&mut self, mut entry: OrderEntry, policy: &Policy) {
        entry.notes.is_given_here = true;
        self.wake_at_once();
        self.store.restore_persisted_order(entry, policy);
    }

    /// Takes the orders whose signatures the driver has replaced.
    pub(crate) fn on_renewed(&mut self, orders: &[OrderEntry]) {
        orders.iter().for_each(|entry| self.store.store_renewed_signature(entry));
        self.wake();
    }

    /// Takes an order from a peer.
    pub(crate) fn take(
        &mut self,
        entry: OrderEntry,
        policy: &Policy,
        unix: Duration,
    ) -> Result<(), OrderRefusal> {
        let (is_new, taken) = self.store.add_order_from_peer(entry, policy, unix);
        self.stale |= is_new;
        taken
    }

    /// Forgets the orders that these regions have given or supplied.
    pub(crate) fn forget(&mut self, regions: &BTreeSet<RegionId>) {
        self.stale |= self.store.forget_orders_from(regions);
    }

    /// Works out which orders are in force. Returns the keys that peers have to be offered.
    pub(crate) fn review(&mut self, input: ReviewInput<'_>) -> Vec<OrderKey> {
        let ReviewInput { policy, is_linked, now } = input;
        let changed = self.store.recompute_active_orders(policy, now.unix);
        if is_linked {
            self.store.note_no_lift_missed();
        }
        if self.trusted_at <= now.mono {
            self.store.forget_expired();
        }
        let left = self.store.next_expiry().map(|at| at.saturating_sub(now.unix).min(REVIEW_MAX));
        self.due = left.map(|left| now.mono + left);
        let thousands = u32::try_from(self.store.len() / 1000).unwrap_or(u32::MAX);
        self.paused_until = now.mono + PAUSE_PER_THOUSAND * thousands;
        self.stale = false;
        self.reviews += 1;
        changed
    }

    fn wake_at_once(&mut self) {
        self.stale = true;
        self.paused_until = Duration::ZERO;
    }

    /// Returns the audit entries for the followed orders that are new since the last call. Those of
    /// our own region are logged as commands, by the gateway that takes them.
    pub(crate) fn audit(&mut self, policy: &Policy, ours: &RegionId) -> Vec<Action> {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::at;

    fn review(state: &mut OrderState, now: Now) -> Vec<OrderKey> {
        state.review(ReviewInput { policy: &Policy::default(), is_linked: true, now })
    }

    /// Returns a state with a halt of a minute, and that halt before it is signed.
    fn halted() -> (OrderState, OrderEntry) {
        let mut state = OrderState::new("eu".parse().unwrap(), at(0));
        let given = OrderGiven {
            stop: Stop::Caller { caller: "choria=alice".parse().unwrap() },
            is_stop: true,
            by: String::new(),
            reason: String::new(),
            lasts: Some(Duration::from_secs(60)),
            terms: Default::default(),
        };
        let entry = state.give(given, &Policy::default(), at(0).unix).unwrap();
        (state, entry)
    }

    #[test]
    fn halt_is_in_force_at_once_and_offered_when_it_is_signed() {
        let (mut state, entry) = halted();
        assert_eq!(review(&mut state, at(0)), []);
        assert_eq!(state.in_force().halts(), 1);
        state.on_signed(entry.clone(), &Policy::default());
        assert_eq!(review(&mut state, at(0)), [entry.key()]);
        assert_eq!(state.next_deadline(), Some(at(60).mono));
    }

    #[test]
    fn expired_halt_is_forgotten_only_when_the_clock_is_trusted() {
        let (mut state, entry) = halted();
        state.on_signed(entry, &Policy::default());
        review(&mut state, at(60));
        assert_eq!((state.in_force().halts(), state.store().len()), (0, 1));
        review(&mut state, at(TRUST_AFTER.as_secs()));
        assert_eq!(state.store().len(), 0);
    }
}
