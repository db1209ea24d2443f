//! Finds the regions that could carry the traffic between two others, but allow no transit.

use std::collections::BTreeSet;

use antiphon_admin::Report;
use antiphon_core::RegionId;

use super::{Advice, Cure, Evidence};

/// The gateways that allow no transit.
pub(super) struct Carriers<'a> {
    evidence: &'a Evidence,
    closed: Vec<Carrier<'a>>,
}

/// The regions that one gateway reaches.
struct Carrier<'a> {
    report: &'a Report,
    sites: BTreeSet<&'a str>,
    data_centres: BTreeSet<&'a str>,
}

impl<'a> Carriers<'a> {
    pub(super) fn of(evidence: &'a Evidence) -> Self {
        let closed = evidence.reports().filter(|report| {
            !report.daemon.settings.transit && !report.core.spokes.contains(&report.core.region)
        });
        let closed = closed.map(|report| {
            let core = &report.core;
            let reached = core
                .regions
                .iter()
                .filter(|view| !view.ours && view.route.is_some() && !view.suspect);
            let (sites, data_centres): (Vec<_>, Vec<_>) =
                reached.map(|view| &view.region).partition(|region| core.spokes.contains(region));
            Carrier {
                report,
                sites: sites.into_iter().map(RegionId::as_str).collect(),
                data_centres: data_centres.into_iter().map(RegionId::as_str).collect(),
            }
        });
        Self { evidence, closed: closed.collect() }
    }

    /// Returns the reports of the gateways that reach both data centres.
    pub(super) fn between(&self, region: &str, other: &str) -> impl Iterator<Item = &'a Report> {
        let reaches_both = move |carrier: &&Carrier<'_>| {
            carrier.data_centres.contains(region) && carrier.data_centres.contains(other)
        };
        self.closed.iter().filter(reaches_both).map(|carrier| carrier.report)
    }

    /// Returns the advice for two regions without a route, if a third one reaches both.
    pub(super) fn transit_advice(&self, region: &str, other: &str) -> Option<Advice> {
        let is_hub =
            |carrier: &&Carrier<'_>| carrier.joins(region, other) || carrier.joins(other, region);
        if let Some(hub) = self.closed.iter().find(is_hub) {
            return Some(self.allow(hub.report, "the hub "));
        }
        let third = self.between(region, other).next()?;
        Some(
            Advice::hint("check the network between the two regions; to route around it, ")
                .then(&self.allow(third, "region ")),
        )
    }

    fn allow(&self, carrier: &Report, role: &'static str) -> Advice {
        let region = carrier.core.region.as_str();
        self.evidence.cure_in(region, Cure::Transit).unwrap_or_else(|| {
            Advice::hint("set [transit] allow = true at every gateway of ")
                .words(role)
                .value(region)
                .words(", and run antiphon gateway reload --whole-region there")
        })
    }
}

impl Carrier<'_> {
    fn joins(&self, site: &str, data_centre: &str) -> bool {
        self.sites.contains(site) && self.data_centres.contains(data_centre)
    }
}
