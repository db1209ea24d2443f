//! Checks of revocation lists.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_admin::{CaSetting, CallerFacts, Fault, Report};

use super::{Advice, Check, Evidence, Finding, Outcome, Test, coverage};
use crate::{output::human, resource::certificates};

const NO_LISTS: &str = "no gateway has a revocation list for links";

pub(super) const CHECKS: &[Check] = &[
    Check {
        code: "IDENT-015",
        title: "CRLs apply wherever their CA is trusted",
        meaning: "A gateway has a CA's CRL in [link] tls.crl, but does not apply it to callers. Or \
                  another gateway lacks the CRL of a CA that has revoked certificates. Revoked \
                  gateways or callers are still accepted there.",
        next: Advice::hint(
            "add the CRL to crl, next to that ca: \
             docs/reference/certificates.md#revoke-a-certificate",
        ),
        test: Test::Running(applied),
    },
    Check {
        code: "IDENT-016",
        title: "CRLs for links are current",
        meaning: "A CRL in [link] tls.crl is past its next update date. It still applies, but \
                  certificates that were revoked later are accepted.",
        next: Advice::hint("replace the file with the CA's newest CRL, and do that regularly"),
        test: Test::Running(current),
    },
];

fn applied(evidence: &Evidence) -> Outcome {
    let lists = || evidence.reports().flat_map(|report| &report.daemon.trust.revoked);
    if lists().next().is_none() {
        return Outcome::inapplicable(NO_LISTS);
    }
    let revoking: BTreeSet<&str> =
        lists().filter(|list| list.revoked > 0).map(|list| list.issuer.as_str()).collect();
    let mut lacking = BTreeMap::<_, BTreeSet<_>>::new();
    for report in evidence.reports() {
        for (ca, setting) in without_list(report, &revoking) {
            lacking.entry((ca, setting)).or_default().insert(&report.core.gateway);
        }
    }
    let findings = lacking.into_iter().map(|((ca, setting), gateways)| {
        let whom = if matches!(setting, CaSetting::Beside(_)) { "gateways" } else { "callers" };
        let gateways = coverage::names(gateways).unwrap_or_default();
        let setting = certificates::setting(setting);
        Finding::warning(format!(
            "revoked {whom} are still accepted by {gateways}: {setting} trusts the CA {ca} without \
             its revocation list"
        ))
    });
    let is_unreported =
        |report: &Report| callers(report).any(|(_, callers)| callers.revocation_lists.is_none());
    let outcome = Outcome::of(findings, evidence.gateways_asked());
    if outcome.findings.is_empty() && evidence.reports().all(|it| callers(it).next().is_none()) {
        return Outcome::inapplicable(
            "CRLs apply only to links, because no gateway verifies the certificates of callers",
        );
    }
    outcome.lacking(coverage::gateways(
        evidence,
        is_unreported,
        "the revocation lists for callers are not known",
    ))
}

/// Returns the settings with which a gateway verifies the certificates of callers.
fn callers(report: &Report) -> impl Iterator<Item = (CaSetting<'_>, &CallerFacts)> {
    let trust = &report.daemon.trust;
    let of_policy = trust.callers.iter().map(|callers| (CaSetting::PolicyCallers, callers));
    let vouched = trust.vouched.iter();
    let vouched = vouched.map(|entry| (CaSetting::VouchedCallers(&entry.from), &entry.proved_by));
    of_policy.chain(vouched).filter(|(_, callers)| !callers.authorities.is_empty())
}

/// Returns the CAs that a setting of the gateway trusts without their list, although the gateway has
/// it for links, or the CA is among those that are `revoking` certificates.
fn without_list<'a>(
    report: &'a Report,
    revoking: &BTreeSet<&str>,
) -> Vec<(&'a str, CaSetting<'a>)> {
    let trust = &report.daemon.trust;
    let of_links: BTreeSet<&str> = trust.revoked.iter().map(|list| &*list.issuer).collect();
    let names = trust.link.iter().map(|ca| ca.name.as_str());
    let links = names.filter(|ca| revoking.contains(ca) && !of_links.contains(ca));
    let mut found: Vec<_> =
        links.map(|ca| (ca, CaSetting::Beside(antiphon_admin::Use::Link))).collect();
    for (setting, callers) in callers(report) {
        let Some(lists) = &callers.revocation_lists else { continue };
        let names = callers.authorities.iter().map(|ca| ca.name.as_str());
        let names = names.filter(|ca| of_links.contains(ca) || revoking.contains(ca));
        found.extend(names.filter(|ca| !lists.contains(*ca)).map(|ca| (ca, setting)));
    }
    found
}

fn current(evidence: &Evidence) -> Outcome {
    let lists: usize = evidence.reports().map(|report| report.daemon.trust.revoked.len()).sum();
    if lists == 0 {
        return Outcome::inapplicable(NO_LISTS);
    }
    let overdue = evidence.findings(|fault| matches!(fault, Fault::RevocationListExpired { .. }));
    Outcome::of(overdue, human::count(lists as u64, "list"))
}
