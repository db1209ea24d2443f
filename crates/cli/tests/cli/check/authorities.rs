//! CAs that expire, and what depends on them.

use std::time::Duration;

use antiphon_admin::{AuthorityFacts, OwnCertificate, Report, Severity, Use};
use antiphon_cli::{
    check::{self, Evidence, State},
    resource::{dependents, finding::findings},
    source::archive::Archive,
};
use antiphon_core::Alarm;
use serde_json::json;

use super::{
    answer_of,
    cases::{self, NOW, authority},
    failed, good,
};

const DAY: Duration = Duration::from_secs(86_400);

fn certificate(of: Use, issuer: &AuthorityFacts) -> OwnCertificate {
    OwnCertificate {
        of,
        file: format!("{}.pem", of.as_str()),
        not_after: NOW + DAY * 1824,
        not_after_date: "2031-11-27T00:00:00Z".to_owned(),
        fingerprint: String::new(),
        life: DAY * 1825,
        renewals: 0,
        refused: None,
        unverified: None,
        issuers: vec![issuer.clone()],
        trusted: Vec::new(),
    }
}

/// Returns a report with a second CA for links, which expires at this time.
fn with_old_ca(not_after: Duration) -> (Report, AuthorityFacts) {
    let (mut report, old) = (good::report("eu-1"), AuthorityFacts { not_after, ..authority() });
    report.daemon.trust.link.push(old.clone());
    (report, old)
}

fn worst(report: &Report) -> Option<Severity> {
    findings(report).first().map(|finding| finding.severity)
}

#[test]
fn a_ca_is_a_problem_on_its_last_day_only_if_it_is_needed() {
    let (mut report, old) = with_old_ca(NOW + Duration::from_secs(20));
    assert_eq!(worst(&report), Some(Severity::Warning), "it is left over");
    report.daemon.certificates.push(certificate(Use::Vouch, &old));
    let [finding] = &findings(&report)[..] else { panic!() };
    assert_eq!(finding.severity, Severity::Problem);
    assert_eq!(
        finding.text,
        "the CA CN=Other CA expires in 20s: it is a CA of the certificate for vouching"
    );
}

fn named_cas(names: &[&str]) -> Vec<AuthorityFacts> {
    let named = |name: &&str| AuthorityFacts {
        name: format!("CN={name}"),
        fingerprint: (*name).to_owned(),
        ..authority()
    };
    names.iter().map(named).collect()
}

/// Returns a fabric with Puppet's two CAs, except that its first gateway trusts these.
fn with_bundle(trusted: &[&str]) -> Evidence {
    let mut evidence = good::evidence();
    let chain = named_cas(&["issuer", "root"]);
    for report in evidence.asked.iter_mut().map(|asked| &mut asked.report) {
        let own = OwnCertificate { issuers: chain.clone(), ..certificate(Use::Link, &chain[0]) };
        report.daemon.certificates = vec![own];
        report.daemon.trust.link.clone_from(&chain);
    }
    cases::first(&mut evidence).daemon.trust.link = named_cas(trusted);
    evidence
}

fn missing_cas(evidence: &Evidence) -> Vec<String> {
    let answers = check::run(evidence);
    let findings = &answer_of(&answers, "IDENT-003").outcome.findings;
    let words = findings.iter().flat_map(|finding| finding.text.split(' '));
    words.filter_map(|word| word.strip_prefix("CN=")).map(str::to_owned).collect()
}

#[test]
fn bundle_with_the_issuer_needs_no_root() {
    assert!(missing_cas(&with_bundle(&["issuer"])).is_empty());
}

#[test]
fn bundle_with_only_the_root_is_enough_if_links_prove_it() {
    let mut evidence = with_bundle(&["root"]);
    assert!(missing_cas(&evidence).is_empty());
    cases::first(&mut evidence).core.links.pop();
    assert_eq!(missing_cas(&evidence), ["issuer"]);
}

#[test]
fn bundle_with_an_unrelated_ca_is_reported() {
    assert_eq!(missing_cas(&with_bundle(&["issuer", "other"])), ["other"]);
    assert_eq!(missing_cas(&with_bundle(&["other"])), ["issuer", "other", "root"]);
}

#[test]
fn bundle_needs_the_root_if_a_gateway_has_another_issuer_below_it() {
    let mut evidence = with_bundle(&["issuer"]);
    for report in evidence.asked.iter_mut().map(|asked| &mut asked.report) {
        if report.core.region.as_str() == "us" {
            report.daemon.certificates[0].issuers = named_cas(&["second", "root"]);
        }
    }
    assert_eq!(missing_cas(&evidence), ["root"]);
}

#[test]
fn a_ca_that_was_renewed_with_its_key_does_not_expire() {
    let (mut report, _) = with_old_ca(NOW - DAY);
    report.daemon.trust.link.push(authority());
    assert_eq!(worst(&report), None);
}

#[test]
fn an_expired_ca_of_a_peer_is_a_problem_once_the_peer_is_refused() {
    let (mut report, old) = with_old_ca(NOW - DAY);
    assert_eq!(worst(&report), Some(Severity::Warning));
    cases::refuse(&mut report, "link");
    report.daemon.troubles.refusals[0].detail = format!("expired at {}", old.not_after_date);
    assert_eq!(worst(&report), Some(Severity::Problem));
}

#[test]
fn an_expired_ca_is_named_instead_of_the_brokers() {
    let mut evidence = good::evidence();
    for report in evidence.asked.iter_mut().map(|asked| &mut asked.report) {
        report.daemon.trust.link[0].not_after = NOW - Duration::from_secs(60);
        report.core.siblings.clear();
        cases::raise(report, Alarm::TwoClusters { gateway: "eu-2".parse().unwrap() });
    }
    let [finding] = &findings(&evidence.asked[0].report)[..] else { panic!() };
    assert!(finding.text.starts_with("the CA CN=Acme CA expired at"), "{finding:?}");
    let answers = check::run(&evidence);
    assert_eq!(failed(&answers), ["IDENT-005"].into());
    assert_eq!(answer_of(&answers, "IDENT-005").outcome.state(), State::Problem);
}

#[test]
fn every_certificate_of_a_gateway_is_checked_for_its_expiry() {
    let mut evidence = good::evidence();
    let ending = OwnCertificate { not_after: NOW, ..certificate(Use::Vouch, &authority()) };
    cases::first(&mut evidence).daemon.certificates.push(ending);
    let line = answer_of(&check::run(&evidence), "IDENT-002").outcome.line();
    assert!(line.starts_with("the certificate of eu-1 for vouching expired"), "{line}");
}

#[test]
fn dependents_include_the_privileged_certificate_and_vouched_callers() {
    let mut evidence = good::evidence();
    cases::own_cas(&mut evidence);
    let mut report = evidence.asked.remove(0).report;
    let old = [report.daemon.trust.vouched[0].proved_by.authorities[0].clone()];
    report.daemon.certificates = vec![certificate(Use::Vouch, &old[0])];
    let found = |report: &Report| {
        let archive = Archive::new(report.core.gateway.clone(), vec![report.clone()], Vec::new());
        json!(dependents::document(&old, &archive))
    };
    let before = found(&report);
    let rows = before["dependents"].as_array().unwrap().iter();
    let rows: Vec<_> = rows.map(|row| [&row["what"], &row["dependency"]]).collect();
    let expected = json!([
        ["privileged certificate of [vouch], vouch.pem", "issued"],
        ["[broker] tls.ca", "trusted"],
        ["[[vouch.callers]] for ap", "only-ca"],
    ]);
    assert_eq!((json!(rows), &before["removable"]), (expected, &json!(false)));

    report.daemon.certificates = vec![certificate(Use::Vouch, &authority())];
    report.daemon.trust.vouched[0].proved_by.authorities.push(authority());
    assert_eq!(found(&report)["removable"], true);
    report.daemon.certificates[0].issuers.clear();
    assert_eq!(found(&report)["removable"], false, "the CA of a certificate is not known");
}
