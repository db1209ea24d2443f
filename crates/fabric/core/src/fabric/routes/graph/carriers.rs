//! Regions that name the regions which may carry their messages.
//!
//! A region may carry a frame only if both its origin and its destination accept that region. This
//! depends only on adverts, so all gateways agree on it, and routes contain no loop. Cost: a search
//! for each different set of carriers, and tables are computed again instead of updated.

use std::collections::{BTreeMap, BTreeSet};

use super::{Graph, Origin};
use crate::{GatewayState, RegionId, Topology, model::policy::Carriers};

/// Returns the carriers that a gateway names, or `None` if it accepts all or has left.
pub(super) fn named_by(topology: &Topology) -> Option<&Carriers> {
    let counts = !topology.carriers.is_all() && topology.state != GatewayState::Left;
    counts.then_some(&topology.carriers)
}

impl Graph {
    /// Returns true if any region names its carriers.
    pub(crate) fn has_carriers(&self) -> bool {
        !self.carriers.is_empty()
    }

    /// Returns true if a gateway of this region names its carriers.
    pub(in crate::fabric::routes) fn names_carriers(&self, region: &RegionId) -> bool {
        let mut places = self.carriers.keys().filter_map(|gateway| self.place(*gateway));
        places.any(|(_, home)| home == region)
    }

    /// Assumes that all gateways of a region name these carriers.
    pub(crate) fn assume_carriers(&mut self, region: &RegionId, carriers: &Carriers) {
        for number in 0..self.vertex_count() {
            if self.place(number).is_some_and(|(_, home)| home == region) {
                self.carriers.insert(number, carriers.clone());
            }
        }
        self.carriers.retain(|_, carriers| !carriers.is_all());
    }

    /// Groups the destinations of frames from this origin by the regions that may carry them. Returns
    /// each group with a graph in which only these regions allow transit.
    pub(in crate::fabric::routes) fn by_carriers(
        &self,
        origin: Origin,
    ) -> impl Iterator<Item = (Self, BTreeSet<&RegionId>)> {
        let mut of_origin = self.transit.clone();
        if let Some(origin) = origin {
            self.keep_carriers_of(origin, &mut of_origin);
        }
        let mut groups: BTreeMap<Vec<bool>, BTreeSet<&RegionId>> = BTreeMap::new();
        for (number, region) in self.regions() {
            let mut transit = of_origin.clone();
            self.keep_carriers_of(number, &mut transit);
            groups.entry(transit).or_default().insert(region);
        }
        groups.into_iter().map(|(transit, destinations)| {
            (Self { transit, carriers: BTreeMap::new(), ..self.clone() }, destinations)
        })
    }

    /// Turns transit off in the regions that any gateway of this region does not accept.
    fn keep_carriers_of(&self, region: usize, transit: &mut [bool]) {
        let is_its = |gateway: usize| self.vertex(gateway).is_some_and(|at| at.region == region);
        for (_, carriers) in self.carriers.iter().filter(|(gateway, _)| is_its(**gateway)) {
            for (allows, other) in transit.iter_mut().zip(&self.regions) {
                *allows = *allows && carriers.includes(other);
            }
        }
    }
}
