//! Reports without the regions that are of no concern.

use std::collections::BTreeSet;

use antiphon_admin::Report;
use antiphon_core::{GatewayId, RegionId, Snapshot};

/// Removes from another gateway's report the spokes that the connected gateway is not meant to
/// reach. It cannot ask them, and their faults are not its concern.
pub fn hide_other_spokes(own: &Snapshot, report: &mut Report) {
    if !own.spokes.contains(&own.region) {
        return;
    }
    retain_regions(report, |region| !own.spokes.separates(&own.region, region));
}

/// Removes all about the other regions from a report.
pub(crate) fn retain_regions(report: &mut Report, is_shown: impl Fn(&RegionId) -> bool + Copy) {
    let Report { core, daemon, ways, .. } = report;
    let hidden = core.gateways.extract_if(.., |member| !is_shown(&member.region));
    let hidden: BTreeSet<GatewayId> = hidden.map(|member| member.gateway).collect();
    for member in &mut core.gateways {
        member.adjacencies.retain(|gateway, _| !hidden.contains(gateway));
    }
    core.regions.retain(|view| is_shown(&view.region));
    core.never_joined.retain(is_shown);
    core.links.retain(|link| is_shown(&link.region));
    core.queues.retain(|queue| is_shown(&queue.region));
    core.hints.retain(|hints| is_shown(&hints.region));
    core.tallies.retain(|view| is_shown(&view.key.to));
    core.events.retain(|view| is_shown(&view.key.to));
    core.drops.retain(|view| view.to.as_ref().is_none_or(is_shown));
    core.examples.retain(|example| example.dropped.to.as_ref().is_none_or(is_shown));
    daemon.links.retain(|link| is_shown(&link.region));
    if let Some(units) = &mut daemon.troubles.recent_units {
        units.retain(|to, _| is_shown(to));
    }
    ways.retain(|paths| is_shown(&paths.region));
}
