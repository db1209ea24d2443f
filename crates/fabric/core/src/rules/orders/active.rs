//! The orders in force at one gateway, in the form in which requests are checked against them.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_wire::{CallerParts, Collective};

use crate::{
    Alarm,
    model::{
        id::RegionId,
        order::{Order, Stop},
        policy::Pattern,
    },
};

/// The origin of an order in force, for messages about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OrderOrigin {
    pub(crate) region: RegionId,
    pub(crate) by: String,
    pub(crate) reason: String,
}

/// The orders in force here, by target.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ActiveOrders {
    collectives: BTreeMap<Collective, OrderOrigin>,
    callers: BTreeMap<Pattern, OrderOrigin>,
    pairs: BTreeMap<(RegionId, RegionId), OrderOrigin>,
    /// An alarm for each halt. The fields above have only one halt for each target.
    halted: BTreeSet<Alarm>,
    /// Links that are taken out of use, by the other region.
    links: BTreeMap<RegionId, OrderOrigin>,
    /// Collectives about whose forwarding our region has given an order: true if its gateways only
    /// observe the requests.
    observed: BTreeMap<Collective, bool>,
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

    /// Returns the region whose order with this target is in force. If several have given one, and
    /// ours is among them, that is our region.
    pub(crate) fn origin(&self, stop: &Stop) -> Option<&RegionId> {
        let origin = match stop {
            Stop::Collective { collective } => self.collectives.get(collective),
            Stop::Caller { caller } => self.callers.get(caller),
            Stop::Pair { one, other } => self.pairs.get(&(one.clone(), other.clone())),
            Stop::Link { with } => self.links.get(with),
            Stop::Forwarding { .. } => None,
        };
        origin.map(|origin| &origin.region)
    }

    /// Returns the alarms for the orders in force.
    pub(crate) fn alarms(&self, me: &RegionId) -> BTreeSet<Alarm> {
        // A gateway that observes does what it should, so there is no alarm about that.
        let links = self.links.iter().map(|(region, origin)| Alarm::LinkOrderedDown {
            between: [me.clone(), region.clone()],
            region: origin.region.clone(),
            by: origin.by.clone(),
            reason: origin.reason.clone(),
        });
        self.halted.iter().cloned().chain(links).collect()
    }

    pub(super) fn add(&mut self, region: &RegionId, order: &Order, me: &RegionId) {
        let origin = OrderOrigin {
            region: region.clone(),
            by: order.by.clone(),
            reason: order.reason.clone(),
        };
        if order.stop.is_halt() {
            let OrderOrigin { region, by, reason } = origin.clone();
            self.halted.insert(Alarm::Halted { what: order.stop.to_string(), region, by, reason });
        }
        match order.stop.clone() {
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
