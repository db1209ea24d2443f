//! Checks of the CAs that gateways trust.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_admin::{AuthorityFacts, CallerFacts, Fault, Report, Severity, Use};

use super::{Evidence, Finding, Outcome, coverage};
use crate::{output::human, resource::certificates};

/// Hexadecimal digits of a key that messages show, enough to distinguish keys.
const KEY_SHOWN: usize = 16;

/// Reports CAs that expire soon or have expired, each with the gateways that use it alike.
pub(super) fn expiring(evidence: &Evidence) -> Outcome {
    let mut users = BTreeMap::<_, BTreeSet<_>>::new();
    for (report, fault) in evidence.faults() {
        let Fault::CaExpires { used, left, .. } = &fault else { continue };
        let expires = if left.is_zero() { "expired" } else { "expires" };
        let what = format!("the CA {} {expires} at {}", used.ca.name, used.ca.not_after_date);
        let key = (what, certificates::purposes(used), fault.severity(), used.needed);
        users.entry(key).or_default().insert(&report.core.gateway);
    }
    let findings = users.into_iter().map(|((what, purposes, severity, needed), gateways)| {
        let gateways = coverage::names(gateways).unwrap_or_default();
        let finding = Finding::new(severity, format!("{what}; at {gateways} it {purposes}"));
        if needed || severity == Severity::Problem {
            return finding;
        }
        finding.next("antiphon identity dependents CA-FILE shows whether it can be removed")
    });
    let left = evidence.reports().filter_map(|report| {
        Some(report.cas_in_use().first()?.ca.not_after.saturating_sub(report.at))
    });
    match left.min() {
        Some(left) => Outcome::of(findings, format!("the first expires in {}", human::days(left))),
        None => Outcome::unknown("no gateway reports its CAs"),
    }
}

/// Compares the CAs that gateways trust for links.
pub(super) fn of_links(evidence: &Evidence) -> Outcome {
    let holders: Vec<_> = evidence
        .reports()
        // With a list of regions, each gateway also trusts the CAs in its own file.
        .filter(|report| report.daemon.regions.is_none())
        .map(|report| (report.core.gateway.as_str(), report.daemon.trust.link.as_slice()))
        .collect();
    if holders.is_empty() {
        return Outcome::inapplicable("the list of regions has the CAs");
    }
    let exempt = Exempt::new(evidence, |report| report.core.gateway.as_str(), Use::Link);
    differing(holders, &exempt, |ca, gateways| {
        format!(
            "the CA {ca} is missing in [link] tls.ca of {gateways}, but other gateways trust it"
        )
    })
}

/// Compares what the gateways use to verify callers. Gateways without rules about callers verify
/// none and are left out.
pub(super) fn of_callers(evidence: &Evidence) -> Outcome {
    let verifying: Vec<(&str, &CallerFacts)> = evidence
        .reports()
        .filter_map(|report| {
            Some((report.core.region.as_str(), report.daemon.trust.callers.as_ref()?))
        })
        .collect();
    if verifying.is_empty() {
        return Outcome::inapplicable("no region verifies callers");
    }
    let holders = verifying.iter().map(|(region, trust)| (*region, trust.authorities.as_slice()));
    let exempt = Exempt::new(evidence, |report| report.core.region.as_str(), Use::Broker);
    let mut outcome = differing(holders.collect(), &exempt, |ca, regions| {
        format!(
            "the CA {ca} is missing in [policy.callers] of {regions}, but other gateways trust it"
        )
    });
    let all: BTreeSet<_> = verifying.iter().flat_map(|(_, trust)| &trust.issuers).collect();
    for (name, key) in &all {
        let lacks = |trust: &CallerFacts| trust.issuers.get(*name) != Some(*key);
        let without = verifying.iter().filter(|(_, trust)| lacks(trust)).map(|(region, _)| region);
        if let Some(without) = coverage::regions(without.collect::<BTreeSet<_>>()) {
            let key: String = key.chars().take(KEY_SHOWN).collect();
            outcome.findings.push(Finding::warning(format!(
                "the token issuer {name} with the key {key}... is missing in [policy.callers] of \
                 {without}, but other gateways trust it"
            )));
        }
    }
    let issuers = human::count(all.len() as u64, "issuer");
    Outcome { good: format!("{}, {issuers}", outcome.good), ..outcome }
}

/// The CAs that spokes need not trust, because only spokes have certificates of them.
struct Exempt<'a> {
    /// The holders that are spokes.
    spokes: BTreeSet<&'a str>,
    /// The fingerprints of the CAs.
    cas: BTreeSet<&'a str>,
}

impl<'a> Exempt<'a> {
    fn new(evidence: &'a Evidence, holder: fn(&Report) -> &str, of: Use) -> Self {
        let (spokes, hubs): (Vec<&Report>, Vec<&Report>) =
            evidence.reports().partition(|report| evidence.is_spoke(&report.core.region));
        let issuers = |reports: &[&'a Report]| -> BTreeSet<&'a str> {
            let own = reports.iter().flat_map(|report| &report.daemon.certificates);
            let issuers = own.filter(|own| own.of == of).flat_map(|own| &own.issuers);
            issuers.map(|ca| ca.fingerprint.as_str()).collect()
        };
        let cas = &issuers(&spokes) - &issuers(&hubs);
        Self { spokes: spokes.into_iter().map(holder).collect(), cas }
    }
}

/// Reports each CA that some holders lack. `text` gets its name and the list of these holders.
fn differing(
    holders: Vec<(&str, &[AuthorityFacts])>,
    exempt: &Exempt<'_>,
    text: fn(&str, &str) -> String,
) -> Outcome {
    let names: BTreeMap<&str, &str> = holders
        .iter()
        .flat_map(|(_, trusted)| *trusted)
        .map(|ca| (ca.fingerprint.as_str(), ca.name.as_str()))
        .collect();
    let findings = names.iter().filter_map(|(fingerprint, name)| {
        let lacks =
            |trusted: &[AuthorityFacts]| !trusted.iter().any(|ca| ca.fingerprint == **fingerprint);
        let is_of_spokes = exempt.cas.contains(fingerprint);
        let without: BTreeSet<_> = holders
            .iter()
            .filter(|(name, trusted)| {
                !(is_of_spokes && exempt.spokes.contains(name)) && lacks(trusted)
            })
            .map(|(name, _)| name)
            .collect();
        (!without.is_empty()).then(|| Finding::warning(text(name, &human::list(&without))))
    });
    Outcome::of(findings, format!("{} everywhere", human::count(names.len() as u64, "CA")))
}
