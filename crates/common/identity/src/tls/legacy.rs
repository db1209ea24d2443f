//! Verification of brokers, also of certificates without alternative names, as older Puppet CAs
//! issued them.

use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, DigitallySignedStruct, Error, OtherError, SignatureScheme};

use super::verifier::signature_methods;
use crate::certificate::parse_x509;
use crate::{CommonName, Leaf};

/// The error for a certificate that would be accepted with [`CommonName::LastResort`].
#[derive(Debug, thiserror::Error)]
#[error(
    "the broker's certificate has its host name only as Common Name: issue one with a DNS name, or \
     set legacy_certificates = true in [broker] (in Choria's files: \
     plugin.security.support_legacy_certificates)"
)]
struct OnlyCommonName;

/// The verifier of a broker's certificate. It may compare the host with the Common Name, as Choria
/// does.
#[derive(Debug)]
pub(super) struct BrokerVerifier {
    /// The verifier with the trusted CAs; `None`: any certificate is accepted. The broker must still
    /// prove that it has the key.
    pub(super) usual: Option<Arc<WebPkiServerVerifier>>,
    /// The rule for a certificate that has the host only as Common Name; `None`: it gets the usual
    /// error.
    pub(super) common_name: Option<CommonName>,
    pub(super) algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for BrokerVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some(usual) = &self.usual else { return Ok(ServerCertVerified::assertion()) };
        let verified = usual.verify_server_cert(leaf, intermediates, host, ocsp, now);
        // rustls compares the name last, so chain, dates and revocation are good with this error.
        let lacks_name = matches!(
            verified,
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. }
            ))
        );
        if !lacks_name || !has_only_common_name(leaf, &host.to_str()) {
            return verified;
        }
        match self.common_name {
            None => verified,
            Some(CommonName::LastResort) => Ok(ServerCertVerified::assertion()),
            Some(CommonName::Ignored) => Err(Error::Other(OtherError(Arc::new(OnlyCommonName)))),
        }
    }

    signature_methods!();
}

/// Returns true if the certificate has no alternative names, and the host as its one Common Name.
fn has_only_common_name(leaf: &CertificateDer<'_>, host: &str) -> bool {
    let is_host = |names: &[String]| matches!(names, [name] if name.eq_ignore_ascii_case(host));
    parse_x509(leaf).is_ok_and(|x509| matches!(x509.subject_alternative_name(), Ok(None)))
        && Leaf::parse(leaf).is_ok_and(|leaf| is_host(&leaf.common_names))
}
