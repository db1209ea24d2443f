//! The verdicts of `identity verify` and `config check` on certificates with a URI.

use std::fs;

use antiphon_testkit::pki::{Authority, Subject};

use super::Desk;

const NAMES: &str = "identity.names = { eu = ['eu.example.net'], us = ['us.example.net'] }";
const MIXED: &str = "identity.uri_regions = ['us']";

/// Returns a folder with certificates of one CA: those of two brokers, and three with a URI.
fn desk() -> Desk {
    let desk = Desk(tempfile::tempdir().unwrap());
    let ca = Authority::new("Puppet CA");
    desk.write("ca.pem", &ca.pem());
    for (name, subject) in [
        ("eu", Subject::host("eu.example.net")),
        ("us", Subject::host("us.example.net")),
        ("both", Subject::host("us.example.net").and_uri("antiphon://acme/us/gw")),
        ("node", Subject::host("web9.example.net").and_uri("antiphon://acme/us/gw")),
        ("invented", Subject::host("web9.example.net").and_uri("antiphon://acme/mars/gw")),
    ] {
        let files = ca.write(name, &subject);
        fs::copy(files.certificate, desk.path().join(format!("{name}.pem"))).unwrap();
        fs::copy(files.key, desk.path().join(format!("{name}-key.pem"))).unwrap();
    }
    desk
}

/// Signs a list in which `us` has this certificate. Returns the settings for it.
fn list(desk: &Desk, of_us: &str) -> String {
    for (region, certificate) in [("eu", "eu"), ("us", of_us)] {
        let request = desk.ok(&format!(
            "region request --fabric acme --region {region} --ca ca.pem --certificate {certificate}.pem"
        ));
        desk.write(&format!("{region}.request"), &request);
    }
    let key = desk.ok("region key alice.key");
    desk.write("acme.regions", &desk.ok("region init eu.request us.request --key alice.key"));
    format!("regions.list = 'acme.regions'\nregions.signers = [{{ keys = ['{}'] }}]", key.trim())
}

fn configure(desk: &Desk, region: &str, certificate: &str, settings: &[&str]) {
    let text = format!(
        "fabric = 'acme'\nregion = '{region}'\ngateway = 'gw'\n{}\n\
         broker.servers = ['nats://localhost:4222']\nexport.collectives = []\n\
         [link]\nlisten = '0.0.0.0:7440'\nadvertise = 'gw.example.net:7440'\n\
         tls = {{ certificate = '{certificate}.pem', key = '{certificate}-key.pem', ca = 'ca.pem' }}",
        settings.join("\n")
    );
    desk.write("gateway.toml", &text);
}

/// Returns the certificates that the gateway of `eu` accepts with these settings.
fn accepted(desk: &Desk, settings: &[&str]) -> Vec<&'static str> {
    configure(desk, "eu", "eu", settings);
    let is_accepted = |name: &&str| {
        let output = desk.run(&format!("identity verify {name}.pem --config gateway.toml"));
        assert!(matches!(output.status.code(), Some(0 | 2)), "{output:?}");
        output.status.success()
    };
    ["us", "both", "node", "invented"].into_iter().filter(is_accepted).collect()
}

#[test]
fn uri_admits_no_other_host_than_the_named_ones() {
    let desk = desk();
    let strict = "identity.unnamed = 'refuse'";
    assert_eq!(accepted(&desk, &[NAMES]), ["us", "both", "invented"]);
    assert_eq!(accepted(&desk, &[NAMES, strict]), ["us", "both"]);
    assert_eq!(accepted(&desk, &[NAMES, strict, MIXED]), ["us", "both", "node"]);
    let by_options = desk.run("identity verify node.pem --ca ca.pem --name us=us.example.net");
    assert_eq!(by_options.status.code(), Some(2));
}

#[test]
fn uri_admits_no_other_host_than_the_listed_ones() {
    let desk = desk();
    let list = list(&desk, "us");
    let strict = "regions.unlisted = 'refuse'";
    assert_eq!(accepted(&desk, &[&list]), ["us", "both", "invented"]);
    assert_eq!(accepted(&desk, &[&list, strict]), ["us", "both"]);
    assert_eq!(accepted(&desk, &[&list, strict, MIXED]), ["us", "both", "node"]);
    let mixing = "region update us --certificate node.pem --list acme.regions --key alice.key";
    assert!(desk.messages(mixing).contains("uri_regions has us"));
}

#[test]
fn address_in_the_list_does_not_name_a_host() {
    let desk = desk();
    let list = list(&desk, "both");
    assert_eq!(accepted(&desk, &[&list, NAMES, "identity.unnamed = 'refuse'"]), ["both", "node"]);
}

#[test]
fn gateway_that_its_uri_does_not_admit_fails_config_check() {
    let desk = desk();
    for naming in [NAMES, &list(&desk, "us")] {
        configure(&desk, "us", "node", &[naming]);
        desk.refuses("config check gateway.toml", "add us to [identity] uri_regions");
        configure(&desk, "us", "node", &[naming, MIXED]);
        desk.ok("config check gateway.toml");
    }
}
