//! The regions whose halts are in force here.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::model::id::RegionId;

/// The other regions whose halts are in force here. Halts of our own region always are.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Follow {
    /// All data centres. This is the default, because an emergency rarely concerns only one region,
    /// whereas one site must not stop the requests to all others. A site follows all regions whose
    /// halts reach it.
    #[default]
    DataCentres,
    /// All regions, including sites.
    Any,
    /// Only these regions.
    Regions(BTreeSet<RegionId>),
}

impl Follow {
    /// Returns false if the setting leaves this other region out by its name. See also
    /// [`Self::leaves_out_sites`].
    #[must_use]
    pub fn includes(&self, region: &RegionId) -> bool {
        match self {
            Self::DataCentres | Self::Any => true,
            Self::Regions(regions) => regions.contains(region),
        }
    }

    /// Returns true if a data centre with this setting follows no site.
    #[must_use]
    pub const fn leaves_out_sites(&self) -> bool {
        matches!(self, Self::DataCentres)
    }
}
