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
        title: "Certificates of gateways are renewed in time",
        meaning: "A gateway's certificate for links, the broker, the admin port or vouching expires \
                  within 30 days, and less than a sixth of its lifetime is left. Renewal is due at a third of the lifetime or earlier, so it \
                  has failed or does not run. A link does not outlive the certificates on its two \
                  sides: when the certificate expires, the gateway leaves the fabric. A gateway \
                  notices renewed files and uses them without a restart.",
        next: Advice::hint("renew it; antiphon status -o json names its file"),
        test: Test::Running(|evidence| certificates(evidence, Severity::Warning)),
    },
    Check {
        code: "IDENT-002",
        title: "No certificate of a gateway is about to expire",
        meaning: "A gateway's certificate has expired, or expires within a day and less than a \
                  twenty-fourth of its lifetime is left. Without a new one the gateway cannot set \
                  up any link. Without one to vouch with, it passes the requests that need it to a sibling.",
        next: Advice::hint("renew it now; antiphon status -o json names its file"),
        test: Test::Running(|evidence| certificates(evidence, Severity::Problem)),
    },
    Check {
        code: "IDENT-003",
        title: "All gateways trust the same CAs",
        meaning: "The CA bundles in [link] tls.ca differ between gateways, so some gateways refuse \
                  others. During a rollover of the CA this is normal: the new CA is added \
                  everywhere before the first certificate that it signed is used. A gateway may lack \
                  one CA of a chain if it accepts all gateways below that CA through another one.",
        next: Advice::hint("give all gateways the same CAs in [link] tls.ca"),
        test: Test::Running(authorities::of_links),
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
            "add [[vouch.callers]] at the gateways of that region: docs/reference/vouching.md; or let its nodes \
             and broker trust the CA",
        ),
        test: Test::Running(callers::accepted),
    },
    Check {
        code: "IDENT-005",
        title: "Trusted CAs are valid for another month",
        meaning: "A CA that a gateway trusts, or that is above one of its certificates, expires \
                  within 30 days or has expired. Every certificate below it becomes invalid with \
                  it. From the last day on, this is a problem, unless the CA is only left over \
                  beside a newer one.",
        next: Advice::hint(
            "add a new CA to every bundle, renew the certificates, then remove the old CA: \
             docs/certificates.md#change-the-ca",
        ),
        test: Test::Running(authorities::expiring),
    },
    Check {
        code: "IDENT-006",
        title: "No link was refused within the last hour",
        meaning: "A gateway refused a link, because the other side did not prove that it belongs to \
                  the fabric: its certificate comes from another CA, names another fabric or no \
                  known region, or has expired. Or a dial reached the wrong gateway. Revoked \
                  certificates and connections without one do not count. After a repair, the \
                  finding stays for an hour, with the time of the last refusal.",
        next: Advice::hint(
            "correct the certificate, or the list of regions; without a list, [link] tls.ca or [identity]",
        ),
        test: Test::Running(|evidence| refusals(evidence, |place| place == "link")),
    },
    Check {
        code: "IDENT-007",
        title: "No signed statement was refused within the hour",
        meaning: "An advert, a gossip record or a beacon had an invalid signature, or named \
                  another gateway than its certificate does. It was neither used nor passed on. \
                  The advert of a gateway that is not admitted here counts only while a peer keeps \
                  offering it.",
        next: Advice::hint(
            "compare the lists of regions; without a list, [identity] names and the CAs",
        ),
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
        test: Test::Running(authorities::of_callers),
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
                  key does not belong to the certificate, or the certificate names another region, \
                  lacks client or server authentication, or has a CA that the list of regions lacks. \
                  The gateway uses the old certificate until it \
                  expires.",
        next: Advice::hint("correct the files; the gateway reads them again when they change"),
        test: Test::Running(unused),
    },
    Check {
        code: "IDENT-013",
        title: "Callers of other regions prove who they are",
        meaning: "A region vouches for callers of another region, and refused a request, because \
                  its signature did not prove the caller: [[vouch.callers]] names another CA, the \
                  certificate has expired, or no entry matches the caller. It may \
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
                  not count: only the CA that issues the certificates does. If all their gateways are named by \
                  host, as the installer does, regions may share a CA. This finding is then only advice, because \
                  the CA would have to issue a certificate for a host of the other region.",
        next: Advice::hint(
            "name a CA in [identity] cas that issues certificates for this region only",
        ),
        test: Test::Running(shared),
    },
];

fn shared(evidence: &Evidence) -> Outcome {
    let findings = evidence.reports().flat_map(|report| {
        let gateway = &report.core.gateway;
        let shared = shared_cas(&report.daemon.trust.shared_cas, &report.daemon.settings);
        shared
            .map(move |finding| Finding { text: format!("{gateway}: {}", finding.text), ..finding })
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
        Finding::advice(text).next("nothing, if these regions share their CA on purpose")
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
            // A setup that took too long shows a bad line, not a bad certificate. Gateways of 0.1.0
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
