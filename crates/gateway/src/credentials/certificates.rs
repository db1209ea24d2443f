//! The certificates of this gateway and their state. The tasks that watch the files share it with
//! those that report.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use antiphon_admin::{AuthorityFacts, OwnCertificate, Use};
use antiphon_identity::{CredentialFiles, Credentials, Date, Lifetime};

/// All certificates of this gateway, at most one for each [`Use`]. Clones share the same data.
#[derive(Clone, Debug, Default)]
pub struct OwnCertificates(Arc<Mutex<BTreeMap<Use, OwnCertificate>>>);

impl OwnCertificates {
    /// Returns all certificates, ordered by their purpose.
    pub fn all(&self) -> Vec<OwnCertificate> {
        self.lock().values().cloned().collect()
    }

    /// Returns the number of times that the files of any certificate were taken into use.
    pub(crate) fn loads(&self) -> u64 {
        self.lock().values().map(|own| own.renewals + 1).sum()
    }

    /// Records that a renewed certificate is in use from now on.
    pub(crate) fn used(&self, of: Use, files: &CredentialFiles, credentials: &Credentials) {
        let renewals = self.lock().get(&of).map_or(0, |known| known.renewals + 1);
        self.insert(of, files, credentials, renewals);
    }

    /// Records the certificate of a configuration. A reload that keeps it is not a renewal.
    pub(crate) fn configured(&self, of: Use, files: &CredentialFiles, credentials: &Credentials) {
        let fingerprint = credentials.fingerprint().to_string();
        let count =
            |known: &OwnCertificate| known.renewals + u64::from(known.fingerprint != fingerprint);
        let renewals = self.lock().get(&of).map_or(0, count);
        self.insert(of, files, credentials, renewals);
    }

    /// Records that no certificate is configured for this purpose.
    pub(crate) fn remove(&self, of: Use) {
        self.lock().remove(&of);
    }

    fn insert(&self, of: Use, files: &CredentialFiles, credentials: &Credentials, renewals: u64) {
        let issuers = credentials.issuers().iter().map(|ca| ca.authority().into()).collect();
        let trusted = match of {
            Use::Link | Use::Broker | Use::Monitor => Vec::new(),
            Use::Admin | Use::Vouch => AuthorityFacts::of_bundle(credentials.trust()),
        };
        let Lifetime { end, length } = credentials.leaf().validity.into();
        let own = OwnCertificate {
            of,
            file: files.certificate.display().to_string(),
            not_after: end,
            not_after_date: Date(credentials.not_after()).to_string(),
            fingerprint: credentials.fingerprint().to_string(),
            life: length.unwrap_or_default(),
            renewals,
            refused: None,
            issuers,
            trusted,
        };
        self.lock().insert(of, own);
    }

    /// Records the reason why the current content of the files is not used, or `None` if it is used
    /// again.
    pub(crate) fn refused(&self, of: Use, reason: Option<String>) {
        if let Some(own) = self.lock().get_mut(&of) {
            own.refused = reason;
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Use, OwnCertificate>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
