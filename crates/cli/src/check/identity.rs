//! Checks of certificates, CAs and names.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_admin::{AuthorityFacts, CallerFacts, Fault, Report, Severity, Use};
use antiphon_core::Alarm;

use super::{
    Advice, Check, Evidence, Finding, Outcome, Test, callers,
    evidence::{LAST_HOUR, is_recent},
};
use crate::output::human;

/// Remaining lifetime below which a CA is reported. Replacing a CA takes time.
const AUTHORITY_WARNING: Duration = Duration::from_secs(30 * 24 * 3600);

/// Time within which a refusal is repeated if its cause lasts, because gateways dial again and
/// adverts are sent again.
const REPEATED: Duration = Duration::from_secs(180);

/// Hexadecimal digits of a key that messages show, enough to distinguish keys.
const KEY_SHOWN: usize = 16;

pub(super) const CHECKS: &[Check] = &[
    Check {
        code: "IDENT-001",
        title: "Certificates of gateways are renewed in time",
        meaning: "A gateway's certificate expires within 30 days, and less than a sixth of its \
                  lifetime is left. Renewal is due at a third of the lifetime or earlier, so it \
                  has failed or does not run. A link does not outlive the certificates on its two \
                  sides: when the certificate expires, the gateway leaves the fabric. A gateway \
                  notices renewed files and uses them without a restart.",
        next: Advice::hint("renew the certificate and the key that [link] tls names"),
        test: Test::Running(soon),
    },
    Check {
        code: "IDENT-002",
        title: "No certificate of a gateway is about to expire",
        meaning: "A gateway's certificate has expired, or expires within a day and less than a \
                  twenty-fourth of its lifetime is left. Without a new one the gateway cannot set \
                  up any link.",
        next: Advice::hint("renew the certificate and the key that [link] tls names now"),
        test: Test::Running(at_once),
    },
    Check {
        code: "IDENT-003",
        title: "All gateways trust the same CAs",
        meaning: "The CA bundles in [link] tls.ca differ between gateways, so some gateways refuse \
                  others. During a rollover of the CA this is normal: the new CA is added \
                  everywhere before the first certificate that it signed is used.",
        next: Advice::hint("give all gateways the same CAs in [link] tls.ca"),
        test: Test::Running(link_authorities),
    },
    Check {
        code: "IDENT-004",
        title: "Every region accepts the callers of all regions",
        meaning: "Callers of one region have certificates of a CA that the nodes of another region \
                  do not trust. The nodes drop their requests without an answer, unless the \
                  gateways there vouch for these callers. (The check assumes that nodes and \
                  callers have certificates of the same CA as the gateway's certificate for the \
                  broker, as usual in Choria.)",
        next: Advice::hint(
            "add [[vouch.callers]] at the gateways of that region: docs/own-ca.md; or let its nodes \
             and broker trust the CA",
        ),
        test: Test::Running(callers::accepted),
    },
    Check {
        code: "IDENT-005",
        title: "Trusted CAs are valid for another month",
        meaning: "A CA certificate in a bundle expires within a month, or has expired. Every \
                  certificate that it signed becomes invalid with it.",
        next: Advice::hint(
            "add the new CA to every bundle, then renew certificates, then remove the old CA",
        ),
        test: Test::Running(ending_authorities),
    },
    Check {
        code: "IDENT-006",
        title: "No link was refused within the last hour",
        meaning: "A gateway refused a link, because the other side did not prove that it belongs to \
                  the fabric: its certificate comes from another CA, names another fabric or no \
                  known region, or has expired. Either a gateway is misconfigured, or another \
                  program connects to the port. After a repair, the finding stays for an hour, \
                  with the time of the last refusal.",
        next: Advice::hint("correct the certificate, [link] tls.ca, or [identity] cas or names"),
        test: Test::Running(refused_links),
    },
    Check {
        code: "IDENT-007",
        title: "No signed statement was refused within the hour",
        meaning: "An advert, a gossip record or a beacon had an invalid signature, or named \
                  another gateway than its certificate does. It was neither used nor passed on.",
        next: Advice::hint("compare [identity] names and the CAs of the regions"),
        test: Test::Running(refused_statements),
    },
    Check {
        code: "IDENT-008",
        title: "Gateway ids are unique",
        meaning: "Two processes use one gateway id. Their adverts replace each other, and routes \
                  change every time. Replicas that share a certificate still need different names.",
        next: Advice::hint("give one of them another name: gateway = \"...\" in its configuration"),
        test: Test::Running(duplicates),
    },
    Check {
        code: "IDENT-009",
        title: "Certificates name their region in an alternative name",
        meaning: "[identity] common_name = true lets the Common Name of a certificate stand for a \
                  region. Use it as a last resort: CAs check the Common Name less strictly than \
                  alternative names.",
        next: Advice::hint(
            "issue certificates with a URI or DNS name and remove [identity] common_name",
        ),
        test: Test::Running(common_names),
    },
    Check {
        code: "IDENT-010",
        title: "All regions can verify the same callers",
        meaning: "A policy rule that names callers needs a verified signature. The regions that \
                  verify signatures do not trust the same CAs (protocol v1) or token issuers (v2). \
                  A region that cannot verify a caller refuses the caller's requests, whatever the \
                  rule allows.",
        next: Advice::hint("use the same ca and issuers in [policy] callers of every region"),
        test: Test::Running(verified_callers),
    },
    Check {
        code: "IDENT-011",
        title: "Vault issues new certificates",
        meaning: "A gateway gets its certificates from Vault ([identity.vault]), and the latest \
                  attempt failed: Vault is sealed or cannot be reached, the login is refused, or \
                  the policy or the role does not allow it. The gateway uses the old certificate \
                  until it expires, and tries again at least every 75 seconds.",
        next: Advice::hint(
            "correct what the finding names; antiphon identity enrol requests a certificate by \
             hand",
        ),
        test: Test::Running(renewals),
    },
    Check {
        code: "IDENT-012",
        title: "Renewed certificates are used",
        meaning: "The files of a certificate have changed, and the gateway cannot use them: the \
                  key does not belong to the certificate, the CA is not in the bundle, or the \
                  certificate names another region. The gateway uses the old certificate until it \
                  expires.",
        next: Advice::hint("correct the files; the gateway reads them again when they change"),
        test: Test::Running(unused),
    },
    Check {
        code: "IDENT-013",
        title: "Callers of other regions prove who they are",
        meaning: "A region vouches for callers of another region, and refused a request, because \
                  its signature did not prove the caller: [[vouch.callers]] names another CA, the \
                  certificate was revoked or has expired, or no entry matches the caller. It may \
                  also be an attack. The request reached no node.",
        next: Advice::hint(
            "correct [[vouch.callers]] or the caller's certificate; the gateway's log lists each \
             request (target antiphon::audit)",
        ),
        test: Test::Running(refused_callers),
    },
    Check {
        code: "IDENT-014",
        title: "Each region has its own CA, if CAs are bound to regions",
        meaning: "[identity] cas binds one CA to several regions. A gateway with a certificate of this \
                  CA can act in the name of each of them. A root above the CAs of several regions does \
                  not count: only the CA that issues the certificates does.",
        next: Advice::hint(
            "name a CA in [identity] cas that issues certificates for this region only",
        ),
        test: Test::Running(shared),
    },
];

fn shared(evidence: &Evidence) -> Outcome {
    let findings = evidence.reports().flat_map(|report| {
        let gateway = &report.core.gateway;
        let shared = shared_cas(&report.daemon.trust.shared_cas);
        shared.map(move |text| Finding::warning(format!("{gateway}: {text}")))
    });
    Outcome::of(findings, "no CA is bound to several regions")
}

/// Describes each CA that is bound to several regions.
pub(super) fn shared_cas(cas: &BTreeMap<String, BTreeSet<String>>) -> impl Iterator<Item = String> {
    cas.iter()
        .map(|(ca, regions)| format!("{ca} speaks for several regions: {}", human::list(regions)))
}

fn unused(evidence: &Evidence) -> Outcome {
    let findings = evidence.findings(|fault| matches!(fault, Fault::CertificateUnused { .. }));
    Outcome::of(findings, "none is left unused")
}

fn renewals(evidence: &Evidence) -> Outcome {
    let findings = evidence.findings(|fault| matches!(fault, Fault::NotRenewed { .. }));
    let asking = evidence.reports().filter(|report| report.daemon.enrolment.is_some()).count();
    Outcome::of(findings, format!("asked by {}", human::count(asking as u64, "gateway")))
}

fn soon(evidence: &Evidence) -> Outcome {
    certificates(evidence, Severity::Warning)
}

fn at_once(evidence: &Evidence) -> Outcome {
    certificates(evidence, Severity::Problem)
}

fn certificates(evidence: &Evidence, wanted: Severity) -> Outcome {
    let expiring = evidence.faults().filter(|(_, fault)| {
        matches!(fault, Fault::CertificateExpires { of: Use::Link, .. })
            && fault.severity() == wanted
    });
    let findings = expiring.map(|(report, _)| Finding::new(wanted, its_end(report)));
    let left = |report: &Report| report.daemon.certificate.lifetime().left(report.at);
    let least = evidence.reports().map(left).min().unwrap_or_default();
    Outcome::of(findings, format!("the first expires in {}", human::days(least)))
}

fn its_end(report: &Report) -> String {
    let (name, certificate) = (&report.core.gateway, &report.daemon.certificate);
    let end = &certificate.not_after_date;
    match certificate.lifetime().left(report.at) {
        Duration::ZERO => format!("the certificate of {name} expired at {end}"),
        left => format!("the certificate of {name} expires in {}, at {end}", human::days(left)),
    }
}

fn link_authorities(evidence: &Evidence) -> Outcome {
    let holders = evidence
        .reports()
        .map(|report| (report.core.gateway.to_string(), report.daemon.trust.link.as_slice()));
    differing(holders, "gateway", |missing| Finding::warning(format!("{missing} in [link] tls.ca")))
}

/// Compares what the gateways use to verify callers. Gateways without rules about callers verify
/// none and are left out.
fn verified_callers(evidence: &Evidence) -> Outcome {
    let verifying: Vec<(String, &CallerFacts)> = evidence
        .reports()
        .filter_map(|report| {
            Some((report.core.region.to_string(), report.daemon.trust.callers.as_ref()?))
        })
        .collect();
    if verifying.is_empty() {
        return Outcome::inapplicable("no region verifies callers");
    }
    let holders =
        verifying.iter().map(|(region, trust)| (region.clone(), trust.authorities.as_slice()));
    let mut outcome = differing(holders, "region", |missing| {
        Finding::warning(format!("{missing}, which verifies callers"))
    });
    let all: BTreeSet<_> = verifying.iter().flat_map(|(_, trust)| &trust.issuers).collect();
    for (name, key) in &all {
        let lacks = |trust: &CallerFacts| trust.issuers.get(*name) != Some(*key);
        let without = verifying.iter().filter(|(_, trust)| lacks(trust)).map(|(region, _)| region);
        let without: BTreeSet<_> = without.collect();
        if !without.is_empty() {
            let without = human::list(without);
            let key: String = key.chars().take(KEY_SHOWN).collect();
            outcome.findings.push(Finding::warning(format!(
                "the issuer {name} with the key {key}... does not count in region {without}"
            )));
        }
    }
    let issuers = human::count(all.len() as u64, "issuer");
    Outcome { good: format!("{}, {issuers}", outcome.good), ..outcome }
}

fn differing<'a>(
    holders: impl Iterator<Item = (String, &'a [AuthorityFacts])>,
    what: &str,
    finding: fn(String) -> Finding,
) -> Outcome {
    let holders: Vec<_> = holders.collect();
    let names: BTreeMap<&str, &str> = holders
        .iter()
        .flat_map(|(_, trusted)| *trusted)
        .map(|ca| (ca.fingerprint.as_str(), ca.name.as_str()))
        .collect();
    let missing = names.iter().filter_map(|(fingerprint, name)| {
        let lacks =
            |trusted: &[AuthorityFacts]| !trusted.iter().any(|ca| ca.fingerprint == **fingerprint);
        let without: BTreeSet<_> =
            holders.iter().filter(|(_, trusted)| lacks(trusted)).map(|(name, _)| name).collect();
        let where_not = human::list(&without);
        (!without.is_empty()).then(|| format!("{name} is not trusted by {what} {where_not}"))
    });
    let looked = human::count(names.len() as u64, "CA");
    Outcome::of(missing.map(finding), format!("{looked} everywhere"))
}

fn ending_authorities(evidence: &Evidence) -> Outcome {
    let all = evidence.reports().flat_map(|report| {
        let trust = &report.daemon.trust;
        let vouched = trust.vouched.iter().flat_map(|rule| &rule.proved_by.authorities);
        trust.link.iter().chain(&trust.broker).chain(vouched).map(move |ca| (report, ca))
    });
    let findings = all.filter_map(|(report, ca)| {
        let left = ca.not_after.saturating_sub(report.at);
        let (name, region) = (&ca.name, &report.core.region);
        (left < AUTHORITY_WARNING).then(|| {
            let end = &ca.not_after_date;
            Finding::warning(format!("the CA {name}, trusted in region {region}, expires at {end}"))
        })
    });
    Outcome::of(findings, "none expires within a month")
}

fn refused_links(evidence: &Evidence) -> Outcome {
    refusals(evidence, |place| place == "link")
}

fn refused_statements(evidence: &Evidence) -> Outcome {
    refusals(evidence, |place| !["link", "caller"].contains(&place))
}

fn refused_callers(evidence: &Evidence) -> Outcome {
    refusals(evidence, |place| place == "caller")
}

fn refusals(evidence: &Evidence, of: fn(&str) -> bool) -> Outcome {
    let all = evidence.reports().flat_map(|report| {
        let lately = report.daemon.troubles.refusals.iter();
        lately
            .filter(|refusal| is_recent(report, refusal.last, LAST_HOUR))
            // A setup that took too long shows a bad line, not a bad certificate.
            .filter(|refusal| !refusal.kind.ends_with("-timeout"))
            .map(move |refusal| (report, refusal))
    });
    let findings = all.filter(|(_, refusal)| of(&refusal.place)).map(|(report, refusal)| {
        let since = report.at.saturating_sub(refusal.last);
        let (gateway, kind, detail) = (&report.core.gateway, &refusal.kind, &refusal.detail);
        let what = match refusal.place.as_str() {
            "link" => "a link",
            "advert" => "an advert",
            "gossip" => "a gossip record",
            "beacon" => "a beacon",
            "caller" => "a caller",
            other => other,
        };
        let ago = human::span(since);
        let last = format!("{gateway} refused {what} {ago} ago, {kind}: {detail}");
        if since < REPEATED {
            return Finding::warning(last);
        }
        Finding::warning(last)
            .next("nothing, if this has been repaired since: the finding disappears after an hour")
    });
    Outcome::of(findings, "none")
}

fn duplicates(evidence: &Evidence) -> Outcome {
    let alarmed =
        evidence.alarms().filter(|(_, alarm)| matches!(alarm, Alarm::DuplicateGateway { .. }));
    let alarmed = alarmed.map(|(_, alarm)| Finding::of(&Fault::Alarm(alarm)));
    let mut lives: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for report in evidence.reports() {
        let place = (&report.daemon.endpoint, &report.daemon.config, report.core.incarnation);
        lives.entry(&report.core.gateway).or_default().insert(place);
    }
    let twice = lives.iter().filter(|(_, places)| places.len() > 1).map(|(gateway, places)| {
        let places = human::list(places.iter().map(|(endpoint, ..)| endpoint));
        Finding::problem(format!("{gateway} answered from several places: {places}"))
    });
    Outcome::of(alarmed.chain(twice), human::count(lives.len() as u64, "id"))
}

fn common_names(evidence: &Evidence) -> Outcome {
    let with = evidence.reports().filter(|report| report.daemon.settings.common_name);
    let findings = with.map(|report| {
        Finding::warning(format!("{} lets the Common Name stand for a region", report.core.gateway))
    });
    Outcome::of(findings, "no gateway uses the Common Name")
}
