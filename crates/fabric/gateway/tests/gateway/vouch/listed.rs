//! Vouching for the callers of listed regions.

use std::collections::BTreeMap;

use antiphon_gateway::vouch::ListedCallers;
use antiphon_identity::{Denied, TrustBundle, key_of};

use super::*;

const LISTED: &str = r#"
[[regions.signers]]
keys = ["8a88e3dd7409f195fd52db2d3cba5d72ca6709bf1d94121bf3748801b40f6f5c"]
[vouch]
certificate = "eu.privileged.mcollective.pem"
key = "eu.privileged.mcollective-key.pem"
ca = "ca.pem"
[[vouch.callers]]
from = "listed"
callers = ["choria=*"]
as = "choria={name}.{region}"
"#;

fn callers_of(region: &Region) -> ListedCallers {
    let cas = TrustBundle::from_file(&region.path("ca.pem")).unwrap();
    ListedCallers { cas: Some(Arc::new(cas)), denied: Denied::default() }
}

fn with_list(fabric: &Fabric, settings: &str, list: &[(&str, ListedCallers)]) -> Vouching {
    let list = list.iter().map(|(name, callers)| (name.parse().unwrap(), callers.clone()));
    vouching(fabric, settings).with_list(&list.collect::<BTreeMap<_, _>>())
}

#[test]
fn caller_of_a_listed_region_gets_its_region_in_the_name() {
    let (fabric, other) = (Fabric::new(), Region::new("ap"));
    let payload = fabric.us.v1("alice.mcollective", ping(ALICE));
    let ran = |list: &[_]| run_in_eu(&fabric, &with_list(&fabric, LISTED, list), &payload);
    assert_eq!(ran(&[("us", callers_of(&fabric.us))]), Ok(Some(format!("{ALICE}.us"))));
    assert_eq!(
        ran(&[("us", callers_of(&other)), ("ap", callers_of(&fabric.us))]),
        Err("untrusted")
    );
    assert_eq!(ran(&[]), Err("unknown-caller"));
    let with_our_ca = with_list(&fabric, LISTED, &[("us", callers_of(&fabric.eu))]);
    assert!(!with_our_ca.concerns(&"us".parse().unwrap()));
}

#[test]
fn revocation_in_the_list_applies_to_listed_and_to_named_regions() {
    let fabric = Fabric::new();
    let payload = fabric.us.v1("alice.mcollective", ping(ALICE));
    let mut callers = callers_of(&fabric.us);
    let certificate = fs::read(fabric.us.path("alice.mcollective.pem")).unwrap();
    callers.denied.keys.insert(key_of(&certificate).unwrap());
    for settings in [LISTED, V1] {
        let vouching = with_list(&fabric, settings, &[("us", callers.clone())]);
        assert_eq!(run_in_eu(&fabric, &vouching, &payload), Err("revoked"));
    }
}

#[test]
fn region_whose_callers_would_pass_for_others_is_refused() {
    let fabric = Fabric::new();
    let named = "[[vouch.callers]]\nfrom = ['us']\nca = '{us}/ca.pem'\ncallers = ['choria=*']\n\
                 as = 'choria={name}.amer'";
    let list = ["ap", "amer", "mcollective", "us"].map(|name| (name, callers_of(&fabric.us)));
    let settings = LISTED.replace("{name}.{region}", "{name}.via.{region}");
    let vouching = with_list(&fabric, &settings, &list);
    let refused = |vouching: &Vouching| -> Vec<String> {
        let refused = vouching.listed().iter().filter(|(_, reason)| reason.is_some());
        refused.map(|(region, _)| region.to_string()).collect()
    };
    assert_eq!(refused(&vouching), ["mcollective"]);
    let payload = fabric.us.v1("alice.mcollective", ping(ALICE));
    assert!(vouching.vouch(&"mcollective".parse().unwrap(), &payload, now()).is_err());
    let beside = with_list(&fabric, &format!("{LISTED}{named}"), &list);
    assert_eq!(refused(&beside), ["amer", "mcollective"]);
    assert!(!beside.listed().contains_key("us"), "its own entry decides");
}

#[test]
fn template_for_listed_regions_must_keep_them_apart() {
    let fabric = Fabric::new();
    for (from, to, expected) in [
        (".{region}", ".us", "must contain {region} once"),
        (".{region}", "-{region}", "needs a dot between the caller and {region}"),
        (".{region}", ".{region}.mcollective", "take for local or privileged callers"),
        ("callers = [", "ca = 'ca.pem'\ncallers = [", "the list has the CAs"),
    ] {
        let problems = check(&fabric, &LISTED.replace(from, to)).unwrap_err().concat();
        assert!(problems.contains(expected), "{problems}");
    }
}

/// Returns settings that keep the names of the callers of `us`, and rename those of other regions.
fn keeping_names() -> String {
    format!(
        "{LISTED}[[vouch.callers]]\nfrom = ['us']\ncallers = ['*.mcollective']\nas = '{{id}}'\n"
    )
}

#[test]
fn named_region_keeps_its_names_with_the_ca_of_the_list() {
    let fabric = Fabric::new();
    let payload = fabric.us.v1("alice.mcollective", ping(ALICE));
    let ran =
        |list: &[_]| run_in_eu(&fabric, &with_list(&fabric, &keeping_names(), list), &payload);
    let mut us = callers_of(&fabric.us);
    assert_eq!(ran(&[("us", us.clone())]), Ok(Some(ALICE.to_owned())));
    assert_eq!(ran(&[("us", callers_of(&fabric.eu)), ("ap", us.clone())]), Err("untrusted"));
    assert_eq!(ran(&[("ap", us.clone())]), Err("unbelieved"));

    let later = with_list(&fabric, &keeping_names(), &[("ap", us.clone())]);
    let proved = later.prove(&"ap".parse().unwrap(), &payload, now()).unwrap();
    assert_eq!(proved.vouched_as.as_str(), format!("{ALICE}.ap"));

    let certificate = fs::read(fabric.us.path("alice.mcollective.pem")).unwrap();
    us.denied.keys.insert(key_of(&certificate).unwrap());
    assert_eq!(ran(&[("us", us)]), Err("revoked"));
}

#[test]
fn kept_names_give_no_right_to_a_privileged_certificate_of_the_other_ca() {
    let fabric = Fabric::new();
    fabric.us.certify(SERVICE, 4000);
    for settings in [keeping_names(), V1.replace("choria={name}.us", "{id}")] {
        let vouching = with_list(&fabric, &settings, &[("us", callers_of(&fabric.us))]);
        for caller in [ALICE, &format!("choria={SERVICE}")] {
            let payload = fabric.us.v1(SERVICE, ping(caller));
            assert_eq!(run_in_eu(&fabric, &vouching, &payload), Err("foreign-service"));
        }
    }
}

#[test]
fn callers_of_two_regions_share_names_only_if_they_keep_them() {
    let fabric = Fabric::new();
    let second = "[[vouch.callers]]\nfrom = ['ap']\ncallers = ['*.mcollective']\nas = '{id}'";
    for settings in [keeping_names() + second, keeping_names().replace("'us'", "'us', 'ap'")] {
        check(&fabric, &settings).unwrap();
        let problems = check(&fabric, &settings.replace("{id}", "{id}.far")).unwrap_err().concat();
        assert!(problems.contains("the same name"), "{problems}");
    }
}
