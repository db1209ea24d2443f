//! The routes that frames have taken between regions.

use std::{collections::BTreeMap, time::Duration};

use antiphon_core::{Frame, RegionId};
use serde::Serialize;

use super::Watch;

/// A route between two regions, in either direction.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct UsedRoute {
    /// The regions at its ends, ordered by name.
    pub ends: [RegionId; 2],
    /// The regions in between, from the first end to the second.
    pub through: Vec<RegionId>,
}

/// The time of each route's first use. There are fewer routes than frames.
pub(super) type UsedRoutes = BTreeMap<UsedRoute, Duration>;

impl Watch {
    /// Returns each route that a frame has taken, with the time of its first use.
    pub(crate) fn used_routes(&self) -> Vec<(UsedRoute, Duration)> {
        self.used_routes.iter().map(|(route, first)| (route.clone(), *first)).collect()
    }

    /// Records the route of a frame that arrives in its destination region.
    pub(crate) fn note_route(&mut self, at: Duration, frame: &Frame) {
        let visited = frame.hop.visited.iter().filter_map(|gateway| self.gateways.get(gateway));
        let mut regions: Vec<&RegionId> = visited.chain([&frame.end.to]).collect();
        regions.dedup();
        if regions.first() > regions.last() {
            regions.reverse();
        }
        if let [first, through @ .., last] = regions.as_slice() {
            let ends = [*first, *last].map(Clone::clone);
            let through = through.iter().copied().cloned().collect();
            self.used_routes.entry(UsedRoute { ends, through }).or_insert(at);
        }
    }
}
