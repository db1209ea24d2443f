//! CAs that may issue certificates for one region only.

use antiphon_identity::{
    CommonName, CredentialFiles, Credentials, IdentityError, Purpose, TrustBundle,
};

use crate::handshake::handshake;
use crate::pki::{Authority, Issued, Subject, names};
use antiphon_identity::tls::{RejectedPeer, link_client_config, link_server_config};

const EU_1: &str = "antiphon://acme/eu/eu-1";
const US_1: &str = "antiphon://acme/us/us-1";
const AP_1: &str = "antiphon://acme/ap/ap-1";

/// Returns the credentials of a gateway that trusts `general`, and that trusts `us` for region us
/// only.
fn bound(own: &Issued, general: &Authority, us: &Authority) -> Credentials {
    std::fs::write(own.path("ca.pem"), general.pem()).unwrap();
    std::fs::write(own.path("us-ca.pem"), us.pem()).unwrap();
    let [certificate, key, ca] = ["certificate.pem", "key.pem", "ca.pem"].map(|one| own.path(one));
    let mut files = CredentialFiles::new(certificate, key, ca);
    files.key_access = antiphon_identity::KeyAccess::Anyone;
    files.region_cas = [("us".to_owned(), own.path("us-ca.pem"))].into();
    assert!(files.paths().any(|path| path.ends_with("us-ca.pem")), "it is watched");
    files.load().unwrap()
}

/// Returns the reason why a gateway of `eu` rejects a client with a certificate of `ca`. The
/// gateway trusts `us` for region us only.
fn meets(
    ca: &Authority,
    uri: &str,
    (general, us): (&Authority, &Authority),
) -> Option<&'static str> {
    let eu = bound(&general.issue(&Subject::uri(EU_1)), general, us);
    let client = ca.issue_with(&Subject::uri(uri), &[], &[general]).credentials();
    let names = names(CommonName::Ignored);
    let (client, server) = (
        link_client_config(&client, &names),
        link_server_config(&eu, &names, RejectedPeer::default()),
    );
    let done = handshake(client, server, "eu-1.example.net");
    (!done.succeeded()).then(|| done.server_refusal())
}

#[test]
fn a_ca_speaks_for_its_region_alone_and_nobody_else_speaks_for_it() {
    let (general, us) = (Authority::new("general"), Authority::new("us"));
    let both = (&general, &us);
    assert_eq!(meets(&us, US_1, both), None);
    assert_eq!(meets(&us, EU_1, both), Some("foreign-ca"));
    assert_eq!(meets(&us, AP_1, both), Some("foreign-ca"));
    assert_eq!(meets(&general, US_1, both), Some("foreign-ca"));
    assert_eq!(meets(&general, AP_1, both), None);
    assert_eq!(meets(&Authority::new("us"), US_1, both), Some("untrusted"));
}

#[test]
fn the_refusal_names_the_region_and_the_ca() {
    let (general, us) = (Authority::new("general"), Authority::new("us"));
    let eu = bound(&general.issue(&Subject::uri(EU_1)), &general, &us);
    let names = names(CommonName::Ignored);
    let now = antiphon_identity::UnixTime::now();
    let own = eu.verify_member(&names, now, Purpose::ClientAuthentication).unwrap();
    assert_eq!(own.region, "eu");
    let liar = us.issue(&Subject::uri(EU_1)).credentials();
    let chain = (liar.certificate(), &[][..]);
    let refused = eu.trust().verify_member(&names, chain, now, Purpose::Statement).unwrap_err();
    let expected = IdentityError::ForeignCa { region: "eu".to_owned(), ca: "CN=us".to_owned() };
    assert_eq!(refused, expected);
}

/// Returns a bundle with the CAs in `general`, and those in `files` for one region each.
fn bundle(general: &[&Authority], files: &[(&str, &[&Authority])]) -> TrustBundle {
    let folder = tempfile::tempdir().unwrap();
    let pem = |cas: &[&Authority]| cas.iter().map(|ca| ca.pem()).collect::<String>();
    let file = |(region, cas): &(&str, &[&Authority])| {
        let path = folder.path().join(region);
        std::fs::write(&path, pem(cas)).unwrap();
        ((*region).to_owned(), path)
    };
    let files = files.iter().map(file).collect();
    let bundle = TrustBundle::from_pem(pem(general).as_bytes(), "ca.pem".as_ref()).unwrap();
    bundle.with_region_cas(&files).unwrap()
}

/// Returns the regions of which a gateway accepts a certificate of `ca`, presented with the CA
/// itself. The gateway trusts the CAs in `general`, and those in `files` for one region each.
fn accepted(
    ca: &Authority,
    general: &[&Authority],
    files: &[(&str, &[&Authority])],
) -> Vec<&'static str> {
    let bundle = bundle(general, files);
    let (names, now) = (names(CommonName::Ignored), antiphon_identity::UnixTime::now());
    let accepts = |(_, uri): &(&str, &str)| {
        let issued = ca.issue_with(&Subject::uri(uri), &[ca], general).credentials();
        let chain = (issued.certificate(), issued.chain().get(1..).unwrap());
        bundle.verify_member(&names, chain, now, Purpose::Statement).is_ok()
    };
    let regions = [("eu", EU_1), ("us", US_1), ("ap", AP_1)];
    regions.into_iter().filter(accepts).map(|(region, _)| region).collect()
}

#[test]
fn a_root_above_the_cas_of_several_regions_issues_for_none_of_them() {
    let root = Authority::new("root");
    let [eu, us, ap] = ["eu CA", "us CA", "ap CA"].map(|name| root.intermediate(name));
    let all = [&eu, &us, &root];
    let whole: [(&str, &[&Authority]); 2] = [("eu", &[&eu, &root]), ("us", &[&us, &root])];
    assert_eq!(accepted(&eu, &all, &whole), ["eu"]);
    assert_eq!(accepted(&us, &all, &whole), ["us"]);
    assert_eq!(accepted(&ap, &all, &whole), [""; 0], "a CA of another site below the root");
    let one_with_root: [(&str, &[&Authority]); 2] = [("eu", &[&eu]), ("us", &[&us, &root])];
    assert_eq!(accepted(&eu, &all, &one_with_root), ["eu"]);
    let only_us: [(&str, &[&Authority]); 1] = [("us", &[&us, &root])];
    assert_eq!(accepted(&eu, &all, &only_us), ["eu", "ap"]);
    assert_eq!(accepted(&us, &all, &only_us), ["us"]);
}

#[test]
fn other_cas_below_a_root_in_the_file_do_not_count() {
    let (general, root) = (Authority::new("general"), Authority::new("root"));
    let (eu, other, own) =
        (root.intermediate("eu"), root.intermediate("other"), Authority::new("us"));
    let with_root: [(&str, &[&Authority]); 2] = [("eu", &[&eu, &root]), ("us", &[&own])];
    for files in [&with_root[..], &with_root[..1]] {
        assert_eq!(accepted(&eu, &[&general], files), ["eu"]);
        assert_eq!(accepted(&other, &[&general], files), [""; 0]);
    }
    let only_root: [(&str, &[&Authority]); 1] = [("eu", &[&root])];
    for ca in [&eu, &other, &root] {
        assert_eq!(
            accepted(ca, &[&general], &only_root),
            ["eu"],
            "a root alone covers all below it"
        );
    }
}

#[test]
fn several_cas_above_those_of_the_regions_count_for_none_of_them() {
    let root = Authority::new("root");
    let company = root.intermediate("company");
    let [eu, us, ap] = ["eu CA", "us CA", "ap CA"].map(|name| company.intermediate(name));
    let other = root.intermediate("other");
    let general: [&Authority; 2] = [&company, &root];
    let files: [(&str, &[&Authority]); 2] =
        [("eu", &[&eu, &company, &root]), ("us", &[&us, &company, &root])];
    assert_eq!(accepted(&eu, &general, &files), ["eu"]);
    assert_eq!(accepted(&us, &general, &files), ["us"]);
    for ca in [&ap, &other, &company] {
        assert_eq!(accepted(ca, &general, &files), [""; 0]);
    }
    assert_eq!(bundle(&general, &files).shared_cas(), [].into(), "each region has a CA of its own");
}

#[test]
fn an_old_ca_counts_beside_the_new_one_that_it_has_signed() {
    let (general, old) = (Authority::new("general"), Authority::new("old"));
    let below_old = old.intermediate("below old");
    let new = Authority::new("new");
    let cross_signed = new.cross_signed("new", &old);
    let roots: [(&str, &[&Authority]); 1] = [("us", &[&old, &new, &cross_signed])];
    for ca in [&old, &below_old, &new, &new.intermediate("below new")] {
        assert_eq!(accepted(ca, &[&general], &roots), ["us"]);
    }
    // The old CA issued the certificates itself. Now one below it does.
    let below: [(&str, &[&Authority]); 1] = [("us", &[&below_old, &old])];
    for ca in [&old, &below_old] {
        assert_eq!(accepted(ca, &[&general], &below), ["us"]);
    }
}

#[test]
fn a_bundle_can_exclude_other_cas_below_its_root() {
    let root = Authority::new("root");
    let (us, other) = (root.intermediate("us"), root.intermediate("other"));
    let bundle = bundle(&[&us, &root], &[]);
    let now = antiphon_identity::UnixTime::now();
    let verify = |bundle: &TrustBundle, ca: &Authority| {
        let issued = ca.issue_with(&Subject::common_name("alice"), &[ca], &[&root]).credentials();
        let chain = issued.chain().get(1..).unwrap();
        bundle.verify(issued.certificate(), chain, now, Purpose::ClientAuthentication)
    };
    verify(&bundle, &other).unwrap();
    assert_eq!(bundle.open_roots(), ["CN=root".to_owned()].into());
    assert!(root.bundle().open_roots().is_empty(), "the rule changes nothing for a root alone");
    let bundle = bundle.without_other_cas();
    assert!(bundle.open_roots().is_empty());
    verify(&bundle, &us).unwrap();
    verify(&bundle, &root).unwrap();
    let refused = verify(&bundle, &other).unwrap_err().to_string();
    assert!(refused.contains("issuer CN=other is not trusted"), "{refused}");
}

#[test]
fn a_ca_may_speak_for_several_regions() {
    let (general, us) = (Authority::new("general"), Authority::new("us"));
    let folder = general.issue(&Subject::uri(EU_1));
    std::fs::write(folder.path("us-ca.pem"), us.pem()).unwrap();
    let files = ["us", "ap"].map(|region| (region.to_owned(), folder.path("us-ca.pem"))).into();
    let bundle = general.bundle().with_region_cas(&files).unwrap();
    let now = antiphon_identity::UnixTime::now();
    let names = names(CommonName::Ignored);
    for (uri, good) in [(US_1, true), (AP_1, true), (EU_1, false)] {
        let issued = us.issue(&Subject::uri(uri)).credentials();
        let chain = (issued.certificate(), &[][..]);
        let known = bundle.verify_member(&names, chain, now, Purpose::Statement);
        assert_eq!(known.is_ok(), good, "{uri}");
    }
    let regions = |index| bundle.regions_of(&bundle.authorities().nth(index).unwrap()).count();
    assert_eq!((regions(0), regions(1)), (0, 2));
    let both = ["ap", "us"].map(str::to_owned).into();
    assert_eq!(bundle.shared_cas(), [("CN=us".to_owned(), both)].into());
}
