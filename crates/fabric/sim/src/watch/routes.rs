//! Checks that routes exist wherever TCP delivers, and that frames take short ones.
//!
//! Both rules apply only some time after a fault, because a gateway needs time to notice the end of
//! a fault, and avoids a link that has failed for a while.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_core::{Frame, GatewayId, Snapshot};

use super::{Invariant, Watch};
use crate::{
    network::Network,
    world::{Slot, World},
};

/// The time after a fault in which links may still be replaced, and routes may still change.
const RECOVERY: Duration = Duration::from_secs(40);
/// The time for which routes may avoid a link after its repair.
const DISTRUST: Duration = Duration::from_secs(180);
/// The delay from which a retransmission counts as an outage. A gateway may close a link that is
/// silent for a minute.
const OUTAGE: Duration = Duration::from_secs(45);
/// The time that a route may take longer than one and a half times the best one.
const SLACK: Duration = Duration::from_millis(50);

/// The history of faults, and what follows from it for routes.
#[derive(Debug, Default)]
pub(crate) struct Routes {
    /// The last fault of each host, or the end of that fault.
    hosts: BTreeMap<Slot, Duration>,
    /// The last fault between two hosts, or its end. The lower slot comes first.
    pairs: BTreeMap<(Slot, Slot), Duration>,
    /// The last change of the path between two hosts. The lower slot comes first.
    shaped: BTreeMap<(Slot, Slot), Duration>,
    /// The last fault or change anywhere.
    changed: Duration,
    /// The gateways that had a link with each other at the last inspection, without a recent fault.
    linked: BTreeSet<(Slot, Slot)>,
    /// The hosts of the running gateways, except for names that are used twice.
    slots: BTreeMap<GatewayId, Slot>,
    /// The round trip of the best route between two hosts over flawless links, at the last
    /// inspection.
    best: BTreeMap<(Slot, Slot), Duration>,
}

impl Routes {
    /// Records a fault of a host, or its end. What happens at the start of a simulation is no fault.
    pub(crate) fn host_disturbed(&mut self, at: Duration, slot: Slot) {
        if self.change(at) {
            self.hosts.insert(slot, at);
        }
    }

    /// Records a fault between two hosts, or its end.
    pub(crate) fn pair_disturbed(&mut self, at: Duration, a: Slot, b: Slot) {
        if self.change(at) {
            let last = self.pairs.entry(pair(a, b)).or_default();
            *last = at.max(*last);
        }
    }

    /// Records a change of the delay, loss or bandwidth between two hosts.
    pub(crate) fn shaped(&mut self, at: Duration, a: Slot, b: Slot) {
        if self.change(at) {
            self.shaped.insert(pair(a, b), at);
        }
    }

    /// Records that retransmissions delay a message between two hosts.
    pub(crate) fn stalled(&mut self, at: Duration, a: Slot, b: Slot, stall: Duration) {
        if stall >= OUTAGE {
            self.pair_disturbed(at + stall, a, b);
        }
    }

    /// Records a change that may move routes. Returns false at the start of the simulation.
    pub(crate) fn change(&mut self, at: Duration) -> bool {
        self.changed = self.changed.max(at);
        self.best.clear();
        !at.is_zero()
    }

    /// Returns true if neither these hosts nor the path between them had a fault in this period.
    fn is_undisturbed(&self, now: Duration, a: Slot, b: Slot, period: Duration) -> bool {
        let faults = [self.hosts.get(&a), self.hosts.get(&b), self.pairs.get(&pair(a, b))];
        faults.into_iter().flatten().all(|at| *at + period <= now)
    }

    /// Returns true if a gateway has no reason to avoid the link between these hosts.
    fn is_trusted(&self, now: Duration, a: Slot, b: Slot) -> bool {
        self.is_undisturbed(now, a, b, DISTRUST)
            && self.shaped.get(&pair(a, b)).is_none_or(|at| *at + DISTRUST <= now)
    }
}

impl World {
    /// Checks that each gateway still has a route to the peers that TCP reaches, and computes the
    /// best routes.
    pub(super) fn inspect_routes(&mut self, living: &[(Slot, Snapshot)]) {
        if !self.watch().malicious.is_empty() {
            return;
        }
        let now = self.now().mono;
        let slots = self.unique_names();
        let mut linked = BTreeSet::new();
        let mut found = Vec::new();
        for (slot, view) in living.iter().filter(|(_, view)| slots.contains_key(&view.gateway)) {
            for (peer, other) in slots.iter().filter(|(_, other)| self.delivers(*slot, **other)) {
                let member = view.gateways.iter().find(|member| member.gateway == *peer);
                let link = view.links.iter().find(|link| link.gateway == *peer);
                let link = link.filter(|link| !link.held_down && !link.draining);
                let up = link.is_some_and(|link| link.state.is_up());
                // A snapshot shows no route over a suspect link, although frames take it.
                let routed = member.is_some_and(|member| member.route.is_some())
                    || link.is_some_and(|link| link.suspect);
                let before = self.watch().routes.linked.contains(&(*slot, *other));
                if routed && (up || before) {
                    linked.insert((*slot, *other));
                } else if before {
                    let gateway = &view.gateway;
                    found.push(format!("{gateway} has no route to {peer}, although TCP delivers"));
                }
            }
        }
        let best = self.best_routes(&linked);
        let watch = self.watch_mut();
        (watch.routes.linked, watch.routes.slots, watch.routes.best) = (linked, slots, best);
        for what in found {
            watch.violated(now, Invariant::SlowIsNotDead, what);
        }
    }

    fn unique_names(&self) -> BTreeMap<GatewayId, Slot> {
        let name = |slot| &self.config(slot).gateway;
        let is_unique =
            |slot: &Slot| self.slots().filter(|it| name(*it) == name(*slot)).count() == 1;
        self.slots().filter(is_unique).map(|slot| (name(slot).clone(), slot)).collect()
    }

    /// Returns true if TCP delivers between two healthy gateways, and has done so for a while.
    fn delivers(&self, a: Slot, b: Slot) -> bool {
        a != b
            && !self.are_apart(a, b)
            && [a, b].iter().all(|it| self.is_healthy(*it) && self.config(*it).observe.is_none())
            && self.network().passes(a, b)
            && self.watch().routes.is_undisturbed(self.now().mono, a, b, RECOVERY)
    }

    /// Returns the longest round trip of the best route between each two hosts. Only flawless links
    /// count, because a gateway may prefer a longer route to one with losses or queues.
    fn best_routes(&self, linked: &BTreeSet<(Slot, Slot)>) -> BTreeMap<(Slot, Slot), Duration> {
        let (now, watch) = (self.now().mono, self.watch());
        let mut best = BTreeMap::new();
        if now < watch.routes.changed + RECOVERY {
            return best;
        }
        for (a, b) in linked.iter().copied() {
            let (there, back) = (self.network().path(a, b), self.network().path(b, a));
            let usable = linked.contains(&(b, a)) && watch.routes.is_trusted(now, a, b);
            if usable && there.is_flawless() && back.is_flawless() {
                best.insert((a, b), there.latency_max + back.latency_max);
            }
        }
        // The algorithm of Floyd and Warshall.
        for via in self.slots().filter(|slot| self.always_carries(*slot)) {
            for a in self.slots() {
                let Some(first) = best.get(&(a, via)).copied() else { continue };
                for b in self.slots() {
                    let Some(total) = best.get(&(via, b)).map(|rest| first + *rest) else {
                        continue;
                    };
                    best.entry((a, b)).and_modify(|it| *it = total.min(*it)).or_insert(total);
                }
            }
        }
        best
    }

    /// Returns true if the region of this gateway carries all traffic of other regions.
    fn always_carries(&self, slot: Slot) -> bool {
        let region = &self.config(slot).region;
        let mut gateways = self.slots().filter(|other| self.config(*other).region == *region);
        !self.watch().policies.is_touched()
            && gateways.all(|it| self.config(it).transit && self.config(it).observe.is_none())
    }
}

impl Watch {
    /// Checks the route of a frame that arrives at a gateway of its destination region.
    pub(crate) fn routed(&mut self, at: Duration, network: &Network, frame: &Frame, to: Slot) {
        let Routes { slots, best, .. } = &self.routes;
        let visited = &frame.hop.visited;
        let from = visited.first().and_then(|gateway| slots.get(gateway));
        let Some(best) = from.and_then(|from| best.get(&(*from, to))).copied() else { return };
        let hosts = || visited.iter().filter_map(|gateway| slots.get(gateway)).copied().chain([to]);
        let hops = hosts().zip(hosts().skip(1));
        let taken: Duration = hops.map(|(a, b)| network.shortest_round_trip(a, b)).sum();
        if taken > best * 3 / 2 + SLACK {
            let names: Vec<&str> = visited.iter().map(GatewayId::as_str).collect();
            let what = format!(
                "a frame for {} went through {}, with a round trip of {} ms; the best route has {} ms",
                frame.end.to,
                names.join(", "),
                taken.as_millis(),
                best.as_millis()
            );
            self.violated(at, Invariant::ShortRoutes, what);
        }
    }
}

fn pair(a: Slot, b: Slot) -> (Slot, Slot) {
    (a.min(b), a.max(b))
}
