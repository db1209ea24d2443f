//! The CAs that we trust, and the verification of chains against them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use antiphon_text::{FileKind, read_bytes};
use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, TrustAnchor, UnixTime};
use webpki::{RawPublicKeyEntity, anchor_from_trusted_cert, spki_for_anchor};

use crate::certificate::{Fingerprint, parse_x509, validity_of};
use crate::date::Date;
use crate::pem;
use crate::validity::Validity;
pub use denied::{Denied, key_of};
use hierarchy::Hierarchy;
pub use issuers::{IssuingCa, Lineage};
use listed::Listed;
pub use listed::{ListedCas, ListedRegion, Standing};
pub use purpose::Purpose;
use regions::{FileCas, RegionCas};
pub use revocation::Revocation;
use revocation::RevocationLists;
pub use revocation::update::{CrlUpdateError, InstalledCrls, UpdatedCrls};

mod chain;
mod denied;
mod hierarchy;
mod issuers;
mod listed;
mod naming;
mod purpose;
mod regions;
mod revocation;
mod uris;

/// The CAs of a fabric or a collective: 1 to 256 certificates, two or more during a rollover.
///
/// Each is a trust anchor, whether it is self-signed or not. So peers need not present an
/// intermediate CA that is in the bundle. Expired and revoked CAs are ignored, and the bundle stays
/// valid.
#[derive(Clone, Debug)]
pub struct TrustBundle {
    anchors: Vec<TrustAnchor<'static>>,
    /// The validity of the anchor with the same index.
    validities: Vec<Validity>,
    /// The subject of the anchor with the same index.
    names: Vec<String>,
    /// The certificate of the anchor with the same index.
    certificates: Vec<CertificateDer<'static>>,
    /// Lists of revoked certificates, from these CAs or from CAs below them.
    revoked: RevocationLists,
    /// The indices of the anchors that were revoked themselves. At least one anchor is not.
    revoked_cas: BTreeSet<usize>,
    /// The CAs that may issue certificates only for certain regions.
    regions: RegionCas,
    /// The CAs that certificates must come from, if not every CA below an anchor counts.
    only: Option<FileCas>,
    /// The certificates that are rejected although their CA has not revoked them.
    denied: Option<Denied>,
    /// The list of regions, which takes precedence for the gateways of the regions in it.
    listed: Arc<Listed>,
    /// The only region that is trusted without being a member of the list; `None`: all are.
    only_unlisted: Option<String>,
}

/// The rule for CAs that are not in a file, but below a CA that is above another one of the file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OtherCas {
    /// Their certificates are accepted, as by Choria's nodes.
    #[default]
    Trusted,
    /// Their certificates are rejected: see [`TrustBundle::without_other_cas`].
    Rejected,
}

impl From<bool> for OtherCas {
    /// Converts the setting `other_cas`.
    fn from(trusted: bool) -> Self {
        if trusted { Self::Trusted } else { Self::Rejected }
    }
}

/// A CA of a bundle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Authority<'a> {
    /// Its subject, in a form close to RFC 4514, for display.
    pub name: &'a str,
    /// The SHA-256 digest of its subject and public key. A renewed certificate with the same key
    /// has the same digest.
    pub fingerprint: Fingerprint,
    /// Its period of validity.
    pub validity: Validity,
}

/// The reason why a bundle of CAs cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TrustError {
    /// No CA of the file is valid yet.
    #[error("CA file {}: not valid yet at {now}: this machine's clock may be behind", path.display())]
    NotYetValid {
        /// The file.
        path: PathBuf,
        /// The time of the check.
        now: Date,
    },
    /// The file is missing or unreadable.
    #[error("CA file {}: cannot be read", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// The text contains no usable PEM certificates.
    #[error("CA file {}: {detail}", path.display())]
    Pem {
        /// The file.
        path: PathBuf,
        /// The problem.
        detail: String,
    },
    /// A certificate in the file is not a CA certificate, or cannot be parsed.
    #[error("CA file {}: certificate {number}: {detail}", path.display())]
    Authority {
        /// The file.
        path: PathBuf,
        /// Its position in the file, counted from 1.
        number: usize,
        /// The problem.
        detail: String,
    },
    /// No CA in the file is valid at this time.
    #[error("CA file {}: no CA in it is valid at {now}", path.display())]
    OutOfDate {
        /// The file.
        path: PathBuf,
        /// The time of the check.
        now: Date,
    },
    /// A list of revoked certificates cannot be used.
    #[error("CRL file {}: {detail}", path.display())]
    Revocation {
        /// The file.
        path: PathBuf,
        /// The problem.
        detail: String,
    },
}

impl TrustBundle {
    /// Reads a PEM file of CAs.
    pub fn from_file(path: &Path) -> Result<Self, TrustError> {
        let text = read_bytes(path, FileKind::Certificates)
            .map_err(|source| TrustError::Read { path: path.to_owned(), source })?;
        Self::from_pem(&text, path)
    }

    /// Reads a PEM file with the CAs of callers.
    pub fn for_callers(path: &Path, other_cas: OtherCas) -> Result<Self, TrustError> {
        let bundle = Self::from_file(path)?;
        Ok(match other_cas {
            OtherCas::Trusted => bundle,
            OtherCas::Rejected => bundle.without_other_cas(),
        })
    }

    /// Parses the CAs in PEM text. `path` is only used in error messages.
    pub fn from_pem(text: &[u8], path: &Path) -> Result<Self, TrustError> {
        let certificates = pem::certificates(text).map_err(|error| TrustError::Pem {
            path: path.to_owned(),
            detail: error.to_string(),
        })?;
        let mut bundle = Self {
            anchors: Vec::new(),
            validities: Vec::new(),
            names: Vec::new(),
            certificates: Vec::new(),
            revoked: RevocationLists::default(),
            revoked_cas: BTreeSet::new(),
            regions: RegionCas::default(),
            only: None,
            denied: None,
            listed: Arc::default(),
            only_unlisted: None,
        };
        for (index, certificate) in certificates.iter().enumerate() {
            bundle.add(certificate).map_err(|detail| TrustError::Authority {
                path: path.to_owned(),
                number: index + 1,
                detail,
            })?;
        }
        Ok(bundle)
    }

    /// Also trusts the CAs in these PEM files, by region. Each of them may issue certificates only
    /// for its regions, and no other CA may do so. CAs that are in none of the files may issue
    /// certificates for all other regions.
    ///
    /// A file may also contain the CAs above the region's own one. Other CAs below these may not
    /// issue certificates for the region, unless the file contains them too. A root that is in the
    /// files of several regions, above their CAs, may issue certificates for none of them.
    pub fn with_region_cas(
        mut self,
        files: &BTreeMap<String, PathBuf>,
    ) -> Result<Self, TrustError> {
        let mut listed = BTreeMap::new();
        for (region, path) in files {
            let own = Self::from_file(path)?;
            listed.insert(region.clone(), own.file_cas());
            // A CA that is already in the bundle, or that was renewed, is in it twice. Each has its
            // own dates.
            self.anchors.extend(own.anchors);
            self.validities.extend(own.validities);
            self.names.extend(own.names);
            self.certificates.extend(own.certificates);
        }
        self.regions = RegionCas::new(listed);
        Ok(self)
    }

    /// Lets a CA that is above another one of the bundle issue certificates only directly. Otherwise
    /// a bundle that contains a shared root trusts all other CAs below that root too.
    #[must_use]
    pub fn without_other_cas(mut self) -> Self {
        self.only = Some(self.file_cas());
        self
    }

    /// Returns the subjects of the CAs below which [`without_other_cas`](Self::without_other_cas)
    /// would end the trust in other CAs.
    #[must_use]
    pub fn open_roots(&self) -> BTreeSet<String> {
        if self.only.is_some() {
            return BTreeSet::new();
        }
        let upper = self.hierarchy().upper();
        let open = self.authorities().filter(|ca| upper.contains(&ca.fingerprint));
        open.map(|ca| ca.name.to_owned()).collect()
    }

    /// Adds lists of revoked certificates (CRLs). A file contains lists in PEM, or a single list in
    /// DER.
    ///
    /// A list applies to the CA that signed it, whatever else is in its file. The newest valid list
    /// of each CA counts, wherever it is. If a CA has no list, its certificates are not checked for
    /// revocation. A list that is past its next update still applies: rejecting all certificates
    /// would turn a forgotten renewal of the list into an outage.
    ///
    /// A CA of the bundle that was revoked by a CA above it is no longer trusted, if that CA is in
    /// the bundle too.
    ///
    /// Add the lists after all CAs, so that the signer of each list is known.
    pub fn with_revoked(mut self, files: &[PathBuf]) -> Result<Self, TrustError> {
        for path in files {
            let wrong = |detail| TrustError::Revocation { path: path.clone(), detail };
            let text = read_bytes(path, FileKind::Crl).map_err(|error| wrong(error.to_string()))?;
            self.revoked.add(&text, &self.anchors).map_err(wrong)?;
            self.revoked_cas = self.hierarchy().revoked(&self.revoked);
            if self.revoked_cas.len() == self.anchors.len() {
                return Err(wrong("revokes all trusted CAs".to_owned()));
            }
        }
        Ok(self)
    }

    /// Describes the newest list of revoked certificates of each CA.
    pub fn revocations(&self) -> impl Iterator<Item = &Revocation> {
        self.revoked.newest()
    }

    /// Checks that at least one CA of the bundle is valid at `now`.
    pub fn require_valid(&self, path: &Path, now: UnixTime) -> Result<(), TrustError> {
        if self.validities.iter().any(|validity| validity.contains(now)) {
            return Ok(());
        }
        if self.validities.iter().any(|validity| now < validity.not_before) {
            return Err(TrustError::NotYetValid { path: path.to_owned(), now: Date(now) });
        }
        Err(TrustError::OutOfDate { path: path.to_owned(), now: Date(now) })
    }

    /// Returns the CAs, in the order of the file.
    pub fn authorities(&self) -> impl Iterator<Item = Authority<'_>> {
        let known = self.validities.iter().zip(&self.names);
        self.anchors.iter().zip(known).map(|(anchor, (validity, name))| Authority {
            name,
            fingerprint: fingerprint(anchor),
            validity: *validity,
        })
    }

    /// Returns the regions that a CA of the bundle is restricted to, if it is in the file of a
    /// region. There are none if it is only a root that several regions share.
    pub fn regions_of(&self, authority: &Authority<'_>) -> impl Iterator<Item = &str> {
        self.regions.of(authority.fingerprint)
    }

    /// Returns true if a CA of the bundle may issue certificates for all regions that have no CA of
    /// their own.
    #[must_use]
    pub fn is_general(&self, authority: &Authority<'_>) -> bool {
        !self.regions.is_bound(authority.fingerprint)
    }

    /// Returns the subjects of the CAs that are bound to more than one region, with these regions.
    /// The holder of such a CA's key can act in the name of all of them.
    #[must_use]
    pub fn shared_cas(&self) -> BTreeMap<String, BTreeSet<String>> {
        let regions = |ca: &Authority<'_>| self.regions_of(ca).map(str::to_owned).collect();
        let all = self.authorities().map(|ca| (ca.name.to_owned(), regions(&ca)));
        all.filter(|(_, regions): &(_, BTreeSet<_>)| regions.len() > 1).collect()
    }

    /// Returns the CAs that were not revoked, in the form that rustls's own verifiers need.
    pub(crate) fn root_store(&self) -> RootCertStore {
        let anchors = self.anchors.iter().enumerate();
        let trusted = anchors.filter(|(index, _)| !self.revoked_cas.contains(index));
        RootCertStore { roots: trusted.map(|(_, anchor)| anchor.clone()).collect() }
    }

    /// Returns the lists of revoked certificates in the form that rustls's own verifiers need.
    pub(crate) fn crls(&self) -> Vec<CertificateRevocationListDer<'static>> {
        self.revoked.der()
    }

    /// Returns the subjects of the CAs, for a server's list of acceptable issuers.
    pub(crate) fn subjects(&self) -> Vec<rustls::DistinguishedName> {
        self.root_store().subjects()
    }

    fn hierarchy(&self) -> Hierarchy<'_> {
        Hierarchy::new(&self.anchors, &self.certificates)
    }

    /// Returns the rules for certificates of the CAs in this bundle, if it is the file of a region.
    fn file_cas(&self) -> FileCas {
        let cas = self.authorities().map(|authority| authority.fingerprint);
        FileCas::new(cas, self.hierarchy().upper())
    }

    fn add(&mut self, certificate: &CertificateDer<'static>) -> Result<(), String> {
        let x509 = parse_x509(certificate).map_err(|error| error.to_string())?;
        let version_1 = x509.extensions().is_empty();
        if !version_1 && !x509.is_ca() {
            return Err(format!(
                "{} is not a CA certificate (no basic constraint CA:TRUE)",
                x509.subject()
            ));
        }
        let validity = validity_of(&x509).map_err(|error| error.to_string())?;
        let anchor = anchor_from_trusted_cert(certificate).map_err(|error| error.to_string())?;
        self.anchors.push(anchor.to_owned());
        self.validities.push(validity);
        self.names.push(x509.subject().to_string());
        self.certificates.push(certificate.clone());
        Ok(())
    }
}

/// Returns true if the key of a CA has made the signature, with any algorithm that we accept.
fn has_signed(ca: &TrustAnchor<'_>, message: &[u8], signature: &[u8]) -> bool {
    let key = spki_for_anchor(ca);
    let Ok(key) = RawPublicKeyEntity::try_from(&key) else { return false };
    let mut algorithms = webpki::ALL_VERIFICATION_ALGS.iter();
    algorithms.any(|algorithm| key.verify_signature(*algorithm, message, signature).is_ok())
}

/// Returns the digest of an anchor's subject and key.
fn fingerprint(anchor: &TrustAnchor<'_>) -> Fingerprint {
    Fingerprint::of_parts(&[&anchor.subject, &anchor.subject_public_key_info])
}
