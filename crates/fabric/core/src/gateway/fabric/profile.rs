//! The description of this gateway in its adverts and beacons, and its readiness for messages.

mod joining;

use std::{collections::BTreeMap, sync::Arc};

use crate::{
    AdvertContent, Beacon, Gateway, GatewayId, GatewayState, Presence, SpokeReport, Topology,
    gateway::{
        fabric::gossip::Gossip,
        parts::{broker::Broker, rules::Rules, siblings::Siblings, view::FabricView},
    },
    model::policy::{Carriers, Direction, Effect},
};

/// The state that this gateway shows to other gateways.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Profile<'a> {
    view: FabricView<'a>,
    state: GatewayState,
    rules: &'a Rules,
    broker: &'a Broker,
    siblings: &'a Siblings,
    gossip: &'a Gossip,
}

impl Gateway {
    pub(crate) fn profile(&self) -> Profile<'_> {
        Profile {
            view: self.view(),
            state: self.state,
            rules: &self.rules,
            broker: &self.broker,
            siblings: &self.siblings,
            gossip: &self.gossip,
        }
    }
}

impl Profile<'_> {
    /// Returns our topology for an advert, after our links with spokes if there are any. In this
    /// order, no gateway lacks these links for a moment.
    pub(crate) fn topology_adverts(&self) -> Vec<AdvertContent> {
        let mut topology = self.shown_topology();
        let mut links = topology.adjacencies.clone();
        let is_spoke = |gateway: &GatewayId| {
            self.view
                .peers
                .get(gateway)
                .is_some_and(|it| self.view.adverts.sharing_rules().is_our_spoke(it))
        };
        links.retain(|gateway, _| is_spoke(gateway));
        topology.hub = (!links.is_empty() || !self.view.config.spokes.is_empty())
            && !self.broker.is_bystander(self.view, self.rules);
        if !topology.hub {
            return vec![AdvertContent::Topology(topology.into())];
        }
        topology.adjacencies.retain(|gateway, _| !is_spoke(gateway));
        topology.silent.retain(|gateway| !is_spoke(gateway));
        let quiet = self.view.fabric.quiet_sites.quiet();
        let patterns = Some(self.view.config.spokes.clone());
        let report =
            SpokeReport { links, absent: self.view.report_absent_spokes(), quiet, patterns };
        vec![AdvertContent::SpokeLinks(Arc::new(report)), AdvertContent::Topology(topology.into())]
    }

    /// Returns our place in the topology, with all links.
    pub(crate) fn topology(&self) -> Topology {
        let adjacency =
            |(name, peer): (&GatewayId, _)| Some((name.clone(), self.view.adjacency_cost(peer)?));
        let silent = self.view.peers.iter().filter(|(_, peer)| peer.is_silent());
        Topology {
            state: self.state,
            broker: self.broker.is_up() && self.rules.exclusion().is_none(),
            transit: self.rules.carries_transit(self.view.config),
            transit_ruled: self.rules.carries_transit(self.view.config)
                && self.rules.policy().may(Direction::Transit, Effect::Deny),
            origin_key: Some(self.view.config.origin_key),
            grouped_replies: true,
            adjacencies: self.view.peers.iter().filter_map(adjacency).collect(),
            silent: silent.map(|(name, _)| name.clone()).collect(),
            native: self.siblings.native_regions(self.view.config),
            carriers: Carriers::of(self.rules.policy()),
            presence: Some(self.presence()),
            hub: false,
            spoke: self.view.adverts.sites().contains(self.view.region()),
            troubles: self.siblings.own_troubles().clone(),
            broken_connections: self.siblings.broken_connections(),
        }
    }

    /// Returns our place in the topology as other gateways should see it. A new broker connection
    /// is not shown while the gateway listens for beacons.
    ///
    /// A gateway that is on standby, or only observes beside siblings that forward, has no broker and
    /// no links for the others, whatever their release. So they send all messages for our region to the
    /// siblings, and none through this gateway. If all gateways of the region observe, they look like
    /// gateways that export nothing.
    pub(crate) fn shown_topology(&self) -> Topology {
        let mut topology = self.topology();
        topology.broker &= !self.siblings.is_listening();
        if !self.broker.is_bystander(self.view, self.rules) {
            return topology;
        }
        // A region carries traffic between others only if all its gateways advertise that.
        Topology { broker: false, transit: true, adjacencies: BTreeMap::new(), ..topology }
    }

    /// Returns the presence that this gateway advertises.
    fn presence(&self) -> Presence {
        let contact = self.view.config.contact.clone();
        let is_bystander = self.broker.is_bystander(self.view, self.rules);
        let unrouted = self
            .view
            .peers
            .iter()
            .filter(|(_, peer)| peer.works() && (peer.is_disabled() || is_bystander));
        let unrouted = unrouted.map(|(gateway, _)| gateway.clone()).collect();
        Presence { contact, reach: self.view.config.reach, unrouted, gossips: self.gossip.is_on() }
    }

    pub(crate) fn beacon(&self) -> Beacon {
        let groups = self.broker.queue_groups();
        // Our earlier connection may still take replies. A sibling that has started since never saw it
        // join, and without a link only this beacon can make its counts wait for ours.
        let joined = groups.is_wanted() || self.siblings.swallows_pings(&self.view.me.gateway);
        let is_joining = joined && !groups.is_joined();
        Beacon {
            region: self.view.me.region.clone(),
            gateway: self.view.me.gateway.clone(),
            incarnation: self.view.me.incarnation,
            state: self.state,
            joined,
            // Siblings leave their queue groups in favour of a gateway with routes.
            regions: if is_joining
                || self.view.config.is_standby
                || self.rules.carries_nothing(self.view.config)
            {
                0
            } else {
                self.view.reachable_regions()
            },
            made: self.view.now.unix,
        }
    }
}
