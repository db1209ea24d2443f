//! Broker certificates without alternative names, as older Puppet CAs issued them.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, DigitallySignedStruct, Error, OtherError, SignatureScheme};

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

/// A verifier that may compare the host with the Common Name, as Choria does.
#[derive(Debug)]
pub(super) struct LegacyVerifier {
    pub(super) usual: Arc<dyn ServerCertVerifier>,
    pub(super) common_name: CommonName,
}

impl ServerCertVerifier for LegacyVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verified = self.usual.verify_server_cert(leaf, intermediates, host, ocsp, now);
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
            CommonName::LastResort => Ok(ServerCertVerified::assertion()),
            CommonName::Ignored => Err(Error::Other(OtherError(Arc::new(OnlyCommonName)))),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.usual.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.usual.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.usual.supported_verify_schemes()
    }
}

/// Returns true if the certificate has no alternative names, and the host as its one Common Name.
fn has_only_common_name(leaf: &CertificateDer<'_>, host: &str) -> bool {
    let is_host = |names: &[String]| matches!(names, [name] if name.eq_ignore_ascii_case(host));
    parse_x509(leaf).is_ok_and(|x509| matches!(x509.subject_alternative_name(), Ok(None)))
        && Leaf::parse(leaf).is_ok_and(|leaf| is_host(&leaf.common_names))
}
