//! Siblings that have a link to this gateway but are not heard on its broker, although both have a
//! broker. This means that the brokers of the region are not one cluster, at least at the moment.
//! Each of the two clusters then gets some of the requests for the region, and no request reaches
//! all nodes.
//!
//! There is no other sign of two clusters under one region's name. Cost: the same alarm is raised
//! when a broker rejects beacons, and when a cluster is split for a while.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crate::{Alarm, Gateway, GatewayId, gateway::task::Task};

/// The times of our siblings' beacons, whatever their content.
///
/// Limit: one entry for each of [`crate::Limits::gateways_max`] peers.
#[derive(Debug)]
pub(crate) struct Siblings {
    /// When each sibling was last heard, even if its beacon was old; or since when a beacon is
    /// expected.
    heard: BTreeMap<GatewayId, Duration>,
    /// When each silent sibling was first missed.
    missed: BTreeMap<GatewayId, Duration>,
    /// The task that checks the siblings. Depends on links, adverts, our broker and beacons.
    pub(crate) task: Task,
}

impl Siblings {
    pub(crate) fn new() -> Self {
        Self { heard: BTreeMap::new(), missed: BTreeMap::new(), task: Task::new() }
    }
}

impl Gateway {
    /// Notes that a beacon of a sibling has arrived.
    pub(crate) fn on_sibling_heard(&mut self, gateway: &GatewayId) {
        if self.peers.contains(gateway) {
            let siblings = &mut self.local.siblings;
            siblings.heard.insert(gateway.clone(), self.now.mono);
            if siblings.missed.contains_key(gateway) {
                siblings.task.wake();
            }
        }
    }

    /// Raises the alarm for siblings that have been missed for long, and clears it for the others.
    ///
    /// A sibling is missed when no beacon has arrived for the lifetime of a beacon, counted from
    /// when one was first expected. The alarm is raised after the same time again. By then a
    /// gateway that was stopped for a while, or whose broker was, has had time to hear the beacons.
    pub(crate) fn update_siblings(&mut self) {
        if !self.local.siblings.task.begin(self.now.mono) {
            return;
        }
        let expected = self.expected_siblings();
        let expiry = self.config.periods.beacon_expiry;
        let Siblings { heard, missed, task } = &mut self.local.siblings;
        heard.retain(|gateway, _| expected.contains(gateway));
        for gateway in &expected {
            heard.entry(gateway.clone()).or_insert(self.now.mono);
        }
        let silent = |at: &Duration| *at + expiry <= self.now.mono;
        missed.retain(|gateway, _| heard.get(gateway).is_some_and(silent));
        for (gateway, _) in heard.iter().filter(|(_, at)| silent(at)) {
            missed.entry(gateway.clone()).or_insert(self.now.mono);
        }
        let dues = missed.values().chain(heard.values()).map(|at| *at + expiry);
        task.due = dues.filter(|due| *due > self.now.mono).min();
        let apart = missed.iter().filter(|(_, since)| silent(since));
        let alarms = apart.map(|(gateway, _)| Alarm::TwoClusters { gateway: gateway.clone() });
        let is_split = |alarm: &Alarm| matches!(alarm, Alarm::TwoClusters { .. });
        self.actions.extend(self.alarms.replace(is_split, alarms.collect()));
    }

    /// Returns the siblings whose beacons should reach us: they have a working link to this gateway, and
    /// both sides have a broker.
    fn expected_siblings(&self) -> BTreeSet<GatewayId> {
        if !self.local.broker.is_up() {
            return BTreeSet::new();
        }
        let ours = self.peers.iter().filter(|(_, peer)| peer.hello.region == self.me.region);
        let linked = ours.filter(|(_, peer)| peer.is_adjacent() && !peer.is_suspect());
        let speaks = |gateway: &GatewayId| {
            let topology = self.fabric.database.topology(gateway);
            topology.is_some_and(|(_, topology)| topology.broker && topology.state.takes_frames())
        };
        linked.map(|(gateway, _)| gateway).filter(|gateway| speaks(gateway)).cloned().collect()
    }
}
