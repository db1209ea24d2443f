//! The steps of an exported scenario. They all happen at its start, and last until its end.

use antiphon_core::RegionId;
use antiphon_sim::{PolicySpec, StepSpec};

use super::{
    fabric::KnownFabric,
    policy,
    regions::{Layout, host},
};

/// A step with its comment.
type Commented = (String, StepSpec);

/// Returns the steps for missing links, stopped brokers and policies.
pub(super) fn of(fabric: &KnownFabric<'_>, layout: &Layout<'_>) -> Vec<Commented> {
    let mut steps = Vec::new();
    for region in fabric.regions.keys().copied() {
        for other in fabric.regions.keys().copied().filter(|other| *other >= region) {
            if region == other || fabric.are_linked(region, other) {
                steps.extend(between_gateways(fabric, region, other));
            } else {
                steps.extend(between_regions(fabric, layout, region, other));
            }
        }
    }
    for region in fabric.regions.keys() {
        steps.extend(stopped_broker(fabric, region));
        steps.extend(policies(fabric, region));
    }
    steps
}

/// Returns the partition of two regions without a working link. A site gets none where no gateway
/// would dial, because there may be thousands of sites.
fn between_regions(
    fabric: &KnownFabric<'_>,
    layout: &Layout<'_>,
    region: &RegionId,
    other: &RegionId,
) -> Option<Commented> {
    if fabric.are_sites(region, other) {
        return None;
    }
    let (comment, step) = partition(region.to_string(), other.to_string());
    if layout.dials(region, other) || layout.dials(other, region) {
        let mut gateways = fabric.gateways(region).chain(fabric.gateways(other));
        if gateways.any(|member| fabric.is_alive(&member.gateway)) {
            return Some((comment, step));
        }
        let comment = format!(
            "{region} and {other} were both out of reach, so their link is unknown. If they have one, delete this step."
        );
        return Some((comment, step));
    }
    let has_site = fabric.sites.contains(region) || fabric.sites.contains(other);
    let comment =
        format!("{region} and {other} had no working link, because neither dials the other.");
    (!has_site).then_some((comment, step))
}

/// Returns the partitions of the gateways that have no link, although their regions have one.
fn between_gateways(
    fabric: &KnownFabric<'_>,
    region: &RegionId,
    other: &RegionId,
) -> Vec<Commented> {
    let mut steps = Vec::new();
    for near in fabric.gateways(region) {
        let far =
            fabric.gateways(other).filter(|far| region != other || far.gateway > near.gateway);
        let unlinked = far.filter(|far| fabric.lack_link(near, far));
        steps.extend(
            unlinked.map(|far| partition(host(fabric, &near.gateway), host(fabric, &far.gateway))),
        );
    }
    steps
}

fn partition(one: String, other: String) -> Commented {
    let comment = format!(
        "{one} and {other} had no working link. If that was an outage, and not a firewall, delete this step."
    );
    (comment, StepSpec { partition: Some(vec![one, other]), ..StepSpec::default() })
}

fn stopped_broker(fabric: &KnownFabric<'_>, region: &RegionId) -> Option<Commented> {
    let alive = fabric.gateways(region).filter(|member| fabric.is_alive(&member.gateway));
    let has_broker = alive.filter_map(|member| member.broker).max()?;
    let comment = format!(
        "No gateway of {region} was connected to its broker. If that was an outage, delete this step."
    );
    let step = StepSpec { broker_down: Some(vec![region.to_string()]), ..StepSpec::default() };
    (!has_broker).then_some((comment, step))
}

/// Returns one step for the policy of a region, or one for each of its gateways if they differ.
fn policies(fabric: &KnownFabric<'_>, region: &RegionId) -> Vec<Commented> {
    let mut specs: Vec<(String, PolicySpec)> = fabric
        .reports(region)
        .map(|report| {
            (host(fabric, &report.core.gateway), policy::spec(fabric, &report.core.policy.policy))
        })
        .collect();
    if let Some((_, first)) = specs.first()
        && specs.iter().all(|(_, spec)| spec == first)
    {
        specs = vec![(region.to_string(), first.clone())];
    }
    let step = |(name, spec): (String, PolicySpec)| {
        let comment = format!("The policy of {name}.");
        let policy = Some(PolicySpec { of: vec![name], ..spec });
        (comment, StepSpec { policy, ..StepSpec::default() })
    };
    specs.into_iter().filter(|(_, spec)| *spec != PolicySpec::default()).map(step).collect()
}
