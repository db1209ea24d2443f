//! Beacons on the broker. Siblings find each other by them, and they show which regions have
//! brokers that are joined natively.

use std::{collections::BTreeMap, collections::BTreeSet, time::Duration};

use crate::{Action, Alarm, Beacon, Gateway, GatewayId, Periods, RegionId};
use crate::{fabric::lost::LOST_FOR, gateway::fabric::peer::Peer};

/// Largest difference between the time of a beacon and our clock. An older beacon may be a replay.
const SKEW_MAX: Duration = Duration::from_secs(120);

/// Least time between two beacons of this gateway.
const SPACING: Duration = Duration::from_millis(50);

/// The beacons that were heard, and when the next one of this gateway is due.
///
/// Limit: one entry for each gateway, until the beacon expires.
#[derive(Debug)]
pub(crate) struct Beacons {
    heard: BTreeMap<GatewayId, (Beacon, Duration)>,
    /// The time of each gateway's newest beacon, by that gateway's clock. A replayed beacon is not
    /// newer. Entries stay for as long as an old beacon would be accepted. Limit:
    /// [`crate::Limits::gateways_max`].
    newest: BTreeMap<GatewayId, Duration>,
    /// Regions that hear our broker natively, as found out by either side. Computed again when
    /// beacons or adverts change. Limit: regions of the database and of `heard`.
    joined: BTreeSet<RegionId>,
    next: Duration,
    /// The time of our last beacon, and whether it showed that this gateway can forward.
    last: Option<(Duration, bool)>,
    /// The date of our last beacon.
    made: Duration,
    /// When a sibling last reported a route to another region.
    sibling_routed: Option<Duration>,
    /// When the next entry of `heard` expires, if no new beacon arrives.
    forget: Option<Duration>,
    period: Duration,
    expiry: Duration,
}

impl Beacons {
    pub(crate) fn new(periods: &Periods, now: Duration) -> Self {
        Self {
            heard: BTreeMap::new(),
            newest: BTreeMap::new(),
            joined: BTreeSet::new(),
            next: now,
            last: None,
            made: Duration::ZERO,
            sibling_routed: None,
            forget: None,
            period: periods.beacon,
            expiry: periods.beacon_expiry,
        }
    }

    fn next_deadline(&self, broker_up: bool) -> Option<Duration> {
        [broker_up.then_some(self.next), self.forget].into_iter().flatten().min()
    }

    /// Brings our next beacon forward.
    pub(crate) fn hasten(&mut self) {
        self.next = self.next.min(self.last.map_or(Duration::ZERO, |(at, _)| at + SPACING));
    }

    /// Returns true if a sibling has had a route to another region, which is still expected.
    pub(crate) fn has_shown_routes(&self, now: Duration) -> bool {
        self.sibling_routed.is_some_and(|at| now < at + LOST_FOR)
    }

    /// Forgets the beacon of a gateway that has left.
    pub(crate) fn forget_one(&mut self, gateway: &GatewayId) {
        self.heard.remove(gateway);
        self.review_forget();
    }

    fn review_forget(&mut self) {
        self.forget = self.heard.values().map(|(_, at)| *at + self.expiry).min();
    }

    fn hears(&self, gateway: &GatewayId) -> bool {
        self.heard.contains_key(gateway)
    }

    /// Returns the other regions whose beacons reach our broker.
    pub(crate) fn native(&self, ours: &RegionId) -> BTreeSet<RegionId> {
        let regions = self.heard.values().map(|(beacon, _)| &beacon.region);
        regions.filter(|region| *region != ours).cloned().collect()
    }

    /// Returns the siblings that take messages and can send them to another region.
    pub(crate) fn forwarding_siblings(&self, ours: &RegionId) -> impl Iterator<Item = &GatewayId> {
        self.siblings(ours).filter(|beacon| forwards(beacon)).map(|beacon| &beacon.gateway)
    }

    pub(crate) fn siblings(&self, ours: &RegionId) -> impl Iterator<Item = &Beacon> {
        self.heard.values().map(|(beacon, _)| beacon).filter(move |beacon| beacon.region == *ours)
    }
}

impl Gateway {
    pub(crate) fn on_beacon(&mut self, beacon: Beacon) {
        let stale = beacon.made.abs_diff(self.now.unix) > SKEW_MAX;
        self.local.beacons.newest.retain(|_, made| made.abs_diff(self.now.unix) <= SKEW_MAX);
        let newest = self.local.beacons.newest.get(&beacon.gateway);
        let again = newest.is_some_and(|newest| beacon.made <= *newest);
        let full =
            newest.is_none() && self.local.beacons.newest.len() >= self.config.limits.gateways_max;
        if beacon.region == self.me.region {
            self.on_sibling_heard(&beacon.gateway);
        }
        if beacon.gateway == self.me.gateway || stale || again || full {
            return;
        }
        self.local.beacons.newest.insert(beacon.gateway.clone(), beacon.made);
        let ours = &self.me.region;
        self.fabric.stale.ours |=
            beacon.region != *ours && !self.local.beacons.hears(&beacon.gateway);
        self.local.joining.wake();
        if beacon.region == *ours && beacon.regions > 0 {
            self.local.beacons.sibling_routed = Some(self.now.mono);
        }
        let known = self.local.beacons.heard.get(&beacon.gateway);
        if known.is_none_or(|(known, _)| known.incarnation != beacon.incarnation) {
            // A new gateway must learn who shares its broker before it takes messages.
            self.local.beacons.hasten();
        }
        self.local.beacons.heard.insert(beacon.gateway.clone(), (beacon, self.now.mono));
        self.local.beacons.review_forget();
    }

    /// Returns when our next beacon is due or the next heard one expires, whichever is earlier.
    pub(crate) fn beacon_deadline(&self) -> Option<Duration> {
        self.local.beacons.next_deadline(self.local.broker.is_up())
    }

    /// Forgets gateways whose beacons have expired, and publishes our own beacon if it is due.
    pub(crate) fn update_beacons(&mut self) {
        self.forget_silent_gateways();
        if self.local.broker.is_up() && self.local.beacons.next <= self.now.mono {
            self.local.beacons.next = self.now.mono + self.local.beacons.period;
            let subject = self.beacon_subject();
            let beacon = self.beacon();
            self.local.beacons.made = beacon.made;
            self.local.beacons.last = Some((self.now.mono, forwards(&beacon)));
            self.actions.push(Action::PublishBeacon { subject, beacon });
        }
    }

    /// Brings our next beacon forward if this gateway has begun or ceased to forward, because
    /// siblings without links take messages only while no other gateway does.
    pub(crate) fn review_beacon(&mut self) {
        let now = forwards(&self.beacon());
        if self.local.beacons.last.is_some_and(|(_, before)| before != now) {
            self.local.beacons.hasten();
        }
    }

    fn forget_silent_gateways(&mut self) {
        if self.local.beacons.forget.is_none_or(|at| at > self.now.mono) {
            return;
        }
        let expiry = self.local.beacons.expiry;
        let silent = |(_, at): &(Beacon, Duration)| *at + expiry <= self.now.mono;
        let before = self.local.beacons.native(&self.me.region);
        self.local.beacons.heard.retain(|_, heard| !silent(heard));
        self.local.beacons.review_forget();
        self.local.joining.wake();
        let after = self.local.beacons.native(&self.me.region);
        self.fabric.stale.ours |= before != after;
    }

    /// Returns the regions whose beacons reach our broker, and whose brokers may be joined with it.
    pub(crate) fn native_regions(&self) -> BTreeSet<RegionId> {
        let mut regions = self.local.beacons.native(&self.me.region);
        regions.retain(|region| self.may_be_joined(region));
        regions
    }

    /// Returns true if the configuration allows that a region's brokers are joined with ours.
    fn may_be_joined(&self, region: &RegionId) -> bool {
        self.config.joinable.as_ref().is_none_or(|regions| regions.contains(region))
    }

    /// Returns true if a region hears our broker natively, as of the last change of beacons or
    /// adverts.
    pub(crate) fn is_native(&self, region: &RegionId) -> bool {
        self.local.beacons.joined.contains(region)
    }

    /// Finds the regions that hear our broker natively: those whose beacons reach this gateway or
    /// its siblings, and those that advertise that they hear our region.
    ///
    /// If a region has several gateways, two of them must be heard. A single gateway may have been
    /// given our broker's address by mistake, and would cut its whole region off from ours. If the
    /// brokers are joined, all gateways are heard. A region that has been found stays joined until
    /// no gateway on either side hears the other, because a gateway that has just started has heard
    /// nothing yet.
    ///
    /// Copied beacons look the same: NATS does not show who published a message. Only
    /// [`crate::Config::joinable`] protects a region from them.
    pub(crate) fn review_native(&mut self) {
        let ours = &self.me.region;
        let mut heard: BTreeMap<&RegionId, BTreeSet<&GatewayId>> = BTreeMap::new();
        for (beacon, _) in
            self.local.beacons.heard.values().filter(|(beacon, _)| beacon.region != *ours)
        {
            heard.entry(&beacon.region).or_default().insert(&beacon.gateway);
        }
        let mut by_siblings = BTreeSet::new();
        let mut working: BTreeMap<&RegionId, usize> = BTreeMap::new();
        for (gateway, region, topology) in self.fabric.database.topologies() {
            if region == ours && *gateway != self.me.gateway {
                by_siblings.extend(&topology.native);
            } else if region != ours {
                let works = topology.broker && topology.state.takes_frames();
                *working.entry(region).or_default() += usize::from(works);
                if topology.native.contains(ours) {
                    heard.entry(region).or_default().insert(gateway);
                }
            }
        }
        let before = std::mem::take(&mut self.local.beacons.joined);
        let reported = heard.keys().chain(&by_siblings).copied().collect::<BTreeSet<_>>();
        let is_joined = |region: &&&RegionId| {
            let witnesses = heard.get(**region).map_or(1, BTreeSet::len);
            let enough = working.get(**region).copied().unwrap_or_default().min(2);
            self.may_be_joined(region) && (before.contains(**region) || witnesses >= enough)
        };
        let joined: BTreeSet<RegionId> =
            reported.iter().filter(is_joined).map(|region| (*region).clone()).collect();
        let of_beacon = |beacon: &Beacon| {
            let region = beacon.region.clone();
            if joined.contains(&region) {
                Alarm::NativelyJoined { region }
            } else {
                Alarm::MisplacedGateway { gateway: beacon.gateway.clone(), region }
            }
        };
        let strangers = self.local.beacons.heard.values().map(|(beacon, _)| beacon);
        let alarms: BTreeSet<Alarm> =
            strangers.filter(|beacon| beacon.region != *ours).map(of_beacon).collect();
        self.local.beacons.joined = joined;
        self.actions.extend(self.alarms.replace(is_about_beacons, alarms));
    }

    /// Returns true if a sibling has a route to another region.
    ///
    /// For a sibling with a link to us its adverts decide, because they are newer than its last
    /// beacon: if two siblings were cut off at once and trusted beacons, both would leave the queue
    /// groups in favour of the other. For other siblings the beacon decides. A sibling does not
    /// count if it drains, or if all gateways that it reaches in other regions drain or have no
    /// broker. Cost: a gateway that therefore stays in the queue groups takes requests that wait
    /// for a route, and may have to drop them.
    pub(crate) fn sibling_is_connected(&self) -> bool {
        let abroad = |gateway: &GatewayId| {
            self.fabric.database.topology(gateway).is_some_and(|(region, topology)| {
                *region != self.me.region && topology.state.takes_frames() && topology.broker
            })
        };
        let works = |peer: &Peer| peer.open_link().is_some() && !peer.is_suspect();
        let connected = |beacon: &Beacon, heard: Duration| {
            let peer = self.peers.get(&beacon.gateway);
            match self.fabric.database.topology(&beacon.gateway) {
                Some((_, topology)) if peer.is_some_and(works) => {
                    let mut peers = topology.working_adjacencies().map(|(peer, _)| peer);
                    topology.state.takes_frames() && peers.any(abroad)
                }
                Some(_) | None => {
                    // The sibling may have lost its routes together with the link, so only a later
                    // beacon counts.
                    let lost = peer.and_then(Peer::out_since);
                    forwards(beacon) && lost.is_none_or(|lost| lost < heard)
                }
            }
        };
        let mut siblings =
            self.local.beacons.heard.values().filter(|(beacon, _)| beacon.region == self.me.region);
        siblings.any(|(beacon, heard)| beacon.state.takes_frames() && connected(beacon, *heard))
    }

    /// Returns the subject on which the beacons of all regions arrive.
    pub(crate) fn beacon_subjects(&self) -> String {
        format!("antiphon.beacon.{}.*.*", self.config.fabric)
    }

    fn beacon_subject(&self) -> String {
        let (fabric, me) = (&self.config.fabric, &self.me);
        format!("antiphon.beacon.{fabric}.{}.{}", me.region, me.gateway)
    }

    fn beacon(&self) -> Beacon {
        // After the clock was set back a little, siblings would take our beacons for replays.
        let last = self.local.beacons.made;
        let is_behind = self.now.unix < last && last - self.now.unix < SKEW_MAX;
        Beacon {
            region: self.me.region.clone(),
            gateway: self.me.gateway.clone(),
            incarnation: self.me.incarnation,
            state: self.state,
            joined: self.local.queue_groups.is_joined(),
            // Siblings leave their queue groups in favour of a gateway with routes.
            regions: if self.carries_nothing() { 0 } else { self.reachable_regions() },
            made: if is_behind { last + Duration::from_millis(1) } else { self.now.unix },
        }
    }
}

/// Returns true if the gateway of a beacon takes messages and can send them to another region.
fn forwards(beacon: &Beacon) -> bool {
    beacon.state.takes_frames() && beacon.joined && beacon.regions > 0
}

pub(crate) fn is_about_beacons(alarm: &Alarm) -> bool {
    matches!(alarm, Alarm::NativelyJoined { .. } | Alarm::MisplacedGateway { .. })
}
