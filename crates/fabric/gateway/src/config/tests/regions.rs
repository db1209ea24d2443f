//! The section `[regions]`, and names that are left out.

use std::fs;

use antiphon_admin::regions::{Change, ListFile, public_key};

use crate::{
    config::{Config, check},
    credentials::listed::tests::{change, empty, operator},
    testing::Authority,
};

const BASE: &str = r#"
fabric = "acme"
region = "eu"
gateway = "eu-1"
broker.servers = ["nats://localhost:4222"]
export.collectives = []
[link]
listen = "0.0.0.0:7440"
advertise = "gw.example.net:7440"
tls = { certificate = "gw.pem", key = "gw-key.pem", ca = "ca.pem" }
"#;

/// Reads a configuration whose certificate has this URI, or else only a host name.
fn read(uris: &[&str], more: &str) -> Result<Config, String> {
    let authority = Authority::new();
    authority.issue("gw", uris, &["gw.example.net"]);
    let mut list = empty();
    change(&mut list, "lab", Change::Remove);
    let text = ListFile::of(&list).to_text();
    let foreign = ListFile { fabric: "other".parse().unwrap(), ..ListFile::of(&list) }.to_text();
    let key = format!("{:?}", public_key(&operator()).to_string());
    for (name, text) in [
        ("good.join", text.clone()),
        ("changed.join", text.replace("lab", "lap")),
        ("foreign.join", foreign),
        ("gateway.toml", BASE.to_owned() + &more.replace("KEY", &key)),
    ] {
        fs::write(authority.folder().join(name), text).unwrap();
    }
    check(&authority.folder().join("gateway.toml")).map_err(|problems| problems.to_string())
}

#[test]
fn list_needs_no_identity_section() {
    let config = read(&[], "[regions]\nlist = 'good.join'\nsigners = [{ keys = [KEY] }]").unwrap();
    assert_eq!(config.regions.as_ref().unwrap().signers, empty().signers());
    assert!(config.region_list([]).is_removed(&"lab".parse().unwrap()));
    assert_eq!(config.warnings, []);
}

#[test]
fn mistakes_in_regions_name_their_key() {
    for (text, expected) in [
        ("", "regions.signers: is missing"),
        ("signers = [{ keys = [] }]", "keys: must contain a key"),
        ("signers = [{ keys = ['abc'] }]", "expected 64 hexadecimal digits"),
        ("signers = [{ keys = [KEY, KEY], required = 2 }]", "required: must be from 1 to 1"),
        ("signers = [{ keys = [KEY], required = 0 }]", "required: must be from 1 to 1"),
        ("refuse = ['eu']", "regions.refuse: contains our own region"),
        ("list = 'changed.join'", "changed.join: the signature of key"),
        ("list = 'foreign.join'", "is for the fabric other, expected acme"),
        ("list = 'ca.pem'", "ca.pem: not a list of regions"),
    ] {
        let problems = read(&[], &format!("[regions]\n{text}")).unwrap_err();
        assert!(problems.contains(expected), "{text}: {problems}");
    }
}

#[test]
fn names_that_are_left_out_widen_no_configuration_with_uris() {
    let cas = "[identity]\ncas = { eu = 'ca.pem' }";
    let by_host = read(&[], cas).unwrap();
    assert_eq!(by_host.naming.names.values().collect::<Vec<_>>(), [&["*"]]);
    assert!(by_host.warnings[0].to_string().contains("also those of nodes"));
    assert!(read(&["antiphon://acme/eu"], cas).unwrap().naming.names.is_empty());
    assert!(read(&[], "").unwrap_err().contains("no name in the certificate identifies a region"));
}

#[test]
fn refused_region_in_another_case_is_a_warning() {
    let warnings = |name| {
        let more =
            format!("list = 'good.join'\nsigners = [{{ keys = [KEY] }}]\nrefuse = ['{name}']");
        read(&[], &format!("[regions]\n{more}")).unwrap().warnings
    };
    assert!(warnings("LAB")[0].to_string().contains("LAB refuses nothing: the list has lab"));
    assert_eq!(warnings("lab"), []);
}
