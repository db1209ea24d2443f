//! Checks of the signed list of regions.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_admin::{Fault, RegionsFacts, Report};
use antiphon_core::{GatewayId, RegionId};

use super::{Advice, Check, Evidence, Finding, Outcome, Test, coverage};
use crate::output::human;

/// The code of the check that reports gateways which the list excludes.
pub(super) const IN_ORDER: &str = "IDENT-020";
const NO_LIST: &str = "no gateway uses a list of regions";

pub(super) const CHECKS: &[Check] = &[
    Check {
        code: IN_ORDER,
        title: "The list of regions is consistent",
        meaning: "A region's gateways trust different signers, gateways with the same signers have \
                  different lists, or a gateway reports a fault in its list. A gateway that has \
                  missed a removal or revocation still trusts what the others reject.",
        next: Advice::run_and("antiphon region list", " ", "at these gateways"),
        test: Test::Running(in_order),
    },
    Check {
        code: "IDENT-021",
        title: "All linked regions are listed",
        meaning: "A gateway is linked with a region that no operator has added to its list of \
                  regions. It admitted that region because of the CAs in its own configuration.",
        next: Advice::hint(
            "admit the region with antiphon region add, and set [regions] unlisted = \"refuse\"",
        ),
        test: Test::Running(all_listed),
    },
    Check {
        code: "IDENT-022",
        title: "Callers of listed regions are verified with the list",
        meaning: "[[vouch.callers]] ca sets a file for a listed region. If you change that \
                  region's CA in the list, its callers are still verified with the old one.",
        next: Advice::hint(
            "delete ca and crl in that entry, so that the list supplies them: docs/reference/signed-list.md#convert-by-hand",
        ),
        test: Test::Running(callers_listed),
    },
];

pub(super) fn lists(evidence: &Evidence) -> impl Iterator<Item = (&Report, &RegionsFacts)> {
    evidence.reports().filter_map(|report| Some((report, report.daemon.regions.as_ref()?)))
}

fn in_order(evidence: &Evidence) -> Outcome {
    // Regions with other signers are meant to accept other entries.
    let mut groups = BTreeMap::<_, BTreeMap<&str, Vec<_>>>::new();
    let mut signers = BTreeMap::<_, BTreeMap<BTreeSet<_>, Vec<_>>>::new();
    for (Report { core, .. }, list) in lists(evidence) {
        let keys: BTreeSet<_> = list.signers.iter().collect();
        let digests = groups.entry(keys.clone()).or_default();
        if list.exclusion.is_none() {
            digests.entry(&list.digest).or_default().push(&core.gateway);
            signers.entry(&core.region).or_default().entry(keys).or_default().push(&core.gateway);
        }
    }
    if groups.is_empty() {
        return Outcome::inapplicable(NO_LIST);
    }
    let of_lists = groups.into_values().filter_map(differing).map(|(others, usual)| {
        Finding::warning(format!("the list of regions at {others} differs from that at {usual}")).next(
            "run antiphon region export at a gateway with the current list, and antiphon region apply \
             at the others",
        )
    });
    let of_signers = signers.into_values().filter_map(differing).map(|(others, usual)| {
        Finding::problem(format!("{others} trusts different signers than its sibling {usual}"))
            .next("give them the same [[regions.signers]] and a new export, and reload them")
    });
    let faults = evidence.findings(|fault| matches!(fault, Fault::List(_)));
    let outdated = lists(evidence).filter(|(_, list)| list.outdated_file.is_some());
    let note = coverage::names(outdated.map(|(report, _)| &report.core.gateway)).map(|gateways| {
        format!("; [regions] list of {gateways} lacks removals or revocations: renew that file")
    });
    let good = evidence.gateways_asked() + &note.unwrap_or_default();
    Outcome::of(faults.chain(of_lists).chain(of_signers), good)
}

/// Returns the gateways that differ from the largest group, and one gateway of that group.
fn differing<K>(groups: BTreeMap<K, Vec<&GatewayId>>) -> Option<(String, &GatewayId)> {
    let mut groups: Vec<_> = groups.into_values().collect();
    groups.sort_by_key(Vec::len);
    let usual = *groups.pop()?.first()?;
    (!groups.is_empty()).then(|| (human::list(groups.concat()), usual))
}

fn all_listed(evidence: &Evidence) -> Outcome {
    by_region(
        evidence,
        |list| &list.unlisted,
        |region, gateways| {
            format!("region {region} is not in the list, but has links with {gateways}")
        },
    )
}

fn callers_listed(evidence: &Evidence) -> Outcome {
    by_region(
        evidence,
        |list| &list.vouched_by_file,
        |region, gateways| {
            format!(
                "[[vouch.callers]] ca of {gateways} names a file for the listed region {region}"
            )
        },
    )
}

/// Warns of each region that gateways report. `text` gets the region and these gateways.
fn by_region(
    evidence: &Evidence,
    regions: fn(&RegionsFacts) -> &BTreeSet<RegionId>,
    text: fn(&RegionId, &str) -> String,
) -> Outcome {
    if lists(evidence).next().is_none() {
        return Outcome::inapplicable(NO_LIST);
    }
    let mut found = BTreeMap::<_, Vec<_>>::new();
    for (report, list) in lists(evidence) {
        for region in regions(list) {
            found.entry(region).or_default().push(&report.core.gateway);
        }
    }
    let findings = found.into_iter().map(|(region, gateways)| {
        Finding::warning(text(region, &coverage::names(gateways).unwrap_or_default()))
    });
    Outcome::of(findings, evidence.gateways_asked())
}
