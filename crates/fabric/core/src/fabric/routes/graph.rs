//! The topology as a graph. Gateways and regions have numbers here, so that searches do not compare
//! names.

mod carriers;
mod change;

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, BinaryHeap, btree_map::Entry},
};

pub(super) use self::change::{Delta, Shift};
use crate::model::{
    advert::Topology,
    id::{GatewayId, RegionId},
    policy::Carriers,
};

/// The distance of a gateway that cannot be reached.
pub(super) const UNREACHABLE: u64 = u64::MAX;

/// The topology: adjacencies that both ends advertise.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Graph {
    /// The gateways, sorted. The number of a gateway is its index.
    gateways: Vec<GatewayId>,
    /// The regions, sorted. The number of a region is its index.
    regions: Vec<RegionId>,
    vertices: Vec<Vertex>,
    /// True for each region whose gateways all carry transit traffic, by region number.
    transit: Vec<bool>,
    /// The carriers that gateways name, by gateway number. Gateways that accept all are left out.
    carriers: BTreeMap<usize, Carriers>,
}

/// One gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Vertex {
    /// The number of its region.
    pub(super) region: usize,
    /// True if the gateway is active or starting and has a broker: frames can end here.
    pub(super) usable: bool,
    /// True if the gateway is active or starting: frames can pass here.
    pub(super) passable: bool,
    /// True if the gateway advertises that it carries transit traffic.
    transit: bool,
    /// The adjacencies that the gateway advertises, with known gateways only, sorted by number.
    advertised: Vec<Edge>,
    /// The adjacencies that the other end advertises too, the cheapest first.
    pub(super) edges: Vec<Edge>,
}

/// One direction of an adjacency.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Edge {
    /// The number of the gateway at the other end.
    pub(super) to: usize,
    /// The cost, at least 1. A search then knows all shortest paths to a gateway before it goes on
    /// from there.
    pub(super) cost: u64,
}

/// The origin of frames, as far as it affects their routes: the number of a region that carries no
/// transit traffic, or `None` for all other regions. While any region names its carriers, each origin
/// has its number.
pub(super) type Origin = Option<usize>;

impl Graph {
    /// Builds the graph from the topology adverts of all gateways.
    pub(crate) fn new(topologies: &[(&GatewayId, &RegionId, &Topology)]) -> Self {
        let by_gateway: BTreeMap<&GatewayId, (&RegionId, &Topology)> = topologies
            .iter()
            .map(|(gateway, region, topology)| (*gateway, (*region, *topology)))
            .collect();
        let regions: BTreeSet<&RegionId> = by_gateway.values().map(|(region, _)| *region).collect();
        let gateways: Vec<GatewayId> = by_gateway.keys().copied().cloned().collect();
        let regions: Vec<RegionId> = regions.into_iter().cloned().collect();
        let mut transit = vec![true; regions.len()];
        let mut vertices = Vec::with_capacity(gateways.len());
        let mut carriers = BTreeMap::new();
        for (region, topology) in by_gateway.into_values() {
            carriers
                .extend(carriers::named_by(topology).map(|named| (vertices.len(), named.clone())));
            let region = regions.binary_search(region).unwrap_or_default();
            if let Some(transit) = transit.get_mut(region) {
                *transit &= topology.transit;
            }
            let here = topology.state.takes_frames();
            vertices.push(Vertex {
                region,
                usable: here && topology.broker,
                passable: here,
                transit: topology.transit,
                advertised: edges(&gateways, topology),
                edges: Vec::new(),
            });
        }
        keep_mutual(&mut vertices);
        Self { gateways, regions, vertices, transit, carriers }
    }

    /// Returns true if every gateway of the region carries transit traffic. One such gateway is not
    /// enough, because a frame might enter there and need a sibling that carries none to leave.
    /// Cost: while the setting is rolled out, the region carries no transit traffic.
    pub(crate) fn allows_transit(&self, region: &RegionId) -> bool {
        let number = self.regions.binary_search(region).ok();
        number.and_then(|number| self.transit.get(number)).copied().unwrap_or(false)
    }

    pub(super) fn origin(&self, region: &RegionId) -> Origin {
        let number = self.regions.binary_search(region).ok()?;
        let is_like_others = self.transit.get(number) == Some(&true) && !self.has_carriers();
        (!is_like_others).then_some(number)
    }

    pub(super) fn number(&self, gateway: &GatewayId) -> Option<usize> {
        self.gateways.binary_search(gateway).ok()
    }

    pub(super) fn gateway(&self, number: usize) -> Option<&GatewayId> {
        self.gateways.get(number)
    }

    pub(super) fn vertex(&self, number: usize) -> Option<&Vertex> {
        self.vertices.get(number)
    }

    pub(crate) fn vertex_count(&self) -> usize {
        self.vertices.len()
    }

    /// Returns the id and the region of a gateway.
    pub(super) fn place(&self, number: usize) -> Option<(&GatewayId, &RegionId)> {
        let region = self.vertex(number)?.region;
        self.gateways.get(number).zip(self.regions.get(region))
    }

    pub(super) fn retain_edges(&mut self, of: usize, stays: impl Fn(&Edge) -> bool) {
        if let Some(vertex) = self.vertices.get_mut(of) {
            vertex.edges.retain(stays);
        }
    }

    /// Returns bounds that exclude no path.
    pub(super) fn no_bounds(&self) -> Vec<u64> {
        vec![UNREACHABLE; self.vertices.len()]
    }

    /// Returns all gateways with their numbers.
    pub(super) fn gateways(&self) -> impl Iterator<Item = (usize, &GatewayId, &Vertex)> {
        let both = self.gateways.iter().zip(&self.vertices).enumerate();
        both.map(|(number, (gateway, vertex))| (number, gateway, vertex))
    }

    /// Returns all regions with their numbers.
    pub(super) fn regions(&self) -> impl Iterator<Item = (usize, &RegionId)> {
        self.regions.iter().enumerate()
    }

    /// Returns true if one gateway may send frames of this origin on to another.
    pub(super) fn may_forward(&self, from: usize, to: usize, origin: Origin) -> bool {
        let home = |number: usize| self.vertices.get(number).map(|vertex| vertex.region);
        let transit = home(from).and_then(|region| self.transit.get(region)).is_some_and(|on| *on);
        let own = origin.is_some() && origin == home(from);
        transit || own || home(from) == home(to)
    }

    /// Returns the adjacencies over which a gateway may send frames of this origin on, the cheapest
    /// first.
    pub(super) fn edges_for(&self, at: &Vertex, origin: Origin) -> impl Iterator<Item = Edge> {
        let (home, transit) =
            (at.region, self.transit.get(at.region).is_some_and(|allowed| *allowed));
        let carries = transit || origin == Some(home);
        at.edges.iter().copied().filter(move |edge| {
            carries || self.vertices.get(edge.to).is_some_and(|there| there.region == home)
        })
    }

    /// Returns the distance from `from` to each gateway, by number, for frames of this origin. A
    /// distance that reaches its bound counts as unreachable. This is Dijkstra's algorithm.
    pub(super) fn distances(&self, from: usize, origin: Origin, bounds: Vec<u64>) -> Vec<u64> {
        let limit = bounds.iter().copied().max().unwrap_or_default();
        let mut search = Search {
            distances: vec![UNREACHABLE; bounds.len()],
            best: bounds,
            frontier: BinaryHeap::new(),
        };
        search.offer(from, 0);
        while let Some((at, distance)) = search.next() {
            let Some(vertex) = self.vertices.get(at).filter(|vertex| vertex.passable) else {
                continue;
            };
            let useful = |edge: &Edge| distance + edge.cost < limit;
            for edge in self.edges_for(vertex, origin).take_while(useful) {
                search.offer(edge.to, distance + edge.cost);
            }
        }
        search.distances
    }

    /// Returns the number of a gateway's region, if frames of this origin cannot leave that region
    /// again.
    pub(super) fn dead_end(&self, gateway: usize, origin: Origin) -> Option<usize> {
        let region = self.vertex(gateway)?.region;
        (self.transit.get(region) == Some(&false) && origin != Some(region)).then_some(region)
    }

    /// Returns the distances from a gateway in a [dead end](Self::dead_end) to those that it reaches.
    /// The work does not depend on the size of the fabric.
    pub(super) fn distances_in_dead_end(&self, from: usize) -> BTreeMap<usize, u64> {
        let mut distances = BTreeMap::new();
        let mut frontier = BinaryHeap::from([Reverse((0, from))]);
        while let Some(Reverse((distance, at))) = frontier.pop() {
            let Entry::Vacant(entry) = distances.entry(at) else { continue };
            entry.insert(distance);
            let vertex = self.vertices.get(at).filter(|vertex| vertex.passable);
            let edges = vertex.into_iter().flat_map(|vertex| self.edges_for(vertex, None));
            frontier.extend(edges.map(|edge| Reverse((distance + edge.cost, edge.to))));
        }
        distances
    }
}

/// The state of Dijkstra's algorithm.
struct Search {
    distances: Vec<u64>,
    /// The shortest distance so far, or the bound if there is none.
    best: Vec<u64>,
    /// The gateways to visit, the nearest first. Outdated entries are skipped.
    frontier: BinaryHeap<Reverse<(u64, usize)>>,
}

impl Search {
    fn offer(&mut self, to: usize, distance: u64) {
        let Some(best) = self.best.get_mut(to).filter(|best| distance < **best) else { return };
        *best = distance;
        if let Some(known) = self.distances.get_mut(to) {
            *known = distance;
        }
        self.frontier.push(Reverse((distance, to)));
    }

    fn next(&mut self) -> Option<(usize, u64)> {
        loop {
            let Reverse((distance, at)) = self.frontier.pop()?;
            if self.best.get(at) == Some(&distance) {
                return Some((at, distance));
            }
        }
    }
}

/// Returns the adjacencies that a gateway advertises with known gateways, sorted by number.
fn edges(gateways: &[GatewayId], topology: &Topology) -> Vec<Edge> {
    let mut edges: Vec<Edge> = Vec::with_capacity(topology.adjacencies.len());
    for (end, cost) in &topology.adjacencies {
        // Both lists are sorted. In a mesh and at a hub, the next gateway is the one to look for.
        let next = edges.last().map_or(0, |edge| edge.to + 1);
        let found =
            if gateways.get(next) == Some(end) { Ok(next) } else { gateways.binary_search(end) };
        edges.extend(found.map(|to| Edge { to, cost: u64::from(*cost).max(1) }));
    }
    edges
}

/// Finds the adjacencies that both ends advertise.
fn keep_mutual(vertices: &mut [Vertex]) {
    for number in 0..vertices.len() {
        let edges = mutual(vertices, number);
        if let Some(vertex) = vertices.get_mut(number) {
            vertex.edges = edges;
        }
    }
}

/// Returns the adjacencies of a gateway that the other end advertises too, the cheapest first.
fn mutual(vertices: &[Vertex], number: usize) -> Vec<Edge> {
    let advertised = vertices.get(number).map_or(&[][..], |vertex| &vertex.advertised);
    let both = |edge: &&Edge| {
        let back = vertices.get(edge.to).and_then(|there| there.advertised_cost(number));
        edge.to != number && back.is_some()
    };
    let mut edges: Vec<Edge> = advertised.iter().filter(both).copied().collect();
    edges.sort_unstable_by_key(Edge::rank);
    edges
}

impl Vertex {
    /// Returns the cost that this gateway advertises for its link with another one.
    fn advertised_cost(&self, gateway: usize) -> Option<u64> {
        let at = self.advertised.binary_search_by_key(&gateway, |edge| edge.to).ok()?;
        self.advertised.get(at).map(|edge| edge.cost)
    }
}

impl Edge {
    fn rank(&self) -> (u64, usize) {
        (self.cost, self.to)
    }
}
