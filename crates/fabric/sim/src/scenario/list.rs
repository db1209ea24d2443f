//! Changes of the signed list of regions.

use std::ops::Range;

use antiphon_core::{GatewayId, RegionId};
use serde::{Deserialize, Serialize};

use super::{
    StepSpec,
    error::Fault,
    steps::{Act, Acts, must_not_last},
    topology::{Topology, fault},
};

/// A change that an operator signs. Besides `by`, exactly one key must be set.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ListSpec {
    /// The gateway that gets the entry. The name of a region means its first running gateway.
    pub by: String,
    /// The region that is admitted.
    pub add: Option<String>,
    /// The region that gets a new admission.
    pub update: Option<String>,
    /// The region that is removed.
    pub remove: Option<String>,
    /// The gateway that is revoked.
    pub revoke: Option<String>,
}

/// A change of one region in the list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ListChange {
    /// The region is admitted.
    Add,
    /// The region gets a new admission.
    Update,
    /// The region is removed.
    Remove,
    /// This gateway of the region is revoked.
    Revoke(GatewayId),
}

/// Returns the change for a step about the list, or `None` for another step.
pub(super) fn acts(
    step: &StepSpec,
    span: &Range<usize>,
    names: &Topology,
) -> Result<Option<Acts>, Fault> {
    let Some(spec) = &step.list else { return Ok(None) };
    must_not_last(step, "list", span)?;
    if names.listed.is_none() {
        return Err(fault(span, "list: needs a region with the key listed".to_owned()));
    }
    let mut found: Vec<(RegionId, ListChange)> = Vec::new();
    for (key, name, change) in [
        ("list.add", &spec.add, ListChange::Add),
        ("list.update", &spec.update, ListChange::Update),
        ("list.remove", &spec.remove, ListChange::Remove),
    ] {
        if let Some(name) = name {
            found.push((names.region(name, key, span)?, change));
        }
    }
    if let Some(name) = &spec.revoke {
        let unknown = || fault(span, format!("list.revoke: there is no gateway {name:?}"));
        let config = &names.places.iter().find(|it| it.name == *name).ok_or_else(unknown)?.config;
        found.push((config.region.clone(), ListChange::Revoke(config.gateway.clone())));
    }
    let (Some((region, change)), true) = (found.pop(), found.is_empty()) else {
        return Err(fault(span, "list: expected one of add, update, remove and revoke".to_owned()));
    };
    let slots = names.slots(&spec.by, "list.by", span)?;
    Ok(Some(vec![(step.at.0, Act::List(slots, region, change))]))
}
