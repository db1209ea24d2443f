//! The CA certificates for callers, which are read again when their file changes, as in Choria's
//! nodes.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use antiphon_errors::with_sources;
use antiphon_host::LastRead;
use antiphon_identity::v1::{CallerLists, Verifier};
use antiphon_identity::{OtherCas, TrustBundle, TrustError};
use tracing::{info, warn};

use crate::inventory::{Stamp, stamp};

/// The verifier for callers in protocol v1.
#[derive(Debug)]
pub struct Callers {
    file: Arc<CaFile>,
    last: LastRead<Arc<Verifier>>,
}

/// The file with the CAs, and the verifier that was last built from it.
#[derive(Debug)]
struct CaFile {
    ca: PathBuf,
    other_cas: OtherCas,
    lists: CallerLists,
    current: Mutex<(Stamp, Arc<Verifier>)>,
}

impl Callers {
    /// Reads the CA certificates in the PEM file `ca`. `lists` restricts the names of callers.
    pub fn load(ca: &Path, other_cas: OtherCas, lists: CallerLists) -> Result<Self, TrustError> {
        let seen = stamp(ca);
        let verifier = verifier(ca, other_cas, &lists)?;
        let last = LastRead::new(Some(Arc::clone(&verifier)));
        let current = Mutex::new((seen, verifier));
        Ok(Self { file: Arc::new(CaFile { ca: ca.to_owned(), other_cas, lists, current }), last })
    }

    /// Returns the current verifier, or the last one while the disk does not respond.
    pub(super) fn verifier(&self) -> Arc<Verifier> {
        let file = Arc::clone(&self.file);
        self.last.refresh(&self.file.ca, move || file.read())
    }
}

impl CaFile {
    /// Returns the current verifier. Reads the file again if it changed, which may block. A file
    /// that cannot be used is logged, and the previous certificates stay in use.
    fn read(&self) -> Arc<Verifier> {
        let now = stamp(&self.ca);
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        let (seen, known) = &mut *current;
        if *seen != now {
            *seen = now;
            let ca = self.ca.display();
            match verifier(&self.ca, self.other_cas, &self.lists) {
                Ok(changed) => {
                    info!(%ca, "the CA certificates for callers were reloaded");
                    *known = changed;
                }
                Err(error) => {
                    warn!(%ca, error = with_sources(&error), "cannot read the CA certificates for callers")
                }
            }
        }
        known.clone()
    }
}

fn verifier(
    ca: &Path,
    other_cas: OtherCas,
    lists: &CallerLists,
) -> Result<Arc<Verifier>, TrustError> {
    let trust = Arc::new(TrustBundle::for_callers(ca, other_cas)?);
    Ok(Arc::new(Verifier::for_node(trust, lists.clone())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use antiphon_identity::UnixTime;
    use antiphon_identity::v1::SecureRequest;
    use antiphon_testkit::pki::{Authority, Subject};

    fn write_ca(path: &Path) {
        let ca = Authority::new("Test CA");
        // Padding changes the length, in case both files get the same time.
        let padding = "\n".repeat(std::fs::metadata(path).map_or(0, |_| 100));
        std::fs::write(path, ca.pem() + &padding).unwrap();
    }

    #[test]
    fn another_ca_below_the_root_can_be_rejected() {
        let root = Authority::new("root");
        let (own, other) = (root.intermediate("own"), root.intermediate("other"));
        let path = root.folder().join("callers.pem");
        let is_trusted = |callers: &Callers, ca: &Authority| {
            let pubcert = ca.sign(&Subject::common_name("alice.mcollective")) + &ca.pem();
            let caller_id = "choria=alice.mcollective";
            let request =
                SecureRequest { message: b"", signature: b"", pubcert: &pubcert, caller_id };
            // The request has no signature, but its certificate is verified first.
            callers.verifier().verify(&request, UnixTime::now()).unwrap_err().kind() != "untrusted"
        };
        for (rule, expected) in [(OtherCas::Trusted, true), (OtherCas::Rejected, false)] {
            std::fs::write(&path, own.pem() + &root.pem()).unwrap();
            let callers = Callers::load(&path, rule, CallerLists::default()).unwrap();
            assert!(is_trusted(&callers, &own));
            assert_eq!(is_trusted(&callers, &other), expected);
            std::fs::write(&path, own.pem() + &root.pem() + "\n").unwrap();
            assert_eq!(is_trusted(&callers, &other), expected, "after the file has changed");
        }
    }

    #[test]
    fn a_changed_file_is_read_and_a_broken_one_is_not_believed() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("ca.pem");
        write_ca(&path);
        let callers = Callers::load(&path, OtherCas::Trusted, CallerLists::default()).unwrap();
        let first = callers.verifier();
        assert!(Arc::ptr_eq(&first, &callers.verifier()), "nothing changed");
        write_ca(&path);
        let second = callers.verifier();
        assert!(!Arc::ptr_eq(&first, &second));
        std::fs::write(&path, "nothing").unwrap();
        assert!(Arc::ptr_eq(&second, &callers.verifier()));
    }
}
