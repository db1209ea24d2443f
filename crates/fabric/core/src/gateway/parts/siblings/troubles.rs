//! Losses in a region's broker. The region's gateways advertise them, so that the gateway of a client
//! in any region knows of them.

use std::{collections::BTreeSet, num::NonZeroU32};

use super::{
    Siblings,
    connections::{ConnectionReviewResult, SiblingLinkAndAdvert},
};
use crate::{
    Action, AdvertDraft, BrokerTroubles, GatewayId, Incarnation, NodeLoss, RegionId,
    fabric::database::Database,
    gateway::{
        fabric::peers::Peers,
        parts::{broker::Broker, view::FabricView},
    },
};

impl Siblings {
    /// Returns the current faults of a region's broker, which may be our own.
    pub(crate) fn troubles_of(&self, region: &RegionId, view: FabricView<'_>) -> BrokerTroubles {
        let mut troubles = BrokerTroubles::default();
        if region == view.region() {
            troubles.merge(&self.troubles);
        }
        let database = view.adverts.database();
        let table = view.fabric.routes.cached_table(view.region());
        for gateway in database.gateways_of(region).filter(|name| **name != view.me.gateway) {
            // The last advert of a gateway that is not reached may be out of date.
            if let Some((_, topology)) = database.topology(gateway)
                && let Some(route) = table.and_then(|table| table.route_to_gateway(gateway))
                && !route.is_suspect()
            {
                troubles.merge(&topology.troubles);
            }
        }
        troubles
    }

    pub(crate) fn on_servers_split(&mut self, servers: &BTreeSet<String>) {
        self.troubles.split_servers = BrokerTroubles::server_names(servers);
    }

    /// Pings silent siblings through the broker, if that is due, and returns the results.
    pub(crate) fn review_connections(
        &mut self,
        view: FabricView<'_>,
        broker: &Broker,
        actions: &mut Vec<Action>,
    ) -> Option<ConnectionNews> {
        let now = view.now.mono;
        if !self.pings.task.begin(now) {
            return None;
        }
        let database = view.adverts.database();
        let status_of = |gateway: &GatewayId| {
            let status = sibling_status(gateway, database, view.peers);
            // Our own advert is about the current connection, and the watch about earlier ones.
            SiblingLinkAndAdvert {
                has_broker: status.has_broker && *gateway != view.me.gateway,
                ..status
            }
        };
        let ConnectionReviewResult {
            pings,
            mut troubles,
            has_broken,
            may_be_split,
            members,
            announced_members,
        } = if broker.is_up() {
            for sibling in database.gateways_of(&view.me.region) {
                if status_of(sibling).has_broker {
                    self.start_watching_connection(sibling, view.config, now);
                }
            }
            self.review_watches(status_of, view.config, now)
        } else {
            self.pings.task.due = None;
            ConnectionReviewResult::default()
        };
        actions.extend(pings.into_iter().map(|gateway| Action::PingOnBroker { gateway }));
        troubles.split_servers.clone_from(&self.troubles.split_servers);
        troubles.node_loss = self.troubles.node_loss;
        let had_lost_gateway = !self.troubles.lost_gateways.is_empty();
        let has_other_troubles = troubles != self.troubles;
        self.troubles = troubles;
        let members = members.into_iter().map(|(gateway, by_beacon)| {
            let by_link = view.peers.get(&gateway).map(|peer| peer.hello().incarnation);
            (gateway, by_beacon.or(by_link))
        });
        Some(ConnectionNews {
            members: members.collect(),
            announced_members,
            has_other_troubles,
            had_lost_gateway,
            has_broken,
            may_be_split,
        })
    }

    /// Returns the faults that this gateway has found itself.
    pub(crate) fn own_troubles(&self) -> &BrokerTroubles {
        &self.troubles
    }

    /// Takes the loss of nodes that our hints show. Returns true if it has changed.
    pub(crate) fn set_node_loss(&mut self, loss: Option<NodeLoss>) -> bool {
        std::mem::replace(&mut self.troubles.node_loss, loss) != loss
    }

    pub(crate) fn count_broken_connection(&mut self) {
        let before = self.broken_connections.map_or(0, NonZeroU32::get);
        self.broken_connections = NonZeroU32::new(before.wrapping_add(1));
    }

    /// Returns the number for [`crate::Topology::broken_connections`].
    pub(crate) fn broken_connections(&self) -> Option<NonZeroU32> {
        self.broken_connections
    }
}

/// Returns true if an advert has a broken connection that the known one does not have.
pub(crate) fn reports_broken_connection(draft: &AdvertDraft, database: &Database) -> bool {
    let count = draft.content.topology().and_then(|topology| topology.broken_connections);
    let known = || database.topology(&draft.gateway);
    count.is_some() && known().is_some_and(|(_, known)| known.broken_connections != count)
}

fn sibling_status(gateway: &GatewayId, database: &Database, peers: &Peers) -> SiblingLinkAndAdvert {
    let link = peers.get(gateway).filter(|peer| peer.works()).and_then(|peer| peer.link());
    let link_heard = link.map(|link| link.health.last_heard());
    let Some((_, topology)) = database.topology(gateway) else {
        return SiblingLinkAndAdvert { link_heard, ..SiblingLinkAndAdvert::default() };
    };
    SiblingLinkAndAdvert {
        link_heard,
        has_broker: topology.broker && topology.state.takes_frames(),
        observes: database.observes(gateway),
        leaves: !topology.state.takes_frames(),
    }
}

/// The result of a review of the siblings' broker connections.
#[derive(Debug)]
pub(crate) struct ConnectionNews {
    /// The siblings that may be in the queue groups, each with its incarnation if that is known.
    pub(crate) members: BTreeSet<(GatewayId, Option<Incarnation>)>,
    /// Those of them that have announced that they are in the queue groups.
    pub(crate) announced_members: BTreeSet<GatewayId>,
    /// True if the troubles that this gateway advertises have changed.
    pub(crate) has_other_troubles: bool,
    /// True if a connection in the queue groups has just ended in disorder.
    pub(crate) has_broken: bool,
    /// True if a gateway was lost until this review. Its connection has swallowed replies until now,
    /// even if a new process has just answered in its name.
    pub(crate) had_lost_gateway: bool,
    /// True if the cluster may have been split since the last review. Only a lasting split is advertised.
    pub(crate) may_be_split: bool,
}
