//! Forged lists and ordinary slips, each beside the right use.

use std::os::unix::fs::PermissionsExt;

use antiphon_admin::regions::{Change, Entry};

use super::*;

impl Desk {
    fn public(&self, name: &str) -> String {
        self.ok(&format!("region key {name}.key --show")).trim().to_owned()
    }

    fn edit(&self, file: &str, edit: impl FnOnce(&mut ListFile)) {
        let mut list = ListFile::parse(&self.read(file)).unwrap();
        edit(&mut list);
        self.write(file, &list.to_text());
    }

    /// Writes the request of a region with one gateway, whose certificate file contains `chain`.
    fn request(&self, region: &str, ca: &str, chain: &str, more: &str) {
        self.write(&format!("{region}-ca.pem"), ca);
        self.write(&format!("{region}-1.pem"), chain);
        let files = format!("--ca {region}-ca.pem --certificate {region}-1.pem");
        let request =
            self.ok(&format!("region request --fabric acme --region {region} {files} {more}"));
        self.write(&format!("{region}.request"), &request);
    }

    /// Adds a region with one gateway, and returns the messages.
    fn add(&self, region: &str, listed: &str, issuer: &Authority) -> String {
        let chain = issuer.sign(&Subject::host(&format!("{region}-1.example.net"))) + &issuer.pem();
        self.request(region, listed, &chain, "");
        self.messages(&format!("region add {region}.request {ALICE}"))
    }
}

#[test]
fn key_that_a_thief_has_added_is_not_passed_on_until_the_operator_names_it() {
    let desk = Desk::with_list();
    let thief = desk.public("bob");
    desk.edit("acme.regions", |list| {
        list.signers[0].keys.extend(thief.parse::<regions::OperatorKey>())
    });
    for command in ["add ap.request", "update us --yes", "export"] {
        desk.refuses(&format!("region {command} {ALICE}"), &format!("add --signer {thief}"));
    }
    desk.refuses("region export --list acme.regions", "does not know");
    for command in ["revoke us --gateway us-2", "remove us"] {
        assert!(desk.messages(&format!("region {command} {ALICE}")).contains("(warning)"));
    }
    desk.refuses(&format!("region add ap.request {ALICE}"), "does not know");

    desk.ok(&format!("region add ap.request {ALICE} --signer {thief}"));
    desk.ok(&format!("region update ap {ALICE}"));
}

#[test]
fn fewer_required_signatures_are_not_passed_on() {
    let desk = Desk::new();
    let init = "region init eu.request --key alice.key --key bob.key --required 2";
    desk.write("acme.regions", &desk.ok(init));
    desk.edit("acme.regions", |list| list.signers[0].required = 1);
    desk.refuses(&format!("region export {ALICE}"), "may do more than this machine has recorded");
}

#[test]
fn forged_entry_is_neither_exported_nor_built_on() {
    for removes in [true, false] {
        let desk = Desk::with_list();
        desk.edit("acme.regions", |file| {
            let (list, us) = (file.list(), "us".parse().unwrap());
            let update = Change::Update(list.member_description(&us).unwrap().clone());
            let change = if removes { Change::Remove } else { update };
            let mut forged =
                regions::seal(list.draft(&us, change, Default::default()).unwrap()).unwrap();
            regions::sign(&mut forged, &Seed::generate().unwrap());
            file.entries.push(forged);
        });
        for command in [
            &format!("export {ALICE}"),
            &format!("update us {ALICE}"),
            "sign --all acme.regions --key alice.key",
        ] {
            desk.refuses(&format!("region {command}"), "signed only by the unknown key");
        }
    }
}

#[test]
fn machine_without_a_record_records_the_signers_at_first_use() {
    let desk = Desk::with_list();
    fs::remove_dir_all(desk.path().join("antiphon")).unwrap();
    assert!(desk.messages("region export --list acme.regions").contains("nothing was verified"));
    let other = format!("region export --list acme.regions --signer {}", desk.public("bob"));
    desk.refuses(&other, "did not name");
    let first = desk.messages(&format!("region update us {ALICE}"));
    assert!(
        first.contains(&format!("acme.json: 1 of the keys {}", desk.public("alice"))),
        "{first}"
    );
    let later = desk.messages("region export --list acme.regions");
    assert!(!later.contains("verified") && !later.contains("recorded"), "{later}");
}

#[test]
fn withdrawn_key_stays_known_until_its_entries_are_signed_again() {
    let desk = Desk::new();
    desk.write("acme.regions", &desk.ok("region init eu.request --key alice.key"));
    let bob = desk.public("bob").parse().unwrap();
    desk.edit("acme.regions", |list| list.signers[0].keys = [bob].into());
    desk.ok("region export --list acme.regions --key bob.key");
    desk.ok("region sign --all acme.regions --key bob.key");
}

#[test]
fn second_init_keeps_the_recorded_signers() {
    let desk = Desk::with_list();
    assert!(desk.messages("region init eu.request --key bob.key").contains("knows other signers"));
    desk.ok("region export --list acme.regions");
}

#[test]
fn secret_key_is_not_a_signer_and_is_never_printed() {
    let desk = Desk::with_list();
    let secret = desk.read("alice.key");
    for (options, reason) in
        [("--key alice.key --signer", "a secret key is given"), ("--key", "name of a file")]
    {
        let command = format!("region init eu.request {options} {secret}");
        desk.refuses(&command, reason);
        assert!(!String::from_utf8(desk.run(&command).stderr).unwrap().contains(secret.trim()));
    }
    let update = format!("region update us {ALICE}");
    assert!(!desk.messages(&update).contains("chmod"));
    fs::set_permissions(desk.path().join("alice.key"), fs::Permissions::from_mode(0o644)).unwrap();
    assert!(desk.messages(&update).contains("alice.key: other users have access"));
}

#[test]
fn revoke_counts_every_certificate_and_names_regions_with_the_same_ca() {
    let desk = Desk::with_list();
    let root = Authority::new("root");
    let [ca, apart] = ["shared", "apart"].map(|name| root.intermediate(name));
    let chain = ca.pem() + &root.pem();
    desk.add("a", &chain, &ca);
    assert!(
        desk.add("b", &chain, &ca).contains("CN=shared of b can also issue certificates for a")
    );
    assert!(!desk.add("c", &(apart.pem() + &root.pem()), &apart).contains("can also"));
    let users = ["mallory", "trudy"].map(|name| ca.sign(&Subject::host(name)));
    desk.write("users.pem", &(users.concat() + &chain));
    let revoke = format!("region revoke a --certificate users.pem --reason left {ALICE}");

    let first = desk.messages(&revoke);
    assert!(
        first.contains("a: 2 certificates newly revoked") && first.contains("listed for b, where"),
        "{first}"
    );
    let second = desk.messages(&format!("{revoke} --all-regions"));
    assert!(
        second.contains("a: 0 certificates") && second.contains("b: 2 certificates"),
        "{second}"
    );

    assert!(desk.ok("region list b --list acme.regions").contains("left: CN=mallory"));
    assert_eq!(desk.region("c")["revocations"], json!([]));
}

#[test]
fn revoke_fails_for_what_it_would_skip_or_what_has_no_effect() {
    let desk = Desk::with_list();
    let root = Authority::new("root");
    let [ca, other] = ["issuing", "other"].map(|name| root.intermediate(name));
    desk.add("a", &root.pem(), &ca);
    desk.write("issuing.pem", &ca.pem());
    desk.write("other.crl", &(other.crl(&[7], false) + &root.crl(&[], false)));
    desk.write("own.crl", &(ca.crl(&[7, 8], false) + &root.crl(&[], false)));
    desk.write(
        "huge.crl",
        &ca.crl(&(0..60_000).map(|it| u64::MAX - it).collect::<Vec<_>>(), false),
    );
    for (options, reason) in [
        ("a --crl other.crl", "the CRL of CN=other is not signed by a CA of the region"),
        ("a --crl huge.crl --save change", "has no room"),
        ("us --certificate us-ca.pem", "has no effect"),
    ] {
        desk.refuses(&format!("region revoke {options} {ALICE}"), reason);
    }
    let revoke = |options| desk.messages(&format!("region revoke a {options} {ALICE}"));
    assert!(revoke("--crl own.crl").contains("2 certificates newly revoked"));
    assert!(revoke("--crl own.crl").contains("0 certificates newly revoked"));
    assert!(revoke("--certificate issuing.pem").contains("1 certificate newly revoked"));
}

#[test]
fn crl_is_shown_with_date_and_size_and_a_stale_one_reinstates_nothing() {
    let desk = Desk::with_list();
    let ca = Authority::new("Puppet CA");
    desk.add("a", &ca.pem(), &ca);
    let revoke = |year, serials: &[u64]| {
        desk.write("crl.pem", &ca.crl_between(year, 4000, serials));
        desk.messages(&format!("region revoke a --crl crl.pem {ALICE}"))
    };

    let shown = revoke(2020, &[7, 8]);
    assert!(shown.contains("made 2020-01-01T00:00:00.000Z, lists 2 certificates"), "{shown}");

    let before = desk.read("acme.regions");
    assert!(revoke(2019, &[7]).contains("the list contains all of them already"));
    let empty = revoke(2018, &[]);
    assert!(empty.contains("the CRL is empty") && empty.contains("config print cacrl"), "{empty}");
    assert_eq!(desk.read("acme.regions"), before);
}

#[test]
fn second_signer_sees_the_difference_and_refuses_a_revocation_that_does_more() {
    let desk = Desk::new();
    let init = "region init eu.request us.request --key alice.key --key bob.key --required 2";
    desk.write("acme.regions", &desk.ok(init));
    desk.ok(&format!(
        "region update us --remove-gateway us-1 --name gw.example.net {ALICE} --save update"
    ));
    let shown = desk.messages("region sign update --key bob.key");
    assert!(
        shown.contains("- gateway     us-1")
            && shown.contains("+ gateways    certificates for gw."),
        "{shown}"
    );
    assert!(!shown.contains("us-2") && !shown.contains("CA of us"), "{shown}");

    desk.ok(&format!("region revoke us --gateway us-2 {ALICE} --save revocation"));
    let admission = desk.region("us")["entry"]["id"].as_str().unwrap().parse().unwrap();
    desk.edit("revocation", |file| {
        let entry = Entry { replaces: vec![admission], ..file.entries.remove(0).entry };
        file.entries.push(regions::seal(entry).unwrap());
    });
    desk.refuses("region sign revocation --key bob.key", "also replaces the admission of us");
}

#[test]
fn names_and_hosts_of_other_regions_stay_theirs() {
    let desk = Desk::new();
    for (region, more) in [("a", ""), ("b", ""), ("c", "--gateway eu-1=gw1.c.example.net")] {
        let ca = Authority::new(region);
        desk.request(
            region,
            &ca.pem(),
            &ca.sign(&Subject::host(&format!("gw1.{region}.example.net"))),
            more,
        );
    }
    desk.write(
        "acme.regions",
        &desk.ok("region init a.request b.request eu.request --key alice.key"),
    );
    let names =
        ["a", "b"].map(|region| desk.region(region)["entry"]["gateways"][0]["gateway"].clone());
    assert_eq!(names, ["gw1", "b-gw1"]);
    desk.ok(&format!("region update b --certificate b-1.pem {ALICE}"));
    assert_eq!(desk.region("b")["entry"]["gateways"].as_array().unwrap().len(), 1);

    let ap = desk.read("ap.request");
    desk.write("host.request", &ap.replace("ap-1.example.net", "EU-1.example.net"));
    desk.write("case.request", &ap.replace("\"ap\"", "\"EU\""));
    for (request, reason) in [
        ("c", "region eu has a gateway eu-1"),
        ("host", "eu-1.example.net is a gateway of region eu already"),
        ("case", "EU differs from region eu only in case"),
    ] {
        desk.refuses(&format!("region add {request}.request {ALICE}"), reason);
    }
}

#[test]
fn replaced_ca_is_remembered_until_it_returns() {
    let desk = Desk::with_list();
    let old = desk.region("us")["entry"]["cas"][0]["fingerprint"].clone();
    desk.ok(&format!("region update us --ca ap-ca.pem {ALICE}"));
    desk.ok(&format!("region update us {ALICE}"));
    assert_eq!(desk.region("us")["entry"]["former_cas"], json!([old]));
    desk.ok(&format!("region update us --ca us-ca.pem {ALICE}"));
    assert_ne!(desk.region("us")["entry"]["former_cas"][0], old);
}
