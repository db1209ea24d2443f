//! Statements that are signed with a certificate's key: adverts, gossip records, beacons.

use std::fmt;
use std::sync::Arc;

use rustls::SignatureScheme;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::sign::SigningKey;

use crate::error::IdentityError;
use crate::names::Names;
use crate::peer::PeerIdentity;
use crate::trust::{Purpose, TrustBundle};
use crate::validity::Validity;
pub use verifier::StatementVerifier;

mod cache;
mod verifier;

/// One scheme for each type of key, so that a key always signs in the same way.
const SCHEMES: [SignatureScheme; 4] = [
    SignatureScheme::ED25519,
    SignatureScheme::ECDSA_NISTP256_SHA256,
    SignatureScheme::ECDSA_NISTP384_SHA384,
    SignatureScheme::RSA_PSS_SHA256,
];

/// The kind of a statement. It is part of the signed bytes, so that a statement of one kind is
/// never accepted as one of another kind.
///
/// Printable ASCII of at most 64 characters, for example `antiphon.advert.v1`. In a `const`, this
/// is checked at compile time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Context(&'static str);

impl Context {
    /// Creates a context.
    ///
    /// # Panics
    /// Panics if the text is empty, longer than 64 characters, or not printable ASCII.
    #[must_use]
    pub const fn new(text: &'static str) -> Self {
        let bytes = text.as_bytes();
        assert!(!bytes.is_empty() && bytes.len() <= 64, "a context has 1 to 64 characters");
        let mut rest = bytes;
        while let [first, tail @ ..] = rest {
            assert!(first.is_ascii_graphic(), "a context is printable ASCII");
            rest = tail;
        }
        Self(text)
    }

    /// Returns the bytes to sign for a statement: a fixed prefix, the context, a zero byte, and the
    /// statement. No TLS handshake and no Choria request begins with the prefix.
    fn signed_bytes(self, statement: &[u8]) -> Vec<u8> {
        const MARK: &[u8] = b"antiphon signed statement\0";
        [MARK, self.0.as_bytes(), &[0], statement].concat()
    }
}

/// A signature over a statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signature {
    /// The scheme, as a TLS code point (RFC 8446, 4.2.3): 0x0807 Ed25519, 0x0403 ECDSA P-256 with
    /// SHA-256, 0x0503 ECDSA P-384 with SHA-384, 0x0804 RSA-PSS with SHA-256.
    pub algorithm: u16,
    /// The signature, 64 to 1024 bytes.
    pub bytes: Vec<u8>,
}

/// A signer for statements that uses a certificate's key. Cheap to clone.
#[derive(Clone)]
pub struct Signer {
    key: Arc<dyn SigningKey>,
}

/// The error when signing fails, because the system has no randomness or the key failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot sign: {detail}")]
pub struct SignError {
    /// The message of the crypto library.
    pub detail: String,
}

impl Signer {
    pub(crate) fn new(key: Arc<dyn SigningKey>) -> Self {
        Self { key }
    }

    /// Signs a statement. RSA and ECDSA signatures differ from call to call.
    pub fn sign(&self, context: Context, statement: &[u8]) -> Result<Signature, SignError> {
        let failed = |detail: &dyn fmt::Display| SignError { detail: detail.to_string() };
        let signer = self
            .key
            .choose_scheme(&SCHEMES)
            .ok_or_else(|| failed(&"the key supports none of our signature schemes"))?;
        let bytes =
            signer.sign(&context.signed_bytes(statement)).map_err(|error| failed(&error))?;
        Ok(Signature { algorithm: signer.scheme().into(), bytes })
    }
}

impl fmt::Debug for Signer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Signer").field("key", &"[redacted]").finish()
    }
}

/// A statement as received.
#[derive(Clone, Copy, Debug)]
pub struct Statement<'a> {
    /// The kind of statement that the receiver expects.
    pub context: Context,
    /// The statement, byte for byte as it was signed.
    pub bytes: &'a [u8],
    /// The signature over it.
    pub signature: &'a Signature,
    /// The signer's certificate, followed by intermediates that are not in the verifier's bundle.
    pub chain: &'a [CertificateDer<'a>],
}

/// The reason why a statement is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum VerifyError {
    /// The signer's certificate is rejected.
    #[error("the signer is not accepted")]
    Signer(#[from] IdentityError),
    /// The signature scheme is not supported.
    #[error("unknown signature scheme {algorithm:#06x}")]
    UnknownAlgorithm {
        /// Its TLS code point.
        algorithm: u16,
    },
    /// The signature was not made over this statement, in this context, by this certificate's key.
    #[error("the signature does not match the statement")]
    BadSignature,
}

impl VerifyError {
    /// Returns a stable label: lower-case words joined by `-`.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Signer(error) => error.kind(),
            Self::UnknownAlgorithm { .. } => "unknown-algorithm",
            Self::BadSignature => "bad-signature",
        }
    }
}

fn verify_chain(
    trust: &TrustBundle,
    names: &Names,
    chain: &[CertificateDer<'_>],
    now: UnixTime,
) -> Result<(PeerIdentity, Validity), IdentityError> {
    let (leaf, intermediates) = chain.split_first().ok_or(IdentityError::NoCertificate)?;
    trust.verify_member(names, (leaf, intermediates), now, Purpose::Statement)
}
