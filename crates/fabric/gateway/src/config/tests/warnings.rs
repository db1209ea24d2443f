//! Settings that are valid but probably not intended: the gateway starts, and warns of them.

use std::fs;

use super::{SMALLEST, authority, check_text};

/// Returns the warnings for the smallest configuration with these settings.
fn warnings(settings: &str, files: &[(&str, &str)]) -> Vec<String> {
    let authority = authority();
    for (name, text) in files {
        fs::write(authority.folder().join(name), text).unwrap();
    }
    let config = check_text(&authority, &format!("{SMALLEST}{settings}")).unwrap();
    config.warnings.iter().map(ToString::to_string).collect()
}

#[test]
fn a_policy_with_a_pattern_that_matches_no_request_does_not_stop_the_gateway() {
    let policy = "[[accept]]\nname = \"a\"\nagents = [\"shell.run\"]\neffect = \"deny\"\n";
    let found = warnings("[policy]\nfile = \"policy.toml\"\n", &[("policy.toml", policy)]);
    assert!(found.len() == 1 && found[0].contains("policy.toml:3: accept.0.agents: "), "{found:?}");
}

#[test]
fn a_rule_for_a_caller_whose_certificate_is_not_accepted_is_reported() {
    let policy = "[[accept]]\nname = \"a\"\ncallers = [\"alice\"]\neffect = \"deny\"\n";
    let settings = "[policy]\nfile = \"policy.toml\"\ncallers = { ca = \"ca.pem\" }\n";
    let found = warnings(settings, &[("policy.toml", policy)]);
    assert!(found.len() == 1 && found[0].contains("did you mean alice.mcollective?"), "{found:?}");
}

#[test]
fn a_gateway_that_can_neither_dial_nor_be_dialled_is_reported() {
    let authority = authority();
    let text = SMALLEST.replace("[link]\n", "[link]\nreach = \"siblings\"\n");
    let found = |text: &str| check_text(&authority, text).unwrap().warnings;
    assert!(found(&text)[0].to_string().contains("link.seeds: is missing"));
    let seed = "[link]\nseeds = [\"us-1.example.net:7440\"]\n";
    assert!(found(&text.replace("[link]\n", seed)).is_empty());
}

#[test]
fn spoke_pattern_in_the_wrong_case_is_reported() {
    let found = warnings("[spokes]\nregions = [\"Shop-*\"]\n", &[]);
    let expected = "spokes.regions: \"Shop-*\" matches no region";
    assert!(found.len() == 1 && found[0].contains(expected), "{found:?}");
}

#[test]
fn remote_services_without_monitors_are_reported() {
    let found = warnings("[services]\nremote = [\"aaa_signer\"]\n", &[]);
    assert!(found.len() == 1 && found[0].contains("services.remote: has no effect"), "{found:?}");
}

#[test]
fn a_regular_expression_in_double_quotes_is_reported() {
    let found = warnings("[policy]\ncallers = { ca = \"ca.pem\", allow = [\"\\bops$\"] }\n", &[]);
    assert!(found.len() == 1 && found[0].contains("policy.callers.allow: contains"), "{found:?}");
}

#[test]
fn a_ca_that_is_bound_to_several_regions_is_reported() {
    let found = warnings("[identity]\ncas = { eu = \"ca.pem\", us = \"ca.pem\" }\n", &[]);
    let [shared] = &found[..] else { panic!("{found:?}") };
    assert!(shared.contains("identity.cas: the CA CN=") && shared.contains("(eu, us)"), "{shared}");
    assert!(warnings("[identity]\ncas = { eu = \"ca.pem\" }\n", &[]).is_empty());
}

#[test]
fn settings_of_the_admin_address_without_an_effect_are_reported() {
    let found = warnings("[admin]\nallow = [\"ops.example.net\"]\n", &[]);
    let [allow] = &found[..] else { panic!("{found:?}") };
    assert!(allow.contains("admin.allow: has no effect") && allow.contains("rights"), "{allow}");
    let tls = "tls = { certificate = \"gw.pem\", key = \"gw-key.pem\", ca = \"ca.pem\" }\n";
    let found = warnings(&format!("[admin]\n{tls}"), &[]);
    assert!(found.len() == 1 && found[0].contains("admin.tls: has no effect"), "{found:?}");
}

#[test]
fn rights_of_users_that_do_not_exist_are_reported() {
    let rights =
        "[admin.rights]\nroot = [\"read\"]\n4242 = [\"read\"]\nno-such-user = [\"read\"]\n";
    let found = warnings(rights, &[]);
    let [unknown] = &found[..] else { panic!("{found:?}") };
    assert!(unknown.contains("admin.rights.no-such-user: matches no user"), "{unknown}");
}

#[test]
fn a_root_above_the_ca_of_callers_is_open_until_other_cas_are_rejected() {
    let (authority, root) = (authority(), antiphon_testkit::pki::Authority::new("root"));
    let file = root.intermediate("own").pem() + &root.pem();
    fs::write(authority.folder().join("callers.pem"), file).unwrap();
    for (setting, open) in [("", 1), ("other_cas = false", 0)] {
        let text = format!("{SMALLEST}[policy.callers]\nca = \"callers.pem\"\n{setting}");
        let callers = check_text(&authority, &text).unwrap().policy.callers.unwrap();
        for callers in [&*callers, &callers.reload().unwrap()] {
            assert_eq!(callers.authorities().unwrap().open_roots().len(), open, "{setting}");
        }
    }
}

#[test]
fn buckets_are_read_and_their_mistakes_are_named() {
    let authority = authority();
    let check = |lines: &str| check_text(&authority, &format!("{SMALLEST}[buckets]\n{lines}"));
    let copy =
        "receive = [{ name = 'A', from = 'us', replace = '1970-01-01T00:01:00.000000007Z' }]\n";
    let config = check(&format!("{copy}send = ['B']")).unwrap();
    assert_eq!((config.buckets.receive["A"].as_str(), config.replace["A"]), ("us", 60_000_000_007));
    assert!(config.buckets.send.contains("B"));
    for (lines, expected) in [
        (format!("{copy}send = ['A']"), "buckets.receive.0.name: A is named twice"),
        (copy.replace("'us'", "'eu'"), "buckets.receive.0.from: must be another region"),
        (copy.replace("1970", "yes"), "buckets.receive.0.replace: expected the time that"),
        (copy.replace("'A'", "'CHORIA_LEADER_ELECTION'"), "elections stay in their region"),
        ("send = ['a.>']".to_owned(), "is not a bucket"),
    ] {
        let problems = check(&lines).unwrap_err().to_string();
        assert!(problems.contains(expected), "{problems}");
    }
}

#[test]
fn transit_trust_is_accepted_and_reported_as_needless() {
    let found = warnings("[transit]\ntrust = [\"ap\"]\n", &[]);
    assert!(found.len() == 1 && found[0].contains("transit.trust: has no effect"), "{found:?}");
}
