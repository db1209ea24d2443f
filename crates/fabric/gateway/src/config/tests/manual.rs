//! Tests that the descriptions in `config/reference` have exactly the keys that are read, with their
//! correct defaults, and that the pages which are generated from them are current.

mod reference;

use std::{collections::BTreeSet, fs, path::Path};

use antiphon_config::{File, Program};
use antiphon_testkit::manual::assert_generated;

use self::reference::{Changes, Reference};
use crate::{
    config::{CallerIds, Config, Teams, check, policy, policy_text, resolve},
    testing::Authority,
};

/// A configuration with every table that has required keys. Each optional key can then be added
/// alone.
const BASE: &str = r#"
fabric = "acme"
region = "eu"
[broker]
servers = ["nats://localhost:4222"]
tls = { certificate = "gw.pem", key = "gw-key.pem", ca = "ca.pem" }
[link]
listen = "0.0.0.0:7440"
advertise = "eu-1.example.net:7440"
tls = { certificate = "gw.pem", key = "gw-key.pem", ca = "ca.pem" }
[export]
collectives = ["mcollective"]
[identity.vault]
address = "https://vault.example.net:8200"
ca = "ca.pem"
role_id = "7f4b"
role = "antiphon-eu"
[policy]
callers = { ca = "ca.pem" }
"#;

/// The tables of a configuration whose keys are only read if the table is present.
const OPTIONAL_TABLES: &str = "[broker.tls]\n[broker.choria]\n[link.tls]\n[admin.tls]\n\
    [identity.vault]\n[policy.callers]\n[vouch.signer]\n[[vouch.callers]]\n[[regions.signers]]\n\
    [[buckets.receive]]\n";

/// Returns the keys that a function asks for, including those of tables. The tables of the text are
/// empty, so this also finds a function that returns at a missing key before it asks for the others.
fn keys_of(text: &str, read: impl FnOnce(&File<'_>)) -> BTreeSet<String> {
    let file = File::parse(Path::new("empty.toml"), text, Program::Gateway).unwrap();
    read(&file);
    file.known_keys().iter().map(|key| key.replace(".0.", ".")).collect()
}

fn names(documented: &[(String, Option<String>)]) -> BTreeSet<String> {
    documented.iter().map(|(key, _)| key.clone()).collect()
}

/// Returns the text with one more key.
fn with(text: &str, key: &str, value: &str) -> String {
    let mut root: toml::Table = text.parse().unwrap();
    let (mut table, mut parts) = (&mut root, key.split('.').peekable());
    while let Some(part) = parts.next() {
        if parts.peek().is_none() {
            let document: toml::Table = format!("value = {value}").parse().unwrap();
            table.insert(part.to_owned(), document["value"].clone());
            break;
        }
        let inner = table.entry(part).or_insert_with(|| toml::Table::new().into());
        table = inner.as_table_mut().unwrap();
    }
    root.to_string()
}

#[test]
fn every_key_of_the_configuration_is_documented() {
    let keys = keys_of(OPTIONAL_TABLES, |file| drop(resolve::read(Path::new(""), file)));
    assert_eq!(names(&Reference::of_gateway().keys()), keys);
}

#[test]
fn pages_of_keys_are_current() {
    let source = "crates/fabric/gateway/src/config/reference";
    let command = "cargo test --workspace --profile dev --lib manual::";
    let page = Reference::of_gateway().page(Changes::ReloadOrRestart);
    assert_generated("configuration.md", source, command, &page);
    let page = Reference::of_policy().page(Changes::Reload);
    assert_generated("policy-file.md", source, command, &page);
}

#[test]
fn every_key_of_a_policy_is_documented() {
    let rules = "[[export]]\n[[accept]]\n[[transit]]\n";
    let keys = keys_of(rules, |file| drop(policy::read(&file.root(), &CallerIds::Any, Teams::One)));
    assert_eq!(names(&Reference::of_policy().keys()), keys);
}

/// Setting a key to its documented default must not change the configuration.
#[test]
fn documented_defaults_apply_without_the_key() {
    let authority = Authority::new();
    authority.issue("gw", &["antiphon://acme/eu/eu-1"], &[]);
    let path = authority.folder().join("gateway.toml");
    let read = |text: &str| {
        fs::write(&path, text).unwrap();
        let config = check(&path).unwrap_or_else(|problems| panic!("{text}: {problems:?}"));
        format!("{:?}", Config { text: String::new(), ..config })
    };
    let without = read(BASE);
    let mut compared = 0;
    for (key, default) in Reference::of_gateway().keys() {
        // These tables have required keys that refer to further files or keys.
        let whole = ["vouch.", "admin.tls.", "regions."].iter().all(|it| !key.starts_with(it));
        let Some(default) = default.filter(|_| whole) else { continue };
        let text = with(BASE, &key, &default.replace("GATEWAY", "eu-1"));
        assert_eq!(read(&text), without, "{key} = {default}");
        compared += 1;
    }
    assert!(compared > 30, "{compared}");
}

#[test]
fn documented_defaults_of_a_policy_apply_without_the_key() {
    let read = |text: &str| policy_text(Path::new("policy.toml"), text).unwrap();
    for (key, default) in Reference::of_policy().keys() {
        let Some(default) = default else { continue };
        assert_eq!(read(&with("", &key, &default)), read(""), "{key} = {default}");
    }
}
