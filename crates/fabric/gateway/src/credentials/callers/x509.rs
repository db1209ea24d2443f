//! Callers with certificates (protocol v1), except those whose certificates are revoked.

use std::{
    fs,
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
    time::SystemTime,
};

use antiphon_errors::with_sources;
use antiphon_host::LastRead;
use antiphon_identity::{
    TrustBundle, TrustError,
    v1::{CallerLists, Verifier},
};

/// Verifies callers with certificates. Reads the revocation lists (CRLs) again when their files
/// change, because CAs publish new ones every day or hour.
#[derive(Debug)]
pub(crate) struct X509Callers {
    files: Arc<RevocationFiles>,
    last: LastRead<Arc<Verifier>>,
}

/// The revocation lists, and the verifier that was last built from them.
#[derive(Debug)]
struct RevocationFiles {
    authorities: Arc<TrustBundle>,
    lists: CallerLists,
    crl: Vec<PathBuf>,
    current: Mutex<Current>,
}

#[derive(Debug)]
struct Current {
    /// The state of the files when they were last read, whether they were valid or not.
    seen: Vec<Stamp>,
    verifier: Arc<Verifier>,
}

/// The modification time and length of a file; `None` if it is missing. They change with its
/// content.
type Stamp = Option<(SystemTime, u64)>;

impl X509Callers {
    /// Creates a verifier that trusts these CAs, and rejects the certificates that the
    /// lists in `crl` revoke.
    pub(crate) fn load(
        authorities: TrustBundle,
        crl: &[PathBuf],
        lists: CallerLists,
    ) -> Result<Self, TrustError> {
        let authorities = Arc::new(authorities);
        // Taken before the files are read. A change in between is then noticed at the next check.
        let seen = stamps(crl);
        let verifier = verifier(&authorities, crl, &lists)?;
        let last = LastRead::new(Some(Arc::clone(&verifier)));
        let current = Mutex::new(Current { seen, verifier });
        let files = Arc::new(RevocationFiles { authorities, lists, crl: crl.to_vec(), current });
        Ok(Self { files, last })
    }

    pub(crate) fn authorities(&self) -> &TrustBundle {
        &self.files.authorities
    }

    /// Returns the current verifier, or the last one while the disk does not respond.
    pub(crate) fn verifier(&self) -> Arc<Verifier> {
        let Some(first) = self.files.crl.first() else { return self.files.read() };
        let files = Arc::clone(&self.files);
        self.last.refresh(first, move || files.read())
    }
}

impl RevocationFiles {
    /// Returns the verifier with the current revocation lists. Checks the times of their files,
    /// which may block. If new lists cannot be used, logs an error and keeps the previous ones.
    fn read(&self) -> Arc<Verifier> {
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        let seen = stamps(&self.crl);
        if current.seen != seen {
            current.seen = seen;
            match verifier(&self.authorities, &self.crl, &self.lists) {
                Ok(renewed) => {
                    tracing::info!("reloaded the revocation lists for callers");
                    current.verifier = renewed;
                }
                Err(error) => {
                    let error = with_sources(&error);
                    tracing::error!(
                        error,
                        "cannot use the new revocation lists for callers, the old ones stay in use"
                    );
                }
            }
        }
        Arc::clone(&current.verifier)
    }
}

fn verifier(
    authorities: &TrustBundle,
    crl: &[PathBuf],
    lists: &CallerLists,
) -> Result<Arc<Verifier>, TrustError> {
    let trust = authorities.clone().with_revoked(crl)?;
    Ok(Arc::new(Verifier::new(Arc::new(trust), lists.clone())))
}

fn stamps(files: &[PathBuf]) -> Vec<Stamp> {
    let stamp = |path: &PathBuf| {
        let metadata = fs::metadata(path).ok()?;
        Some((metadata.modified().ok()?, metadata.len()))
    };
    files.iter().map(stamp).collect()
}
