//! Connects the siblings with the broker, the counts and our adverts.

use crate::{
    BrokerTroubles, Gateway, RegionId,
    gateway::{parts::siblings::BeaconChange, view},
};

impl Gateway {
    /// Wakes the work that depends on the gateways on our broker.
    pub(crate) fn follow_beacons(&mut self, change: Option<BeaconChange>) {
        let Some(change) = change else { return };
        self.fabric.stale.ours |= change == BeaconChange::Regions;
        self.broker.wake_joining();
    }

    /// Forgets gateways whose beacons have expired, and publishes our own beacon if it is due.
    pub(crate) fn update_beacons(&mut self) {
        let change = self.siblings.expire_beacons(self.now);
        self.follow_beacons(change);
        if self.broker.is_up() && self.siblings.is_beacon_due(self.now.mono) {
            let beacon = self.profile().beacon();
            self.actions.push(self.siblings.publish_beacon(beacon, &self.config, self.now.mono));
        }
    }

    /// Returns the pairs of regions whose brokers are joined, each in the order of their names.
    #[must_use]
    pub fn joined_regions(&self) -> Vec<(RegionId, RegionId)> {
        let mut pairs = Vec::new();
        for (_, region, topology) in self.adverts.database().topologies() {
            pairs.extend(
                topology
                    .native
                    .iter()
                    .map(|other| (region.min(other).clone(), region.max(other).clone())),
            );
        }
        pairs.sort();
        pairs.dedup();
        pairs
    }

    /// Returns the current faults of a region's broker, which may be our own.
    #[must_use]
    pub fn troubles(&self, region: &RegionId) -> BrokerTroubles {
        self.siblings.troubles_of(region, self.view())
    }

    /// Passes the state of the siblings' connections to the counts and to our advert.
    pub(crate) fn update_connections(&mut self) {
        let Some(news) =
            self.siblings.review_connections(view!(self), &self.broker, &mut self.actions)
        else {
            return;
        };
        if news.has_other_troubles {
            self.adverts.schedule_advertising();
        }
        self.counting.set_siblings(news.members, &news.announced_members, self.now.mono);
        if news.had_lost_gateway {
            self.counting.on_connection_broken(self.now.mono);
        }
        if news.may_be_split {
            self.counting.on_possible_split(self.now.mono);
        }
        if news.has_broken {
            self.on_connection_broken();
        }
    }

    /// Advertises that a broker connection of our region has ended while it was in the queue groups.
    /// The advert marks the recent requests at every gateway, including this one.
    pub(crate) fn on_connection_broken(&mut self) {
        self.counting.on_connection_broken(self.now.mono);
        self.siblings.count_broken_connection();
        self.adverts.schedule_advertising();
    }
}
