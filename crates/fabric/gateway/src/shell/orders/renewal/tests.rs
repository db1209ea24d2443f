use antiphon_core::{FOREVER, Stop};
use antiphon_identity::{CommonName, Credentials, Names};

use super::*;
use crate::testing::{Authority, notary};

const EU_1: &[&str] = &["antiphon://acme/eu/eu-1"];

fn now() -> Duration {
    Clock::system().now().unix
}

fn halt_signed_by(notary: &Notary, gateway: &str) -> OrderEntry {
    let order = Order {
        stop: Stop::Caller { caller: "choria=alice".parse().unwrap() },
        is_stop: true,
        by: "root".to_owned(),
        reason: String::new(),
        made: Duration::from_secs(now().as_secs()),
        until: FOREVER,
        ends: None,
    };
    let mut entry = OrderEntry::unsigned("eu".parse().unwrap(), order);
    notary.sign_order(&mut entry, gateway.parse().unwrap()).unwrap();
    entry
}

/// Returns the renewer of `eu-1` with a new certificate, whose CA has revoked these others.
fn renewed(ca: &Authority, revoked: &[&str]) -> Renewer {
    let mut files = ca.issue("new", EU_1, &[]);
    files.crl.push(ca.revoke("crl.pem", revoked));
    Renewer::new(Arc::new(notary(&files)), "eu-1".parse().unwrap())
}

#[test]
fn renewal_signs_an_order_once_and_changes_only_its_signature() {
    let ca = Authority::new();
    let old = halt_signed_by(&notary(&ca.issue("old", EU_1, &[])), "eu-1");
    let mut renewer = renewed(&ca, &[]);

    let [new] = renewer.round(vec![old.clone()], now()).try_into().unwrap();

    assert_eq!(new.order, old.order);
    assert_eq!(renewer.notary.examine_order(&new.sealed, UnixTime::now()), SignatureState::Current);
    assert!(new.renewed > old.renewed);
    assert_eq!(renewer.round(vec![old], now()), [], "a gateway with the same name has undone it");
    assert_eq!(renewer.round(vec![new], now() + 2 * SPACING), []);
}

/// Puppet 7 revokes the old certificate at a renewal.
#[test]
fn order_of_a_revoked_key_is_signed_again_only_where_the_operator_gave_it() {
    let ca = Authority::new();
    let mut halt = halt_signed_by(&notary(&ca.issue("old", EU_1, &[])), "eu-1");
    let mut renewer = renewed(&ca, &["old"]);

    let [discarded] = renewer.round(vec![halt.clone()], now()).try_into().unwrap();
    assert!(discarded.sealed.is_empty());
    assert_eq!(renewed(&ca, &[]).round(vec![discarded], now()), [], "the CA has forgotten it");

    halt.notes.is_given_here = true;
    let [signed] = renewer.round(vec![halt], now()).try_into().unwrap();
    assert!(renewer.notary.signer_of_order(&signed.sealed).is_some());
}

#[test]
fn order_of_a_sibling_is_signed_again_only_when_its_certificate_runs_out() {
    let ca = Authority::new();
    let valid = halt_signed_by(&ca.notary("eu-2"), "eu-2");
    assert_eq!(renewed(&ca, &[]).round(vec![valid], now()), []);

    let files = ca.issue_ended("ended", &["antiphon://acme/eu/eu-2"]);
    let in_2017 = UnixTime::since_unix_epoch(Duration::from_secs(1_500_000_000));
    let names = Names::new("acme", &BTreeMap::new(), CommonName::Ignored).unwrap();
    let credentials = Credentials::load(&files, in_2017).unwrap();
    let ended = Notary::new("acme".parse().unwrap(), Arc::new(names), credentials);
    let expired = halt_signed_by(&ended, "eu-2");
    let [signed] = renewed(&ca, &[]).round(vec![expired], now()).try_into().unwrap();
    assert_eq!(signed.signer.unwrap().as_str(), "eu-1");
}

#[test]
fn order_of_an_unknown_ca_is_not_signed() {
    let halt = halt_signed_by(&Authority::named("other").notary("eu-1"), "eu-1");
    assert_eq!(renewed(&Authority::new(), &[]).round(vec![halt], now()), []);
}
