//! The paths through each peer to a region, with the use of each: for operators.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    graph::{Graph, Origin, UNREACHABLE},
    table::{DistancesFromPeers, PeerWithDistances},
};
use crate::model::id::{GatewayId, RegionId};
use crate::model::route::Route;

/// The paths to one region.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegionPaths {
    /// The region.
    pub region: RegionId,
    /// One path for each peer, the cheapest first. Peers in other regions that are spokes are left
    /// out.
    pub ways: Vec<PeerPath>,
}

/// A path to a region through one peer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerPath {
    /// The peer.
    pub via: GatewayId,
    /// The cost of the link to the peer.
    pub link: u32,
    /// The cost from the peer to the region without us; `None` if the peer has no such path.
    pub rest: Option<u32>,
    /// The use of the path.
    #[serde(rename = "use")]
    pub usage: PathUse,
}

/// The use of a path.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum PathUse {
    /// The peer is a next hop: no path is cheaper.
    Best,
    /// The peer is the backup, used while no next hop can be used.
    Backup,
    /// The path costs more than the next hops, and another peer is the backup.
    Dearer,
    /// The peer has no path of its own, or its cheapest one leads back to us.
    NoWay,
}

impl PeerPath {
    /// Returns the total cost of the links.
    #[must_use]
    pub fn cost(&self) -> Option<u32> {
        Some(self.link.saturating_add(self.rest?))
    }
}

/// Returns the paths to every other region through each peer.
pub(super) fn paths(
    graph: &Graph,
    me: &GatewayId,
    origin: Origin,
    spokes: &BTreeSet<RegionId>,
) -> Vec<RegionPaths> {
    let Some(distances) = DistancesFromPeers::new(graph, me, origin) else { return Vec::new() };
    let home = graph.vertex(distances.me).map(|vertex| vertex.region);
    let mut ends: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    for (number, _, vertex) in graph.gateways() {
        let ends = ends.entry(vertex.region).or_default();
        if vertex.usable {
            ends.push(number);
        }
    }
    let is_spoke = |peer: &&PeerWithDistances| {
        graph.place(peer.number).is_some_and(|(_, its)| spokes.contains(its))
    };
    let dead_ends = distances.dead_ends.values().flatten().filter(|peer| !is_spoke(peer));
    let always: Vec<&PeerWithDistances> = distances.transit_peers.iter().chain(dead_ends).collect();
    let others = graph.regions().filter(|(number, _)| Some(*number) != home);
    others
        .map(|(number, region)| {
            let ends = ends.get(&number).map_or(&[][..], Vec::as_slice);
            let route = distances.route_to_nearest(graph, ends);
            let path = |peer: &PeerWithDistances| path(graph, peer, ends, route.as_ref());
            let there = distances.dead_ends.get(&number).into_iter().flatten().filter(is_spoke);
            let peers = always.iter().copied().chain(there);
            let mut paths: Vec<PeerPath> = peers.filter_map(path).collect();
            paths.sort_by_key(|path| (path.usage, path.cost(), path.via.clone()));
            RegionPaths { region: region.clone(), ways: paths }
        })
        .collect()
}

fn path(
    graph: &Graph,
    peer: &PeerWithDistances,
    ends: &[usize],
    route: Option<&Route>,
) -> Option<PeerPath> {
    let via = graph.gateway(peer.number)?.clone();
    let rest = ends.iter().map(|end| peer.distance_to(*end)).min();
    let rest = rest.filter(|rest| *rest != UNREACHABLE);
    let is_backup =
        |route: &Route| route.backup.as_ref().is_some_and(|backup| backup.next_hop == via);
    let usage = match route {
        _ if rest.is_none() => PathUse::NoWay,
        Some(route) if route.next_hops.contains(&via) => PathUse::Best,
        Some(route) if is_backup(route) => PathUse::Backup,
        Some(_) | None => PathUse::Dearer,
    };
    let saturate = |cost: u64| u32::try_from(cost).unwrap_or(u32::MAX);
    Some(PeerPath { via, link: saturate(peer.link), rest: rest.map(saturate), usage })
}
