use std::time::Duration;

use antiphon_admin::regions::{
    Change, ListSettings, ListedGateway, Revocable, Seed, SignedEntry, Signers, Source, Unlisted,
    public_key, seal, sign,
};
use antiphon_identity::{CommonName, CredentialFiles, Names, Purpose, UnixTime};
use antiphon_testkit::pki::{Authority, Subject};

use super::*;
use crate::testing::core_config;

pub(crate) fn operator() -> Seed {
    Seed::from_bytes([1; 32])
}

pub(crate) fn empty() -> RegionList {
    let signers = Signers { keys: [public_key(&operator())].into(), required: 1, regions: None };
    RegionList::new("acme".parse().unwrap(), vec![signers])
}

/// Signs a change, and adds it to the list.
pub(crate) fn change(list: &mut RegionList, region: &str, change: Change) -> SignedEntry {
    let draft = list.draft(&region.parse().unwrap(), change, Duration::ZERO).unwrap();
    let mut entry = seal(draft).unwrap();
    sign(&mut entry, &operator());
    assert_eq!(list.merge([entry.clone()], Source::Untrusted).refused, []);
    entry
}

/// Returns the revocation of the key in a certificate.
pub(crate) fn revocation_of(pem: &[u8]) -> Revoked {
    let certificates = Revocable::certificates(pem, &Description::default()).unwrap();
    certificates[0].without(&Revoked::default()).remove(0)
}

fn described(ca: String, names: &[&str]) -> Description {
    Description {
        ca,
        names: names.iter().map(|it| (*it).to_owned()).collect(),
        ..Default::default()
    }
}

/// The gateway `eu-1`, with the CA `ours`.
struct Judge {
    ours: Authority,
    files: CredentialFiles,
    names: BTreeMap<String, Vec<String>>,
    config: antiphon_core::Config,
    list: RegionList,
}

impl Judge {
    fn new() -> Self {
        let ours = Authority::new("Puppet CA");
        let files = ours.write("gw", &Subject::uri("antiphon://acme/eu/eu-1"));
        Self { ours, files, names: BTreeMap::new(), config: core_config(), list: empty() }
    }

    fn add(&mut self, region: &str, ca: &Authority, names: &[&str]) {
        change(&mut self.list, region, Change::Add(described(ca.pem(), names)));
    }

    /// Returns the region that a certificate proves, or the kind of the error.
    fn verdict(&self, ca: &Authority, subject: &Subject) -> String {
        let mut trust = ListedTrust::default();
        trust.update(&self.list, &self.config);
        let own = trust.apply(&self.files.load().unwrap());
        let names = Names::new("acme", &self.names, CommonName::Ignored).unwrap();
        let peer = ca.issue_with(subject, &[ca], &[ca]).credentials();
        let chain = peer.chain().split_first().unwrap();
        match own.trust().verify_member(&names, chain, UnixTime::now(), Purpose::Statement) {
            Ok((identity, _)) => identity.region,
            Err(error) => error.kind().to_owned(),
        }
    }
}

#[test]
fn listed_ca_proves_only_the_listed_hosts_of_its_own_region() {
    let mut judge = Judge::new();
    // Many Puppet CAs have the same name.
    let [us, ap] = [(); 2].map(|()| Authority::new("Puppet CA"));
    judge.add("us", &us, &["gw1.example.net"]);
    judge.add("ap", &ap, &["gw1.example.net", "gw*.ap.example.net"]);
    for (ca, subject, expected) in [
        (&us, Subject::dns("GW1.example.net"), "us"),
        (&ap, Subject::dns("gw1.example.net"), "ap"),
        (&ap, Subject::dns("gw7.ap.example.net"), "ap"),
        (&ap, Subject::uri("antiphon://acme/ap/ap-9"), "unnamed-host"),
        (&ap, Subject::dns("gw7.ap.example.net").and_uri("antiphon://acme/ap/ap-9"), "ap"),
        (&ap, Subject::dns("node.ap.example.net"), "unknown-region"),
        (&us, Subject::dns("gw7.ap.example.net"), "unknown-region"),
        (&us, Subject::uri("antiphon://acme/ap/ap-1"), "untrusted"),
        (&us, Subject::uri("antiphon://acme/unlisted"), "untrusted"),
        (&judge.ours, Subject::uri("antiphon://acme/us/us-1"), "untrusted"),
        (&judge.ours, Subject::uri("antiphon://acme/unlisted"), "unlisted"),
    ] {
        assert_eq!(judge.verdict(ca, &subject), expected);
    }
}

#[test]
fn ca_below_that_of_another_region_cannot_act_for_it_even_after_its_removal() {
    let mut judge = Judge::new();
    let root = Authority::new("root");
    let below = root.intermediate("ap");
    judge.add("us", &root, &[]);
    judge.add("ap", &below, &[]);
    let as_us = Subject::uri("antiphon://acme/us/us-1");
    assert_eq!([&root, &below].map(|ca| judge.verdict(ca, &as_us)), ["us", "foreign-ca"]);
    change(&mut judge.list, "ap", Change::Remove);
    assert_eq!([&root, &below].map(|ca| judge.verdict(ca, &as_us)), ["us", "foreign-ca"]);
}

#[test]
fn removal_overrides_identity_and_the_configured_cas() {
    let mut judge = Judge::new();
    let (ap, us) = (Authority::new("ap"), Authority::new("us"));
    std::fs::write(&judge.files.ca, judge.ours.pem() + &ap.pem()).unwrap();
    judge.files.region_cas = [("us".to_owned(), us.folder().join("ca.pem"))].into();
    judge.names = [("us".to_owned(), vec!["gw.us.example.net".to_owned()])].into();
    let verdicts = |judge: &Judge| {
        [
            judge.verdict(&us, &Subject::dns("gw.us.example.net")),
            judge.verdict(&ap, &Subject::uri("antiphon://acme/ap/ap-1")),
            judge.verdict(&ap, &Subject::uri("antiphon://acme/disguised")),
        ]
    };
    assert_eq!(verdicts(&judge), ["us", "ap", "disguised"]);
    judge.add("ap", &ap, &[]);
    change(&mut judge.list, "ap", Change::Remove);
    change(&mut judge.list, "us", Change::Remove);
    assert_eq!(verdicts(&judge), ["removed", "removed", "foreign-ca"]);
}

#[test]
fn hosts_of_a_removed_region_can_return_under_a_new_name() {
    let mut judge = Judge::new();
    let (ca, host) = (Authority::new("us"), Subject::dns("gw.example.net"));
    judge.add("us", &ca, &["gw.example.net"]);
    change(&mut judge.list, "us", Change::Remove);
    assert_eq!(judge.verdict(&ca, &host), "removed");
    judge.add("amer", &ca, &["gw.example.net"]);
    assert_eq!(judge.verdict(&ca, &host), "amer");
    let refuse = ["amer".parse().unwrap()].into();
    judge.config.regions = Some(ListSettings { refuse, ..ListSettings::default() });
    assert_eq!(judge.verdict(&ca, &host), "removed");
}

#[test]
fn revocations_reject_a_name_a_host_a_key_and_a_serial_of_their_region_only() {
    let mut judge = Judge::new();
    let ca = Authority::new("shared");
    let mut description = described(ca.pem(), &["*.ap.example.net"]);
    let listed = ListedGateway { address: None, host: Some("two.ap.example.net".to_owned()) };
    description.gateways.insert("ap-2".parse().unwrap(), listed);
    change(&mut judge.list, "ap", Change::Add(description.clone()));
    judge.add("us", &ca, &[]);
    let stolen = Subject::dns("key.ap.example.net");
    let listed = Revocable::listed(ca.crl(&[7], false).as_bytes(), &description).unwrap();
    let mut all = listed[0].without(&Revoked::default());
    all.push(revocation_of(ca.sign(&stolen).as_bytes()));
    all.push(Revoked::gateway("ap-2".parse().unwrap(), Some(&description)));
    all.into_iter()
        .for_each(|revoked| drop(change(&mut judge.list, "ap", Change::Revoke(revoked))));
    for (subject, expected) in [
        (Subject::uri("antiphon://acme/ap/ap-2"), "revoked"),
        (Subject::dns("two.ap.example.net"), "revoked"),
        (stolen.with_serial(99), "revoked"),
        (Subject::dns("key.ap.example.net"), "ap"),
        (Subject::dns("one.ap.example.net").with_serial(7), "revoked"),
        (Subject::uri("antiphon://acme/us/us-1").with_serial(7), "us"),
    ] {
        assert_eq!(judge.verdict(&ca, &subject), expected);
    }
    let known = judge.list.all_revoked(&"ap".parse().unwrap());
    assert_eq!(listed[0].without(&known), []);
    let forged = Authority::new("shared").crl(&[8], false);
    assert!(Revocable::listed(forged.as_bytes(), &description).is_err());
}

#[test]
fn configured_crl_applies_to_a_listed_ca_and_not_to_its_namesake() {
    let mut judge = Judge::new();
    let [us, ap] = [(); 2].map(|()| Authority::new("other CA"));
    judge.add("us", &us, &[]);
    judge.add("ap", &ap, &[]);
    let crl = judge.ours.folder().join("crl.pem");
    std::fs::write(&crl, us.crl(&[7], false)).unwrap();
    judge.files.crl = vec![crl];
    let subject = |region: &str| Subject::uri(&format!("antiphon://acme/{region}")).with_serial(7);
    assert_eq!(judge.verdict(&us, &subject("us")), "revoked");
    assert_eq!(judge.verdict(&ap, &subject("ap")), "ap");
}

#[test]
fn configured_pattern_counts_only_with_the_ca_of_its_region() {
    let mut judge = Judge::new();
    let us = Authority::new("Puppet CA");
    judge.files.region_cas = [("us".to_owned(), us.folder().join("ca.pem"))].into();
    let pattern = || vec!["gw*.example.net".to_owned()];
    judge.names = [("us".to_owned(), pattern()), ("unbound".to_owned(), pattern())].into();
    for (ca, name, expected) in [
        (&us, "gw1.example.net", "us"),
        (&us, "node.example.net", "unknown-region"),
        (&us, "gw1.example.net.evil.org", "unknown-region"),
        (&judge.ours, "gw1.example.net", "unknown-region"),
    ] {
        assert_eq!(judge.verdict(ca, &Subject::dns(name)), expected, "{name}");
    }
}

#[test]
fn lapsed_region_does_not_return_to_its_configured_ca() {
    let mut judge = Judge::new();
    judge.config.regions = Some(ListSettings::default());
    judge.add("us", &Authority::new("new CA"), &[]);
    judge.list.set_signers(Vec::new());
    assert_eq!(judge.verdict(&judge.ours, &Subject::uri("antiphon://acme/us")), "untrusted");
}

#[test]
fn host_of_a_removed_region_does_not_fall_to_the_pattern_of_a_member() {
    let mut judge = Judge::new();
    let ca = Authority::new("shared");
    judge.add("us", &ca, &["gw*.example.net"]);
    judge.add("ap", &ca, &["gw1.ap.example.net"]);
    change(&mut judge.list, "ap", Change::Remove);
    assert_eq!(judge.verdict(&ca, &Subject::dns("gw1.ap.example.net")), "removed");
    assert_eq!(judge.verdict(&ca, &Subject::dns("gw1.us.example.net")), "us");
}

#[test]
fn ca_of_one_region_issues_nothing_for_unlisted_regions_unless_they_are_named() {
    let mut judge = Judge::new();
    let root = Authority::new("root");
    let [us, old, shared] = ["us", "old", "shared"].map(|name| root.intermediate(name));
    std::fs::write(&judge.files.ca, judge.ours.pem() + &root.pem()).unwrap();
    let former = old.bundle().authorities().next().unwrap().fingerprint;
    let former_cas = vec![antiphon_admin::regions::Digest(*former.as_bytes())];
    let description = Description { former_cas, ..described(us.pem() + &root.pem(), &[]) };
    change(&mut judge.list, "us", Change::Add(description));
    change(&mut judge.list, "eu", Change::Add(described(judge.ours.pem(), &[])));
    for region in ["a", "b"] {
        change(&mut judge.list, region, Change::Add(described(shared.pem() + &root.pem(), &[])));
    }
    let lab = Subject::uri("antiphon://acme/lab").and_dns("gw.lab.example.net");
    let verdicts =
        |judge: &Judge| [&us, &old, &shared, &judge.ours].map(|ca| judge.verdict(ca, &lab));
    assert_eq!(verdicts(&judge), ["foreign-ca", "foreign-ca", "lab", "lab"]);
    judge.names = [("lab".to_owned(), vec!["gw.lab.example.net".to_owned()])].into();
    assert_eq!(verdicts(&judge), ["lab"; 4]);
    judge.config.regions = Some(ListSettings { unlisted: Unlisted::Refuse, ..Default::default() });
    assert_eq!(verdicts(&judge), ["untrusted"; 4]);
    assert_eq!(judge.verdict(&us, &Subject::uri("antiphon://acme/us")), "us");
}

#[test]
fn issuer_below_a_shared_root_issues_nothing_for_unlisted_regions() {
    let mut judge = Judge::new();
    let root = Authority::new("root");
    let [of_us, of_ap, other] = ["us", "ap", "other"].map(|name| root.intermediate(name));
    std::fs::write(&judge.files.ca, judge.ours.pem() + &root.pem()).unwrap();
    let us = Description { issuers: of_us.pem(), ..described(root.pem(), &[]) };
    change(&mut judge.list, "us", Change::Add(us));
    change(&mut judge.list, "ap", Change::Add(described(of_ap.pem() + &root.pem(), &[])));
    let lab = Subject::uri("antiphon://acme/lab");
    assert_eq!([&of_us, &other].map(|ca| judge.verdict(ca, &lab)), ["foreign-ca", "lab"]);
    assert_eq!(judge.verdict(&of_us, &Subject::uri("antiphon://acme/us")), "us");
}

#[test]
fn entry_that_names_the_issuer_of_another_region_does_not_distrust_its_gateways() {
    let mut judge = Judge::new();
    let root = Authority::new("root");
    let [of_us, of_ap] = ["us", "ap"].map(|name| root.intermediate(name));
    let us = Description { issuers: of_us.pem(), ..described(root.pem(), &["gw.us.example.net"]) };
    change(&mut judge.list, "us", Change::Add(us));
    change(&mut judge.list, "ap", Change::Add(described(of_ap.pem() + &of_us.pem(), &[])));
    let gateway = Subject::dns("gw.us.example.net");
    assert_eq!([&of_us, &of_ap].map(|ca| judge.verdict(ca, &gateway)), ["us", "foreign-ca"]);
}

#[test]
fn revocation_that_only_a_sibling_holds_applies_to_callers() {
    let mut judge = Judge::new();
    let ca = Authority::new("us");
    judge.add("us", &ca, &[]);
    let mut trust = ListedTrust::default();
    trust.update(&judge.list, &judge.config);
    let (us, revoked) =
        ("us".parse().unwrap(), revocation_of(ca.sign(&Subject::dns("m")).as_bytes()));
    let callers =
        trust.callers(&judge.config.region, &[(RegionId::clone(&us), revoked.clone())].into());
    assert_eq!(callers[&us].denied, denied(&revoked));
}
