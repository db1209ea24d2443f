//! The regions whose halts are in force here.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::model::id::RegionId;

/// The other regions whose halts are in force here. Halts of our own region always are.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Follow {
    /// All regions. This is the default, because an emergency rarely concerns only one region.
    #[default]
    Any,
    /// Only these regions.
    Regions(BTreeSet<RegionId>),
}

impl Follow {
    /// Returns true if the halts of this other region are in force here.
    #[must_use]
    pub fn includes(&self, region: &RegionId) -> bool {
        match self {
            Self::Any => true,
            Self::Regions(regions) => regions.contains(region),
        }
    }
}
