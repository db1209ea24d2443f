//! Beacons on the broker. Siblings find each other by them, and they show which regions have
//! brokers that are joined natively.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::Siblings;
use crate::{
    Action, Alarm, Beacon, Config, GatewayId, Now, RegionId,
    fabric::{database::Database, roster::LOST_FOR},
    gateway::fabric::{peer::Peer, peers::Peers},
};

/// Largest difference between the time of a beacon and our clock. An older beacon may be a replay.
const SKEW_MAX: Duration = Duration::from_secs(120);

/// Least time between two beacons of this gateway.
const SPACING: Duration = Duration::from_millis(50);

/// The conclusions from the beacons that were heard, and when the next one of this gateway is due.
#[derive(Debug)]
pub(crate) struct Beacons {
    ours: RegionId,
    /// The time of each gateway's newest beacon, by that gateway's clock. A replayed beacon is not
    /// newer. Entries stay for as long as an old beacon would be accepted. Limit:
    /// [`crate::Limits::gateways_max`].
    newest: BTreeMap<GatewayId, Duration>,
    /// Regions that hear our broker natively, as found out by either side. Computed again when
    /// beacons or adverts change. Limit: regions of the database and of the beacons.
    joined: BTreeSet<RegionId>,
    next: Duration,
    /// The time of our last beacon, and whether it showed that this gateway can forward.
    last: Option<(Duration, bool)>,
    /// Since when our beacons have shown that this gateway cannot forward; `None` if the last one
    /// showed that it can.
    idle_since: Option<Duration>,
    /// The date of our last beacon.
    made: Duration,
    /// When a sibling last reported a route to another region.
    sibling_routed: Option<Duration>,
    /// When the next heard beacon expires, if no new beacon arrives.
    forget: Option<Duration>,
    period: Duration,
    expiry: Duration,
}

impl Beacons {
    pub(super) fn new(config: &Config, now: Duration) -> Self {
        Self {
            ours: config.region.clone(),
            newest: BTreeMap::new(),
            joined: BTreeSet::new(),
            next: now,
            last: None,
            idle_since: Some(Duration::ZERO),
            made: Duration::ZERO,
            sibling_routed: None,
            forget: None,
            period: config.periods.beacon,
            expiry: config.periods.beacon_expiry,
        }
    }
}

impl Siblings {
    /// Returns when our next beacon is due or the next heard one expires, whichever is earlier.
    pub(crate) fn beacons_deadline(&self, broker_up: bool) -> Option<Duration> {
        [broker_up.then_some(self.beacons.next), self.beacons.forget].into_iter().flatten().min()
    }

    /// Brings our next beacon forward.
    pub(super) fn hasten_beacon(&mut self) {
        self.beacons.next =
            self.beacons.next.min(self.beacons.last.map_or(Duration::ZERO, |(at, _)| at + SPACING));
    }

    /// Returns true if a sibling has had a route to another region, which is still expected.
    pub(crate) fn has_shown_routes(&self, now: Duration) -> bool {
        self.beacons.sibling_routed.is_some_and(|at| now < at + LOST_FOR)
    }

    /// Forgets the beacon of a gateway that has left.
    pub(super) fn forget_beacon(&mut self, gateway: &GatewayId) {
        self.records.update(|name, record| {
            record.beacon.take_if(|_| name == gateway);
        });
        self.review_forget();
    }

    fn review_forget(&mut self) {
        self.beacons.forget = self.records.beacons().map(|(_, at)| *at + self.beacons.expiry).min();
    }

    /// Returns the last beacon of each gateway on our broker, with the time of its arrival.
    pub(crate) fn last_beacons(&self) -> impl Iterator<Item = &(Beacon, Duration)> {
        self.records.beacons()
    }

    /// Returns the other regions whose beacons reach our broker.
    fn native(&self) -> BTreeSet<RegionId> {
        let regions = self.records.beacons().map(|(beacon, _)| &beacon.region);
        regions.filter(|region| **region != self.beacons.ours).cloned().collect()
    }

    /// Returns the siblings that take messages and can send them to another region.
    pub(crate) fn forwarding_siblings(&self) -> impl Iterator<Item = &GatewayId> {
        self.sibling_beacons().filter(|beacon| forwards(beacon)).map(|beacon| &beacon.gateway)
    }

    pub(crate) fn sibling_beacons(&self) -> impl Iterator<Item = &Beacon> {
        self.records
            .beacons()
            .map(|(beacon, _)| beacon)
            .filter(|beacon| beacon.region == self.beacons.ours)
    }

    /// Takes a beacon. Returns false if it is our own, may be a replay, or finds no room.
    pub(super) fn take_beacon(&mut self, beacon: Beacon, config: &Config, now: Now) -> bool {
        let is_current = |made: Duration| made.abs_diff(now.unix) <= SKEW_MAX;
        self.beacons.newest.retain(|_, made| is_current(*made));
        let has_room = self.beacons.newest.len() < config.limits.gateways_max;
        let is_new =
            self.beacons.newest.get(&beacon.gateway).map_or(has_room, |made| *made < beacon.made);
        if beacon.gateway == config.gateway || !is_current(beacon.made) || !is_new {
            return false;
        }
        self.beacons.newest.insert(beacon.gateway.clone(), beacon.made);
        if beacon.region == self.beacons.ours && beacon.regions > 0 {
            self.beacons.sibling_routed = Some(now.mono);
        }
        let known = self.records.beacon(&beacon.gateway);
        if known.is_none_or(|(known, _)| known.incarnation != beacon.incarnation) {
            // A new gateway must learn who shares its broker before it takes messages.
            self.hasten_beacon();
        } else if beacon.region == self.beacons.ours
            && beacon.regions == 0
            && known.is_some_and(|(known, _)| forwards(known))
        {
            // The sibling has lost its routes, and waits for our beacon to leave the queue groups.
            self.hasten_beacon();
        }
        let record = self.records.enter(&beacon.gateway);
        record.beacon = Some((beacon, now.mono));
        self.review_forget();
        true
    }

    /// Forgets the gateways that have fallen silent. Returns `None` if there are none, and true if
    /// another region is no longer heard.
    pub(super) fn forget_silent(&mut self, now: Duration) -> Option<bool> {
        self.beacons.forget.filter(|at| *at <= now)?;
        let before = self.native();
        self.records.update(|_, record| {
            record.beacon.take_if(|(_, at)| *at + self.beacons.expiry <= now);
        });
        self.review_forget();
        Some(before != self.native())
    }

    pub(crate) fn is_beacon_due(&self, now: Duration) -> bool {
        self.beacons.next <= now
    }

    pub(crate) fn publish_beacon(
        &mut self,
        mut beacon: Beacon,
        config: &Config,
        now: Duration,
    ) -> Action {
        // Siblings would take a beacon for a replay if the clock has not advanced, or was set back a little.
        if beacon.made <= self.beacons.made && self.beacons.made - beacon.made < SKEW_MAX {
            beacon.made = self.beacons.made + Duration::from_millis(1);
        }
        self.beacons.made = beacon.made;
        self.beacons.next = now + self.beacons.period;
        self.beacons.last = Some((now, forwards(&beacon)));
        self.beacons.idle_since =
            if forwards(&beacon) { None } else { self.beacons.idle_since.or(Some(now)) };
        let subject =
            format!("antiphon.beacon.{}.{}.{}", config.fabric, beacon.region, beacon.gateway);
        Action::PublishBeacon { subject, beacon }
    }

    /// Publishes a beacon out of turn, which does not delay the next one.
    pub(super) fn publish_extra_beacon(
        &mut self,
        beacon: Beacon,
        config: &Config,
        now: Duration,
    ) -> Action {
        let regular = self.beacons.last.map_or(Duration::ZERO, |(at, _)| at);
        let action = self.publish_beacon(beacon, config, now);
        self.beacons.last = self.beacons.last.map(|(_, forwards)| (regular, forwards));
        action
    }

    /// Brings our next beacon forward if this gateway has begun or ceased to forward, because
    /// siblings without links take messages only while no other gateway does.
    pub(crate) fn review_own_beacon(&mut self, ours: &Beacon) {
        if self.beacons.last.is_some_and(|(_, before)| before != forwards(ours)) {
            self.hasten_beacon();
        }
    }

    /// Returns the regions whose beacons reach our broker, and whose brokers may be joined with it.
    pub(crate) fn native_regions(&self, config: &Config) -> BTreeSet<RegionId> {
        let mut regions = self.native();
        regions.retain(|region| may_be_joined(config, region));
        regions
    }

    /// Returns true if a region hears our broker natively, as of the last change of beacons or
    /// adverts.
    pub(crate) fn is_native(&self, region: &RegionId) -> bool {
        self.beacons.joined.contains(region)
    }

    /// Finds the regions that hear our broker natively: those whose beacons reach this gateway or
    /// its siblings, and those that advertise that they hear our region. Returns the alarms
    /// about the beacons of other regions.
    ///
    /// If a region has several gateways, two of them must be heard. A single gateway may have been
    /// given our broker's address by mistake, and would cut its whole region off from ours. If the
    /// brokers are joined, all gateways are heard. A region that has been found stays joined until
    /// no gateway on either side hears the other, because a gateway that has just started has heard
    /// nothing yet.
    ///
    /// Copied beacons look the same: NATS does not show who published a message. Only
    /// [`crate::Config::joinable`] protects a region from them.
    pub(super) fn review_native(
        &mut self,
        database: &Database,
        config: &Config,
    ) -> BTreeSet<Alarm> {
        let ours = &self.beacons.ours;
        let mut heard: BTreeMap<&RegionId, BTreeSet<&GatewayId>> = BTreeMap::new();
        for (beacon, _) in self.records.beacons().filter(|(beacon, _)| beacon.region != *ours) {
            heard.entry(&beacon.region).or_default().insert(&beacon.gateway);
        }
        let mut by_siblings = BTreeSet::new();
        let mut working: BTreeMap<&RegionId, usize> = BTreeMap::new();
        for (gateway, region, topology) in database.topologies() {
            if region == ours && *gateway != config.gateway {
                by_siblings.extend(&topology.native);
            } else if region != ours {
                let works = topology.broker && topology.state.takes_frames();
                *working.entry(region).or_default() += usize::from(works);
                if topology.native.contains(ours) {
                    heard.entry(region).or_default().insert(gateway);
                }
            }
        }
        let before = std::mem::take(&mut self.beacons.joined);
        let reported = heard.keys().chain(&by_siblings).copied().collect::<BTreeSet<_>>();
        let is_joined = |region: &&&RegionId| {
            let witnesses = heard.get(**region).map_or(1, BTreeSet::len);
            let enough = working.get(**region).copied().unwrap_or_default().min(2);
            may_be_joined(config, region) && (before.contains(**region) || witnesses >= enough)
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
        let strangers = self.records.beacons().map(|(beacon, _)| beacon);
        let alarms: BTreeSet<Alarm> =
            strangers.filter(|beacon| beacon.region != *ours).map(of_beacon).collect();
        self.beacons.joined = joined;
        alarms
    }

    /// Returns true if a sibling is in the queue groups and has a route to another region.
    ///
    /// Only a beacon counts that arrived after our own has shown that this gateway cannot forward.
    /// Two siblings therefore never leave in favour of each other. The adverts of a linked sibling
    /// must agree, because they may be newer: it does not count if it drains, or if all gateways that
    /// it reaches in other regions drain or have no broker. Cost: a gateway that stays in the queue
    /// groups takes requests that wait for a route, and may have to drop them.
    pub(crate) fn sibling_is_connected(&self, database: &Database, peers: &Peers) -> bool {
        let abroad = |gateway: &GatewayId| {
            database.topology(gateway).is_some_and(|(region, topology)| {
                *region != self.beacons.ours && topology.state.takes_frames() && topology.broker
            })
        };
        let works = |peer: &Peer| peer.open_link().is_some() && !peer.is_suspect();
        let connected = |beacon: &Beacon, heard: Duration| {
            let peer = peers.get(&beacon.gateway);
            match database.topology(&beacon.gateway) {
                Some((_, topology)) if peer.is_some_and(works) => {
                    let mut peers = topology.working_adjacencies().map(|(peer, _)| peer);
                    topology.broker && topology.state.takes_frames() && peers.any(abroad)
                }
                Some(_) | None => {
                    // The sibling may have lost its routes together with the link, so only a later
                    // beacon counts.
                    let lost = peer.and_then(Peer::out_since);
                    lost.is_none_or(|lost| lost < heard)
                }
            }
        };
        let mut siblings =
            self.records.beacons().filter(|(beacon, _)| beacon.region == self.beacons.ours);
        siblings.any(|(beacon, heard)| {
            let is_current = self.beacons.idle_since.is_some_and(|since| since <= *heard);
            is_current && forwards(beacon) && connected(beacon, *heard)
        })
    }

    /// Returns true if a region advertises that it hears our broker, and its beacons have not
    /// arrived.
    pub(super) fn is_heard_by_unheard(&self, database: &Database) -> bool {
        let heard = self.native();
        database.topologies().any(|(_, region, topology)| {
            *region != self.beacons.ours
                && topology.native.contains(&self.beacons.ours)
                && !heard.contains(region)
        })
    }
}

/// Returns true if the gateway of a beacon takes messages and can send them to another region.
fn forwards(beacon: &Beacon) -> bool {
    beacon.state.takes_frames() && beacon.joined && beacon.regions > 0
}

pub(super) fn is_about_beacons(alarm: &Alarm) -> bool {
    matches!(alarm, Alarm::NativelyJoined { .. } | Alarm::MisplacedGateway { .. })
}

/// Returns true if the configuration allows that a region's brokers are joined with ours.
fn may_be_joined(config: &Config, region: &RegionId) -> bool {
    config.joinable.as_ref().is_none_or(|regions| regions.contains(region))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{at, beacon, config};

    #[test]
    fn replayed_and_old_beacons_are_ignored() {
        let config = config("eu", "eu-1");
        let mut siblings = Siblings::new(&config, at(0).mono);
        let mut take = |gateway, made| {
            siblings.take_beacon(beacon("eu", gateway, at(made).unix), &config, at(500))
        };
        assert!(take("eu-2", 499));
        assert!(!take("eu-2", 499), "a replay");
        assert!(!take("eu-3", 379), "too old");
        assert!(!take("eu-1", 500), "our own");
        assert!(take("eu-2", 500));
    }

    #[test]
    fn silent_region_is_forgotten() {
        let config = config("eu", "eu-1");
        let mut siblings = Siblings::new(&config, at(0).mono);
        siblings.take_beacon(beacon("us", "us-1", at(0).unix), &config, at(0));
        assert_eq!(siblings.forget_silent(config.periods.beacon_expiry / 2), None);
        assert_eq!(siblings.forget_silent(config.periods.beacon_expiry), Some(true));
        assert!(siblings.native_regions(&config).is_empty());
    }
}
