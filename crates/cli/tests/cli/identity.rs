//! Tests of `antiphon identity`: its output, and the certificates that it rejects.
//!
//! The certificates in `tests/identity` are fixed, and their keys were not kept. `UPDATE=1`
//! rewrites the golden files.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use antiphon_cli::{
    identity::{InspectedFile, Rule, Rules, document, tables},
    output::{render, screen::Screen},
};
use antiphon_identity::{CommonName, Names, Purpose, TrustBundle};

/// A day on which the certificates are valid: 2026-12-06.
const AT: Duration = Duration::from_secs(1_796_515_200);
const DAY: Duration = Duration::from_secs(86_400);

fn file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/identity").join(name)
}

fn golden(name: &str, actual: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden").join(name);
    if std::env::var_os("UPDATE").is_some_and(|value| value == "1") {
        fs::write(&path, actual).unwrap();
    }
    assert_eq!(actual, fs::read_to_string(&path).unwrap(), "{name}");
}

fn rules() -> Rules {
    Rules {
        names: Some(Names::new("acme", &[].into(), CommonName::Ignored).unwrap()),
        trust: Some(TrustBundle::from_file(&file("ca.pem")).unwrap()),
        purposes: vec![Purpose::ClientAuthentication, Purpose::ServerAuthentication],
        region: Some("eu".to_owned()),
        gateway: Some("eu-1".to_owned()),
    }
}

fn look(name: &str, rules: &Rules, at: Duration) -> InspectedFile {
    let mut inspected = InspectedFile::at(&file(name), rules, at).unwrap();
    inspected.file = name.to_owned();
    inspected
}

#[test]
fn a_certificate_is_shown_as_recorded() {
    let inspected = look("gw.pem", &rules(), AT);
    assert_eq!(inspected.refusals, [""; 0]);
    for width in [80, 160] {
        let screen = Screen { width: Some(width), colour: false };
        let drawn: Vec<_> =
            tables(&inspected).iter().map(|one| render::table(one, screen)).collect();
        golden(&format!("identity.{width}.txt"), &drawn.join("\n"));
    }
    let text = serde_json::to_string_pretty(&serde_json::json!(document(&inspected))).unwrap();
    golden("identity.json", &format!("{text}\n"));
}

#[test]
fn the_rule_is_the_first_that_applies() {
    let rule = |rules: &Rules| look("gw.pem", rules, AT).member.map(|(_, _, rule)| rule);
    assert_eq!(rule(&rules()), Some(Rule::Uri));
    // Without a given fabric, the one in the certificate is accepted.
    assert_eq!(rule(&Rules { names: None, ..rules() }), Some(Rule::Uri));
    let regions = [("eu".to_owned(), vec!["alice.mcollective".to_owned()])].into();
    let by_name = Rules {
        names: Some(Names::new("acme", &regions, CommonName::Ignored).unwrap()),
        ..Rules::default()
    };
    let member = look("alice.pem", &by_name, AT).member.unwrap();
    assert_eq!((member.1.region.as_str(), member.2), ("eu", Rule::DnsName));
}

#[test]
fn whatever_a_gateway_would_refuse_is_refused_with_its_reason() {
    let reasons = |name: &str, rules: Rules, at: Duration| look(name, &rules, at).refusals;
    let says = |reasons: Vec<String>, part: &str| {
        assert!(reasons.iter().any(|reason| reason.contains(part)), "{part}: {reasons:?}");
    };
    let other = |region: &str| Rules { region: Some(region.to_owned()), ..rules() };
    says(reasons("gw.pem", other("us"), AT), "belongs to region eu, expected us");
    let twin = Rules { gateway: Some("eu-2".to_owned()), ..rules() };
    says(reasons("gw.pem", twin, AT), "belongs to gateway eu-1, expected eu-2");
    says(reasons("gw.pem", rules(), AT + DAY * 100), "expired at");
    let foreign = Names::new("umbrella", &[].into(), CommonName::Ignored).unwrap();
    says(
        reasons("gw.pem", Rules { names: Some(foreign), ..rules() }, AT),
        "belongs to fabric acme",
    );
    says(reasons("alice.pem", rules(), AT), "does not permit server authentication");
    says(reasons("alice.pem", rules(), AT), "identifies a region");
    let stranger =
        Rules { trust: Some(TrustBundle::from_file(&file("stranger.pem")).unwrap()), ..rules() };
    says(reasons("gw.pem", stranger, AT), "its issuer CN=acme CA is unknown");
    // A client's certificate does not have to name a gateway.
    let client = Rules { names: None, region: None, gateway: None, ..rules() };
    let client = Rules { purposes: vec![Purpose::ClientAuthentication], ..client };
    assert_eq!(reasons("alice.pem", client, AT), [""; 0]);
}
