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
    let reports: BTreeMap<_, _> =
        evidence.reports().map(|report| (report.core.gateway.as_str(), report)).collect();
    let may_lack = |gateway: &str, ca: &str| {
        exempt.covers(gateway, ca)
            || reports.get(gateway).is_some_and(|holder| accepts_all_below(evidence, holder, ca))
    };
    differing(holders, may_lack, |ca, gateways| {
        format!(
            "the CA {ca} is missing in [link] tls.ca of {gateways}, but other gateways trust it"
        )
    })
}

/// Returns true if some gateways have certificates below the CA with this fingerprint, and `holder`
/// accepts them all through another CA of their chains. For example, Puppet's file has the issuing CA
/// and its root, but cert-manager's has only one of them.
fn accepts_all_below(evidence: &Evidence, holder: &Report, fingerprint: &str) -> bool {
    let is_below = |peer: &&Report| link_chain(peer).iter().any(|ca| ca.fingerprint == fingerprint);
    let mut below = evidence.reports().filter(is_below).peekable();
    below.peek().is_some() && below.all(|peer| accepts(holder, peer))
}

/// Returns true if the CAs of `holder` are known to verify the certificate of `peer`.
fn accepts(holder: &Report, peer: &Report) -> bool {
    let is_trusted = |ca: &AuthorityFacts| {
        holder.daemon.trust.link.iter().any(|trusted| trusted.fingerprint == ca.fingerprint)
    };
    let name = &peer.core.gateway;
    match link_chain(peer).iter().position(is_trusted) {
        None => false,
        Some(0) => true,
        // A higher CA is enough only if the peer presents those below it, which a gateway with the
        // files of a Puppet agent does not. A link proves that it does.
        Some(_) => {
            holder.core.gateway == *name
                || holder.core.links.iter().any(|link| link.gateway == *name && link.state.is_up())
        }
    }
}

/// Returns the CAs above a gateway's certificate for links, beginning with its issuer.
fn link_chain(report: &Report) -> &[AuthorityFacts] {
    let own = report.daemon.certificates.iter().find(|own| own.of == Use::Link);
    own.map(|own| own.issuers.as_slice()).unwrap_or_default()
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
    let may_lack = |region: &str, ca: &str| exempt.covers(region, ca);
    let mut outcome = differing(holders.collect(), may_lack, |ca, regions| {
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

    fn covers(&self, holder: &str, fingerprint: &str) -> bool {
        self.spokes.contains(holder) && self.cas.contains(fingerprint)
    }
}

/// Reports each CA that some holders lack. `may_lack` gets a holder and the CA's fingerprint, and
/// `text` the CA's name and the list of these holders.
fn differing(
    holders: Vec<(&str, &[AuthorityFacts])>,
    may_lack: impl Fn(&str, &str) -> bool,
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
        let without: BTreeSet<_> = holders
            .iter()
            .filter(|(name, trusted)| lacks(trusted) && !may_lack(name, fingerprint))
            .map(|(name, _)| name)
            .collect();
        (!without.is_empty()).then(|| Finding::warning(text(name, &human::list(&without))))
    });
    let is_everywhere = |fingerprint: &&str| {
        holders.iter().all(|(_, trusted)| trusted.iter().any(|ca| ca.fingerprint == *fingerprint))
    };
    let place = if names.keys().all(is_everywhere) { "everywhere" } else { "wherever needed" };
    Outcome::of(findings, format!("{} {place}", human::count(names.len() as u64, "CA")))
}
