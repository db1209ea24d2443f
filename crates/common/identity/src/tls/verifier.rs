//! Verification of a link's peer by its region instead of its host name.

use std::sync::{Arc, Mutex};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use crate::names::Names;
use crate::peer::PeerIdentity;
use crate::trust::{Purpose, TrustBundle};

/// The identity in the certificate that one handshake has rejected, because its error has no room for
/// it. It is only a claim. Clones share the value.
#[derive(Clone, Debug, Default)]
pub struct RejectedPeer(Arc<Mutex<Option<PeerIdentity>>>);

impl RejectedPeer {
    /// Returns the identity once.
    #[must_use]
    pub fn take(&self) -> Option<PeerIdentity> {
        self.0.lock().ok()?.take()
    }
}

/// A verifier that accepts certificates that chain to the bundle and identify a region.
#[derive(Debug)]
pub(super) struct LinkVerifier {
    trust: Arc<TrustBundle>,
    names: Arc<Names>,
    subjects: Vec<DistinguishedName>,
    algorithms: WebPkiSupportedAlgorithms,
    pub(super) rejected: RejectedPeer,
}

impl LinkVerifier {
    pub(super) fn new(trust: &Arc<TrustBundle>, names: &Arc<Names>) -> Self {
        Self {
            trust: Arc::clone(trust),
            names: Arc::clone(names),
            subjects: trust.subjects(),
            rejected: RejectedPeer::default(),
            algorithms: super::provider().signature_verification_algorithms,
        }
    }

    fn verify(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
        purpose: Purpose,
    ) -> Result<(), Error> {
        let chain = (leaf, intermediates);
        let identified = self.trust.verify_member(&self.names, chain, now, purpose);
        if let (Err(_), Ok(mut rejected)) = (&identified, self.rejected.0.lock()) {
            *rejected = self.trust.identify(&self.names, leaf).ok();
        }
        identified.map(|_| ()).map_err(|refusal| refusal.into_rustls(now))
    }
}

/// Implements the methods that verify the signature of a handshake with `self.algorithms`. They are the
/// same in rustls's traits for clients and for servers.
macro_rules! signature_methods {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            cert: &CertificateDer<'_>,
            dss: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls12_signature(message, cert, dss, &self.algorithms)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            cert: &CertificateDer<'_>,
            dss: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls13_signature(message, cert, dss, &self.algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.algorithms.supported_schemes()
        }
    };
}
pub(super) use signature_methods;

impl ClientCertVerifier for LinkVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.verify(end_entity, intermediates, now, Purpose::ClientAuthentication)
            .map(|()| ClientCertVerified::assertion())
    }

    signature_methods!();
}

impl ServerCertVerifier for LinkVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.verify(end_entity, intermediates, now, Purpose::ServerAuthentication)
            .map(|()| ServerCertVerified::assertion())
    }

    signature_methods!();
}
