//! Losses in a region's broker. The region's gateways advertise them, so that the gateway of a client
//! in any region knows of them.

use std::{collections::BTreeSet, num::NonZeroU32};

use super::connections::{Review, Signs};
use crate::{
    Action, AdvertDraft, BrokerTroubles, Gateway, GatewayId, RegionId, fabric::database::Database,
    gateway::fabric::peers::Peers,
};

impl Gateway {
    /// Returns the current faults of a region's broker, which may be our own.
    #[must_use]
    pub fn troubles(&self, region: &RegionId) -> BrokerTroubles {
        let mut troubles = BrokerTroubles::default();
        if region == self.region() {
            troubles.merge(&self.local.troubles);
        }
        let database = self.adverts.database();
        let table = self.fabric.routes.peek(self.region());
        for gateway in database.gateways_of(region).filter(|name| **name != self.me.gateway) {
            // The last advert of a gateway that is not reached may be out of date.
            if let Some((_, topology)) = database.topology(gateway)
                && let Some(route) = table.and_then(|table| table.gateway(gateway))
                && !route.is_suspect()
            {
                troubles.merge(&topology.troubles);
            }
        }
        troubles
    }

    pub(crate) fn on_servers_split(&mut self, servers: &BTreeSet<String>) {
        self.local.troubles.split_servers = BrokerTroubles::server_names(servers);
        self.adverts.wake();
    }

    /// Pings silent siblings through the broker, and advertises the results.
    pub(crate) fn update_connections(&mut self) {
        let now = self.now.mono;
        let connections = &mut self.local.connections;
        if !connections.task.begin(now) {
            return;
        }
        let database = self.adverts.database();
        let signs_of = |gateway: &GatewayId| {
            let signs = signs(gateway, database, &self.peers);
            // Our own advert is about the current connection, and the watch about earlier ones.
            Signs { has_broker: signs.has_broker && *gateway != self.me.gateway, ..signs }
        };
        let Review { pings, mut troubles, has_broken, members } = if self.local.broker.is_up() {
            for sibling in database.gateways_of(&self.me.region) {
                if signs_of(sibling).has_broker {
                    connections.watch(sibling, &self.config, now);
                }
            }
            connections.review(signs_of, &self.config, now)
        } else {
            connections.task.due = None;
            Review::default()
        };
        self.actions.extend(pings.into_iter().map(|gateway| Action::PingOnBroker { gateway }));
        troubles.split_servers.clone_from(&self.local.troubles.split_servers);
        troubles.node_loss = self.local.troubles.node_loss;
        if troubles != self.local.troubles {
            self.local.troubles = troubles;
            self.adverts.wake();
        }
        let members = members.into_iter().map(|(gateway, by_beacon)| {
            let by_link = self.peers.get(&gateway).map(|peer| peer.hello().incarnation);
            (gateway, by_beacon.or(by_link))
        });
        self.counting.group.set_siblings(members.collect(), now);
        if has_broken {
            self.on_connection_broken();
        }
    }

    /// Advertises that a broker connection of our region has ended while it was in the queue groups.
    /// The advert marks the recent requests at every gateway, including this one.
    pub(crate) fn on_connection_broken(&mut self) {
        self.counting.group.on_broken(self.now.mono);
        let before = self.local.broken_connections.map_or(0, NonZeroU32::get);
        self.local.broken_connections = NonZeroU32::new(before.wrapping_add(1));
        self.adverts.wake();
    }

    /// Marks the recent requests to a region: some of its answers may have been lost.
    pub(crate) fn doubt_answers_of(&mut self, region: &RegionId) {
        let records = self.traffic.account.records_mut();
        records.doubt_answers_from(region, self.now);
        if *region == self.me.region {
            records.doubt_our_answers(region, self.now);
        }
    }
}

/// Returns true if an advert has a broken connection that the known one does not have.
pub(crate) fn reports_broken_connection(draft: &AdvertDraft, database: &Database) -> bool {
    let count = draft.content.topology().and_then(|topology| topology.broken_connections);
    let known = || database.topology(&draft.gateway);
    count.is_some() && known().is_some_and(|(_, known)| known.broken_connections != count)
}

fn signs(gateway: &GatewayId, database: &Database, peers: &Peers) -> Signs {
    let link = peers.get(gateway).filter(|peer| peer.works()).and_then(|peer| peer.link());
    let link_heard = link.map(|link| link.health.last_heard());
    let Some((_, topology)) = database.topology(gateway) else {
        return Signs { link_heard, ..Signs::default() };
    };
    Signs {
        link_heard,
        has_broker: topology.broker && topology.state.takes_frames(),
        observes: database.observes(gateway),
        leaves: !topology.state.takes_frames(),
    }
}
