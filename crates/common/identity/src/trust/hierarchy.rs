//! Finds which CAs of a bundle are above others, and which of them were revoked.

use std::collections::BTreeSet;

use rustls::pki_types::{CertificateDer, TrustAnchor};
use x509_parser::certificate::X509Certificate;

use super::revocation::RevocationLists;
use super::{fingerprint, has_signed};
use crate::certificate::{Fingerprint, parse_x509};

/// The certificates of the CAs in a bundle, in its order.
pub(super) struct Hierarchy<'a>(Vec<CaCertificate<'a>>);

struct CaCertificate<'a> {
    anchor: &'a TrustAnchor<'a>,
    x509: X509Certificate<'a>,
    /// The digest of the CA's subject and key, which all certificates of a CA share.
    ca: Fingerprint,
}

impl<'a> Hierarchy<'a> {
    pub(super) fn new(
        anchors: &'a [TrustAnchor<'static>],
        certificates: &'a [CertificateDer<'static>],
    ) -> Self {
        let parse = |(anchor, der): (&'a TrustAnchor<'static>, &'a CertificateDer<'static>)| {
            let x509 = parse_x509(der).expect("a bundle contains only parsed certificates");
            CaCertificate { anchor, x509, ca: fingerprint(anchor) }
        };
        Self(anchors.iter().zip(certificates).map(parse).collect())
    }

    /// Returns the CAs that are above another one of the bundle.
    ///
    /// Names decide, because a signature may use an algorithm that we do not accept. A root is below
    /// no other CA, even if another root has cross-signed it.
    pub(super) fn upper(&self) -> BTreeSet<Fingerprint> {
        let roots = self.0.iter().filter(|root| root.has_signed(root)).map(|root| root.ca);
        let roots: BTreeSet<_> = roots.collect();
        let below = self.0.iter().filter(|below| !roots.contains(&below.ca));
        let is_upper = |above: &&CaCertificate<'_>| {
            let mut below = below.clone().filter(|below| below.ca != above.ca);
            below.any(|below| above.is_named_by(below))
        };
        self.0.iter().filter(is_upper).map(|above| above.ca).collect()
    }

    /// Returns the positions of the certificates that the CAs above them have revoked, and of those
    /// below revoked ones.
    pub(super) fn revoked(&self, lists: &RevocationLists) -> BTreeSet<usize> {
        let signers = |certificate: &CaCertificate<'_>| {
            let others = self.0.iter().enumerate().filter(|(_, above)| above.ca != certificate.ca);
            let signers = others.filter(|(_, above)| above.has_signed(certificate));
            signers.map(|(index, above)| (index, above.ca)).collect::<Vec<_>>()
        };
        let signed: Vec<_> = self.0.iter().map(|below| (below, signers(below))).collect();
        let mut revoked = BTreeSet::new();
        loop {
            let before = revoked.len();
            for (index, (certificate, signers)) in signed.iter().enumerate() {
                let serial = certificate.x509.raw_serial();
                let is_listed = signers.iter().any(|(_, ca)| lists.contain(*ca, serial));
                let is_below = !signers.is_empty()
                    && signers.iter().all(|(signer, _)| revoked.contains(signer));
                if is_listed || is_below {
                    revoked.insert(index);
                }
            }
            if revoked.len() == before {
                return revoked;
            }
        }
    }
}

impl CaCertificate<'_> {
    /// Returns true if the other certificate names this CA as its issuer.
    fn is_named_by(&self, other: &CaCertificate<'_>) -> bool {
        other.x509.issuer().as_raw() == self.x509.subject().as_raw()
    }

    /// Returns true if this CA has signed the other certificate.
    fn has_signed(&self, other: &CaCertificate<'_>) -> bool {
        let (message, signature) =
            (other.x509.tbs_certificate.as_ref(), &other.x509.signature_value.data);
        self.is_named_by(other) && has_signed(self.anchor, message, signature)
    }
}
