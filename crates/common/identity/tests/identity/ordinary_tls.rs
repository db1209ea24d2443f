//! Connections to brokers and admin ports, which check host names.

use std::sync::Arc;

use antiphon_identity::tls::{
    RejectedPeer, admin_client_config, admin_server_config, broker_client_config,
    link_client_config, link_server_config, provider,
};
use antiphon_identity::{CommonName, CredentialFiles, Credentials, KeyAccess};
use rcgen::ExtendedKeyUsagePurpose::ServerAuth;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::version::TLS12;
use rustls::{ClientConfig, HandshakeKind, ProtocolVersion, RootCertStore, ServerConfig};

use crate::handshake::handshake;
use crate::pki::{Authority, Issued, SERIAL_OF_INTERMEDIATES, Subject, names};

fn broker(ca: &Authority) -> Credentials {
    ca.issue(&Subject::dns("broker.example.net")).credentials()
}

#[test]
fn a_broker_s_host_name_is_checked() {
    let ca = Authority::new("ca");
    let own = ca.issue(&Subject::uri("antiphon://acme/eu")).credentials();
    let client = Arc::new(broker_client_config(own.trust(), Some(&own)));
    let server = admin_server_config(&broker(&ca));
    let done = handshake(client.clone(), server.clone(), "broker.example.net");
    assert!(done.client_error.is_none());
    let elsewhere = handshake(client, server, "other.example.net");
    assert_eq!(elsewhere.client_refusal(), "wrong-host");
}

#[test]
fn a_broker_that_asks_for_a_certificate_gets_ours() {
    let ca = Authority::new("ca");
    let own = ca.issue(&Subject::uri("antiphon://acme/eu")).credentials();
    let done = handshake(
        Arc::new(broker_client_config(own.trust(), Some(&own))),
        Arc::new(tls_1_2_server(&ca, &ca.issue(&Subject::dns("broker.example.net")))),
        "broker.example.net",
    );
    assert!(done.succeeded());
    assert_eq!(done.client.protocol_version(), Some(ProtocolVersion::TLSv1_2));
    assert_eq!(done.server.peer_certificates(), Some(own.chain()));
    assert_eq!(done.client.handshake_kind(), Some(HandshakeKind::Full));
}

#[test]
fn a_link_is_never_made_below_tls_1_3() {
    let ca = Authority::new("ca");
    let own = ca.issue(&Subject::uri("antiphon://acme/eu")).credentials();
    let names = names(CommonName::Ignored);
    let old_server = tls_1_2_server(&ca, &ca.issue(&Subject::uri("antiphon://acme/us")));
    let to_old = handshake(link_client_config(&own, &names), old_server.into(), "us.example.net");
    assert!(matches!(to_old.server_error, Some(rustls::Error::PeerIncompatible(_))));
    let server = link_server_config(&own, &names, RejectedPeer::default());
    let from_old = handshake(Arc::new(tls_1_2_client()), server, "eu.example.net");
    assert!(matches!(from_old.server_error, Some(rustls::Error::PeerIncompatible(_))));
}

#[test]
fn an_admin_port_wants_a_client_certificate() {
    let ca = Authority::new("ca");
    let server = || admin_server_config(&broker(&ca));
    let operator = ca.issue(&Subject::common_name("operator")).credentials();
    let done = handshake(admin_client_config(&operator), server(), "broker.example.net");
    assert!(done.succeeded());
    assert_eq!(done.client.alpn_protocol(), Some(b"h2".as_slice()));
    let not_a_client = ca.issue(&Subject::common_name("web").for_usages(&[ServerAuth]));
    let client = admin_client_config(&not_a_client.credentials());
    assert_eq!(handshake(client, server(), "broker.example.net").server_refusal(), "wrong-usage");
    let mut anonymous = broker_client_config(&ca.bundle(), None);
    anonymous.alpn_protocols = vec![b"h2".to_vec()];
    let done = handshake(Arc::new(anonymous), server(), "broker.example.net");
    assert_eq!(done.server_refusal(), "no-client-certificate");
}

/// Returns the credentials of a holder who knows these lists of revoked certificates.
fn revoking(issued: &Issued, lists: &str) -> Credentials {
    std::fs::write(issued.path("crl.pem"), lists).unwrap();
    let [certificate, key, ca] =
        ["certificate.pem", "key.pem", "ca.pem"].map(|file| issued.path(file));
    let mut files = CredentialFiles::new(certificate, key, ca);
    files.key_access = KeyAccess::Anyone;
    files.crl = vec![issued.path("crl.pem")];
    files.load().unwrap()
}

/// Returns why `own` refuses a broker with the other certificate, and why its admin port refuses an
/// operator with it.
fn refusals(own: &Credentials, other: &Credentials) -> [&'static str; 2] {
    const HOST: &str = "broker.example.net";
    let to_broker = Arc::new(broker_client_config(own.trust(), Some(own)));
    let broker = handshake(to_broker, admin_server_config(other), HOST);
    let operator = handshake(admin_client_config(other), admin_server_config(own), HOST);
    [broker.client_refusal(), operator.server_refusal()]
}

#[test]
fn brokers_and_operators_are_checked_with_the_newest_revocation_list() {
    let ca = Authority::new("ca");
    let subject = || Subject::dns("broker.example.net");
    let (older, newer) = (ca.crl_between(2000, 4000, &[]), ca.crl_between(2001, 4000, &[7]));
    let revoked = ca.issue(&subject().with_serial(7)).credentials();
    for lists in [[&*older, &newer].concat(), [&*newer, &older].concat()] {
        let own = revoking(&ca.issue(&subject()), &lists);
        assert_eq!(refusals(&own, &revoked), ["revoked"; 2]);
    }
}

#[test]
fn brokers_and_operators_with_certificates_of_a_revoked_ca_are_refused() {
    let root = Authority::new("root");
    let stolen = root.intermediate("stolen");
    let all = [&stolen, &root];
    let own = root.issue_with(&Subject::dns("broker.example.net"), &[], &all);
    let own = revoking(&own, &root.crl(&[SERIAL_OF_INTERMEDIATES], false));
    for (chain, reason) in [(&[][..], "untrusted"), (&[&stolen], "revoked")] {
        let other = stolen.issue_with(&Subject::dns("broker.example.net"), chain, &all);
        let other = other.credentials();
        assert_eq!(refusals(&own, &other), [reason; 2]);
    }
}

fn tls_1_2_client() -> ClientConfig {
    ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&TLS12])
        .unwrap()
        .with_root_certificates(RootCertStore::empty())
        .with_no_client_auth()
}

/// Returns the configuration of a server like an old broker: TLS 1.2, with client certificates.
fn tls_1_2_server(ca: &Authority, issued: &Issued) -> ServerConfig {
    let mut roots = RootCertStore::empty();
    roots.add(pem_certificate(ca.pem().as_bytes())).unwrap();
    let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), provider());
    let chain = vec![pem_certificate(&std::fs::read(issued.path("certificate.pem")).unwrap())];
    let key = std::fs::read(issued.path("key.pem")).unwrap();
    let key = PrivateKeyDer::from_pem_slice(&key).unwrap();
    ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&TLS12])
        .unwrap()
        .with_client_cert_verifier(verifier.build().unwrap())
        .with_single_cert(chain, key)
        .unwrap()
}

fn pem_certificate(pem: &[u8]) -> CertificateDer<'static> {
    CertificateDer::from_pem_slice(pem).unwrap()
}

#[test]
fn legacy_certificate_of_a_broker_needs_the_setting_that_the_error_names() {
    const HOST: &str = "broker.example.net";
    let ca = Authority::new("ca");
    let own = ca.issue(&Subject::dns("n1.example.net")).credentials();
    let refusal = |issuer: &Authority, subject: &Subject, legacy| {
        let client = antiphon_identity::tls::BrokerTls::default().client_config_with(
            Some(&ca.bundle()),
            Some(&own),
            legacy,
        );
        let server = tls_1_2_server(&ca, &issuer.issue(subject));
        let done = handshake(Arc::new(client.unwrap()), Arc::new(server), HOST);
        done.client_error.map(|error| error.to_string())
    };
    let old = Subject::common_name(HOST);
    assert_eq!(refusal(&ca, &old, true), None);
    assert!(refusal(&ca, &old, false).unwrap().contains("set legacy_certificates = true"));
    assert!(refusal(&Authority::new("other"), &old, true).is_some(), "another CA");
    for other in [
        Subject::common_name("n1.example.net"),
        Subject::common_name(HOST).and_dns("n1.example.net"),
    ] {
        assert!(refusal(&ca, &other, true).unwrap().contains("not valid for"));
    }
}
