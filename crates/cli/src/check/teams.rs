//! Checks of `separate_teams`.

use std::collections::BTreeSet;

use super::{Advice, Check, Evidence, Outcome, Test, neighbours::differences};
use crate::output::human;

pub(super) const CHECKS: &[Check] = &[Check {
    code: "POLI-027",
    title: "A region's gateways agree on separate_teams",
    meaning: "Only some of a region's gateways have separate_teams = true. Through the others, \
                  any region can still halt its traffic and read its requests. If regions have \
                  their own CAs, the result also lists those without this setting.",
    next: Advice::hint("use the same separate_teams on all of the region's gateways"),
    test: Test::Running(separate),
}];

fn separate(evidence: &Evidence) -> Outcome {
    let findings = differences(evidence, "separate_teams", |settings| {
        Some(settings.separate_teams.to_string())
    });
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
