//! The distances from one peer to the gateways that it reaches.

use std::collections::{BTreeMap, BTreeSet};

use super::graph::UNREACHABLE;

/// The distances from one gateway to others, by their numbers.
#[derive(Debug)]
pub(super) enum Distances {
    /// One distance for each gateway of the fabric.
    Fabric(Vec<u64>),
    /// The distances within a region that frames cannot leave. A hub has a thousand such peers.
    Region(BTreeMap<usize, u64>),
}

impl Distances {
    pub(super) fn to(&self, gateway: usize) -> u64 {
        let distance = match self {
            Self::Fabric(distances) => distances.get(gateway),
            Self::Region(distances) => distances.get(&gateway),
        };
        distance.copied().unwrap_or(UNREACHABLE)
    }

    /// Adds the gateways to `changed` that had another distance `before`.
    pub(super) fn compare(&self, before: &Self, changed: &mut BTreeSet<usize>) {
        let differs = |gateway: &usize| self.to(*gateway) != before.to(*gateway);
        for distances in [self, before] {
            match distances {
                Self::Fabric(distances) => changed.extend((0..distances.len()).filter(differs)),
                Self::Region(distances) => {
                    changed.extend(distances.keys().copied().filter(differs));
                }
            }
        }
    }
}
