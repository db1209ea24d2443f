//! Verification of the caller of a v1 request.

use std::sync::Arc;

use antiphon_wire::CallerParts;
use rustls::pki_types::{CertificateDer, UnixTime};
use webpki::EndEntityCert;
use webpki::ring::RSA_PKCS1_2048_8192_SHA256;
use x509_parser::public_key::PublicKey;

use super::CallerLists;
use crate::certificate::{Fingerprint, Leaf, parse_x509};
use crate::error::IdentityError;
use crate::pem;
use crate::trust::{Denied, Purpose, TrustBundle};

/// The smallest RSA modulus that is accepted, in bits.
const RSA_BITS_MIN: usize = 2048;

/// A decoded secure request, and the caller id in the request.
#[derive(Clone, Copy, Debug)]
pub struct SecureRequest<'a> {
    /// The request's JSON, byte for byte as it was signed.
    pub message: &'a [u8],
    /// The raw signature over it.
    pub signature: &'a [u8],
    /// The caller's certificate in PEM, followed by intermediates. Text around the sections is
    /// ignored.
    pub pubcert: &'a str,
    /// `callerid` of the request inside `message`, for example `choria=alice.mcollective`.
    pub caller_id: &'a str,
}

/// The caller of an accepted request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    /// The name in the caller id. Authorisation is based on it.
    pub name: String,
    /// True if the signer may sign for others. Its certificate then need not contain `name`.
    pub privileged: bool,
    /// The fingerprint of the signer's certificate.
    pub fingerprint: Fingerprint,
}

/// The reason why a v1 request is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CallerError {
    /// The caller id is not `kind=name`.
    #[error("caller id {caller_id:?} is not of the form kind=name")]
    MalformedCallerId {
        /// The caller id, as received.
        caller_id: String,
    },
    /// The caller id does not match the certificate. Only signing services, which have privileged
    /// certificates, make ids of other kinds.
    #[error("caller id {caller_id:?} is not choria={name}, which an ordinary certificate requires")]
    DisguisedCallerId {
        /// The caller id, as received.
        caller_id: String,
        /// The name that nodes extract from it.
        name: String,
    },
    /// `pubcert` contains no certificate, or a damaged one.
    #[error("no usable certificate: {detail}")]
    NoCertificate {
        /// The problem.
        detail: String,
    },
    /// The certificate itself is rejected, whatever the caller id is.
    #[error("the certificate is not accepted")]
    Certificate(#[from] IdentityError),
    /// The certificate's key is not RSA.
    #[error("the certificate's key is not RSA")]
    NotRsa,
    /// The certificate's key is too small.
    #[error("the certificate's RSA key has {bits} bits, fewer than 2048")]
    WeakKey {
        /// Its size, in bits.
        bits: usize,
    },
    /// The certificate does not contain the caller's name.
    #[error("the certificate belongs to {presented:?}, not to {name:?}")]
    NameMismatch {
        /// The name in the caller id.
        name: String,
        /// The certificate's Common Name, or empty.
        presented: String,
    },
    /// The certificate belongs to a signing service that we do not trust.
    #[error(
        "the certificate belongs to {service:?}, a signing service that is not listed in `privileged`"
    )]
    ForeignService {
        /// The name in the certificate that identifies the service.
        service: String,
    },
    /// The caller is not on the list of allowed callers.
    #[error("{name:?} is not on the list of allowed callers")]
    NotAllowed {
        /// The name in the caller id.
        name: String,
    },
    /// The signature was not made over this message with this certificate's key.
    #[error("the signature does not match the message")]
    BadSignature,
}

impl CallerError {
    /// Returns a stable label: lower-case words joined by `-`.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Self::MalformedCallerId { .. } => "malformed-caller-id",
            Self::DisguisedCallerId { .. } => "disguised-caller-id",
            Self::NoCertificate { .. } => "no-certificate",
            Self::Certificate(error) => error.kind(),
            Self::NotRsa => "not-rsa",
            Self::WeakKey { .. } => "weak-key",
            Self::NameMismatch { .. } => "name-mismatch",
            Self::ForeignService { .. } => "foreign-service",
            Self::NotAllowed { .. } => "not-allowed",
            Self::BadSignature => "bad-signature",
        }
    }
}

/// A verifier of v1 requests, for one bundle of CAs and lists of callers.
#[derive(Clone, Debug)]
pub struct Verifier {
    trust: Arc<TrustBundle>,
    lists: CallerLists,
    service_ids: ServiceIds,
}

/// The caller ids that a signing service may use, which has a privileged certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ServiceIds {
    /// Any id except `choria=<name>` with further text after the name.
    Undisguised,
    /// Any id.
    Any,
}

impl Verifier {
    /// Creates the verifier of a gateway. Every CA of the bundle is a root. Rejects ids such as
    /// `choria=alice/x` from everyone, because Choria's own nodes read them as `choria=alice`.
    #[must_use]
    pub fn new(trust: Arc<TrustBundle>, lists: CallerLists) -> Self {
        Self { trust, lists, service_ids: ServiceIds::Undisguised }
    }

    /// Returns this verifier, which also rejects these certificates.
    #[must_use]
    pub fn with_denied(self, denied: Denied) -> Self {
        Self { trust: Arc::new(Arc::unwrap_or_clone(self.trust).with_denied(denied)), ..self }
    }

    /// Returns the CAs that prove callers.
    #[must_use]
    pub fn trust(&self) -> &TrustBundle {
        &self.trust
    }

    /// Creates the verifier of a node, which accepts any id that a signing service has signed.
    #[must_use]
    pub fn for_node(trust: Arc<TrustBundle>, lists: CallerLists) -> Self {
        Self { trust, lists, service_ids: ServiceIds::Any }
    }

    /// Verifies that the request comes from its caller.
    ///
    /// The certificate must chain to the bundle at `now`, through the other certificates of
    /// `pubcert`. It must permit client authentication, or have no restriction. A certificate with
    /// a privileged name (Common Name or DNS name) may sign for any caller. Any other certificate
    /// proves only the id `choria=<name>` with its own name, and that name must be allowed. Then
    /// the signature is verified. The age of the request is not checked here.
    ///
    /// Choria's own nodes compare only the name. They also accept `x=alice.mcollective` and
    /// `choria=alice.mcollective/x.ops` from the holder of Alice's certificate, so that Alice can
    /// avoid or match rules for other callers.
    pub fn verify(
        &self,
        request: &SecureRequest<'_>,
        now: UnixTime,
    ) -> Result<Caller, CallerError> {
        let caller = CallerParts::of(request.caller_id).ok_or_else(|| {
            CallerError::MalformedCallerId { caller_id: request.caller_id.to_owned() }
        })?;
        let name = caller.name;
        let chain = pem::certificates(request.pubcert.as_bytes())
            .map_err(|error| CallerError::NoCertificate { detail: error.to_string() })?;
        let (certificate, intermediates) =
            chain.split_first().ok_or(IdentityError::NoCertificate)?;
        self.trust.verify(certificate, intermediates, now, Purpose::ClientAuthentication)?;
        let leaf = Leaf::parse(certificate)?;
        let privileged = self.admit(&leaf, name)?;
        self.require_own_id(&caller, privileged, request.caller_id)?;
        verify_signature(certificate, request)?;
        Ok(Caller { name: name.to_owned(), privileged, fingerprint: leaf.fingerprint })
    }

    fn require_own_id(
        &self,
        caller: &CallerParts<'_>,
        privileged: bool,
        caller_id: &str,
    ) -> Result<(), CallerError> {
        let own = match (privileged, self.service_ids) {
            (false, _) => caller.is_plain(),
            (true, ServiceIds::Undisguised) => !caller.is_disguised(),
            (true, ServiceIds::Any) => true,
        };
        if own {
            return Ok(());
        }
        let (caller_id, name) = (caller_id.to_owned(), caller.name.to_owned());
        Err(CallerError::DisguisedCallerId { caller_id, name })
    }

    /// Returns true if the certificate is privileged. Rejects a certificate that is neither
    /// privileged nor the caller's own.
    fn admit(&self, leaf: &Leaf, name: &str) -> Result<bool, CallerError> {
        // If there are several Common Names, Go uses the last one.
        let common_name = leaf.common_names.last().map_or("", String::as_str);
        let mut names = leaf.dns_names.iter().map(String::as_str).chain([common_name]);
        if names.clone().any(|name| self.lists.is_privileged(name)) {
            return Ok(true);
        }
        if let Some(service) = names.clone().find(|name| self.lists.is_service(name)) {
            return Err(CallerError::ForeignService { service: service.to_owned() });
        }
        if !names.any(|presented| presented == name) {
            let (name, presented) = (name.to_owned(), common_name.to_owned());
            return Err(CallerError::NameMismatch { name, presented });
        }
        if !self.lists.allows(name) {
            return Err(CallerError::NotAllowed { name: name.to_owned() });
        }
        Ok(false)
    }
}

fn verify_signature(
    certificate: &CertificateDer<'_>,
    request: &SecureRequest<'_>,
) -> Result<(), CallerError> {
    require_rsa(certificate)?;
    let key = EndEntityCert::try_from(certificate)
        .map_err(|error| IdentityError::Malformed { detail: error.to_string() })?;
    key.verify_signature(RSA_PKCS1_2048_8192_SHA256, request.message, request.signature)
        .map_err(|_| CallerError::BadSignature)
}

fn require_rsa(certificate: &CertificateDer<'_>) -> Result<(), CallerError> {
    let x509 = parse_x509(certificate)?;
    let Ok(PublicKey::RSA(key)) = x509.public_key().parsed() else {
        return Err(CallerError::NotRsa);
    };
    let bits = key.key_size();
    if bits < RSA_BITS_MIN { Err(CallerError::WeakKey { bits }) } else { Ok(()) }
}
