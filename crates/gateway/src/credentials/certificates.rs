//! The certificates of this gateway and their state. The tasks that watch the files share it with
//! those that report.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use antiphon_identity::{CredentialFiles, Credentials, Date, Lifetime};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The purpose of a certificate of this gateway.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum Use {
    /// Links.
    Link,
    /// The broker connection.
    Broker,
    /// The broker's monitoring ports.
    Monitor,
    /// The admin port, if it is on TCP.
    Admin,
    /// Signing for callers of other regions that our nodes do not know.
    Vouch,
}

/// A certificate of this gateway.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnCertificate {
    /// Its purpose.
    pub of: Use,
    /// Its file.
    pub file: String,
    /// The last second of its validity, since 1970-01-01 UTC.
    pub not_after: Duration,
    /// The same time as text, in the format of RFC 3339.
    pub not_after_date: String,
    /// SHA-256 of its DER, hexadecimal.
    pub fingerprint: String,
    /// The length of its whole period of validity.
    pub life: Duration,
    /// The number of times that renewed files were taken into use since the start.
    pub renewals: u64,
    /// The reason why the current content of the files is not used, with the name of the file;
    /// `None` if it is used.
    pub refused: Option<String>,
}

/// All certificates of this gateway, at most one for each [`Use`]. Clones share the same data.
#[derive(Clone, Debug, Default)]
pub struct OwnCertificates(Arc<Mutex<BTreeMap<Use, OwnCertificate>>>);

impl Use {
    /// Returns the label: `link`, `broker`, `monitor`, `admin` or `vouch`.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Link => "link",
            Self::Broker => "broker",
            Self::Monitor => "monitor",
            Self::Admin => "admin",
            Self::Vouch => "vouch",
        }
    }
}

impl OwnCertificate {
    /// Returns the period of validity.
    #[must_use]
    pub fn lifetime(&self) -> Lifetime {
        Lifetime { end: self.not_after, length: Some(self.life) }
    }
}

impl OwnCertificates {
    /// Returns all certificates, ordered by their purpose.
    #[must_use]
    pub fn all(&self) -> Vec<OwnCertificate> {
        self.lock().values().cloned().collect()
    }

    /// Records that a certificate is in use from now on.
    pub(crate) fn used(&self, of: Use, files: &CredentialFiles, credentials: &Credentials) {
        let mut all = self.lock();
        let renewals = all.get(&of).map_or(0, |known| known.renewals + 1);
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
        };
        all.insert(of, own);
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
