//! Updates of the graph for the new advert of one gateway, without building all of it again.

use std::collections::BTreeSet;

use super::{Edge, Graph, carriers, edges, mutual};
use crate::{RegionId, fabric::routes::GatewayTopology};

/// The difference between two versions of a graph.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::fabric::routes) struct Delta {
    pub(in crate::fabric::routes) shifts: Vec<Shift>,
    /// The regions in which the set of usable gateways has changed, by number.
    pub(in crate::fabric::routes) regions: BTreeSet<usize>,
}

/// A change in one direction of an adjacency: it appeared, disappeared, or has another cost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::fabric::routes) struct Shift {
    pub(in crate::fabric::routes) from: usize,
    pub(in crate::fabric::routes) to: usize,
    pub(in crate::fabric::routes) before: Option<u64>,
    pub(in crate::fabric::routes) after: Option<u64>,
}

impl Delta {
    pub(in crate::fabric::routes) fn is_empty(&self) -> bool {
        self.shifts.is_empty() && self.regions.is_empty()
    }
}

impl Graph {
    /// Updates the topology of a gateway and adds the changes to `delta`. Returns false if that is
    /// impossible, because the gateway is new, belongs to another region, or changes what may pass
    /// through it. The graph is then unchanged and has to be built again.
    ///
    /// Cost: a comparison of its adjacencies with those that it advertised before.
    pub(in crate::fabric::routes) fn change(
        &mut self,
        place: GatewayTopology<'_>,
        delta: &mut Delta,
    ) -> bool {
        let (gateway, region, topology) = place;
        let Some(number) = self.number(gateway) else { return false };
        if self.carriers.get(&number) != carriers::named_by(topology) {
            return false;
        }
        let here = topology.state.takes_frames();
        let same = |home: &RegionId| home == region;
        let Some(vertex) = self.vertices.get_mut(number) else { return false };
        let stays = self.regions.get(vertex.region).is_some_and(same);
        if !stays || vertex.passable != here || vertex.transit != topology.transit {
            return false;
        }
        let usable = here && topology.broker;
        if vertex.usable != usable {
            vertex.usable = usable;
            delta.regions.insert(vertex.region);
        }
        let advertised = edges(&self.gateways, topology);
        if vertex.advertised != advertised {
            self.change_edges(number, advertised, delta);
        }
        true
    }

    fn change_edges(&mut self, number: usize, advertised: Vec<Edge>, delta: &mut Delta) {
        let Some(vertex) = self.vertices.get_mut(number) else { return };
        let before = std::mem::replace(&mut vertex.advertised, advertised);
        let differences = differences(&before, &vertex.advertised);
        for (to, before, after) in differences {
            // An adjacency exists only if both ends advertise it.
            let Some(back) = self.vertices.get(to).and_then(|there| there.advertised_cost(number))
            else {
                continue;
            };
            if to == number {
                continue;
            }
            delta.shifts.push(Shift { from: number, to, before, after });
            if before.is_none() != after.is_none() {
                let cost = |there: Option<u64>| there.map(|_| back);
                let (before, after) = (cost(before), cost(after));
                delta.shifts.push(Shift { from: to, to: number, before, after });
                self.set_edges(to);
            }
        }
        self.set_edges(number);
    }

    fn set_edges(&mut self, number: usize) {
        let edges = mutual(&self.vertices, number);
        if let Some(vertex) = self.vertices.get_mut(number) {
            vertex.edges = edges;
        }
    }
}

/// Returns the differences between two lists that are sorted by number: the number, and both costs.
fn differences(before: &[Edge], after: &[Edge]) -> Vec<(usize, Option<u64>, Option<u64>)> {
    let (mut old, mut new) = (before.iter().peekable(), after.iter().peekable());
    let mut differences = Vec::new();
    while let Some(to) = old.peek().into_iter().chain(new.peek()).map(|edge| edge.to).min() {
        let before = old.next_if(|edge| edge.to == to).map(|edge| edge.cost);
        let after = new.next_if(|edge| edge.to == to).map(|edge| edge.cost);
        if before != after {
            differences.push((to, before, after));
        }
    }
    differences
}
