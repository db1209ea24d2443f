//! Computes one routing table, and updates it when the graph changes.
//!
//! A single search from this gateway would give the next hops, but not the backups, which depend on
//! the peers' own shortest paths. So there is one search from each peer. A destination's next hops
//! are the peers with the lowest sum of the link's cost and the remaining distance.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    distances::Distances,
    graph::{Edge, Graph, Origin, Shift, UNREACHABLE},
};
use crate::model::id::{GatewayId, RegionId};
use crate::model::route::{Backup, Route, SUSPECT_COST};

/// Limit on the last-resort peers for one region: as many as the gateways that a frame may visit
/// by default.
const LAST_RESORT_PEERS_MAX: usize = 8;

/// The routes of one gateway for frames of one origin.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Table {
    gateways: BTreeMap<GatewayId, Route>,
    regions: BTreeMap<RegionId, Route>,
    /// The peers besides the next hops that reach each region, in the order in which they are tried.
    last_resort_peers: BTreeMap<RegionId, Vec<GatewayId>>,
}

impl Table {
    /// Computes the routes of `me`. The table is empty if the graph does not contain `me`.
    pub(super) fn new(graph: &Graph, me: &GatewayId, origin: Origin) -> Self {
        let mut table = Self::default();
        for (graph, destinations) in graph.by_carriers(origin) {
            let Some(distances) = DistancesFromPeers::new(&graph, me, origin) else { continue };
            let Self { gateways, regions, last_resort_peers } =
                distances.build_routing_table(&graph);
            let is_there = |gateway: &GatewayId| {
                graph.region_of(gateway).is_some_and(|region| destinations.contains(region))
            };
            table.gateways.extend(gateways.into_iter().filter(|(gateway, _)| is_there(gateway)));
            table.regions.extend(regions.into_iter().filter(|(to, _)| destinations.contains(to)));
            table
                .last_resort_peers
                .extend(last_resort_peers.into_iter().filter(|(to, _)| destinations.contains(to)));
        }
        table
    }

    /// Updates the routes that may have changed.
    ///
    /// A route depends only on the distances from the peers to its ends, and on whether the peers'
    /// paths avoid the next hops and this gateway.
    pub(super) fn recompute_changed_routes(
        &mut self,
        graph: &Graph,
        distances: &DistancesFromPeers,
        changes: ChangedDestinations<'_>,
    ) {
        let ChangedDestinations { gateways, regions } = changes;
        let names: BTreeSet<&GatewayId> =
            gateways.iter().filter_map(|number| graph.gateway(*number)).collect();
        let uses_changed_hop = |route: Option<&Route>| {
            route.is_some_and(|route| route.next_hops.iter().any(|hop| names.contains(hop)))
        };
        // A change of the distance to this gateway can affect the backup of every route.
        let all = gateways.contains(&distances.me);
        let others = graph.gateways().filter(|(number, ..)| *number != distances.me);
        for (number, gateway, _) in others.filter(|_| !gateways.is_empty()) {
            if all || gateways.contains(&number) || uses_changed_hop(self.gateways.get(gateway)) {
                insert_or_remove(
                    &mut self.gateways,
                    gateway,
                    distances.route_to_nearest(graph, &[number]),
                );
            }
        }
        let ends = distances.usable_gateways_by_region(graph);
        for (number, region) in graph.regions() {
            let ends = ends.get(&number).map_or(&[][..], Vec::as_slice);
            let changed =
                regions.contains(&number) || ends.iter().any(|end| gateways.contains(end));
            if all || changed || uses_changed_hop(self.regions.get(region)) {
                let paths = distances.paths_via_each_peer(graph, ends);
                insert_or_remove(
                    &mut self.last_resort_peers,
                    region,
                    rank_last_resort_peers(graph, &paths),
                );
                insert_or_remove(
                    &mut self.regions,
                    region,
                    distances.route_from_cheapest_paths(graph, ends, paths),
                );
            }
        }
    }

    pub(crate) fn route_to_region(&self, region: &RegionId) -> Option<&Route> {
        self.regions.get(region)
    }

    /// Returns the peers to try if a frame for this region has already visited the next hops.
    pub(super) fn last_resort_peers(&self, region: &RegionId) -> &[GatewayId] {
        self.last_resort_peers.get(region).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn route_to_gateway(&self, gateway: &GatewayId) -> Option<&Route> {
        self.gateways.get(gateway)
    }

    pub(crate) fn routes_by_region(&self) -> &BTreeMap<RegionId, Route> {
        &self.regions
    }
}

/// The changes after which a table is updated.
#[derive(Clone, Copy, Debug)]
pub(super) struct ChangedDestinations<'a> {
    /// The gateways whose distances have changed, by number.
    pub(super) gateways: &'a BTreeSet<usize>,
    /// The regions in which the set of usable gateways has changed, by number.
    pub(super) regions: &'a BTreeSet<usize>,
}

/// The distances from each peer of one gateway to all other gateways, from which its routes are
/// computed.
#[derive(Debug)]
pub(super) struct DistancesFromPeers {
    pub(super) me: usize,
    /// `None` if other gateways may not send through this one.
    own: Option<OwnDistances>,
    /// The peers that may pass frames on to other regions.
    pub(super) transit_peers: Vec<PeerWithDistances>,
    /// The peers that may pass frames on only within their own region, by the number of that
    /// region.
    pub(super) dead_ends: BTreeMap<usize, Vec<PeerWithDistances>>,
}

/// The distances from this gateway to all others.
#[derive(Debug)]
struct OwnDistances {
    me: usize,
    distances: Distances,
}

/// A peer to which frames may be sent, with the result of the search from it.
#[derive(Debug)]
pub(super) struct PeerWithDistances {
    pub(super) number: usize,
    /// The cost of the link to the peer.
    pub(super) link: u64,
    /// The cost that the peer advertises for its link with us, if it may send over it.
    back: Option<u64>,
    /// The distances from the peer to each gateway, by number, on paths that avoid us.
    distances: Distances,
}

/// A path to a destination through one peer.
#[derive(Clone, Copy)]
struct PathViaPeer<'a> {
    peer: &'a PeerWithDistances,
    /// The distance from the peer to the destination.
    rest: u64,
}

impl DistancesFromPeers {
    pub(super) fn new(graph: &Graph, me: &GatewayId, origin: Origin) -> Option<Self> {
        let me = graph.number(me)?;
        let vertex = graph.vertex(me)?;
        let own = vertex.passable.then(|| {
            let distances = Distances::Fabric(graph.distances(me, origin, graph.no_bounds()));
            OwnDistances { me, distances }
        });
        let mut transit_peers = Vec::new();
        let mut dead_ends: BTreeMap<usize, Vec<PeerWithDistances>> = BTreeMap::new();
        for edge in graph.edges_for(vertex, origin) {
            let mut peer = PeerWithDistances::new(graph, edge, me, origin);
            // A sibling is never treated as a dead end, even if our region is one. It may send
            // frames back to us, and only the full search accounts for that.
            match graph.dead_end(edge.to, origin).filter(|region| *region != vertex.region) {
                Some(region) => {
                    peer.distances = Distances::Region(graph.distances_in_dead_end(edge.to));
                    dead_ends.entry(region).or_default().push(peer);
                }
                None => {
                    peer.recompute_distances(graph, origin, own.as_ref());
                    transit_peers.push(peer);
                }
            }
        }
        Some(Self { me, own, transit_peers, dead_ends })
    }

    /// Updates the distances after changes in the graph. Returns the gateways, by number, to which
    /// a distance has changed. Returns `None` if our own links or distances have changed. These
    /// bound the searches of all peers, so it is then less work to start again.
    ///
    /// A search stays valid if no changed edge was on a shortest path, and none makes a path
    /// shorter. In a fabric with many links, a change therefore repeats the searches of only one or
    /// two peers.
    pub(super) fn apply_edge_changes(
        &mut self,
        graph: &Graph,
        origin: Origin,
        shifts: &[Shift],
    ) -> Option<BTreeSet<usize>> {
        // Our own links matter even if other gateways may not send through us.
        if shifts.iter().any(|shift| shift.from == self.me || shift.to == self.me) {
            return None;
        }
        let leads = |shift: &&Shift| {
            let passable = graph.vertex(shift.from).is_some_and(|from| from.passable);
            passable && graph.may_forward(shift.from, shift.to, origin)
        };
        let shifts: Vec<&Shift> = shifts.iter().filter(leads).collect();
        let moves = |own: &OwnDistances| {
            shifts.iter().any(|shift| may_change_distances(&own.distances, shift, UNREACHABLE))
        };
        if self.own.as_ref().is_some_and(moves) {
            return None;
        }
        let mut changed = BTreeSet::new();
        let own = self.own.as_ref();
        for peer in &mut self.transit_peers {
            let bound = |shift: &Shift| peer.distance_through_us(own, shift.to);
            if shifts.iter().any(|shift| may_change_distances(&peer.distances, shift, bound(shift)))
            {
                let before = peer.recompute_distances(graph, origin, own);
                peer.distances.compare(&before, &mut changed);
            }
        }
        let regions = shifts.iter().filter_map(|shift| graph.dead_end(shift.from, origin));
        for region in regions.collect::<BTreeSet<_>>() {
            for peer in self.dead_ends.get_mut(&region).into_iter().flatten() {
                let after = Distances::Region(graph.distances_in_dead_end(peer.number));
                let before = std::mem::replace(&mut peer.distances, after);
                peer.distances.compare(&before, &mut changed);
            }
        }
        Some(changed)
    }

    /// Returns the complete table.
    pub(super) fn build_routing_table(&self, graph: &Graph) -> Table {
        let mut table = Table::default();
        // Reporting this gateway as changed makes `recompute_changed_routes` compute every route.
        let changes =
            ChangedDestinations { gateways: &[self.me].into(), regions: &BTreeSet::new() };
        table.recompute_changed_routes(graph, self, changes);
        table
    }

    /// Returns the usable gateways of each region, without this one.
    fn usable_gateways_by_region(&self, graph: &Graph) -> BTreeMap<usize, Vec<usize>> {
        let mut ends: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
        let usable =
            graph.gateways().filter(|(number, _, vertex)| vertex.usable && *number != self.me);
        for (number, _, vertex) in usable {
            ends.entry(vertex.region).or_default().push(number);
        }
        ends
    }

    /// Returns the route to the nearest of `destinations`, which are in one region.
    pub(super) fn route_to_nearest(&self, graph: &Graph, destinations: &[usize]) -> Option<Route> {
        self.route_from_cheapest_paths(
            graph,
            destinations,
            self.paths_via_each_peer(graph, destinations),
        )
    }

    /// Returns the path through each peer to the nearest of `destinations`.
    fn paths_via_each_peer(&self, graph: &Graph, destinations: &[usize]) -> Vec<PathViaPeer<'_>> {
        let path = |peer| {
            let rest =
                destinations.iter().map(|end| PeerWithDistances::distance_to(peer, *end)).min()?;
            (rest != UNREACHABLE).then_some(PathViaPeer { peer, rest })
        };
        let first = destinations.first().and_then(|end| graph.vertex(*end));
        let there = first.and_then(|end| self.dead_ends.get(&end.region));
        self.transit_peers.iter().chain(there.into_iter().flatten()).filter_map(path).collect()
    }

    /// Returns the route that uses the cheapest of these paths, which all lead to `destinations`.
    fn route_from_cheapest_paths(
        &self,
        graph: &Graph,
        destinations: &[usize],
        paths: Vec<PathViaPeer<'_>>,
    ) -> Option<Route> {
        let cost = paths.iter().map(PathViaPeer::cost).min()?;
        let (best, others): (Vec<_>, Vec<_>) =
            paths.into_iter().partition(|path| path.cost() == cost);
        let nearest =
            |end: &&usize| best.iter().any(|path| path.peer.distance_to(**end) == path.rest);
        Some(Route {
            cost: saturate_to_u32(cost),
            next_hops: gateway_ids(graph, best.iter().map(|path| path.peer.number)),
            ends: gateway_ids(graph, destinations.iter().filter(nearest).copied()),
            backup: self.best_loop_free_backup(graph, &best, &others),
        })
    }

    /// Returns the best loop-free alternate. It prefers a peer whose paths also avoid the next
    /// hops, because that still works if a next hop has died, and then the cheapest.
    fn best_loop_free_backup(
        &self,
        graph: &Graph,
        best: &[PathViaPeer<'_>],
        others: &[PathViaPeer<'_>],
    ) -> Option<Backup> {
        let cost = best.first()?.cost();
        let passable = self.own.is_some();
        let loop_free =
            others.iter().filter(|path| !passable || path.avoids_gateway(self.me, cost));
        let rated = loop_free.map(|path| {
            let protects = best.iter().all(|next| path.avoids_gateway(next.peer.number, next.rest));
            (!protects, path.cost(), path.peer.number)
        });
        let (exposed, cost, number) = rated.min()?;
        let next_hop = graph.gateway(number)?.clone();
        Some(Backup { next_hop, cost: saturate_to_u32(cost), node_protecting: !exposed })
    }
}

impl PeerWithDistances {
    fn new(graph: &Graph, edge: Edge, me: usize, origin: Origin) -> Self {
        let vertex = graph.vertex(edge.to).filter(|vertex| vertex.passable);
        let back = vertex.and_then(|peer| graph.edges_for(peer, origin).find(|edge| edge.to == me));
        let back = back.map(|edge| edge.cost);
        Self { number: edge.to, link: edge.cost, back, distances: Distances::Fabric(Vec::new()) }
    }

    /// Computes the distances from this peer. `own` contains our distances, if other gateways may
    /// send through us. Returns the previous distances.
    ///
    /// The search leaves out gateways to which the peer's path through us is as short as any other.
    /// The peer is not an alternate for them, and no shortest path of an alternate leads through
    /// them. With many links, this leaves little to search.
    fn recompute_distances(
        &mut self,
        graph: &Graph,
        origin: Origin,
        own: Option<&OwnDistances>,
    ) -> Distances {
        let bounds =
            (0..graph.vertex_count()).map(|to| self.distance_through_us(own, to)).collect();
        let mut distances = graph.distances(self.number, origin, bounds);
        if let (Some(own), Some(back)) = (own, self.back)
            && let Some(home) = distances.get_mut(own.me)
        {
            *home = back.min(*home);
        }
        std::mem::replace(&mut self.distances, Distances::Fabric(distances))
    }

    /// Returns the length of the peer's path through us to a gateway. It bounds the search for
    /// other paths.
    fn distance_through_us(&self, own: Option<&OwnDistances>, to: usize) -> u64 {
        let (Some(own), Some(back)) = (own, self.back) else { return UNREACHABLE };
        // If we cannot reach a gateway, neither can this peer, or we would reach it through the
        // peer. A bound of 0 leaves it out of the search.
        own.distances.to(to).checked_add(back).unwrap_or(0)
    }

    pub(super) fn distance_to(&self, to: usize) -> u64 {
        self.distances.to(to)
    }
}

impl PathViaPeer<'_> {
    fn cost(&self) -> u64 {
        self.peer.link + self.rest
    }

    /// Returns true if all shortest paths of the peer avoid a gateway that is `rest` away from the
    /// destination.
    fn avoids_gateway(&self, gateway: usize, rest: u64) -> bool {
        self.rest < self.peer.distance_to(gateway).saturating_add(rest)
    }
}

/// Returns true if a changed edge may change the result of a search: it was on a shortest path, or
/// it makes a path shorter. `bound` is the distance from which the search ignored paths to the
/// edge's end.
fn may_change_distances(distances: &Distances, shift: &Shift, bound: u64) -> bool {
    let (from, to) = (distances.to(shift.from), distances.to(shift.to));
    if from == UNREACHABLE {
        return false;
    }
    let was_on_path = shift.before.is_some_and(|cost| from + cost == to);
    was_on_path || shift.after.is_some_and(|cost| from + cost < to.min(bound))
}

/// Returns the peers whose paths are not the shortest, in the order in which to try them, or `None`
/// if there are none. Paths over suspect links come last. Among the others, peers in the
/// destination region come before cheaper paths, because a frame cannot get stuck again there.
fn rank_last_resort_peers(graph: &Graph, paths: &[PathViaPeer<'_>]) -> Option<Vec<GatewayId>> {
    let shortest = paths.iter().map(PathViaPeer::cost).min()?;
    let mut others: Vec<&PathViaPeer<'_>> =
        paths.iter().filter(|path| path.cost() > shortest).collect();
    others.sort_by_key(|path| (path.cost() >= u64::from(SUSPECT_COST), path.rest > 0, path.cost()));
    let peers = others.iter().filter_map(|path| graph.gateway(path.peer.number));
    (!others.is_empty()).then(|| peers.take(LAST_RESORT_PEERS_MAX).cloned().collect())
}

fn gateway_ids(graph: &Graph, numbers: impl Iterator<Item = usize>) -> BTreeSet<GatewayId> {
    numbers.filter_map(|number| graph.gateway(number)).cloned().collect()
}

fn insert_or_remove<K: Ord + Clone, V>(table: &mut BTreeMap<K, V>, key: &K, value: Option<V>) {
    match value {
        Some(value) => drop(table.insert(key.clone(), value)),
        None => drop(table.remove(key)),
    }
}

/// Returns a cost for display, limited to the largest `u32`.
fn saturate_to_u32(cost: u64) -> u32 {
    u32::try_from(cost).unwrap_or(u32::MAX)
}
