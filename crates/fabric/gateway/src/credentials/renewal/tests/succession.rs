//! Renewed certificates that are valid, but that peers would reject.

use antiphon_admin::{
    OwnCertificate,
    regions::{Change, Description},
};
use antiphon_testkit::pki::{Authority, Subject};

use super::*;
use crate::{
    credentials::{
        link_rules::LinkRules,
        listed::{
            ListedTrust,
            tests::{change, empty},
        },
    },
    testing::core_config,
};

/// The watched files of `eu-1`. Its first certificate has the serial number 1.
struct Site {
    ca: Authority,
    files: Files,
    first: Credentials,
}

fn gateway() -> Subject {
    Subject::uri(EU[0])
}

impl Site {
    fn new(of: Use, subject: Subject) -> Self {
        let ca = Authority::new("old CA");
        let mut tls = ca.write("gw", &subject.with_serial(1));
        tls.crl = vec![ca.folder().join("crl.pem")];
        fs::write(&tls.crl[0], ca.crl(&[], false)).unwrap();
        let loaded = LoadedCredentials::load(&tls).unwrap();
        let files =
            Files::new((of, tls), &loaded, OwnCertificates::default(), Box::new(|_| Ok(())));
        let site = Self { ca, files, first: loaded.credentials };
        site.list(&[]);
        site
    }

    /// Puts a list in force in which `eu` has these CAs. Without any, there is no list.
    fn list(&self, cas: &[&Authority]) -> Arc<LinkRules> {
        let mut entries = empty();
        if !cas.is_empty() {
            let ca = cas.iter().map(|ca| ca.pem()).collect();
            change(&mut entries, "eu", Change::Add(Description { ca, ..Description::default() }));
        }
        let config = core_config();
        let mut list = ListedTrust::default();
        list.update(&entries, &config);
        let rules = Arc::new(LinkRules {
            region: config.region,
            gateway: config.gateway,
            files: self.files.tls.clone(),
            names: Arc::new(Names::new("acme", &[].into(), CommonName::Ignored).unwrap()),
            list,
        });
        self.files.own.set_link_rules(Arc::clone(&rules));
        rules
    }

    fn renew(&self, issuer: &Authority, subject: &Subject) {
        fs::write(&self.files.tls.certificate, issuer.sign(subject)).unwrap();
        fs::write(&self.files.tls.key, subject.key_pem()).unwrap();
    }

    async fn next(&mut self) -> Credentials {
        timeout(10 * PERIOD, self.files.renewed()).await.expect("the change is noticed")
    }

    async fn keeps_the_first(&mut self) -> bool {
        self.next().await.fingerprint() == self.first.fingerprint()
    }

    fn facts(&self) -> OwnCertificate {
        self.files.own.all().remove(0)
    }
}

#[tokio::test(start_paused = true)]
async fn renewal_that_loses_a_purpose_is_held_back() {
    for (of, subject) in [
        (Use::Link, gateway().for_servers_only()),
        (Use::Link, gateway().for_clients_only()),
        (Use::Broker, gateway().for_servers_only()),
        (Use::Admin, gateway().for_clients_only()),
    ] {
        let mut site = Site::new(of, gateway());
        site.renew(&Authority::new("public CA"), &subject);
        assert!(site.keeps_the_first().await, "{of:?}");
        assert!(site.facts().refused.unwrap().contains("gw.pem: certificate does not permit"));
        assert_eq!(site.facts().renewals, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn renewal_needs_no_purpose_that_the_old_certificate_lacks() {
    let mut site = Site::new(Use::Link, gateway().for_clients_only());
    site.renew(&site.ca, &gateway().for_clients_only());
    assert!(!site.keeps_the_first().await);
    assert_eq!((site.facts().refused, site.facts().unverified), (None, None));
}

#[tokio::test(start_paused = true)]
async fn crls_apply_while_a_renewal_is_held_back_and_end_the_wait() {
    let mut site = Site::new(Use::Link, gateway());
    site.renew(&site.ca, &gateway().for_servers_only());
    assert!(site.keeps_the_first().await);

    fs::write(&site.files.tls.crl[0], site.ca.crl(&[7], false)).unwrap();
    assert_eq!(site.next().await.trust().revocations().next().unwrap().revoked, 1);
    assert!(site.facts().refused.is_some());

    fs::write(&site.files.tls.crl[0], site.ca.crl(&[1, 7], false)).unwrap();
    assert!(!site.keeps_the_first().await);
}

#[tokio::test(start_paused = true)]
async fn unknown_issuer_is_used_without_a_list_and_reported_until_it_is_known() {
    let mut site = Site::new(Use::Link, gateway());
    let issuing = site.ca.intermediate("issuing");
    for _ in 0..2 {
        site.renew(&issuing, &gateway());
        assert!(!site.keeps_the_first().await);
        assert!(site.facts().unverified.unwrap().contains("CN=issuing is unknown"));
    }

    fs::write(&site.files.tls.ca, site.ca.pem() + &issuing.pem()).unwrap();
    site.next().await;
    assert_eq!(site.facts().unverified, None);
}

#[tokio::test(start_paused = true)]
async fn renewal_from_another_ca_waits_until_the_list_admits_it() {
    for of in [Use::Link, Use::Broker] {
        let mut site = Site::new(of, gateway());
        let new = Authority::new("new CA");
        site.list(&[&site.ca]);
        // cert-manager replaces the CA's file too.
        site.renew(&new, &gateway());
        fs::write(&site.files.tls.ca, new.pem()).unwrap();
        assert!(site.keeps_the_first().await);
        assert!(site.facts().refused.unwrap().contains("antiphon region update eu --ca"));

        site.list(&[&site.ca, &new]);

        assert!(!site.keeps_the_first().await);
        assert_eq!((site.facts().refused, site.facts().unverified), (None, None));
    }
}

#[tokio::test]
async fn vault_overwrites_a_valid_certificate_only_with_one_that_the_list_admits() {
    let site = Site::new(Use::Link, gateway());
    let new = Authority::new("new CA");
    let next = new.issue_with(&gateway(), &[], &[&site.ca, &new]).credentials();
    let refused = site.list(&[&site.ca]).check_enrolled(&next);
    assert!(matches!(refused, Err(IdentityError::NotAdmitted { .. })), "{refused:?}");

    let only_listed = next.with_trust_of(&site.first);
    assert_eq!(site.list(&[&site.ca, &new]).check_enrolled(&only_listed), Ok(()));

    site.renew(&site.ca, &gateway().long_expired());
    assert_eq!(site.list(&[&site.ca]).check_enrolled(&next), Ok(()));
}
