//! Regions that a configuration names, and with which no gateway has ever linked.
//!
//! This state is usual while only one side of a join is installed. It has several symptoms: seeds do
//! not answer, settings name an unknown region, and halts are not compared. MEMB-013 reports the cause,
//! and the checks of those symptoms refer to it.

use std::collections::BTreeSet;

use antiphon_admin::{DialCause, DialFacts, Report};

use super::{Advice, Cure, Evidence, Finding, coverage, dial_advice, membership, quorum};
use crate::{output::human, suggest::did_you_mean};

/// The regions that MEMB-013 reports as never linked.
pub(super) struct NeverLinked<'a>(BTreeSet<&'a str>);

impl<'a> NeverLinked<'a> {
    pub(super) fn of(evidence: &'a Evidence) -> Self {
        let mut regions = quorum::with_working(evidence, 0);
        for joined in evidence.joined_regions() {
            regions.remove(joined.as_str());
        }
        regions.retain(|region| !evidence.shuts_out(region));
        Self(regions)
    }

    pub(super) fn contains(&self, region: &str) -> bool {
        self.0.contains(region)
    }

    /// Returns true if these are all the other regions that a gateway knows.
    pub(super) fn isolates(&self, report: &Report) -> bool {
        let mut others = report.core.regions.iter().filter(|view| !view.ours).peekable();
        others.peek().is_some() && others.all(|view| self.contains(view.region.as_str()))
    }

    /// Returns true if a seed did not answer, and must belong to such a region. Reports do not give the
    /// region of a seed, so this is certain only if there is no other region that it could belong to.
    pub(super) fn explains(&self, report: &Report, seed: &DialFacts) -> bool {
        let host = seed.endpoint.rsplit_once(':').map_or(&*seed.endpoint, |(host, _)| host);
        let is_sibling = report.daemon.settings.named_hosts.iter().any(|own| {
            own.strip_suffix(antiphon_identity::puppet_ca::GATEWAY_SUFFIX).unwrap_or(own) == host
        });
        let is_only_region = self.0.len() == 1 && self.isolates(report);
        is_only_region && membership::has_peers(report) && !is_sibling && !seed.refused
    }

    /// Returns the gap of a check that has left a symptom to MEMB-013.
    pub(super) fn gap(&self, has_symptom: bool) -> Option<String> {
        let names = coverage::regions(&self.0).filter(|_| has_symptom)?;
        Some(format!("no gateway has ever linked with {names}: see MEMB-013"))
    }

    /// Returns the finding for one of the regions.
    pub(super) fn finding(&self, evidence: &Evidence, region: &str) -> Finding {
        let joined = evidence.joined_regions();
        let similar = did_you_mean(region, joined.iter().map(|known| known.as_str()));
        let seeds = evidence.reports().flat_map(|report| {
            membership::failed_seeds(report).filter(move |seed| self.explains(report, seed))
        });
        let reasons: BTreeSet<String> = seeds.map(|seed| human::reason(&seed.reason)).collect();
        let reasons: String = reasons.iter().flat_map(|reason| ["; ", reason]).collect();
        let text = format!(
            "region {region} has no working gateway, and there is no record of ever linking with it{reasons}{similar}"
        );
        let mut failed = evidence.reports().flat_map(membership::failed_seeds);
        if let Some(seed) = failed.find(|seed| seed.cause == DialCause::OwnAddress) {
            let text =
                format!("{text}; the seed {} leads to the gateway that dials it", seed.endpoint);
            return Finding::problem(text).next(Advice::hint(dial_advice::OWN_SEED));
        }
        let removal = evidence
            .reports()
            .next()
            .and_then(|own| Cure::Remove(region).at(&own.daemon.settings))
            .unwrap_or(Advice::hint("or remove the region from the configuration"));
        let start = Advice::hint("install or start a gateway there, and check the firewalls; ");
        Finding::problem(text).next(start.then(&removal))
    }
}
