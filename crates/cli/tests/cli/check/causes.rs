//! Findings and advice name the real cause of a fault.

use std::time::Duration;

use antiphon_admin::{RefusedPolicy, RevokedFacts};
use antiphon_cli::{
    check::{self, Evidence, facts::Proof},
    output::{render, screen::Screen},
    resource::status,
};
use antiphon_core::LinkStatus;
use antiphon_core::{Alarm, DropReason, DropView};
use antiphon_gateway::link::reasons;

use super::{
    answer_of,
    cases::{self, Break, NOW, first},
    good,
};

/// Gives every gateway a revocation list of the fabric's CA, for links and for callers.
fn revoke(evidence: &mut Evidence, next_update: Duration) {
    for trust in evidence.asked.iter_mut().map(|asked| &mut asked.report.daemon.trust) {
        let issuer = trust.link[0].name.clone();
        trust.callers.as_mut().unwrap().revocation_lists = Some([issuer.clone()].into());
        trust.revoked.push(RevokedFacts { issuer, revoked: 1, next_update: Some(next_update) });
    }
}

/// Returns more faults, each with the code of the check that reports it.
pub(crate) fn cases() -> Vec<(&'static str, Break)> {
    vec![
        ("IDENT-015", |evidence| {
            revoke(evidence, NOW);
            let callers = first(evidence).daemon.trust.callers.as_mut().unwrap();
            callers.revocation_lists = Some([].into());
        }),
        ("IDENT-015", |evidence| {
            revoke(evidence, NOW);
            first(evidence).daemon.trust.revoked.clear();
        }),
        ("IDENT-016", |evidence| revoke(evidence, NOW - Duration::from_secs(7200))),
        ("LINK-015", |evidence| {
            for gateway in ["us-1", "us-2"] {
                cases::of(evidence, gateway).daemon.endpoint = "us.example.net:7440".to_owned();
            }
        }),
        ("POLI-026", |evidence| {
            let refused = RefusedPolicy { source: "policy.toml".to_owned(), ..Default::default() };
            first(evidence).daemon.policy.refused = Some(refused);
        }),
        ("VERS-006", |evidence| {
            cases::raise(first(evidence), Alarm::OriginUnsigned { region: "us".parse().unwrap() });
        }),
        ("POLI-012", |evidence| drop_unlisted(evidence, DropReason::RateLimited)),
        ("RUNT-005", |evidence| drop_unlisted(evidence, DropReason::QueueFull)),
    ]
}

/// Counts drops whose examples have been displaced by others.
fn drop_unlisted(evidence: &mut Evidence, reason: DropReason) {
    let to = Some("us".parse().unwrap());
    let view = DropView {
        reason,
        to,
        count: 9000,
        recent: 0,
        last_five_minutes: 5000,
        before_first_link: 0,
    };
    first(evidence).core.drops.push(view);
}

#[test]
fn drops_before_the_first_link_of_a_region_are_no_loss() {
    for (before_first_link, lost) in [(0, Some(5)), (3, Some(2)), (5, None)] {
        let mut evidence = good::evidence();
        let report = first(&mut evidence);
        cases::drop_now(report, DropReason::NoRoute, Some("us"), "mcollective.node.n1.us");
        report.core.drops = vec![DropView {
            reason: DropReason::NoRoute,
            to: Some("us".parse().unwrap()),
            count: 5,
            recent: 5,
            last_five_minutes: 5,
            before_first_link,
        }];
        assert_eq!(report.recent_losses(), lost.unwrap_or(0));

        let answers = check::run(&evidence);

        let outcome = &answer_of(&answers, "RUNT-005").outcome;
        match lost {
            Some(lost) => assert!(outcome.line().contains(&format!("dropped {lost} messages"))),
            None => assert_eq!(outcome.findings, []),
        }
    }
}

#[test]
fn drops_for_a_site_that_was_away_are_no_loss() {
    let mut evidence = good::evidence();
    drop_unlisted(&mut evidence, DropReason::Away);
    cases::drop_now(first(&mut evidence), DropReason::Away, Some("us"), "mcollective.node.n1");

    let answers = check::run(&evidence);

    assert_eq!(answer_of(&answers, "RUNT-005").outcome.findings, []);
}

#[test]
fn advert_that_is_made_between_two_reports_is_not_outdated() {
    for (age, findings) in [(1, 0), (60, 5)] {
        let mut evidence = good::evidence();
        let core = &mut first(&mut evidence).core;
        let own = core.gateways.iter_mut().find(|member| member.gateway == core.gateway).unwrap();
        own.advert.as_mut().unwrap().version += 10;
        core.advert_age = Some(Duration::from_secs(age));

        let answers = check::run(&evidence);

        assert_eq!(answer_of(&answers, "MEMB-015").outcome.findings.len(), findings);
    }
}

/// Returns the first finding of a check, with its own advice.
fn line(evidence: &Evidence, code: &str) -> String {
    let answers = check::run(evidence);
    let finding = &answer_of(&answers, code).outcome.findings[0];
    format!(
        "{} -> {}",
        finding.text,
        finding.next.as_ref().map(ToString::to_string).unwrap_or_default()
    )
}

#[test]
fn losses_are_counted_beyond_the_examples() {
    let mut evidence = good::evidence();
    drop_unlisted(&mut evidence, DropReason::NoRoute);
    cases::drop_now(first(&mut evidence), DropReason::NoRoute, Some("us"), "mcollective.node.n1");
    let line = line(&evidence, "RUNT-005");
    assert!(line.starts_with("eu-1 dropped 5000 messages for region us"), "{line}");
}

#[test]
fn advice_for_a_refused_dial_follows_its_reason() {
    let by_peer = |reason: &str| format!("rejected by the peer: {reason}");
    for (reason, advice) in [
        (by_peer(reasons::NAME_REJECTED), "to [identity] names of the gateway at"),
        (by_peer(reasons::DATES_REJECTED), "compare the clocks"),
        (by_peer(reasons::CERTIFICATE_REVOKED), "stop eu-1"),
        (by_peer("unknown-token: sent by eu"), "an address of its own"),
        (by_peer("TLS alert DecodeError"), "without the PROXY protocol"),
        ("data-elsewhere: lb:7440 presented us/us-2".to_owned(), "an address of its own"),
        (reasons::ANSWERED_ITSELF.to_owned(), "an address of its own"),
        (reasons::OWN_SEED.to_owned(), "its address in DNS or /etc/hosts"),
        (
            "not-yet-valid: certificate is not valid".to_owned(),
            "the clock of eu-1 is probably behind",
        ),
    ] {
        let mut evidence = good::evidence();
        cases::dial(first(&mut evidence), None, true);
        first(&mut evidence).daemon.troubles.dials[0].reason = reason;
        let line = line(&evidence, "MEMB-007");
        assert!(line.contains(advice) && !line.contains("tls.ca"), "{line}");
    }
}

#[test]
fn a_revoked_gateway_is_not_to_be_started() {
    let mut evidence = good::evidence();
    evidence.asked.retain(|asked| asked.report.core.gateway.as_str() != "us-1");
    cases::everywhere(&mut evidence, "us-1", |member| member.route = None);
    assert!(line(&evidence, "MEMB-005").contains("-> check the network connection to us-1"));
    cases::dial(first(&mut evidence), Some("us-1"), true);
    first(&mut evidence).daemon.troubles.dials[0].reason = "revoked: certificate is revoked".into();
    let line = line(&evidence, "MEMB-005");
    assert!(line.contains("-> the certificate was revoked: stop"), "{line}");
}

#[test]
fn a_link_that_was_never_up_has_no_age() {
    let mut evidence = good::evidence();
    for (us, them) in [("eu-1", "us-1"), ("us-1", "eu-1")] {
        let mut links = cases::of(&mut evidence, us).core.links.iter_mut();
        let link = links.find(|link| link.gateway.as_str() == them).unwrap();
        (link.state, link.since) = (LinkStatus::Down, Duration::ZERO);
    }
    assert!(line(&evidence, "LINK-001").starts_with("eu-1 has no link with us-1"));
}

#[test]
fn a_ping_that_a_slow_line_outlasts_names_the_round_trip() {
    let mut evidence = good::evidence();
    for asked in &mut evidence.asked {
        let links = asked.report.core.links.iter_mut();
        links.for_each(|link| link.line.queueing = Duration::from_secs(4));
    }
    evidence.pairs[0].proof = Proof::Silence { known: 2 };
    let line = line(&evidence, "E2E-001");
    assert!(line.contains("a round trip there takes 4.0s -> raise discovery_timeout"), "{line}");
}

#[test]
fn status_names_what_was_refused() {
    let mut report = good::report("eu-1");
    for (place, count) in [("link", 3), ("beacon", 8)] {
        report.daemon.refusals.insert(place.to_owned(), [("expired".to_owned(), count)].into());
    }
    let text = render::table(&status::rows(&report), Screen { width: None, colour: false });
    assert!(text.contains("8 beacons (expired), 3 links (expired) since the start"), "{text}");
}

#[test]
fn one_name_for_two_gateways_is_one_finding_with_addresses() {
    let mut evidence = good::evidence();
    for (asked, ports) in evidence.asked.iter_mut().zip([&[][..], &[1, 2], &[3, 4], &[]]) {
        let addresses = ports.iter().map(|port| format!("192.0.2.1:{port}")).collect();
        let gateway = "us-2".parse().unwrap();
        let alarm = Alarm::DuplicateGateway { gateway, region: None, addresses };
        cases::raise(&mut asked.report, alarm);
    }
    let answers = check::run(&evidence);
    let findings = &answer_of(&answers, "IDENT-008").outcome.findings;
    assert_eq!(findings.len(), 1, "{findings:?}");
    assert!(findings[0].text.contains("us-2: at 192.0.2.1:"), "{findings:?}");
}
