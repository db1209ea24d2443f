//! The gateways and regions that routes lead to, and the links that these routes use.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::FabricView;
use crate::{GatewayId, RegionId, SUSPECT_COST, Topology, gateway::fabric::peer::Peer};

/// Extra cost of a flapping adjacency. Any other route is better, but this one is better than none.
const SUPPRESSED_COST: u32 = 1_000_000;

impl<'a> FabricView<'a> {
    pub(crate) fn answering_regions(self) -> Option<impl Iterator<Item = &'a RegionId>> {
        let routes = self.fabric.routes.cached_table(&self.me.region)?.routes_by_region().iter();
        let regions = routes.filter(|(_, route)| !route.is_suspect()).map(|(region, _)| region);
        Some(regions.filter(move |region| **region != self.me.region))
    }

    /// Returns the number of other regions that a request of our region could reach over links that
    /// are not suspect.
    pub(crate) fn reachable_regions(self) -> u32 {
        let count = self.answering_regions().map_or(0, Iterator::count);
        u32::try_from(count).unwrap_or(u32::MAX)
    }

    pub(crate) fn reachable_in(self, region: &RegionId) -> BTreeSet<GatewayId> {
        let gateways = self.adverts.database().gateways_of(region);
        gateways.filter(|gateway| self.has_path_to(gateway)).cloned().collect()
    }

    pub(crate) fn has_path_to(self, gateway: &GatewayId) -> bool {
        *gateway == self.me.gateway
            || self.peers.get(gateway).is_some_and(|peer| peer.link().is_some())
            || self
                .fabric
                .routes
                .cached_table(self.region())
                .is_some_and(|table| table.route_to_gateway(gateway).is_some())
    }

    /// Estimates the round trip to the farthest gateway of a region.
    pub(crate) fn round_trip_to(self, region: &RegionId) -> Duration {
        let table = self.fabric.routes.cached_table(self.region());
        let trips = self.adverts.database().gateways_of(region).filter_map(|gateway| {
            let route = table?.route_to_gateway(gateway).filter(|route| !route.is_suspect())?;
            let direct = self.peers.get(gateway).filter(|peer| peer.works());
            let by_cost = Duration::from_millis(route.cost.into());
            Some(direct.map_or(by_cost, |peer| peer.window().unloaded_round_trip()))
        });
        trips.max().unwrap_or_default()
    }

    /// Returns the shortest round trip that pings have measured to a region, or zero if one of its
    /// gateways is reached without a direct link.
    pub(crate) fn least_round_trip_to(self, region: &RegionId) -> Duration {
        let gateways = self.adverts.database().gateways_of(region);
        let trips = gateways.filter(|gateway| self.has_path_to(gateway)).map(|gateway| {
            let direct = self.peers.get(gateway).filter(|peer| peer.works());
            direct.and_then(|peer| peer.line().round_trip.floor()).unwrap_or_default()
        });
        trips.min().unwrap_or_default()
    }

    /// Returns the cost of the link with a peer, or `None` if routes must not use it.
    pub(crate) fn adjacency_cost(self, peer: &Peer) -> Option<u32> {
        let extra = if peer.is_suspect() {
            SUSPECT_COST
        } else if self.fabric.damping.is_suppressed(&peer.hello().gateway) {
            SUPPRESSED_COST
        } else {
            0
        };
        (peer.is_adjacent() && !peer.is_disabled()).then(|| peer.line().cost() + extra)
    }

    /// Returns the advertised topology of a gateway with all its known links.
    pub(crate) fn whole_topology(
        self,
        gateway: &GatewayId,
        topology: &'a Topology,
    ) -> Cow<'a, Topology> {
        if !topology.hub {
            return Cow::Borrowed(topology);
        }
        let cost = self.peers.get(gateway).and_then(|peer| self.adjacency_cost(peer));
        let mut adjacencies =
            self.adverts.spoke_links_of_hub(gateway, cost, self.peers).into_owned();
        adjacencies.extend(topology.adjacencies.clone());
        Cow::Owned(Topology { adjacencies, ..topology.clone() })
    }

    /// Returns the whole topologies of the other gateways that are hubs.
    pub(crate) fn hub_topologies(self) -> BTreeMap<GatewayId, Topology> {
        let all = self.adverts.database().topologies();
        let hubs =
            all.filter(|(gateway, _, topology)| topology.hub && **gateway != self.me.gateway);
        let whole = |hub, topology| self.whole_topology(hub, topology).into_owned();
        hubs.map(|(hub, _, topology)| (hub.clone(), whole(hub, topology))).collect()
    }
}
