//! The orders of all regions, and which of them are in force here.

mod lasting;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_wire::{CallerParts, Collective};

use crate::{
    Alarm,
    model::{
        expiring_map::ExpiringMap,
        id::RegionId,
        order::{ORDER_LASTS_MAX, ORDERS_MAX, Order, OrderView, Stop},
        policy::{Halts, Pattern, Policy},
    },
};

/// Limit on the orders kept for all regions together. Those of our region may exceed it.
const STORE_MAX: usize = 32 * ORDERS_MAX;
/// Time for which an order about forwarding is valid at least: it is renewed before that. It has no
/// end, because a region must not stop forwarding by itself.
const RENEWED_FOR: Duration = Duration::from_secs(ORDER_LASTS_MAX.as_secs() / 2);
/// Limit on how far the clock of a region that gives an order may be ahead of ours. It limits how
/// long an order with a wrong time can override later ones.
const AHEAD_MAX: Duration = Duration::from_secs(24 * 3600);

/// All known orders.
///
/// Limits: [`ORDERS_MAX`] orders of each region, and [`STORE_MAX`] in total. Each is kept until it
/// expires.
#[derive(Debug, Default)]
pub(crate) struct OrderStore {
    /// The spokes of this hub. Their lifts end only their own halts, because they do not know those
    /// of the other spokes.
    spokes: crate::Spokes,
    orders: ExpiringMap<Key, Order>,
    /// The orders that ended while the gateway was stopped, or by a jump of the clock. They hold
    /// again if the clock turns out to be wrong. Limit: [`STORE_MAX`].
    skipped: BTreeMap<Key, Order>,
    force: ActiveOrders,
    /// The time when this gateway started, since 1970-01-01 UTC.
    started: Duration,
    /// Our region, whose orders always have room.
    ours: Option<RegionId>,
}

/// The key of an order: its matter, and the region that gave it.
type Key = (Stop, RegionId);

/// The origin of an order in force, for messages about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OrderOrigin {
    pub(crate) region: RegionId,
    pub(crate) by: String,
    pub(crate) reason: String,
}

/// The orders in force here, by matter.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ActiveOrders {
    collectives: BTreeMap<Collective, OrderOrigin>,
    callers: BTreeMap<Pattern, OrderOrigin>,
    pairs: BTreeMap<(RegionId, RegionId), OrderOrigin>,
    /// Links that are taken out of use, by the other region.
    links: BTreeMap<RegionId, OrderOrigin>,
    /// Collectives about whose forwarding our region has given an order: true if its gateways only
    /// observe the requests.
    observed: BTreeMap<Collective, bool>,
}

impl OrderStore {
    /// Creates the store of a gateway of this region that starts at `unix`.
    pub(crate) fn new(ours: RegionId, unix: Duration) -> Self {
        Self { started: unix, ours: Some(ours), ..Self::default() }
    }

    /// Takes an order of this region. Returns true if it is newer than the known one.
    pub(crate) fn take(&mut self, mut order: Order, region: &RegionId, unix: Duration) -> bool {
        if !order.is_forever() {
            order.until = order.until.min(unix.saturating_add(ORDER_LASTS_MAX));
        }
        order.made <= unix.saturating_add(AHEAD_MAX) && self.enter(order, region, unix)
    }

    /// Adds an order whose times are trusted. Returns true if it is newer than the known one.
    fn enter(&mut self, order: Order, region: &RegionId, unix: Duration) -> bool {
        if order.until <= unix {
            return false;
        }
        let key = (order.stop.clone(), region.clone());
        let known = self.orders.get(&key, unix);
        let Some(order) = lasting::successor(known, order) else { return false };
        let is_known = known.is_some();
        if !is_known && self.of_region(region).count() >= ORDERS_MAX {
            self.forget_oldest(region);
        }
        let is_ours = self.ours.as_ref() == Some(region);
        let has_room = is_known || is_ours || self.orders.len() < STORE_MAX;
        if has_room {
            let until = order.until;
            self.orders.insert(key, order, until);
        }
        has_room
    }

    /// Removes all orders of these regions. Returns true if there were any.
    pub(crate) fn forget(&mut self, regions: &BTreeSet<RegionId>) -> bool {
        let theirs = self.orders.iter().filter(|((_, region), _)| regions.contains(region));
        let keys: Vec<Key> = theirs.map(|(key, _)| key.clone()).collect();
        keys.iter().for_each(|key| drop(self.orders.remove(key)));
        let skipped = self.skipped.len();
        self.skipped.retain(|(_, region), _| !regions.contains(region));
        !keys.is_empty() || self.skipped.len() < skipped
    }

    /// Returns a time for a new order that makes it newer than all known orders about its matter.
    pub(crate) fn next_time(&self, stop: &Stop, unix: Duration) -> Duration {
        // The clock may have been set back since the start.
        let is_forwarding = matches!(stop, Stop::Forwarding { .. });
        let unix = if is_forwarding { unix.max(self.started) } else { unix };
        let about = self.orders.iter().filter(|((known, _), _)| known == stop);
        about.map(|(_, order)| lasting::time_after(order)).fold(unix, Duration::max)
    }

    /// Returns the orders of one region.
    pub(crate) fn of_region(&self, region: &RegionId) -> impl Iterator<Item = &Order> {
        self.orders.iter().filter(move |((_, known), _)| known == region).map(|(_, order)| order)
    }

    pub(crate) fn set_spokes(&mut self, spokes: &crate::Spokes) {
        self.spokes.clone_from(spokes);
    }

    /// Returns the other region whose halt about this matter no other region has lifted.
    pub(crate) fn halted_by_other(
        &self,
        stop: &Stop,
        me: &RegionId,
        policy: &Policy,
    ) -> Option<&RegionId> {
        let about = self
            .orders
            .iter()
            .filter(|(key, _)| key.0 == *stop && key.1 != *me && follows(me, policy, key));
        let ((_, region), newest) = about.max_by_key(|(_, order)| order.made)?;
        (stop.is_halt() && newest.is_stop).then_some(region)
    }

    /// Returns true if a region has no room for an order about this matter, because each of its
    /// orders still has an effect.
    pub(crate) fn is_full(&self, region: &RegionId, stop: &Stop) -> bool {
        let others = self.of_region(region).filter(|order| order.stop != *stop);
        others.filter(|order| is_needed(order)).count() >= ORDERS_MAX
    }

    /// Returns the region whose order about this matter is in force here. If both ends have taken
    /// links out of use, that is our region.
    pub(crate) fn holding(&self, stop: &Stop, me: &RegionId) -> Option<&RegionId> {
        let ActiveOrders { collectives, callers, pairs, links, observed: _ } = &self.force;
        let origin = match stop {
            Stop::Collective { collective } => collectives.get(collective),
            Stop::Caller { caller } => callers.get(caller),
            Stop::Pair { one, other } => pairs.get(&(one.clone(), other.clone())),
            Stop::Link { with } if with == me => None,
            Stop::Link { with } => links.get(with),
            Stop::Forwarding { .. } => None,
        };
        origin.map(|origin| &origin.region)
    }

    /// Updates the orders in force. Returns true if they have changed.
    pub(crate) fn review(&mut self, me: &RegionId, policy: &Policy, unix: Duration) -> bool {
        self.renew(me, unix);
        self.renew_endless(me, unix);
        self.orders.expire(unix);
        let next = self.following(me, policy);
        let changed = next != self.force;
        self.force = next;
        changed
    }

    /// Returns the orders in force since the last update.
    pub(crate) const fn in_force(&self) -> &ActiveOrders {
        &self.force
    }

    /// Returns the known orders that would be in force under this policy.
    pub(crate) fn following(&self, me: &RegionId, policy: &Policy) -> ActiveOrders {
        let mut force = ActiveOrders::default();
        let mut newest = self.newest(me, policy);
        // Ours come last and replace the others, so that our operators can see and lift them.
        newest.sort_by_key(|((_, region), _)| region == me);
        for ((stop, region), order) in newest {
            if order.is_stop || self.turns_on(order) {
                force.add(stop, region, order, me);
            }
        }
        force
    }

    /// Returns true if an order makes this gateway forward a collective, whatever its configuration
    /// contains. An order from before the start does not: an operator who starts a gateway with
    /// `observe` must not have to know what was ordered earlier.
    fn turns_on(&self, order: &Order) -> bool {
        let is_forwarding = matches!(order.stop, Stop::Forwarding { .. });
        is_forwarding && !order.is_stop && order.made >= self.started
    }

    /// Renews the orders of our region about forwarding. All gateways of the region make the same
    /// new orders, so it does not matter which of them is first.
    fn renew(&mut self, me: &RegionId, unix: Duration) {
        let is_due = |((stop, region), order): &(&Key, &Order)| {
            let is_valid = order.until > unix;
            let ends_soon = order.until <= unix.saturating_add(RENEWED_FOR);
            matches!(stop, Stop::Forwarding { .. }) && region == me && is_valid && ends_soon
        };
        let due = self.orders.iter().filter(is_due);
        let due: Vec<(Key, Order)> = due.map(|(key, order)| (key.clone(), order.clone())).collect();
        for (key, mut order) in due {
            order.made = order.made.saturating_add(Duration::from_micros(1));
            order.until = unix.saturating_add(ORDER_LASTS_MAX);
            let until = order.until;
            self.orders.insert(key, order, until);
        }
    }

    /// Returns the newest order about each matter, among the regions that are followed.
    fn newest<'a>(&'a self, me: &'a RegionId, policy: &'a Policy) -> Vec<(&'a Key, &'a Order)> {
        let mut newest: BTreeMap<(&Stop, Option<&RegionId>), (&Key, &Order)> = BTreeMap::new();
        for (key, order) in self.orders.iter().filter(|(key, _)| follows(me, policy, key)) {
            // The orders of both ends of a link always count separately.
            let is_lift_of_spoke = !order.is_stop && self.spokes.contains(&key.1);
            let is_shared = key.0.is_halt() && policy.halts == Halts::Shared && !is_lift_of_spoke;
            let end = (!is_shared).then_some(&key.1);
            let latest = newest.entry((&key.0, end)).or_insert((key, order));
            if order.made > latest.1.made {
                *latest = (key, order);
            }
        }
        newest.into_values().collect()
    }

    /// Returns the time when the next order expires or has to be renewed, by the wall clock.
    pub(crate) fn ends(&self, me: &RegionId) -> Option<Duration> {
        let ours = self.of_region(me);
        let renewed = ours.filter(|order| matches!(order.stop, Stop::Forwarding { .. }));
        let renewals = renewed.map(|order| order.until.saturating_sub(RENEWED_FOR));
        renewals.chain(self.orders.next_deadline()).min()
    }

    /// Returns the alarms for the orders in force.
    pub(crate) fn alarms(&self, me: &RegionId) -> Vec<Alarm> {
        let halted = |stop: Stop, origin: &OrderOrigin| Alarm::Halted {
            what: stop.to_string(),
            region: origin.region.clone(),
            by: origin.by.clone(),
            reason: origin.reason.clone(),
        };
        // A gateway that observes does what it should, so there is no alarm about that.
        let ActiveOrders { collectives, callers, pairs, links, observed: _ } = &self.force;
        let collectives = collectives.iter().map(|(collective, origin)| {
            halted(Stop::Collective { collective: collective.clone() }, origin)
        });
        let callers = callers
            .iter()
            .map(|(caller, origin)| halted(Stop::Caller { caller: caller.clone() }, origin));
        let pairs = pairs.iter().map(|((region, other), origin)| {
            halted(Stop::pair(region.clone(), other.clone()), origin)
        });
        let links = links.iter().map(|(region, origin)| Alarm::LinkOrderedDown {
            between: [me.clone(), region.clone()],
            region: origin.region.clone(),
            by: origin.by.clone(),
            reason: origin.reason.clone(),
        });
        collectives.chain(callers).chain(pairs).chain(links).collect()
    }

    /// Returns all orders, and which of them are in force here.
    pub(crate) fn views(&self, me: &RegionId, policy: &Policy) -> Vec<OrderView> {
        let newest = self.newest(me, policy);
        let view = |(key, order): (&Key, &Order)| OrderView {
            order: order.clone(),
            region: key.1.clone(),
            followed: follows(me, policy, key),
            holds: order.is_stop && newest.iter().any(|(known, _)| *known == key),
        };
        self.orders.iter().map(view).collect()
    }

    /// Makes room for another order of a region. Orders that lift a halt go first. Other orders are
    /// only removed if operators gave orders at several gateways at once, because
    /// [`Self::is_full`] is checked before an order is accepted.
    fn forget_oldest(&mut self, region: &RegionId) {
        let of_region = self.orders.iter().filter(|((_, known), _)| known == region);
        let oldest = of_region.min_by_key(|(_, order)| (is_needed(order), order.made));
        if let Some(key) = oldest.map(|(key, _)| key.clone()) {
            self.orders.remove(&key);
        }
    }
}

impl ActiveOrders {
    /// Returns the number of halts in force.
    pub(crate) fn halts(&self) -> usize {
        self.collectives.len() + self.callers.len() + self.pairs.len()
    }

    pub(crate) fn stops_collective(&self, collective: &str) -> Option<&OrderOrigin> {
        self.collectives.get(collective)
    }

    /// Returns the origin of a halt of this caller, if there is one. In protocol v2, an id may be a
    /// name alone. `choria=alice` also halts `alice`, because operators write both like this.
    pub(crate) fn stops_caller(&self, caller: &str) -> Option<&OrderOrigin> {
        let whole = (!caller.contains('=')).then(|| CallerParts::plain_id(caller));
        let mut callers = self.callers.iter();
        let halted = callers.find(|(pattern, _)| {
            pattern.matches(caller) || whole.as_ref().is_some_and(|whole| pattern.matches(whole))
        });
        halted.map(|(_, origin)| origin)
    }

    pub(crate) fn stops_pair(&self, region: &RegionId, other: &RegionId) -> Option<&OrderOrigin> {
        if self.pairs.is_empty() {
            return None;
        }
        let (region, other) = if region <= other { (region, other) } else { (other, region) };
        self.pairs.get(&(region.clone(), other.clone()))
    }

    /// Returns true if our region has ordered its gateways to observe this collective, false if it
    /// has ordered them to forward, and `None` without an order.
    pub(crate) fn observes(&self, collective: &Collective) -> Option<bool> {
        self.observed.get(collective).copied()
    }

    /// Returns true if links between our region and this one are taken out of use.
    pub(crate) fn has_disabled_links(&self, region: &RegionId) -> bool {
        self.links.contains_key(region)
    }

    fn add(&mut self, stop: &Stop, region: &RegionId, order: &Order, me: &RegionId) {
        let origin = OrderOrigin {
            region: region.clone(),
            by: order.by.clone(),
            reason: order.reason.clone(),
        };
        match stop.clone() {
            Stop::Collective { collective } => drop(self.collectives.insert(collective, origin)),
            Stop::Caller { caller } => drop(self.callers.insert(caller, origin)),
            Stop::Pair { one, other } => drop(self.pairs.insert((one, other), origin)),
            Stop::Link { with: other } => {
                self.links.insert(if region == me { other } else { region.clone() }, origin);
            }
            Stop::Forwarding { collective } => {
                self.observed.insert(collective, order.is_stop);
            }
        }
    }
}

/// Returns true if something changes when an order is forgotten. One that lifts a halt is only kept
/// to replace older copies of the halt.
fn is_needed(order: &Order) -> bool {
    order.is_stop || matches!(order.stop, Stop::Forwarding { .. })
}

/// Returns true if an order counts here. An order about links counts at both of its ends, and a
/// halt counts where its region is followed. Each region decides itself what it forwards.
fn follows(me: &RegionId, policy: &Policy, (stop, region): &Key) -> bool {
    match stop {
        _ if region == me => true,
        _ if policy.shut_out.contains(region) => false,
        Stop::Link { with: other } => other == me,
        Stop::Forwarding { .. } => false,
        Stop::Collective { .. } | Stop::Caller { .. } | Stop::Pair { .. } => {
            policy.follow_halts.includes(region)
        }
    }
}

#[cfg(test)]
mod tests;
