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
pub fn key_of(text: &[u8]) -> Result<Fingerprint, IdentityError> {
    let malformed = |error: pem::PemError| IdentityError::Malformed { detail: error.to_string() };
    let chain = pem::certificates(text).map_err(malformed)?;
    let x509 = parse_x509(chain.first().ok_or(IdentityError::NoCertificate)?)?;
    Ok(Fingerprint::of_parts(&[x509.public_key().raw]))
}

impl Denied {
    /// Adds all that another one contains.
    pub fn extend(&mut self, Self { gateways, hosts, keys, serials }: Self) {
        self.gateways.extend(gateways);
        self.hosts.extend(hosts);
        self.keys.extend(keys);
        for (ca, serials) in serials {
            self.serials.entry(ca).or_default().extend(serials);
        }
    }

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

    /// Returns the subject of a CA of the bundle that `denied` contains. That has no effect, because
    /// each CA of a bundle is trusted by itself.
    #[must_use]
    pub fn denied_ca(&self, denied: &Denied) -> Option<&str> {
        let mut cas = self.certificates.iter().zip(self.authorities());
        let found = cas.find(|(der, ca)| {
            // The issuer need not be in the bundle, but then the serial number is not known to be its.
            let above = self.lineage(std::slice::from_ref(der));
            denied.contains(der, above.cas().first().copied().unwrap_or(ca.fingerprint))
        });
        found.map(|(_, ca)| ca.name)
    }

    /// Returns the serial numbers in revocation lists (PEM or DER), in hexadecimal, by the CA of
    /// this bundle that signed them. Empty lists of other CAs are ignored.
    ///
    /// Returns an error if the text cannot be read, if no CA of the bundle has signed a list, or if
    /// another CA has revoked a certificate.
    pub fn serials_in(
        &self,
        text: &[u8],
        path: &std::path::Path,
    ) -> Result<BTreeMap<Fingerprint, BTreeSet<String>>, TrustError> {
        signed_serials(text, &self.anchors)
            .map_err(|detail| TrustError::Revocation { path: path.to_owned(), detail })
    }
}
