//! Computes shortest paths from the adverts, as a link-state protocol does.
//!
//! The vertices are gateways. A request's destination is a region, where any usable gateway will
//! do. A reply's preferred destination is a single gateway.
//!
//! Unlike in IP routing, the destination alone does not determine the path, because a region can
//! refuse to carry *transit*. Suppose that `eu` and `ap` are linked only with `us`, which refuses.
//! A gateway of `us` may send its own region's frames to `ap`, but not those from `eu`. So routes
//! are computed for the frame's *origin*, the region in which it was created. A frame may pass
//! through its origin, its destination, and the regions that allow transit. The origin and the
//! destination can narrow that further, by naming their *carriers* in their adverts.
//!
//! The invariant is that, for one origin, every gateway uses the same set of permitted regions.
//! Tables that are computed from the same adverts therefore agree, and next hops cannot form a
//! loop. If each gateway routed a frame as if it were its own, it could choose a path that the next
//! one must refuse. The cost is one table for each origin whose frames pass here, although most
//! origins can share one.
//!
//! While adverts are spreading, tables do differ. So a frame lists the gateways that it has
//! visited, and never goes to one of them again ([`step`]).
//!
//! Besides its next hops, a route names a *backup*: a peer whose own shortest paths do not lead
//! back here (a loop-free alternate, RFC 5286). The backup is used as soon as no next hop can be
//! used, until the tables are computed again. A frame that has visited the next hops and cannot use
//! the backup goes to a *last-resort peer*: any other peer that reaches its destination.

mod distances;
mod graph;
mod paths;
mod step;
mod table;
mod what_if;

use std::collections::{BTreeMap, BTreeSet};

pub use self::paths::{PathUse, PeerPath, RegionPaths};
use self::{
    graph::Delta,
    table::{ChangedDestinations, DistancesFromPeers},
};
pub(crate) use self::{
    graph::Graph,
    step::{RoutingContext, RoutingStep, next_routing_step},
    table::Table,
};
use crate::{
    Topology,
    model::id::{GatewayId, RegionId},
};

/// The routing tables, by origin. A table is computed when it is first needed.
///
/// All spokes and all regions that allow transit share one table, unless carriers are named. Limit:
/// one table more than there are regions in the graph. [`UPDATABLE_MAX`] of them keep their
/// intermediate results, which take eight bytes for each pair of a peer and a gateway.
#[derive(Debug, Default)]
pub(crate) struct Routes {
    graph: Graph,
    tables: BTreeMap<graph::Origin, CachedTable>,
    /// The other regions that are spokes. Limit: the regions in the graph.
    spokes: BTreeSet<RegionId>,
    /// The version of the graph, which grows with each change.
    version: u64,
    /// True if the graph was only partly updated and has to be built again.
    broken: bool,
}

/// Limit on the tables that are updated incrementally. The others are discarded at a change, and
/// computed again when they are next needed.
const UPDATABLE_MAX: usize = 8;

/// A table, with the intermediate results that are needed to update it.
#[derive(Debug)]
struct CachedTable {
    table: Table,
    distances: Option<DistancesFromPeers>,
}

/// A gateway's id, its region and its advertised topology.
pub(crate) type GatewayTopology<'a> = (&'a GatewayId, &'a RegionId, &'a Topology);

impl Routes {
    /// Replaces the graph. Returns true if the new one is different.
    pub(crate) fn replace_graph(&mut self, graph: Graph) -> bool {
        if graph == self.graph && !std::mem::take(&mut self.broken) {
            return false;
        }
        self.broken = false;
        self.graph = graph;
        self.tables.clear();
        self.version += 1;
        true
    }

    /// Updates the graph with the new topology adverts of some gateways. Returns true if the graph
    /// has changed. Returns `None` if it has to be built again from all adverts: see
    /// [`Self::replace_graph`].
    pub(crate) fn apply_topology_changes<'a>(
        &mut self,
        topologies: impl Iterator<Item = GatewayTopology<'a>>,
    ) -> Option<bool> {
        let mut delta = Delta::default();
        let mut whole = true;
        for topology in topologies {
            whole &= self.graph.change(topology, &mut delta);
        }
        if !whole {
            self.broken = true;
            return None;
        }
        if delta.is_empty() {
            return Some(false);
        }
        let graph = &self.graph;
        self.tables.retain(|origin, kept| kept.try_update_incrementally(graph, *origin, &delta));
        self.version += 1;
        Some(true)
    }

    /// Returns the routes of `me` for frames created in `origin`.
    pub(crate) fn get_or_compute_table(&mut self, me: &GatewayId, origin: &RegionId) -> &Table {
        let graph = &self.graph;
        // A spoke's frames can use the shared table. A table of their own would only add paths that
        // return to the spoke and leave it again.
        let is_shared = self.spokes.contains(origin) && !graph.names_carriers(origin);
        let origin = if is_shared { None } else { graph.origin(origin) };
        let keeps_distances = self.tables.len() < UPDATABLE_MAX;
        &self
            .tables
            .entry(origin)
            .or_insert_with(|| CachedTable::new(graph, me, origin, keeps_distances))
            .table
    }

    /// Returns the paths through each peer to every other region, for frames created in `origin`.
    pub(crate) fn paths_via_each_peer(
        &self,
        me: &GatewayId,
        origin: &RegionId,
    ) -> Vec<RegionPaths> {
        let origin = self.graph.origin(origin);
        let mut all = Vec::new();
        for (graph, destinations) in self.graph.by_carriers(origin) {
            let paths = paths::paths(&graph, me, origin, &self.spokes).into_iter();
            all.extend(paths.filter(|paths| destinations.contains(&paths.region)));
        }
        all.sort_by(|paths, other| paths.region.cmp(&other.region));
        all
    }

    /// Returns the routes for frames created in `origin`, if they have been computed. Unlike
    /// [`Self::get_or_compute_table`], it does not find the table that other regions' spokes share.
    pub(crate) fn cached_table(&self, origin: &RegionId) -> Option<&Table> {
        self.tables.get(&self.graph.origin(origin)).map(|kept| &kept.table)
    }

    /// Sets the other regions that are spokes.
    pub(crate) fn set_spokes(&mut self, spokes: BTreeSet<RegionId>) {
        self.spokes = spokes;
    }

    pub(crate) fn graph(&self) -> &Graph {
        &self.graph
    }

    pub(crate) fn graph_version(&self) -> u64 {
        self.version
    }
}

impl CachedTable {
    fn new(graph: &Graph, me: &GatewayId, origin: graph::Origin, keeps_distances: bool) -> Self {
        if graph.has_carriers() {
            return Self { table: Table::new(graph, me, origin), distances: None };
        }
        let distances = DistancesFromPeers::new(graph, me, origin);
        let table = distances
            .as_ref()
            .map_or_else(Table::default, |distances| distances.build_routing_table(graph));
        Self { table, distances: distances.filter(|_| keeps_distances) }
    }

    /// Updates the table. Returns false if it has to be computed again.
    fn try_update_incrementally(
        &mut self,
        graph: &Graph,
        origin: graph::Origin,
        delta: &Delta,
    ) -> bool {
        let Some(distances) = &mut self.distances else { return false };
        let Some(gateways) = distances.apply_edge_changes(graph, origin, &delta.shifts) else {
            return false;
        };
        let changes = ChangedDestinations { gateways: &gateways, regions: &delta.regions };
        self.table.recompute_changed_routes(graph, distances, changes);
        true
    }
}

#[cfg(test)]
mod tests;
