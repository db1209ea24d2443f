//! Lists of revoked certificates.

use std::path::PathBuf;

use antiphon_identity::{
    CredentialFiles, Credentials, IdentityError, KeyAccess, Purpose, TrustBundle,
};

use crate::pki::{Authority, SERIAL_OF_INTERMEDIATES, Subject, YEAR_2000, at};

struct Revoking {
    authority: Authority,
    folder: tempfile::TempDir,
}

impl Revoking {
    fn new() -> Self {
        Self { authority: Authority::new("CA"), folder: tempfile::tempdir().unwrap() }
    }

    fn file(&self, name: &str, text: &str) -> PathBuf {
        let path = self.folder.path().join(name);
        std::fs::write(&path, text).unwrap();
        path
    }

    /// Returns the CA's bundle with these lists.
    fn bundle(&self, crl: &[PathBuf]) -> TrustBundle {
        self.authority.bundle().with_revoked(crl).unwrap()
    }
}

fn verify(bundle: &TrustBundle, own: &Credentials) -> Result<(), IdentityError> {
    let now = at(YEAR_2000);
    let chain = own.chain().get(1..).unwrap_or_default();
    bundle.verify(own.certificate(), chain, now, Purpose::Statement).map(|_| ())
}

#[test]
fn a_revoked_certificate_is_refused_and_its_neighbour_is_not() {
    let world = Revoking::new();
    let (seven, eight) =
        (Subject::uri("antiphon://acme/eu/eu-1"), Subject::uri("antiphon://acme/eu/eu-2"));
    let seven = world.authority.issue(&seven.with_serial(7)).credentials();
    let eight = world.authority.issue(&eight.with_serial(8)).credentials();
    let crl = world.file("crl.pem", &world.authority.crl(&[7], false));
    let bundle = world.bundle(&[crl]);
    assert_eq!(verify(&bundle, &seven), Err(IdentityError::Revoked));
    assert_eq!(verify(&bundle, &eight), Ok(()));
    assert_eq!(verify(&world.authority.bundle(), &seven), Ok(()), "without the list");
    assert_eq!(bundle.revocations().map(|one| one.revoked).collect::<Vec<_>>(), [1]);
}

#[test]
fn a_list_past_its_next_update_still_counts() {
    let world = Revoking::new();
    let seven = world.authority.issue(&Subject::dns("a").with_serial(7)).credentials();
    let crl = world.file("crl.pem", &world.authority.crl(&[7], true));
    let long_after = at(4_000_000_000);
    let refused =
        world.bundle(&[crl]).verify(seven.certificate(), &[], long_after, Purpose::Statement);
    assert_eq!(refused, Err(IdentityError::Revoked));
}

#[test]
fn the_newest_valid_list_of_a_ca_counts_wherever_it_is() {
    let world = Revoking::new();
    let ca = &world.authority;
    let seven = ca.issue(&Subject::dns("a").with_serial(7)).credentials();
    // The certificate is verified in the year 2000.
    let old = ca.crl_between(1998, 4000, &[]);
    let old_with_seven = ca.crl_between(1998, 4000, &[7]);
    let cases = [
        ("revoked since", &old, ca.crl_between(1999, 2000, &[7]), Err(IdentityError::Revoked)),
        ("released since", &old_with_seven, ca.crl_between(1999, 4000, &[]), Ok(())),
        (
            "the newer list is not valid yet",
            &old_with_seven,
            ca.crl_between(2100, 4000, &[]),
            Err(IdentityError::Revoked),
        ),
        (
            "the newer list is forged",
            &old_with_seven,
            Authority::new("CA").crl_between(1999, 4000, &[]),
            Err(IdentityError::Revoked),
        ),
    ];
    for (case, old, newer, expected) in cases {
        for lists in [format!("{old}{newer}"), format!("{newer}{old}")] {
            let bundle = world.bundle(&[world.file("crl.pem", &lists)]);
            assert_eq!(verify(&bundle, &seven), expected, "{case}");
        }
    }
    let superseded = world.file("crl.pem", &format!("{old}{}", ca.crl_between(1999, 2000, &[7])));
    let shown: Vec<_> = world.bundle(&[superseded]).revocations().cloned().collect();
    assert_eq!(shown.iter().map(|list| list.revoked).collect::<Vec<_>>(), [1]);
}

#[test]
fn cas_with_the_same_name_have_their_own_lists() {
    let world = Revoking::new();
    let (old, new) = (&world.authority, Authority::new("CA"));
    let both = [old.pem(), new.pem()].concat();
    let both = TrustBundle::from_pem(both.as_bytes(), "ca.pem".as_ref()).unwrap();
    let lists = [old.crl_between(1999, 4000, &[7]), new.crl_between(1998, 4000, &[8])].concat();
    let bundle = both.with_revoked(&[world.file("crl.pem", &lists)]).unwrap();
    for (ca, revoked) in [(old, 7), (&new, 8)] {
        for serial in [7, 8] {
            let issued = ca.issue(&Subject::dns("a").with_serial(serial)).credentials();
            let expected = if serial == revoked { Err(IdentityError::Revoked) } else { Ok(()) };
            assert_eq!(verify(&bundle, &issued), expected, "{serial}, revoked is {revoked}");
        }
    }
}

#[test]
fn a_list_of_another_ca_revokes_nothing() {
    let world = Revoking::new();
    let seven = world.authority.issue(&Subject::dns("a").with_serial(7)).credentials();
    let other = Authority::new("another CA");
    let crl = world.file("crl.pem", &other.crl(&[7], false));
    assert_eq!(verify(&world.bundle(&[crl]), &seven), Ok(()));
    let namesake = Authority::new("CA");
    let forged = world.file("forged.pem", &namesake.crl(&[7], false));
    assert!(
        verify(&world.bundle(&[forged]), &seven).is_err(),
        "a list that none of our CAs signed"
    );
}

#[test]
fn an_intermediate_that_was_revoked_takes_its_certificates_with_it() {
    let world = Revoking::new();
    let below = world.authority.intermediate("intermediate");
    let issued = below.issue_with(&Subject::dns("a"), &[&below], &[&world.authority]);
    let own = issued.credentials();
    let crl = world.file("crl.pem", &world.authority.crl(&[SERIAL_OF_INTERMEDIATES], false));
    assert_eq!(verify(&world.authority.bundle(), &own), Ok(()));
    assert_eq!(verify(&world.bundle(&[crl]), &own), Err(IdentityError::Revoked));
}

/// Returns the result for a certificate of the last CA, which is presented alone or with that CA.
/// The bundle contains all of `cas`, and the lists of those that revoke an intermediate.
fn verify_below(cas: &[&Authority], revoking: &[&Authority]) -> [Result<(), IdentityError>; 2] {
    let world = Revoking::new();
    let pem: String = cas.iter().map(|ca| ca.pem()).collect();
    let lists: String =
        revoking.iter().map(|ca| ca.crl(&[SERIAL_OF_INTERMEDIATES], false)).collect();
    let bundle = TrustBundle::from_pem(pem.as_bytes(), "ca.pem".as_ref()).unwrap();
    let bundle = bundle.with_revoked(&[world.file("crl.pem", &lists)]).unwrap();
    let issuer = *cas.last().unwrap();
    [&[][..], &[issuer]].map(|chain| {
        verify(&bundle, &issuer.issue_with(&Subject::dns("a"), chain, cas).credentials())
    })
}

#[test]
fn a_ca_of_the_bundle_that_was_revoked_is_not_trusted() {
    let (root, other) = (Authority::new("root"), Authority::new("other root"));
    let company = root.intermediate("company");
    let issuing = company.intermediate("issuing");
    let revoked = [Err(IdentityError::Revoked), Err(IdentityError::Revoked)];
    assert_eq!(verify_below(&[&root, &company], &[&root]), revoked);
    assert_eq!(verify_below(&[&root, &company, &issuing], &[&company]), revoked);
    assert_eq!(verify_below(&[&root, &company, &issuing], &[&root]), revoked, "a CA above it");
    assert_eq!(verify_below(&[&root, &other, &company], &[&other]), [Ok(()), Ok(())]);
    assert_eq!(verify_below(&[&root, &company, &root], &[&root]), [Ok(()), Ok(())]);
}

#[test]
fn a_root_stays_trusted_if_its_cross_signed_certificate_was_revoked() {
    let (old, new) = (Authority::new("old"), Authority::new("new"));
    let (old_by_new, new_by_old) = (old.cross_signed("old", &new), new.cross_signed("new", &old));
    assert_eq!(verify_below(&[&old, &new_by_old, &new], &[&old]), [Ok(()), Ok(())]);
    let world = Revoking::new();
    let lists = [&old, &new].map(|ca| ca.crl(&[SERIAL_OF_INTERMEDIATES], false)).concat();
    let pem = [old_by_new.pem(), new_by_old.pem()].concat();
    let bundle = TrustBundle::from_pem(pem.as_bytes(), "ca.pem".as_ref()).unwrap();
    let error = bundle.with_revoked(&[world.file("crl.pem", &lists)]).unwrap_err().to_string();
    assert!(error.contains("revokes all trusted CAs"), "{error}");
}

#[test]
fn files_hold_several_lists_in_pem_or_one_in_der() {
    let world = Revoking::new();
    let other = Authority::new("another CA");
    let both = world.authority.crl(&[7], false) + &other.crl(&[8, 9], false);
    let pem = world.file("both.pem", &both);
    let bundle = world.bundle(&[pem]);
    let issuers: Vec<_> = bundle.revocations().map(|one| one.issuer.clone()).collect();
    assert_eq!(issuers, ["CN=CA", "CN=another CA"]);
    let marked = world.file("marked.pem", &format!("\u{feff}{both}"));
    assert_eq!(world.bundle(&[marked]).revocations().count(), 2, "a file with a byte-order mark");
    let damaged = world.file("damaged.pem", &both.replace('A', "?"));
    let error = world.authority.bundle().with_revoked(&[damaged]).unwrap_err().to_string();
    assert!(error.contains("damaged.pem"), "{error}");
}

#[test]
fn credentials_are_read_with_their_lists() {
    let world = Revoking::new();
    let issued = world.authority.issue(&Subject::dns("a").with_serial(7));
    let [certificate, key, ca] =
        ["certificate.pem", "key.pem", "ca.pem"].map(|file| issued.path(file));
    let mut files = CredentialFiles::new(certificate, key, ca);
    files.key_access = KeyAccess::Anyone;
    files.crl = vec![world.file("crl.pem", &world.authority.crl(&[7], false))];
    let own = files.load().unwrap();
    assert_eq!(verify(own.trust(), &own), Err(IdentityError::Revoked));
    files.crl = vec![world.folder.path().join("missing.pem")];
    assert!(files.load().unwrap_err().to_string().contains("missing.pem"));
}

mod slow {
    use antiphon_testkit::pki::Authority;

    #[test]
    fn revoked_certificates_of_a_file_are_limited() {
        let authority = Authority::new("CA");
        let large = authority.crl(&(1..=100_001).collect::<Vec<_>>(), false);
        let load = |text: &str| {
            let file = authority.folder().join("crl.pem");
            std::fs::write(&file, text).unwrap();
            authority.bundle().with_revoked(&[file])
        };

        assert_eq!(load(&large).unwrap().revocations().next().unwrap().revoked, 100_001);
        let error = load(&large.repeat(2)).unwrap_err().to_string();
        assert!(error.contains("crl.pem") && error.contains("limit of 150000"), "{error}");
    }
}
