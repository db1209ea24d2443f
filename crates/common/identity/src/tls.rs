//! TLS configurations, all based on `ring`.
//!
//! Links between gateways identify a peer by [`Names`] instead of its host name. Connections to
//! brokers and to the admin port check host names as usual.
//!
//! A configuration keeps the credentials that it was made with. To use renewed ones, make a new
//! configuration for the next handshake. Sessions are never resumed, because a resumed session
//! would skip the verification of certificates.

use std::sync::Arc;

use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::SingleCertAndKey;
use rustls::version::TLS13;
use rustls::{ClientConfig, ServerConfig};

use crate::credentials::Credentials;
use crate::names::Names;
use crate::trust::TrustBundle;
use verifier::LinkVerifier;

mod broker;
mod legacy;
mod verifier;

pub use broker::{BrokerTls, UnknownCurves};
pub use verifier::RejectedPeer;

const HTTP_2: &[u8] = b"h2";
const RING_SPEAKS_TLS: &str = "ring has cipher suites of TLS 1.2 and 1.3";
const BUNDLE_NOT_EMPTY: &str = "a bundle holds at least one CA, and only CRLs that were read";

/// Returns the configuration for the accepting side of a link: TLS 1.3, HTTP/2, and a client
/// certificate of the fabric.
///
/// The client's certificate must chain to the bundle, permit client authentication, and identify a
/// region according to `names`. If it is rejected,
/// [`IdentityError::in_error`](crate::IdentityError::in_error) finds the reason in the handshake's
/// error, and `rejected` has the identity that it claims. So use a configuration for one handshake.
#[must_use]
pub fn link_server_config(
    credentials: &Credentials,
    names: &Arc<Names>,
    rejected: RejectedPeer,
) -> Arc<ServerConfig> {
    let mut verifier = LinkVerifier::new(credentials.trust(), names);
    verifier.rejected = rejected;
    let config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&TLS13])
        .expect(RING_SPEAKS_TLS)
        .with_client_cert_verifier(Arc::new(verifier))
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(credentials.certified())));
    serve_http2(config)
}

/// Returns the configuration for the dialling side of a link: TLS 1.3, HTTP/2, our certificate, and
/// a server certificate of the fabric.
///
/// The server's certificate must chain to the bundle, permit server authentication, and identify a
/// region according to `names`. The server name of a connection is sent, but not compared with the
/// certificate.
#[must_use]
pub fn link_client_config(credentials: &Credentials, names: &Arc<Names>) -> Arc<ClientConfig> {
    let verifier = LinkVerifier::new(credentials.trust(), names);
    let mut config = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&TLS13])
        .expect(RING_SPEAKS_TLS)
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(credentials.certified())));
    config.alpn_protocols = vec![HTTP_2.to_vec()];
    config.resumption = Resumption::disabled();
    Arc::new(config)
}

/// Returns the configuration for a connection to a broker: TLS 1.2 or 1.3. The broker's certificate
/// must be valid for its host name. Our own certificate is presented if there is one.
#[must_use]
pub fn broker_client_config(trust: &TrustBundle, own: Option<&Credentials>) -> ClientConfig {
    BrokerTls::default().client_config(Some(trust), own).expect("all supported curves are allowed")
}

/// Returns the configuration for the admin port over TCP: TLS 1.2 or 1.3, HTTP/2, and a client
/// certificate of the bundle that permits client authentication.
///
/// This admits every holder of a certificate from the bundle's CAs. If Choria's nodes use the same
/// CAs, it admits them too. So the server must decide by the certificate what a caller may do.
#[must_use]
pub fn admin_server_config(credentials: &Credentials) -> Arc<ServerConfig> {
    let roots = Arc::new(credentials.trust().root_store());
    let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider())
        .with_crls(credentials.trust().crls())
        .allow_unknown_revocation_status()
        .build()
        .expect(BUNDLE_NOT_EMPTY);
    let config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .expect(RING_SPEAKS_TLS)
        .with_client_cert_verifier(verifier)
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(credentials.certified())));
    serve_http2(config)
}

/// Returns the configuration for a connection to an admin port over TCP: as for a broker, with
/// HTTP/2.
#[must_use]
pub fn admin_client_config(credentials: &Credentials) -> Arc<ClientConfig> {
    let mut config = broker_client_config(credentials.trust(), Some(credentials));
    config.alpn_protocols = vec![HTTP_2.to_vec()];
    Arc::new(config)
}

/// Returns the cryptography for every TLS connection of Antiphon.
#[must_use]
#[expect(deprecated, reason = "rustls's post-quantum provider needs aws-lc, and we use only ring")]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// Completes the configuration of a server: it offers HTTP/2, and never resumes a session.
fn serve_http2(mut config: ServerConfig) -> Arc<ServerConfig> {
    config.alpn_protocols = vec![HTTP_2.to_vec()];
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Arc::new(config)
}
