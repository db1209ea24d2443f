//! Checks of certificates, CAs and names.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_admin::{Fault, RefusalFacts, Report, Settings, Severity, Use};
use antiphon_core::Alarm;
use antiphon_identity::{IdentityError, vouch::RequestError};

use super::{
    Advice, Check, Cure, Evidence, Finding, Outcome, Test, authorities, callers, coverage,
    dial_advice,
    evidence::{LAST_HOUR, is_recent},
};
use crate::{
    output::human,
    resource::{certificates, finding::naming},
};

pub(super) const CHECKS: &[Check] = &[
    Check {
        code: "IDENT-001",
        title: "Gateway certificates are renewed in time",
        meaning: "A gateway's certificate for links, the broker, the admin port or vouching \
                  expires within 30 days, and has less than a sixth of its lifetime left. Renewal \
                  is due while a third is left, so it has failed or is not running. When the \
                  certificate expires, the gateway's links close. Gateways pick up renewed files \
                  without a restart.",
        next: Advice::hint("renew it; antiphon status -o json names its file"),
        test: Test::Running(|evidence| certificates(evidence, Severity::Warning)),
    },
    Check {
        code: "IDENT-002",
        title: "No gateway certificate is about to expire",
        meaning: "A gateway's certificate has expired, or expires within a day and has less than a \
                  twenty-fourth of its lifetime left. Once it expires, the gateway cannot open \
                  links. If it is the privileged certificate, the gateway passes requests that \
                  need it to a sibling.",
        next: Advice::hint("renew it now; antiphon status -o json names its file"),
        test: Test::Running(|evidence| certificates(evidence, Severity::Problem)),
    },
    Check {
        code: "IDENT-003",
        title: "All gateways trust the same CAs",
        meaning: "The CA bundles in [link] tls.ca differ, so some gateways reject others. This is \
                  normal while you replace a CA, as long as you add the new one everywhere before \
                  using its certificates. A gateway may omit one CA of a chain if another one \
                  covers the same gateways.",
        next: Advice::hint("give all gateways the same CAs in [link] tls.ca"),
        test: Test::Running(authorities::of_links),
    },
    Check {
        code: "IDENT-004",
        title: "Every region accepts the callers of all regions",
        meaning: "One region's nodes do not trust the CA of another region's callers. They \
                  silently drop these callers' requests, unless their gateways vouch for them. The \
                  check assumes that nodes and callers use the same CA as the gateway's broker \
                  certificate, as is usual in Choria.",
        next: Advice::hint(
            "add [[vouch.callers]] at the gateways of that region: docs/reference/vouching.md; or let its nodes \
             and broker trust the CA",
        ),
        test: Test::Running(callers::accepted),
    },
    Check {
        code: "IDENT-005",
        title: "Trusted CAs are valid for another month",
        meaning: "A CA that a gateway trusts, or that is in one of its certificate chains, has \
                  expired or expires within 30 days. All its certificates then become invalid. On \
                  the last day this becomes a problem, unless a newer CA has replaced it.",
        next: Advice::hint(
            "add a new CA to every bundle, renew the certificates, then remove the old CA: \
             docs/certificates.md#change-the-ca",
        ),
        test: Test::Running(authorities::expiring),
    },
    Check {
        code: "IDENT-006",
        title: "No link was refused in the last hour",
        meaning: "A gateway refused a link, because the peer's certificate has expired, comes from \
                  an untrusted CA, or belongs to another fabric or an unknown region. Or a \
                  connection reached the wrong gateway. Revoked or missing certificates are not \
                  counted. After you fix the cause, the finding remains for an hour, and shows the \
                  time of the last refusal.",
        next: Advice::hint(
            "correct the certificate, or the list of regions; without a list, [link] tls.ca or [identity]",
        ),
        test: Test::Running(|evidence| refusals(evidence, |place| place == "link")),
    },
    Check {
        code: "IDENT-007",
        title: "No signed statement was rejected in the last hour",
        meaning: "An advert, gossip record or beacon was discarded, because its signature was \
                  invalid, or its gateway name did not match its certificate. An advert from a \
                  gateway that is not admitted here is reported only while a peer keeps offering \
                  it.",
        next: Advice::hint(
            "compare the lists of regions; without a list, [identity] names and the CAs",
        ),
        test: Test::Running(refused_statements),
    },
    Check {
        code: "IDENT-008",
        title: "Gateway ids are unique",
        meaning: "Two processes use the same gateway id. Their adverts keep replacing each other, \
                  so routes keep changing. Replicas need different names even if they share a \
                  certificate.",
        next: Advice::hint("give one of them another name: gateway = \"...\" in its configuration"),
        test: Test::Running(duplicates),
    },
    Check {
        code: "IDENT-009",
        title: "Certificates name their region in an alternative name",
        meaning: "[identity] common_name = true lets a certificate's Common Name identify a \
                  region. Use it only as a last resort, because CAs check the Common Name less \
                  strictly than alternative names.",
        next: Advice::hint(
            "issue certificates with a URI or DNS name and remove [identity] common_name",
        ),
        test: Test::Running(common_names),
    },
    Check {
        code: "IDENT-010",
        title: "All regions can verify the same callers",
        meaning: "Policy rules about callers need a verified signature, but the regions trust \
                  different CAs (protocol v1) or token issuers (v2). A region that cannot verify a \
                  caller rejects their requests, whatever the rule allows.",
        next: Advice::hint("use the same ca and issuers in [policy] callers of every region"),
        test: Test::Running(authorities::of_callers),
    },
    Check {
        code: "IDENT-011",
        title: "Vault issues new certificates",
        meaning: "A gateway's last attempt to get a certificate from Vault ([identity.vault]) \
                  failed. Vault is sealed or unreachable, rejected the login, or has a policy or \
                  role that forbids it. The gateway keeps its old certificate until that expires, \
                  and retries at least every 75 seconds.",
        next: Advice::hint(
            "fix the reported error; antiphon identity enrol requests a certificate manually",
        ),
        test: Test::Running(renewals),
    },
    Check {
        code: "IDENT-012",
        title: "Renewed certificates are used",
        meaning: "A gateway cannot use its changed certificate files. The key does not match, or \
                  the certificate is for another region, lacks client or server authentication, or \
                  comes from a CA that is not in the list of regions. The gateway keeps its old \
                  certificate until that expires.",
        next: Advice::hint("correct the files; the gateway reads them again when they change"),
        test: Test::Running(unused),
    },
    Check {
        code: "IDENT-013",
        title: "Callers from other regions can be verified",
        meaning: "A gateway refused to vouch for a caller from another region, so the request \
                  reached no node. Either [[vouch.callers]] has a different CA or no entry for \
                  this caller, or the caller's certificate has expired. It could also be an \
                  attack.",
        next: Advice::hint(
            "correct [[vouch.callers]] or the caller's certificate; the gateway's log lists each \
             request (target antiphon::audit)",
        ),
        test: Test::Running(refused_callers),
    },
    Check {
        code: "IDENT-014",
        title: "Each region has its own CA, if CAs are bound to regions",
        meaning: "[identity] cas or the list of regions binds one CA to several regions, so that CA \
                  can issue a certificate for a gateway of any of them. Only the issuing CA matters, \
                  not a shared root. This is only advice, and changes no exit code.",
        next: Advice::hint(
            "name a CA in [identity] cas that issues certificates for this region only",
        ),
        test: Test::Running(shared),
    },
];

const ON_PURPOSE: &str = "nothing, if these regions share their CA on purpose";

fn shared(evidence: &Evidence) -> Outcome {
    let findings = evidence.reports().flat_map(|report| {
        let gateway = &report.core.gateway;
        let shared = shared_cas(&report.daemon.trust.shared_cas, &report.daemon.settings);
        // The regions work together like this, and their operators may have no other CA.
        shared.map(move |finding| {
            Finding::advice(format!("{gateway}: {}", finding.text)).next(ON_PURPOSE)
        })
    });
    Outcome::of(findings, "no CA is bound to several regions")
}

/// Returns a finding for each CA that is bound to several regions.
pub(super) fn shared_cas(
    cas: &BTreeMap<String, BTreeSet<String>>,
    settings: &Settings,
) -> impl Iterator<Item = Finding> {
    cas.iter().map(|(ca, regions)| {
        let text = format!(
            "the CA {ca} may issue certificates for gateways of several regions: {}",
            human::list(regions)
        );
        let is_named =
            |region: &String| settings.named_regions.iter().any(|named| named.as_str() == region);
        if settings.named_hosts.is_empty() || !regions.iter().all(is_named) {
            return Finding::warning(text);
        }
        // The names of hosts tell these regions apart, as in a fabric that has only one CA.
        Finding::advice(text).next(ON_PURPOSE)
    })
}

fn unused(evidence: &Evidence) -> Outcome {
    let findings = evidence.findings(|fault| matches!(fault, Fault::CertificateUnused { .. }));
    Outcome::of(findings, "none is left unused")
}

fn renewals(evidence: &Evidence) -> Outcome {
    let findings = evidence.findings(|fault| matches!(fault, Fault::NotRenewed { .. }));
    let asking = evidence.reports().filter(|report| report.daemon.enrolment.is_some()).count();
    if asking == 0 {
        return Outcome::inapplicable("no gateway has [identity.vault]");
    }
    Outcome::of(findings, format!("asked by {}", human::count(asking as u64, "gateway")))
}

fn certificates(evidence: &Evidence, wanted: Severity) -> Outcome {
    let findings = evidence.faults().filter_map(|(report, fault)| {
        let Fault::CertificateExpires { of, left, .. } = fault else { return None };
        let settings = &report.daemon.settings;
        let next = match of {
            Use::Vouch => Some(Advice::hint(settings.setup().vouch_renewal())),
            Use::Link | Use::Broker | Use::Monitor => {
                Cure::Renew(&report.daemon.trust.own_names).at(settings)
            }
            Use::Admin => None,
        };
        (fault.severity() == wanted)
            .then(|| Finding::new(wanted, its_end(report, of, left)).next_if_known(next))
    });
    let left = evidence.reports().flat_map(|report| {
        let others = report.daemon.certificates.iter().map(|own| own.not_after);
        let ends = others.chain([report.daemon.certificate.not_after]);
        ends.map(|end| end.saturating_sub(report.at))
    });
    let least = left.min().unwrap_or_default();
    Outcome::of(findings, format!("the first expires in {}", human::days(least)))
}

fn its_end(report: &Report, of: Use, left: Duration) -> String {
    let (name, daemon) = (&report.core.gateway, &report.daemon);
    let other = daemon.certificates.iter().find(|own| of != Use::Link && own.of == of);
    let (purpose, end) = match other {
        Some(own) => (format!(" for {}", certificates::name(of)), &own.not_after_date),
        None => (String::new(), &daemon.certificate.not_after_date),
    };
    if left.is_zero() {
        return format!("the certificate of {name}{purpose} expired at {end}");
    }
    format!("the certificate of {name}{purpose} expires in {}, at {end}", human::days(left))
}

fn refused_statements(evidence: &Evidence) -> Outcome {
    refusals(evidence, |place| !["link", "caller"].contains(&place))
}

fn refused_callers(evidence: &Evidence) -> Outcome {
    let outcome = refusals(evidence, |place| place == "caller");
    let vouches = evidence.reports().any(|report| !report.daemon.trust.vouched.is_empty());
    if !vouches && outcome.findings.is_empty() {
        return Outcome::inapplicable("no gateway has [[vouch.callers]]");
    }
    outcome
}

fn refusals(evidence: &Evidence, of: fn(&str) -> bool) -> Outcome {
    let all = evidence.reports().flat_map(|report| {
        let lately = report.daemon.troubles.refusals.iter();
        lately
            .filter(|refusal| is_recent(report, refusal.last, LAST_HOUR))
            // A setup that took too long shows a bad line, not a bad certificate. Archives of 0.1.0
            // also list health checks, which present none.
            .filter(|refusal| refusal.kind != "no-client-certificate")
            .filter(|refusal| !refusal.kind.ends_with("-timeout"))
            .map(move |refusal| (report, refusal))
    });
    // One peer is refused by many gateways, so each kind of refusal is reported once.
    let mut kinds = BTreeMap::<_, Vec<_>>::new();
    let mut revoked = BTreeSet::new();
    for (report, refusal) in all.filter(|(_, refusal)| of(&refusal.place)) {
        if refusal.kind == IdentityError::Revoked.kind() {
            revoked.insert(&report.core.gateway);
        } else {
            let kind = (&refusal.place, &refusal.kind, refusal.unknown_host());
            kinds.entry(kind).or_default().push((report, refusal));
        }
    }
    let note = coverage::names(revoked).map(|gateways| {
        format!("none, except that {gateways} refused a revoked certificate, which is still in use")
    });
    let findings = kinds.values().filter_map(|refusals| latest_refusal(refusals));
    Outcome::of(findings, note.as_deref().unwrap_or("none"))
}

/// Describes the latest refusal of one kind, and names the other gateways that have one.
fn latest_refusal(refusals: &[(&Report, &RefusalFacts)]) -> Option<Finding> {
    let age = |report: &Report, refusal: &RefusalFacts| report.at.saturating_sub(refusal.last);
    let (report, refusal) = refusals.iter().min_by_key(|(report, refusal)| age(report, refusal))?;
    let since = age(report, refusal);
    let (gateway, kind, detail) = (&report.core.gateway, &refusal.kind, &refusal.detail);
    let what = match refusal.place.as_str() {
        "link" => "a link",
        "advert" => "an advert",
        "gossip" => "a gossip record",
        "beacon" => "a beacon",
        "caller" => "a caller",
        other => other,
    };
    let others = refusals.iter().map(|(other, _)| &other.core.gateway).filter(|it| *it != gateway);
    let others =
        coverage::names(others).map(|names| format!("; also at {names}")).unwrap_or_default();
    let ago = human::span(since);
    let finding =
        Finding::warning(format!("{gateway} refused {what} {ago} ago ({kind}): {detail}{others}"));
    if since >= RefusalFacts::REPEATED {
        let next = "nothing, if this has been repaired since: the finding disappears after an hour";
        return Some(finding.next(next));
    }
    Some(finding.next_if_known(advice_for_refusal(report, refusal)))
}

fn advice_for_refusal(report: &Report, refusal: &RefusalFacts) -> Option<Advice> {
    let RefusalFacts { place, kind, .. } = refusal;
    let settings = &report.daemon.settings;
    if place == "caller" {
        return (kind == RequestError::KEY_OUT_OF_DATE)
            .then(|| Advice::hint(settings.setup().vouch_renewal()));
    }
    if let Some(host) = refusal.unknown_host().filter(|_| !settings.named_hosts.is_empty()) {
        return Some(naming::for_unknown_host(host, settings));
    }
    // A peer passes on the statements of a retired region until it is removed there too.
    let cure = dial_advice::cure_of_kind(kind)
        .map(|cure| if place == "link" { cure } else { Cure::SamePeers });
    cure.and_then(|cure| cure.at(settings)).or_else(|| {
        dial_advice::of_kind(kind, report.core.gateway.as_str(), dial_advice::Trust::of(report))
    })
}

fn duplicates(evidence: &Evidence) -> Outcome {
    // The alarms for one name differ: each peer sees other source ports, and the two processes
    // report no addresses. One alarm is kept, if possible with both addresses.
    let mut alarms = BTreeMap::new();
    for (_, alarm) in evidence.alarms() {
        if let Alarm::DuplicateGateway { gateway, region, addresses } = alarm
            && (addresses.len() == 2 || !alarms.contains_key(&(gateway, region)))
        {
            alarms.insert((gateway, region), alarm);
        }
    }
    let alarmed = alarms.into_values().map(|alarm| Finding::of(&Fault::Alarm(alarm)));
    let mut lives: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for report in evidence.reports() {
        let place = (&report.daemon.endpoint, &report.daemon.config, report.core.incarnation);
        lives.entry(&report.core.gateway).or_default().insert(place);
    }
    let twice = lives.iter().filter(|(_, places)| places.len() > 1).map(|(gateway, places)| {
        let places = human::list(places.iter().map(|(endpoint, ..)| endpoint));
        Finding::problem(format!("several processes answered as {gateway}, at {places}"))
    });
    Outcome::of(alarmed.chain(twice), human::count(lives.len() as u64, "id"))
}

fn common_names(evidence: &Evidence) -> Outcome {
    let with = evidence.reports().filter(|report| report.daemon.settings.common_name);
    let findings = with.map(|report| {
        Finding::warning(format!(
            "{} accepts the Common Name of a certificate as proof of a region",
            report.core.gateway
        ))
    });
    Outcome::of(findings, "no gateway uses the Common Name")
}
