//! A certificate with its key, and the CAs that its holder trusts.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use antiphon_text::{FileKind, read_bytes};
use rustls::SignatureScheme;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::sign::CertifiedKey;

use crate::certificate::{Fingerprint, Leaf, parse_x509};
use crate::date::Date;
use crate::error::IdentityError;
use crate::names::Names;
use crate::peer::PeerIdentity;
use crate::pem;
use crate::statement::{SignError, Signer};
use crate::trust::{Authority, IssuingCa, Purpose, TrustBundle, TrustError};
use crate::validity::Validity;
pub use files::{CredentialFiles, KeyAccess};

mod files;
mod succession;

/// The extension `pp_cli_auth`, which admits a client to the administration of Puppet's CA.
const PP_CLI_AUTH: &str = "1.3.6.1.4.1.34380.1.3.39";

/// The identity of a process: its certificate chain, the key of the first certificate, and the CAs
/// that it trusts. Cheap to clone.
///
/// A value never changes. Renewed files are loaded into a new value, from which new TLS
/// configurations and signers are made.
#[derive(Clone)]
pub struct Credentials {
    certified: Arc<CertifiedKey>,
    leaf: Leaf,
    trust: Arc<TrustBundle>,
}

/// The reason why credentials cannot be used. Every message names the file.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CredentialsError {
    /// A file is missing or unreadable.
    #[error("{what} file {}: cannot be read", path.display())]
    Read {
        /// `certificate` or `key`.
        what: &'static str,
        /// The file.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// A file contains no usable section of the expected kind.
    #[error("{what} file {}: {detail}", path.display())]
    Pem {
        /// `certificate` or `key`.
        what: &'static str,
        /// The file.
        path: PathBuf,
        /// The problem.
        detail: String,
    },
    /// The first certificate cannot be parsed.
    #[error("certificate file {}", path.display())]
    Certificate {
        /// The file.
        path: PathBuf,
        /// The problem.
        source: IdentityError,
    },
    /// The key has a type or size that is not supported.
    #[error(
        "key file {}: unsupported key, expected RSA with 2048 to 4096 bits, ECDSA P-256 or P-384, or \
         Ed25519",
        path.display()
    )]
    UnsupportedKey {
        /// The file.
        path: PathBuf,
    },
    /// The key belongs to another certificate.
    #[error("key file {} does not belong to certificate file {}", key.display(), certificate.display())]
    KeyMismatch {
        /// The certificate's file.
        certificate: PathBuf,
        /// The key's file.
        key: PathBuf,
    },
    /// Every user of the machine may read the key.
    #[error("key file {}: other users may read or write it (mode {mode:03o}): run chmod o= on it", path.display())]
    KeyExposed {
        /// The file.
        path: PathBuf,
        /// Its permission bits.
        mode: u32,
    },
    /// The certificate has expired.
    #[error("certificate file {}: expired at {not_after}", path.display())]
    Expired {
        /// The file.
        path: PathBuf,
        /// The last second in which it was valid.
        not_after: Date,
    },
    /// The certificate is not valid yet.
    #[error("certificate file {}: not valid before {not_before}: this machine's clock may be behind", path.display())]
    NotYetValid {
        /// The file.
        path: PathBuf,
        /// The first second in which it is valid.
        not_before: Date,
    },
    /// The bundle of CAs cannot be used.
    #[error(transparent)]
    Trust(#[from] TrustError),
}

impl Credentials {
    /// Loads PEM files: the certificate chain (the holder's certificate first), its key (PKCS#1,
    /// PKCS#8 or SEC1) and the CA bundle. They must be valid at the current system time.
    ///
    /// Does not check that the certificate chains to the bundle. During a rollover, the CA of our
    /// certificate may be one that only our peers trust.
    pub fn from_files(certificate: &Path, key: &Path, ca: &Path) -> Result<Self, CredentialsError> {
        Self::from_files_at(certificate, key, ca, UnixTime::now())
    }

    /// Loads files as [`from_files`](Self::from_files) does, but checks their dates at the time
    /// `now`.
    pub fn from_files_at(
        certificate: &Path,
        key: &Path,
        ca: &Path,
        now: UnixTime,
    ) -> Result<Self, CredentialsError> {
        let files = CredentialFiles::new(certificate.into(), key.into(), ca.into());
        Self::load(&CredentialFiles { key_access: KeyAccess::Anyone, ..files }, now)
    }

    /// Loads files as [`from_files`](Self::from_files) does, with all options of
    /// [`CredentialFiles`], and checks their dates at the time `now`.
    pub fn load(files: &CredentialFiles, now: UnixTime) -> Result<Self, CredentialsError> {
        Self::load_at(files, now, now)
    }

    /// Loads files as [`load`](Self::load) does, but accepts a certificate that has expired.
    pub fn load_even_if_expired(
        files: &CredentialFiles,
        now: UnixTime,
    ) -> Result<Self, CredentialsError> {
        match Self::load(files, now) {
            Err(CredentialsError::Expired { not_after, .. }) => {
                Self::load_at(files, not_after.0, now)
            }
            loaded => loaded,
        }
    }

    fn load_at(
        files: &CredentialFiles,
        leaf_time: UnixTime,
        now: UnixTime,
    ) -> Result<Self, CredentialsError> {
        let CredentialFiles { certificate, key, ca, crl, region_cas, key_access } = files;
        let chain = read_chain(certificate)?;
        let leaf = read_leaf(&chain, certificate, leaf_time)?;
        key_access.check(key)?;
        let certified = certified_key(chain, certificate, key)?;
        let trust = TrustBundle::from_file(ca)?.with_region_cas(region_cas)?.with_revoked(crl)?;
        trust.require_valid(ca, now)?;
        Ok(Self { certified: Arc::new(certified), leaf, trust: Arc::new(trust) })
    }

    /// Returns the holder's certificate, as DER.
    #[must_use]
    pub fn certificate(&self) -> &CertificateDer<'static> {
        self.chain().first().expect("a chain is read with at least one certificate")
    }

    /// Returns the holder's certificate, followed by the intermediates that are presented with it.
    /// Never empty.
    #[must_use]
    pub fn chain(&self) -> &[CertificateDer<'static>] {
        &self.certified.cert
    }

    /// Returns the names, validity and fingerprint of the holder's certificate.
    #[must_use]
    pub fn leaf(&self) -> &Leaf {
        &self.leaf
    }

    /// Returns the last second in which the holder's certificate is valid.
    #[must_use]
    pub fn not_after(&self) -> UnixTime {
        self.leaf.validity.not_after
    }

    /// Returns the SHA-256 fingerprint of the holder's certificate.
    #[must_use]
    pub fn fingerprint(&self) -> Fingerprint {
        self.leaf.fingerprint
    }

    /// Checks that a peer with the same trust bundle would accept this certificate for `purpose` at
    /// `now`.
    pub fn verify(&self, now: UnixTime, purpose: Purpose) -> Result<Validity, IdentityError> {
        let intermediates = self.chain().get(1..).unwrap_or_default();
        self.trust.verify(self.certificate(), intermediates, now, purpose)
    }

    /// Checks the certificate as [`verify`](Self::verify) does, and returns our identity as such a
    /// peer sees it.
    pub fn verify_member(
        &self,
        names: &Names,
        now: UnixTime,
        purpose: Purpose,
    ) -> Result<PeerIdentity, IdentityError> {
        let intermediates = self.chain().get(1..).unwrap_or_default();
        let chain = (self.certificate(), intermediates);
        self.trust.verify_member(names, chain, now, purpose).map(|(identity, _)| identity)
    }

    /// Returns the CAs that the certificates of peers are verified against.
    #[must_use]
    pub fn trust(&self) -> &Arc<TrustBundle> {
        &self.trust
    }

    /// Returns the same certificate and key with other trust.
    #[must_use]
    pub fn with_trust(&self, trust: TrustBundle) -> Self {
        Self { trust: Arc::new(trust), ..self.clone() }
    }

    /// Returns the CA of the bundle that issued the certificate, or `None` if another one did.
    #[must_use]
    pub fn issuer(&self, now: UnixTime) -> Option<Authority<'_>> {
        let intermediates = self.chain().get(1..).unwrap_or_default();
        self.trust.issuer_of(self.certificate(), intermediates, now)
    }

    /// Returns the CAs above the certificate that its file or the bundle contains, beginning with
    /// its issuer. Includes those that have expired.
    #[must_use]
    pub fn issuers(&self) -> Vec<IssuingCa> {
        self.trust.issuers(self.chain())
    }

    /// Returns true if Puppet's CA lets the holder sign and revoke certificates.
    #[must_use]
    pub fn may_sign_certificates(&self) -> bool {
        parse_x509(self.certificate()).is_ok_and(|x509| {
            // The value is a string, in any of the encodings that tools choose for it.
            x509.extensions().iter().any(|extension| {
                extension.oid.to_id_string() == PP_CLI_AUTH && extension.value.ends_with(b"true")
            })
        })
    }

    /// Returns a signer for statements that uses the certificate's key.
    #[must_use]
    pub fn signer(&self) -> Signer {
        Signer::new(Arc::clone(&self.certified.key))
    }

    /// Returns true if the key can sign requests of protocol v1, which supports only RSA.
    pub(crate) fn signs_requests(&self) -> bool {
        self.certified.key.choose_scheme(&[SignatureScheme::RSA_PKCS1_SHA256]).is_some()
    }

    /// Signs the JSON of a v1 request, as [`v1::SigningKey`](crate::v1::SigningKey) does.
    pub(crate) fn sign_request(&self, message: &[u8]) -> Result<Vec<u8>, SignError> {
        let signer = self.certified.key.choose_scheme(&[SignatureScheme::RSA_PKCS1_SHA256]);
        let signer = signer.ok_or_else(|| SignError { detail: "not an RSA key".to_owned() })?;
        signer.sign(message).map_err(|error| SignError { detail: error.to_string() })
    }

    pub(crate) fn certified(&self) -> Arc<CertifiedKey> {
        Arc::clone(&self.certified)
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials")
            .field("leaf", &self.leaf)
            .field("key", &"[redacted]")
            .finish_non_exhaustive()
    }
}

fn read_chain(path: &Path) -> Result<Vec<CertificateDer<'static>>, CredentialsError> {
    pem::certificates(&read("certificate", path)?)
        .map_err(|error| pem_error("certificate", path, &error))
}

fn read_leaf(
    chain: &[CertificateDer<'_>],
    path: &Path,
    now: UnixTime,
) -> Result<Leaf, CredentialsError> {
    let path = || path.to_owned();
    let leaf = chain.first().ok_or(IdentityError::NoCertificate).and_then(Leaf::parse);
    let leaf = leaf.map_err(|source| CredentialsError::Certificate { path: path(), source })?;
    if now > leaf.validity.not_after {
        let not_after = Date(leaf.validity.not_after);
        return Err(CredentialsError::Expired { path: path(), not_after });
    }
    if now < leaf.validity.not_before {
        let not_before = Date(leaf.validity.not_before);
        return Err(CredentialsError::NotYetValid { path: path(), not_before });
    }
    Ok(leaf)
}

fn certified_key(
    chain: Vec<CertificateDer<'static>>,
    certificate: &Path,
    key: &Path,
) -> Result<CertifiedKey, CredentialsError> {
    let der =
        pem::private_key(&read("key", key)?).map_err(|error| pem_error("key", key, &error))?;
    let signing = rustls::crypto::ring::sign::any_supported_type(&der)
        .map_err(|_| CredentialsError::UnsupportedKey { path: key.to_owned() })?;
    let certified = CertifiedKey::new(chain, signing);
    certified.keys_match().map_err(|_| CredentialsError::KeyMismatch {
        certificate: certificate.to_owned(),
        key: key.to_owned(),
    })?;
    Ok(certified)
}

fn read(what: &'static str, path: &Path) -> Result<Vec<u8>, CredentialsError> {
    read_bytes(path, FileKind::Certificates).map_err(|source| CredentialsError::Read {
        what,
        path: path.to_owned(),
        source,
    })
}

fn pem_error(what: &'static str, path: &Path, error: &pem::PemError) -> CredentialsError {
    CredentialsError::Pem { what, path: path.to_owned(), detail: error.to_string() }
}
