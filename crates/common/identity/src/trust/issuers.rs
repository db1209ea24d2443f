//! Finds the CAs above a certificate, whether they are valid or not.

use rustls::pki_types::CertificateDer;
use webpki::anchor_from_trusted_cert;

use super::{Authority, TrustBundle, fingerprint, has_signed};
use crate::certificate::{Fingerprint, parse_x509, validity_of};
use crate::pem;
use crate::validity::Validity;

/// A CA above a certificate. The fields are those of an [`Authority`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IssuingCa {
    name: String,
    fingerprint: Fingerprint,
    validity: Validity,
}

/// The CA that issued a certificate, followed by the CAs above it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lineage(Vec<Fingerprint>);

impl Lineage {
    /// Returns the CAs, beginning with the issuer.
    #[must_use]
    pub fn cas(&self) -> &[Fingerprint] {
        &self.0
    }
}

impl IssuingCa {
    /// Returns its subject, fingerprint and validity.
    #[must_use]
    pub fn authority(&self) -> Authority<'_> {
        Authority { name: &self.name, fingerprint: self.fingerprint, validity: self.validity }
    }
}

impl TrustBundle {
    /// Returns the CAs above the first certificate of `chain`, as far as the chain and the bundle
    /// contain them.
    #[must_use]
    pub fn lineage(&self, chain: &[CertificateDer<'_>]) -> Lineage {
        Lineage(self.issuers(chain).into_iter().map(|ca| ca.fingerprint).collect())
    }

    /// Returns the lineage of the certificates that a CA of the bundle issues.
    #[must_use]
    pub fn lineage_below(&self, ca: Fingerprint) -> Lineage {
        let mut own = self.anchors.iter().zip(&self.certificates);
        let own = own.find(|(anchor, _)| fingerprint(anchor) == ca);
        let above = own.map(|(_, der)| self.lineage(std::slice::from_ref(der))).unwrap_or_default();
        Lineage([ca].into_iter().chain(above.0).collect())
    }

    /// Returns true if a region with these CAs accepts certificates of this lineage.
    #[must_use]
    pub fn accepts(&self, lineage: &Lineage) -> bool {
        self.file_cas().have_issued(&lineage.0)
    }

    /// Returns the certificate of each CA as PEM, in the order of [`authorities`](Self::authorities).
    pub fn pems(&self) -> impl Iterator<Item = String> {
        self.certificates.iter().map(|der| pem::encode_certificates(std::slice::from_ref(der)))
    }

    /// Returns the CAs above the first certificate of `chain`, beginning with its issuer, as far as
    /// the chain and the bundle contain them. Of a renewed CA, the certificate that expires last
    /// counts.
    pub(crate) fn issuers(&self, chain: &[CertificateDer<'_>]) -> Vec<IssuingCa> {
        let mut issuers: Vec<IssuingCa> = Vec::new();
        let Some((mut below, presented)) = chain.split_first() else { return issuers };
        loop {
            let candidates = presented.iter().chain(self.certificates.iter().map(|der| der as _));
            let signers = candidates.filter_map(|der| Some((der, as_signer(der, below)?)));
            // A root has signed itself, and two CAs may have signed each other.
            let new = signers
                .filter(|(_, ca)| issuers.iter().all(|known| known.fingerprint != ca.fingerprint));
            let Some((der, ca)) = new.max_by_key(|(_, ca)| ca.validity.not_after) else {
                return issuers;
            };
            issuers.push(ca);
            below = der;
        }
    }
}

/// Returns the CA of the certificate `above` if it has signed the one `below`.
fn as_signer(above: &CertificateDer<'_>, below: &CertificateDer<'_>) -> Option<IssuingCa> {
    let (ca, issued) = (parse_x509(above).ok()?, parse_x509(below).ok()?);
    let anchor = anchor_from_trusted_cert(above).ok()?;
    let signed = issued.issuer().as_raw() == ca.subject().as_raw()
        && has_signed(&anchor, issued.tbs_certificate.as_ref(), &issued.signature_value.data);
    let validity = validity_of(&ca).ok().filter(|_| signed)?;
    Some(IssuingCa { name: ca.subject().to_string(), fingerprint: fingerprint(&anchor), validity })
}
