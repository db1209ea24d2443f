//! Siblings that have a link to this gateway but are not heard on its broker, although both have a
//! broker. This means that the brokers of the region are not one cluster, at least at the moment.
//! Each of the two clusters then gets some of the requests for the region, and no request reaches
//! all nodes.
//!
//! There is no other sign of two clusters under one region's name. Cost: the same alarm is raised
//! when a broker rejects beacons, and when a cluster is split for a while.

use std::{collections::BTreeSet, time::Duration};

use super::Siblings;
use crate::{
    Action, Alarm, GatewayId,
    gateway::{
        alarms::Alarms,
        parts::{broker::Broker, view::FabricView},
    },
};

/// The wait for a sibling's beacons, whatever their content.
#[derive(Debug)]
pub(super) struct Awaited {
    /// When the sibling was last heard, even if its beacon was old; or since when a beacon is expected.
    heard: Duration,
    /// When it was first missed, if it was silent at the last review.
    missed: Option<Duration>,
}

impl Awaited {
    fn since(now: Duration) -> Self {
        Self { heard: now, missed: None }
    }
}

impl Siblings {
    /// Notes that a beacon of a linked sibling has reached our broker, even if it may be a replay.
    pub(super) fn on_any_beacon(&mut self, gateway: &GatewayId, now: Duration) {
        let awaited = self.records.enter(gateway).awaited.get_or_insert(Awaited::since(now));
        awaited.heard = now;
        if awaited.missed.is_some() {
            self.clusters.wake();
        }
    }

    /// Returns the alarms for the expected siblings that have been missed for long.
    ///
    /// A sibling is missed when no beacon has arrived for the lifetime of a beacon, counted from
    /// when one was first expected. The alarm is raised after the same time again. By then a
    /// gateway that was stopped for a while, or whose broker was, has had time to hear the beacons.
    fn find_unheard(
        &mut self,
        expected: &BTreeSet<GatewayId>,
        expiry: Duration,
        now: Duration,
    ) -> BTreeSet<Alarm> {
        for gateway in expected {
            self.records.enter(gateway).awaited.get_or_insert(Awaited::since(now));
        }
        let mut alarms = BTreeSet::new();
        let mut deadlines = Vec::new();
        self.records.update(|gateway, record| {
            record.awaited.take_if(|_| !expected.contains(gateway));
            let Some(Awaited { heard, missed }) = &mut record.awaited else { return };
            *missed = (*heard + expiry <= now).then(|| missed.unwrap_or(now));
            let deadline = missed.unwrap_or(*heard) + expiry;
            if now < deadline {
                deadlines.push(deadline);
            } else {
                alarms.insert(Alarm::TwoClusters { gateway: gateway.clone() });
            }
        });
        self.clusters.due = deadlines.into_iter().min();
        alarms
    }

    /// Raises and clears the alarms about a second cluster, if that is due.
    pub(crate) fn review_clusters(
        &mut self,
        view: FabricView<'_>,
        broker: &Broker,
        alarms: &mut Alarms,
        actions: &mut Vec<Action>,
    ) {
        if self.clusters.begin(view.now.mono) {
            let expected = expected_siblings(view, broker);
            let expiry = view.config.periods.beacon_expiry;
            let apart = self.find_unheard(&expected, expiry, view.now.mono);
            let is_split = |alarm: &Alarm| matches!(alarm, Alarm::TwoClusters { .. });
            actions.extend(alarms.replace(is_split, apart));
        }
    }
}

/// Returns the siblings whose beacons should reach us: they have a working link to this gateway, and
/// both sides have a broker.
fn expected_siblings(view: FabricView<'_>, broker: &Broker) -> BTreeSet<GatewayId> {
    if !broker.is_up() {
        return BTreeSet::new();
    }
    let ours = view.peers.iter().filter(|(_, peer)| *peer.region() == view.me.region);
    let linked = ours.filter(|(_, peer)| peer.is_adjacent() && !peer.is_suspect());
    let speaks = |gateway: &GatewayId| {
        let topology = view.adverts.database().topology(gateway);
        topology.is_some_and(|(_, topology)| topology.broker && topology.state.takes_frames())
    };
    linked.map(|(gateway, _)| gateway).filter(|gateway| speaks(gateway)).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silent_sibling_raises_an_alarm_after_two_lifetimes() {
        let (sibling, expiry) = ("eu-2".parse::<GatewayId>().unwrap(), Duration::from_secs(10));
        let expected = [sibling.clone()].into();
        let mut siblings = Siblings::new(&crate::testing::config("eu", "eu-1"), Duration::ZERO);
        let alarms = [0, 1, 2].map(|n| siblings.find_unheard(&expected, expiry, expiry * n).len());
        assert_eq!(alarms, [0, 0, 1]);
        siblings.on_any_beacon(&sibling, expiry * 3);
        assert!(siblings.find_unheard(&expected, expiry, expiry * 3).is_empty());
    }
}
