//! Spokes: regions that are meant to reach their hubs, but not each other.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde::{Deserialize, Serialize};

use crate::model::{
    expected::ExpectedRegion,
    id::{GatewayId, RegionId},
    policy::Pattern,
};

/// Limit on the patterns in each list of [`Spokes`].
pub const SPOKE_PATTERNS_MAX: usize = 256;

/// The regions that are spokes, by patterns for their names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Spokes {
    /// The regions that are spokes.
    pub regions: BTreeSet<Pattern>,
    /// The regions that are not spokes, although `regions` matches them.
    pub except: BTreeSet<Pattern>,
}

/// The spokes as they apply to one link. A hub sends this to its spokes, and a spoke to its other
/// peers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpokeNotice {
    /// The spokes. Empty if an earlier notice no longer applies.
    pub spokes: Spokes,
    /// The time over which spokes spread their dials while the hub does not answer.
    pub spread: Duration,
}

/// The open links of a hub with the gateways of its spokes, and their costs.
pub type SpokeLinks = BTreeMap<GatewayId, u32>;

/// A hub's advert about its spokes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpokeReport {
    /// Its links with them. Recordings of 0.2.0 have only these.
    #[serde(flatten)]
    pub links: SpokeLinks,
    /// The spokes that are away or lost, with their collectives. No gateway can have the name of this
    /// field.
    #[serde(rename = "/absent", default, skip_serializing_if = "Vec::is_empty")]
    pub absent: Vec<ExpectedRegion>,
    /// The spokes that may be away and have stopped answering, although their links are still open.
    #[serde(rename = "/quiet", default, skip_serializing_if = "BTreeSet::is_empty")]
    pub quiet: BTreeSet<RegionId>,
    /// Its patterns, which also match the spokes that have never joined. Recordings of 0.4.0 have none.
    #[serde(rename = "/patterns", default, skip_serializing_if = "Option::is_none")]
    pub patterns: Option<Spokes>,
}

impl Spokes {
    /// Returns true if there are no patterns for spokes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.regions.is_empty()
    }

    /// Returns true if a region is a spoke.
    #[must_use]
    pub fn contains(&self, region: &RegionId) -> bool {
        let matches = |pattern: &Pattern| pattern.matches(region.as_str());
        self.regions.iter().any(matches) && !self.except.iter().any(matches)
    }

    /// Returns true if these are two different spokes, which are not meant to reach each other.
    #[must_use]
    pub fn separates(&self, region: &RegionId, other: &RegionId) -> bool {
        region != other && self.contains(region) && self.contains(other)
    }

    /// Returns the same spokes without the region of the hub that names them.
    #[must_use]
    pub fn around(mut self, hub: &RegionId) -> Self {
        if self.contains(hub) {
            self.except.extend(hub.as_str().parse::<Pattern>());
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hub_and_the_exceptions_are_not_spokes() {
        let pattern = |text: &str| BTreeSet::from([text.parse().unwrap()]);
        let [hub, dc, shop, ship] =
            ["hub", "dc-eu", "shop-1", "ship-1"].map(|name| name.parse().unwrap());
        let spokes = Spokes { regions: pattern("*"), except: pattern("dc-*") }.around(&hub);
        assert!(spokes.separates(&shop, &ship));
        for other in [&hub, &dc, &shop] {
            assert!(!spokes.separates(&shop, other), "{other}");
        }
    }
}
