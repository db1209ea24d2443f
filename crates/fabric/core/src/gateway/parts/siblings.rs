//! The other gateways on our broker: our *siblings*, which belong to our region, and the gateways
//! of regions whose brokers are *natively joined* with ours by NATS's own means.
//!
//! Siblings share their work through queue groups, so the broker hands each request or reply to
//! only one of them. That hides faults. Suppose that the machine of `us-2` loses power. The broker
//! keeps its connection in the queue groups for minutes, and a share of all replies disappears into
//! it, while `us-1` and its links look healthy. Or the cluster of `us` splits in two, so that a
//! request reaches only the nodes on one side.
//!
//! So gateways watch each other through the broker itself, and advertise what they find. The
//! gateway of a client in any region can then warn that replies from `us` may be missing. Silence
//! alone is not taken for a fault, because a sibling may have left, or may only be busy: the
//! gateway first pings it through the broker. Likewise, a goodbye on a link does not show that the
//! sibling has stopped taking replies, because the broker may hold an earlier connection of it.
//!
//! The invariant is that, where pings work, a sibling counts as a member of the queue groups until
//! the broker or a beacon shows that it has left. Otherwise, a count could omit the replies that it
//! has taken.
//!
//! - [`beacons`] are signed messages by which each gateway announces itself on its broker. The
//!   gateway keeps [`records`] of their senders.
//! - [`connections`] detects a dead sibling whose connection the broker still holds. It keeps a
//!   [`watch`] for each sibling.
//! - [`remembered`] looks for such a sibling after a restart, when no beacon or advert names it.
//! - [`clusters`] detects a sibling that has a link with us, but is not heard on our broker.
//! - [`discoveries`] checks that each discovery has reached the siblings' servers.
//! - [`joins`] handles the first moments of a region that shares its broker with another one.
//! - [`troubles`] collects the faults that the gateway advertises.

mod beacons;
mod clusters;
mod connections;
mod discoveries;
pub(crate) mod joins;
mod records;
mod remembered;
pub(crate) mod troubles;
mod watch;

use std::{collections::BTreeSet, num::NonZeroU32, time::Duration};

use self::{
    beacons::{Beacons, is_about_beacons},
    connections::SiblingPinging,
    joins::NewJoins,
    records::Records,
};
use crate::{
    Action, Beacon, BrokerTroubles, Config, GatewayId, Now, SUSPECT_COST,
    gateway::{alarms::Alarms, parts::view::FabricView, task::Task},
};

/// The other gateways on our broker, and the faults that watching them has revealed.
#[derive(Debug)]
pub(crate) struct Siblings {
    records: Records,
    beacons: Beacons,
    joins: NewJoins,

    /// The task that looks for siblings on another cluster of brokers.
    /// Depends on links, adverts, our broker and beacons.
    clusters: Task,
    pings: SiblingPinging,
    /// The siblings that only this gateway's files or gossip have named, and whose ping has no result
    /// yet. Limit: [`crate::Limits::gateways_max`].
    remembered: BTreeSet<GatewayId>,
    /// The faults that this gateway has found in the broker.
    troubles: BrokerTroubles,
    /// See [`crate::Topology::broken_connections`].
    broken_connections: Option<NonZeroU32>,
}

/// The consequences of a beacon that has arrived or expired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BeaconChange {
    /// The conditions for being in the queue groups may have changed.
    Gateways,
    /// In addition, the regions that are heard on our broker may have changed.
    Regions,
}

impl Siblings {
    pub(crate) fn new(config: &Config, now: Duration) -> Self {
        Self {
            records: Records::default(),
            beacons: Beacons::new(config, now),
            joins: NewJoins::default(),
            clusters: Task::default(),
            pings: SiblingPinging::default(),
            remembered: BTreeSet::new(),
            troubles: BrokerTroubles::default(),
            broken_connections: None,
        }
    }

    /// Handles a beacon. Returns `None` if it is our own, or may be a replay.
    pub(crate) fn on_beacon(
        &mut self,
        beacon: Beacon,
        view: FabricView<'_>,
        actions: &mut Vec<Action>,
    ) -> Option<BeaconChange> {
        let is_sibling = beacon.region == view.me.region;
        if is_sibling && view.peers.contains(&beacon.gateway) {
            self.on_any_beacon(&beacon.gateway, view.now.mono);
        }
        let is_new_stranger = !is_sibling && self.records.beacon(&beacon.gateway).is_none();
        if self.take_beacon(beacon.clone(), view.config, view.now) {
            if is_sibling {
                self.on_beacon_of_sibling(&beacon, view.config, view.now.mono);
                if self.needs_trial_ping(&beacon.gateway) {
                    actions.push(Action::PingOnBroker { gateway: beacon.gateway });
                }
            }
            return Some(if is_new_stranger {
                BeaconChange::Regions
            } else {
                BeaconChange::Gateways
            });
        }
        if is_sibling && beacon.joined && beacon.gateway != view.me.gateway {
            self.on_beacon_that_may_be_replayed(beacon, view, actions);
        }
        None
    }

    /// Handles a beacon that looks like a replay.
    ///
    /// All beacons of a sibling with a wrong clock look like that. Such a sibling still takes
    /// replies from the queue group, so counts must include it once its link or a ping shows that
    /// it is running.
    fn on_beacon_that_may_be_replayed(
        &mut self,
        beacon: Beacon,
        view: FabricView<'_>,
        actions: &mut Vec<Action>,
    ) {
        self.forget_earlier_incarnation(&beacon);
        let peer = view.peers.get(&beacon.gateway).filter(|peer| peer.works());
        if peer.is_some_and(|peer| peer.hello().incarnation <= beacon.incarnation) {
            self.count_as_queue_group_member(&beacon.gateway, view.config, view.now.mono);
        } else if self.await_ping_as_proof_of_membership(&beacon.gateway, view.config) {
            actions.push(Action::PingOnBroker { gateway: beacon.gateway });
        }
    }

    /// Forgets the gateways that have fallen silent. Returns `None` if there are none.
    pub(crate) fn expire_beacons(&mut self, now: Now) -> Option<BeaconChange> {
        let has_lost_region = self.forget_silent(now.mono)?;
        Some(if has_lost_region { BeaconChange::Regions } else { BeaconChange::Gateways })
    }

    /// Announces that this gateway is about to join the queue groups. If it dies right after that, its
    /// siblings then know that its connection swallows replies.
    pub(crate) fn announce_before_joining_groups(
        &mut self,
        ours: Beacon,
        view: FabricView<'_>,
    ) -> Action {
        let beacon = Beacon { joined: true, regions: 0, ..ours };
        self.publish_extra_beacon(beacon, view.config, view.now.mono)
    }

    /// Returns true if a sibling forwards to spokes that have no link with this hub yet.
    ///
    /// The hub must not report that it is ready before then, because in a rolling restart the
    /// operator would next stop the sibling, and cut off these spokes. The hub has to learn of them
    /// from the sibling, because spokes cannot tell it which other spokes exist.
    pub(crate) fn lacks_links_to_spokes_of_sibling(&self, view: FabricView<'_>) -> bool {
        let mut siblings = self.forwarding_siblings();
        let is_linked = |gateway: &GatewayId| {
            view.peers.get(gateway).is_some_and(|peer| peer.is_adjacent() && peer.is_synchronised())
        };
        let is_ahead = |sibling: &GatewayId| {
            let links = view.adverts.database().spoke_links(sibling).into_iter().flatten();
            let mut working = links.filter(|(_, cost)| **cost < SUSPECT_COST);
            !is_linked(sibling) || working.any(|(spoke, _)| !is_linked(spoke))
        };
        !view.config.spokes.is_empty() && siblings.any(is_ahead)
    }

    /// Starts again to find out who shares our broker, because the connection is new.
    pub(crate) fn on_broker_up(&mut self, now: Now) {
        self.hasten_beacon();
        self.restart_watches(now.mono);
        self.joins.listen(now.mono);
    }

    /// Handles a gateway that has shut down cleanly.
    pub(crate) fn on_goodbye(&mut self, gateway: &GatewayId, now: Duration) {
        self.forget_beacon(gateway);
        self.on_sibling_shutting_down(gateway, now);
    }

    /// Handles a change of links or adverts.
    pub(crate) fn on_topology_changed(
        &mut self,
        view: FabricView<'_>,
        alarms: &mut Alarms,
        actions: &mut Vec<Action>,
    ) {
        self.clusters.wake();
        self.pings.task.wake();
        let strangers = self.review_native(view.adverts.database(), view.config);
        actions.extend(alarms.replace(is_about_beacons, strangers));
        self.joins.review(view.adverts.database(), view.now.mono);
    }

    pub(crate) fn second_cluster_check_task(&self) -> &Task {
        &self.clusters
    }

    pub(crate) fn connection_review_task(&self) -> &Task {
        &self.pings.task
    }
}
