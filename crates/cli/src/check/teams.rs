//! Checks of `separate_teams`.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    Advice, Check, Evidence, Finding, Outcome, Test, neighbours::differences, policy::by_value,
};
use crate::output::human;

pub(super) const CHECKS: &[Check] = &[Check {
    code: "POLI-027",
    title: "A region's gateways agree on separate_teams",
    meaning: "Only some of a region's gateways have separate_teams = true. Through the others, \
                  any region can still halt its traffic and read its requests. Or only some of them \
                  rename the callers of another CA, whose rights then depend on the gateway. If regions \
                  have their own CAs, the result also lists those without this setting.",
    next: Advice::hint("use the same separate_teams on all of the region's gateways"),
    test: Test::Running(separate),
}];

fn separate(evidence: &Evidence) -> Outcome {
    let mut findings = differences(evidence, "separate_teams", |settings| {
        Some(settings.separate_teams.to_string())
    });
    findings.extend(different_names(evidence));
    let trusting = evidence.reports().filter(|report| {
        let trust = &report.daemon.trust;
        !report.daemon.settings.separate_teams
            && (trust.has_region_cas || !trust.vouched.is_empty())
    });
    let trusting: BTreeSet<_> = trusting.map(|report| &report.core.region).collect();
    if trusting.is_empty() {
        return Outcome::of(findings, "all do");
    }
    let mention = format!(
        "regions have their own CAs: if other teams run them, set separate_teams = true in {}",
        human::list(trusting)
    );
    Outcome::of(findings, mention)
}

/// Returns advice for each region whose callers keep their names at only some gateways of another one.
fn different_names(evidence: &Evidence) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (region, reports) in evidence.by_region() {
        let mut by_origin = BTreeMap::<_, BTreeMap<String, Vec<_>>>::new();
        for report in reports {
            let entries = &report.daemon.trust.vouched;
            for origin in BTreeSet::from_iter(entries.iter().flat_map(|entry| &entry.from)) {
                let mut own = entries.iter().filter(|entry| entry.from.contains(origin));
                let naming =
                    if own.any(|entry| entry.names == "{id}") { "kept" } else { "changed" };
                let gateways = by_origin.entry(origin).or_default().entry(naming.to_owned());
                gateways.or_default().push(&report.core.gateway);
            }
        }
        for (origin, namings) in by_origin.iter().filter(|(_, namings)| namings.len() > 1) {
            let text = format!(
                "the gateways of region {region} differ in the names of callers from {origin}: {}",
                by_value(namings)
            );
            findings.push(Finding::advice(text).next(Advice::hint(
                "give them all --same-team or all --separate-teams, or make the key as in [[vouch.callers]] equal",
            )));
        }
    }
    findings
}
