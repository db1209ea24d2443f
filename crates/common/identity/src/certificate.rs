//! The fields of a certificate that decisions depend on.

use std::fmt;
use std::time::Duration;

use data_encoding::HEXLOWER;
use rustls::pki_types::{CertificateDer, UnixTime};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::FromDer;
use x509_parser::time::ASN1Time;

use crate::error::IdentityError;
use crate::validity::Validity;

/// The SHA-256 digest of a certificate's DER. Its `Display` output is 64 lower-case hex characters.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Fingerprint([u8; 32]);

impl Fingerprint {
    /// Returns the fingerprint of a certificate.
    #[must_use]
    pub fn of(certificate: &CertificateDer<'_>) -> Self {
        Self::of_parts(&[certificate.as_ref()])
    }

    /// Returns the fingerprint of several parts, concatenated.
    #[must_use]
    pub fn of_parts(parts: &[&[u8]]) -> Self {
        let mut context = ring::digest::Context::new(&ring::digest::SHA256);
        parts.iter().for_each(|part| context.update(part));
        let mut bytes = [0; 32];
        bytes.copy_from_slice(context.finish().as_ref());
        Self(bytes)
    }

    /// Returns the digest.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

impl From<[u8; 32]> for Fingerprint {
    fn from(digest: [u8; 32]) -> Self {
        Self(digest)
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&HEXLOWER.encode(&self.0))
    }
}

impl fmt::Debug for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The names, validity and fingerprint of a certificate. They are not verified: if a decision needs
/// proof, the chain must be verified first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leaf {
    /// The Common Names of the subject, in order; usually one.
    pub common_names: Vec<String>,
    /// The DNS names among the subject alternative names, in order.
    pub dns_names: Vec<String>,
    /// The URIs among the subject alternative names, in order.
    pub uris: Vec<String>,
    /// The subject of the CA that issued the certificate.
    pub issuer: String,
    /// The period in which the certificate is valid.
    pub validity: Validity,
    /// SHA-256 of the DER.
    pub fingerprint: Fingerprint,
}

impl Leaf {
    /// Parses a certificate.
    ///
    /// Returns [`IdentityError::Malformed`] if it is not an X.509 certificate, or if it contains
    /// two lists of alternative names.
    pub fn parse(certificate: &CertificateDer<'_>) -> Result<Self, IdentityError> {
        let x509 = parse_x509(certificate)?;
        let mut leaf = Self {
            common_names: common_names(&x509),
            dns_names: Vec::new(),
            uris: Vec::new(),
            issuer: x509.issuer().to_string(),
            validity: validity_of(&x509)?,
            fingerprint: Fingerprint::of(certificate),
        };
        let alternatives = x509.subject_alternative_name().map_err(malformed)?;
        for name in alternatives.iter().flat_map(|extension| &extension.value.general_names) {
            if let GeneralName::DNSName(name) = name {
                leaf.dns_names.push((*name).to_owned());
            } else if let GeneralName::URI(uri) = name {
                leaf.uris.push((*uri).to_owned());
            }
        }
        Ok(leaf)
    }
}

/// Returns the validity of the certificate in `chain` that expires first. Everything that depends
/// on the whole chain must be renewed before that.
pub fn earliest_expiry(chain: &[CertificateDer<'_>]) -> Result<Validity, IdentityError> {
    let mut first: Option<Validity> = None;
    for certificate in chain {
        let next = validity_of(&parse_x509(certificate)?)?;
        first = first.filter(|known| known.not_after <= next.not_after).or(Some(next));
    }
    first.ok_or(IdentityError::NoCertificate)
}

pub(crate) fn parse_x509<'a>(
    certificate: &'a CertificateDer<'_>,
) -> Result<X509Certificate<'a>, IdentityError> {
    let (rest, x509) = X509Certificate::from_der(certificate).map_err(malformed)?;
    if rest.is_empty() { Ok(x509) } else { Err(malformed("trailing bytes")) }
}

pub(crate) fn validity_of(x509: &X509Certificate<'_>) -> Result<Validity, IdentityError> {
    Ok(Validity {
        not_before: unix_time(x509.validity().not_before)?,
        not_after: unix_time(x509.validity().not_after)?,
    })
}

fn unix_time(time: ASN1Time) -> Result<UnixTime, IdentityError> {
    let seconds = u64::try_from(time.timestamp()).map_err(|_| malformed("a date before 1970"))?;
    Ok(UnixTime::since_unix_epoch(Duration::from_secs(seconds)))
}

fn common_names(x509: &X509Certificate<'_>) -> Vec<String> {
    let names = x509.subject().iter_common_name();
    names.filter_map(|name| name.as_str().ok()).map(str::to_owned).collect()
}

fn malformed(detail: impl fmt::Display) -> IdentityError {
    IdentityError::Malformed { detail: detail.to_string() }
}
