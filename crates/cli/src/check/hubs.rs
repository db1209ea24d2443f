//! Finds the hub that separates a site from another data centre, because it allows no transit.

use std::collections::BTreeSet;

use antiphon_core::RegionId;

use super::{Advice, Evidence};

/// The gateways of hubs that allow no transit.
pub(super) struct Hubs<'a>(Vec<Hub<'a>>);

/// The regions that one gateway of a hub reaches.
struct Hub<'a> {
    region: &'a RegionId,
    sites: BTreeSet<&'a str>,
    data_centres: BTreeSet<&'a str>,
}

impl<'a> Hubs<'a> {
    pub(super) fn of(evidence: &'a Evidence) -> Self {
        let closed = evidence.reports().filter(|report| !report.daemon.settings.transit);
        let hubs = closed.filter_map(|report| {
            let core = &report.core;
            let reached = core.regions.iter().filter(|view| !view.ours && view.route.is_some());
            let (sites, data_centres): (Vec<_>, Vec<_>) =
                reached.map(|view| &view.region).partition(|region| core.spokes.contains(region));
            (!sites.is_empty()).then(|| Hub {
                region: &core.region,
                sites: sites.into_iter().map(RegionId::as_str).collect(),
                data_centres: data_centres.into_iter().map(RegionId::as_str).collect(),
            })
        });
        Self(hubs.collect())
    }

    /// Returns the advice for two regions without a route, if one is a site and its hub reaches both.
    pub(super) fn transit_advice(&self, region: &str, other: &str) -> Option<Advice> {
        let hub = self.0.iter().find(|hub| hub.joins(region, other) || hub.joins(other, region))?;
        let advice = Advice::hint("set [transit] allow = true at every gateway of the hub ");
        Some(
            advice
                .value(hub.region)
                .words(", and run antiphon gateway reload --whole-region there"),
        )
    }
}

impl Hub<'_> {
    fn joins(&self, site: &str, data_centre: &str) -> bool {
        self.sites.contains(site) && self.data_centres.contains(data_centre)
    }
}
