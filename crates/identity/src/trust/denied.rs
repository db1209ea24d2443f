//! Certificates that operators have revoked in the list of regions.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::once;

use rustls::pki_types::CertificateDer;
use webpki::VerifiedPath;

use super::{TrustBundle, TrustError, chain::issuers, revocation::signed_serials};
use crate::certificate::{Fingerprint, Leaf, parse_x509};
use crate::error::IdentityError;
use crate::pem;

/// Revoked gateways and certificates of one region.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Denied {
    /// Names of gateways, as in URIs.
    pub gateways: BTreeSet<String>,
    /// DNS names and Common Names, in lower case.
    pub hosts: BTreeSet<String>,
    /// Digests of public keys: see [`key_of`].
    pub keys: BTreeSet<Fingerprint>,
    /// Serial numbers by CA: see [`TrustBundle::serials_in`].
    pub serials: BTreeMap<Fingerprint, BTreeSet<String>>,
}

/// Returns the SHA-256 digest of the public key in the first certificate of a PEM text.
///
/// # Errors
/// Returns an error if the text does not begin with a certificate that can be parsed.
pub fn key_of(text: &[u8]) -> Result<Fingerprint, IdentityError> {
    let malformed = |error: pem::PemError| IdentityError::Malformed { detail: error.to_string() };
    let chain = pem::certificates(text).map_err(malformed)?;
    let x509 = parse_x509(chain.first().ok_or(IdentityError::NoCertificate)?)?;
    Ok(Fingerprint::of_parts(&[x509.public_key().raw]))
}

impl Denied {
    /// Returns true if the certificate of a path is revoked, or one of the CAs that it presents.
    pub(super) fn covers(&self, path: &VerifiedPath<'_>) -> bool {
        let leaf = path.end_entity().der();
        let names_host = |leaf: Leaf| {
            let mut names = leaf.dns_names.iter().chain(&leaf.common_names);
            names.any(|name| self.hosts.contains(&name.to_ascii_lowercase()))
        };
        if !self.hosts.is_empty() && Leaf::parse(&leaf).is_ok_and(names_host) {
            return true;
        }
        let presented = once(leaf).chain(path.intermediate_certificates().map(|ca| ca.der()));
        presented.zip(issuers(path)).any(|(certificate, ca)| self.contains(&certificate, ca))
    }

    fn contains(&self, certificate: &CertificateDer<'_>, issuer: Fingerprint) -> bool {
        parse_x509(certificate).is_ok_and(|x509| {
            let has_serial = |all: &BTreeSet<String>| all.contains(&x509.serial.to_str_radix(16));
            self.keys.contains(&Fingerprint::of_parts(&[x509.public_key().raw]))
                || self.serials.get(&issuer).is_some_and(has_serial)
        })
    }
}

impl TrustBundle {
    /// Also rejects these certificates.
    #[must_use]
    pub fn with_denied(mut self, denied: Denied) -> Self {
        self.denied = Some(denied);
        self
    }

    /// Returns the serial numbers in revocation lists (PEM or DER), in hexadecimal, by the CA of
    /// this bundle that signed them. Lists of other CAs are ignored.
    ///
    /// # Errors
    /// Returns an error if the text cannot be read, or if no CA of the bundle has signed a list.
    pub fn serials_in(
        &self,
        text: &[u8],
        path: &std::path::Path,
    ) -> Result<BTreeMap<Fingerprint, BTreeSet<String>>, TrustError> {
        signed_serials(text, &self.anchors)
            .map_err(|detail| TrustError::Revocation { path: path.to_owned(), detail })
    }
}
