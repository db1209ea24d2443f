//! Checks that the gateways of one region have the same settings about other regions.

use std::collections::BTreeMap;

use antiphon_admin::Settings;

use super::{Advice, Check, Evidence, Finding, Outcome, Test, coverage, policy::by_value};
use crate::output::human;

pub(super) const CHECKS: &[Check] = &[Check {
    code: "POLI-022",
    title: "A region's gateways trust the same other regions",
    meaning: "[broker] joined differs between a region's gateways. Only some of them exchange \
                  messages with a certain region, so some requests get no reply.",
    next: Advice::hint("use the same value on all of the region's gateways, and reload them"),
    test: Test::Running(settings),
}];

fn settings(evidence: &Evidence) -> Outcome {
    let joined = differences(evidence, "[broker] joined", |settings| settings.joined.clone());
    let trust = differences(evidence, "[transit] trust", |settings| {
        settings.transit_trust.as_ref().map(human::list)
    });
    Outcome::of(joined.into_iter().chain(trust), "all do")
        .lacking(unreported(evidence, |settings| settings.joined.is_none()))
}

/// Describes the gateways whose release does not report a setting.
pub(super) fn unreported(evidence: &Evidence, lacks: fn(&Settings) -> bool) -> Option<String> {
    let why = "the release does not report the setting";
    coverage::gateways(evidence, |report| lacks(&report.daemon.settings), why)
}

/// Compares a setting between the gateways of each region. Gateways whose release does not report it
/// are left out.
pub(super) fn differences(
    evidence: &Evidence,
    name: &str,
    of: fn(&Settings) -> Option<String>,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (region, reports) in evidence.by_region() {
        let mut values: BTreeMap<String, Vec<_>> = BTreeMap::new();
        for report in reports {
            if let Some(value) = of(&report.daemon.settings) {
                values.entry(value).or_default().push(&report.core.gateway);
            }
        }
        if values.len() > 1 {
            findings.push(Finding::warning(format!(
                "the gateways of region {region} differ in {name}: {}",
                by_value(&values)
            )));
        }
    }
    findings
}
