//! Checks whether the nodes of each region accept the callers of all regions.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_admin::{AuthorityFacts, Report, VouchedFacts};
use antiphon_core::{RegionId, policy::Direction};

use super::{Advice, Cure, Evidence, Finding, Outcome, coverage, facts::Proof};
use crate::output::human;

/// Callers of one region whose requests the nodes of another region reject.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rejected<'a> {
    /// The region of the callers.
    from: &'a RegionId,
    /// The region of the nodes.
    to: &'a RegionId,
    /// The subject of the callers' CA.
    ca: &'a str,
    reason: Reason,
}

/// The reason why callers with certificates of a CA are rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Reason {
    /// The nodes do not trust the CA, and the gateways do not vouch for these callers.
    NoEntry,
    /// The same, at gateways that use a list of regions.
    NoListedEntry,
    /// The gateways vouch for callers of the region, but only with certificates of another CA.
    OtherCa,
    /// The same, if the list of regions supplies the CAs.
    OtherListedCa,
    /// Callers and nodes are in one region, whose gateways do not trust the same CAs.
    GatewaysDiffer,
}

/// Reports the pairs of regions between which callers get no answers. A ping without an answer
/// makes it a problem.
pub(super) fn accepted(evidence: &Evidence) -> Outcome {
    let cas = callers_cas(evidence);
    if cas.is_empty() {
        return Outcome::inapplicable("no gateway uses TLS to its broker");
    }
    let silent = evidence.pairs.iter().filter(|pair| matches!(pair.proof, Proof::Silence { .. }));
    let silent: BTreeSet<(&str, &str)> = silent.map(|pair| (&*pair.from, &*pair.to)).collect();
    let findings = rejected(evidence).into_iter().map(|rejected| {
        let text = rejected.text();
        let finding = if silent.contains(&(rejected.from.as_str(), rejected.to.as_str())) {
            Finding::problem(text)
        } else {
            Finding::warning(text)
        };
        let cure = if rejected.reason == Reason::NoListedEntry {
            Cure::VouchForListed
        } else {
            Cure::TrustCa(Some(rejected.from))
        };
        let cure = evidence.cure_in(rejected.to.as_str(), cure);
        finding.next(
            cure.filter(|_| rejected.from != rejected.to).unwrap_or_else(|| rejected.advice()),
        )
    });
    let all: BTreeSet<&str> = cas.values().flatten().map(|ca| ca.fingerprint.as_str()).collect();
    Outcome::of(findings, format!("{} everywhere", human::count(all.len() as u64, "CA"))).lacking(
        coverage::gateways(
            evidence,
            |report| report.daemon.trust.broker.is_empty(),
            "without TLS to the broker, the CA of nodes and callers is not known",
        ),
    )
}

/// Returns the pairs of regions in which nodes of the second reject callers of the first.
pub(super) fn rejected_pairs(evidence: &Evidence) -> BTreeSet<(&str, &str)> {
    rejected(evidence)
        .iter()
        .map(|rejected| (rejected.from.as_str(), rejected.to.as_str()))
        .collect()
}

impl Rejected<'_> {
    fn text(&self) -> String {
        let Self { from, to, ca, reason } = self;
        match reason {
            Reason::NoEntry | Reason::NoListedEntry => format!(
                "nodes of region {to} do not accept callers of region {from}: they do not trust \
                 {ca}, and no [[vouch.callers]] entry is for region {from}"
            ),
            Reason::OtherCa => format!(
                "gateways of region {to} do not accept callers of region {from}: their \
                 [[vouch.callers]] entry does not contain {ca}"
            ),
            Reason::OtherListedCa => format!(
                "gateways of region {to} do not accept callers of region {from}: the list of regions lacks {ca}"
            ),
            Reason::GatewaysDiffer => {
                format!("not all gateways of region {to} have {ca} in [broker] tls.ca")
            }
        }
    }

    fn advice(&self) -> Advice {
        let Self { from, to, reason, .. } = self;
        match reason {
            Reason::NoEntry => Advice::hint("add [[vouch.callers]] with from = [\"")
                .value(from)
                .words("\"] at the gateways of ")
                .value(to)
                .words(": docs/reference/vouching.md"),
            Reason::NoListedEntry => {
                Advice::hint("add [vouch], and [[vouch.callers]] with from = \"listed\", ")
                    .words("at the gateways of ")
                    .value(to)
                    .words(": docs/reference/vouching.md")
            }
            Reason::OtherCa => Advice::hint("correct ca in [[vouch.callers]] for ")
                .value(from)
                .words(" at the gateways of ")
                .value(to),
            Reason::OtherListedCa => Advice::hint("add that CA: antiphon region update ")
                .value(from)
                .words(" --callers-ca FILE"),
            Reason::GatewaysDiffer => {
                Advice::hint("make [broker] tls.ca the same at all gateways of ").value(to)
            }
        }
    }
}

/// Returns the CAs of each region's callers: the issuers of the gateways' certificates for the
/// broker. If a gateway does not report it, returns all CAs that it trusts there.
fn callers_cas(evidence: &Evidence) -> BTreeMap<&RegionId, BTreeSet<&AuthorityFacts>> {
    let mut cas: BTreeMap<&RegionId, BTreeSet<&AuthorityFacts>> = BTreeMap::new();
    for report in evidence.reports() {
        let trust = &report.daemon.trust;
        let of_gateway = trust.broker_issuer.as_ref().map_or(&*trust.broker, std::slice::from_ref);
        if !of_gateway.is_empty() {
            cas.entry(&report.core.region).or_default().extend(of_gateway);
        }
    }
    cas
}

fn rejected(evidence: &Evidence) -> BTreeSet<Rejected<'_>> {
    let cas = callers_cas(evidence);
    let all = cas.iter().flat_map(|(from, cas)| cas.iter().map(move |ca| (*from, *ca)));
    let serving = evidence.reports().filter(|report| !report.daemon.trust.broker.is_empty());
    let spokes = &evidence.spokes();
    let by_region = &evidence.by_region();
    let rejected = serving.flat_map(|report| {
        all.clone().filter_map(move |(from, ca)| {
            let is_listed = report.daemon.regions.as_ref().is_some_and(|list| {
                list.has_list
                    && !list.unlisted.contains(from)
                    && !list.vouched_by_file.contains(from)
            });
            let reason = match reason(report, from, ca)? {
                Reason::OtherCa if is_listed => Reason::OtherListedCa,
                Reason::NoEntry if is_listed && awaits_listed_ca(report, from) => {
                    Reason::OtherListedCa
                }
                Reason::NoEntry if is_listed => Reason::NoListedEntry,
                reason @ (Reason::NoEntry
                | Reason::NoListedEntry
                | Reason::OtherCa
                | Reason::OtherListedCa
                | Reason::GatewaysDiffer) => reason,
            };
            let to = &report.core.region;
            let may_pass =
                |at: &Report, direction| at.core.policy.policy.may_pass(direction, from, to);
            // The nodes need not accept callers whose requests a policy never lets through.
            let is_allowed = from == to
                || (may_pass(report, Direction::Accept)
                    && by_region
                        .get(from)
                        .into_iter()
                        .flatten()
                        .any(|at| may_pass(at, Direction::Export)));
            let is_meant = is_allowed && !spokes.separates(from.as_str(), to.as_str());
            is_meant.then_some(Rejected { from, to, ca: &ca.name, reason })
        })
    });
    rejected.collect()
}

/// Returns true if a gateway would vouch for the callers of a region once the list has their CA.
fn awaits_listed_ca(report: &Report, from: &RegionId) -> bool {
    report.daemon.trust.vouched.iter().any(|entry| {
        let is_for_all_listed = entry.names.contains("{region}");
        is_for_all_listed || (entry.from.contains(from) && entry.proved_by.issuers.is_empty())
    })
}

/// Returns the reason why the nodes of a gateway's region reject callers of the region `from` with
/// certificates of this CA, or `None` if they accept them.
///
/// The broker may trust more CAs than the nodes do. So a gateway that vouches for callers of some
/// regions is expected to do so for all regions with another CA than its own.
fn reason(report: &Report, from: &RegionId, ca: &AuthorityFacts) -> Option<Reason> {
    let is_same = |known: &AuthorityFacts| known.fingerprint == ca.fingerprint;
    let trust = &report.daemon.trust;
    let in_bundle = trust.broker.iter().any(is_same);
    if report.core.region == *from {
        return (!in_bundle).then_some(Reason::GatewaysDiffer);
    }
    let certified = |entry: &&VouchedFacts| !entry.proved_by.authorities.is_empty();
    let mut entries = trust.vouched.iter().filter(certified).peekable();
    let vouches = entries.peek().is_some();
    let mut entries = entries.filter(|entry| entry.from.contains(from)).peekable();
    if entries.peek().is_some() {
        let known = entries.flat_map(|entry| &entry.proved_by.authorities).any(is_same);
        return (!known).then_some(Reason::OtherCa);
    }
    let trusted = match &trust.broker_issuer {
        Some(own) if vouches => is_same(own),
        Some(_) | None => in_bundle,
    };
    (!trusted).then_some(Reason::NoEntry)
}
