//! The rights of other regions: to lift halts, to carry our messages, and to speak for nodes.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Pattern, Policy};
use crate::model::id::RegionId;

/// The way in which the halts of several regions work together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Halts {
    /// Every region that is followed can lift every halt. Halts also stop transit traffic.
    #[default]
    Shared,
    /// Only the region that gave a halt can lift it. Halts do not stop transit traffic, because
    /// the regions at its ends decide which halts they follow.
    Separate,
}

/// The regions that may carry the messages from and to a region. Its gateways advertise them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Carriers {
    /// The regions that may; `None` for all.
    pub only: Option<BTreeSet<RegionId>>,
    /// The regions that may not, even if `only` contains them.
    pub never: BTreeSet<RegionId>,
}

/// Patterns for the names of each region's nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NodeNames(pub BTreeMap<RegionId, Vec<Pattern>>);

impl Carriers {
    /// Returns the carriers that a policy allows.
    #[must_use]
    pub fn of(policy: &Policy) -> Self {
        Self { only: policy.carriers.clone(), never: policy.shut_out.clone() }
    }

    /// Returns true if a region may carry the messages.
    #[must_use]
    pub fn includes(&self, region: &RegionId) -> bool {
        self.only.as_ref().is_none_or(|only| only.contains(region)) && !self.never.contains(region)
    }

    /// Returns true if all regions may.
    #[must_use]
    pub fn is_all(&self) -> bool {
        self.only.is_none() && self.never.is_empty()
    }
}

impl NodeNames {
    /// Returns true if a node may be in this region: its name matches a pattern of the region, or
    /// no pattern at all.
    #[must_use]
    pub fn allows(&self, region: &RegionId, node: &str) -> bool {
        let matches =
            |patterns: &Vec<Pattern>| patterns.iter().any(|pattern| pattern.matches(node));
        self.0.get(region).is_some_and(matches) || !self.0.values().any(matches)
    }

    /// Returns true if there are no patterns.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
