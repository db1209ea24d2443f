//! The links of a hub with its spokes.
//!
//! Every spoke gets the hub's topology. If that listed the other spokes, each of their changes would
//! send the whole list to all. So these links have an advert of their own, which spokes do not get.
//! A spoke takes the hub's links with its region from its own end instead.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::{
    AdvertContent, Gateway, GatewayId, LinkId, RegionId, SUSPECT_COST, SpokeLinks, SpokeReport,
    Topology,
};

impl Gateway {
    /// Returns our topology for an advert, after our links with spokes if there are any. In this
    /// order, no gateway lacks these links for a moment.
    pub(crate) fn topology_adverts(&self) -> Vec<AdvertContent> {
        let mut topology = self.shown_topology();
        let mut links = topology.adjacencies.clone();
        let is_spoke = |gateway: &GatewayId| {
            self.peers.get(gateway).is_some_and(|it| self.adverts.sharing().is_our_spoke(it))
        };
        links.retain(|gateway, _| is_spoke(gateway));
        topology.hub =
            (!links.is_empty() || !self.config.spokes.is_empty()) && !self.is_bystander();
        if !topology.hub {
            return vec![AdvertContent::Topology(topology.into())];
        }
        topology.adjacencies.retain(|gateway, _| !is_spoke(gateway));
        topology.silent.retain(|gateway| !is_spoke(gateway));
        let quiet = self.fabric.quiet_sites.quiet();
        let patterns = Some(self.config.spokes.clone());
        let report = SpokeReport { links, absent: self.report_absent_spokes(), quiet, patterns };
        vec![AdvertContent::SpokeLinks(Arc::new(report)), AdvertContent::Topology(topology.into())]
    }

    /// Returns the advertised topology of a gateway with all its known links.
    pub(crate) fn whole_topology<'a>(
        &self,
        gateway: &GatewayId,
        topology: &'a Topology,
    ) -> Cow<'a, Topology> {
        if !topology.hub {
            return Cow::Borrowed(topology);
        }
        let cost = self.peers.get(gateway).and_then(|peer| self.adjacency_cost(peer));
        let mut adjacencies = self.adverts.unlisted_links(gateway, cost, &self.peers).into_owned();
        adjacencies.extend(topology.adjacencies.clone());
        Cow::Owned(Topology { adjacencies, ..topology.clone() })
    }

    /// Returns the whole topologies of the other gateways that are hubs.
    pub(crate) fn hub_topologies(&self) -> BTreeMap<GatewayId, Topology> {
        let all = self.adverts.database().topologies();
        let hubs =
            all.filter(|(gateway, _, topology)| topology.hub && **gateway != self.me.gateway);
        let whole = |hub, topology| self.whole_topology(hub, topology).into_owned();
        hubs.map(|(hub, _, topology)| (hub.clone(), whole(hub, topology))).collect()
    }

    /// Finds the other regions that are spokes, and reports to ours whether their links are silent.
    pub(crate) fn review_spoke_links(&mut self) {
        let database = self.adverts.database();
        let hubs = database.topologies().filter(|(.., topology)| topology.hub);
        let links: Vec<_> =
            hubs.filter_map(|(hub, ..)| Some((hub, database.spoke_links(hub)?))).collect();
        let spokes = database.topologies().filter(|(gateway, region, topology)| {
            let is_linked = |(hub, links): &(&GatewayId, &SpokeLinks)| {
                links.contains_key(*gateway) && topology.adjacencies.contains_key(*hub)
            };
            *region != self.region()
                && (self.config.spokes.contains(region) || links.iter().any(is_linked))
        });
        let spokes: BTreeSet<RegionId> = spokes.map(|(_, region, _)| region.clone()).collect();
        self.review_spread(spokes.len());
        self.fabric.routes.set_spokes(spokes);
        self.actions.extend(self.peers.report_silent_spokes(self.adverts.sharing()));
    }

    pub(crate) fn on_unheard(&mut self, link: LinkId, unheard: bool) {
        if let Some((hub, _)) = self.peers.of(link) {
            self.review_health(&hub, Some(unheard));
        }
    }

    /// Returns true if a sibling forwards to spokes that have no link with this hub yet. A hub is
    /// ready only after that, because its operator then restarts the sibling. Spokes alone cannot
    /// tell it which other spokes exist.
    pub(crate) fn awaits_spokes(&self) -> bool {
        let mut siblings = self.local.beacons.forwarding_siblings();
        let is_linked = |gateway: &GatewayId| {
            self.peers.get(gateway).is_some_and(|peer| peer.is_adjacent() && peer.is_synchronised())
        };
        let is_ahead = |sibling: &GatewayId| {
            let links = self.adverts.database().spoke_links(sibling).into_iter().flatten();
            let mut working = links.filter(|(_, cost)| **cost < SUSPECT_COST);
            !is_linked(sibling) || working.any(|(spoke, _)| !is_linked(spoke))
        };
        !self.config.spokes.is_empty() && siblings.any(is_ahead)
    }
}
