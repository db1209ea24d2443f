//! The files that credentials are loaded from.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use rustls::pki_types::UnixTime;

use super::{Credentials, CredentialsError};

/// The permission bits that let other users read or write a file.
const OTHERS: u32 = 0o006;

/// The files for one end of a TLS connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CredentialFiles {
    /// Our certificate, followed by its intermediates, as PEM.
    pub certificate: PathBuf,
    /// The certificate's key, as PEM. May be the same file.
    pub key: PathBuf,
    /// The CAs that we trust, as PEM.
    pub ca: PathBuf,
    /// Lists of revoked certificates (CRLs), as PEM or DER.
    pub crl: Vec<PathBuf>,
    /// The CAs that may issue certificates only for certain regions, by region, as PEM. See
    /// [`TrustBundle::with_region_cas`](crate::TrustBundle::with_region_cas).
    pub region_cas: BTreeMap<String, PathBuf>,
    /// The users that may have access to the key.
    pub key_access: KeyAccess,
}

/// The users that may have access to a key file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum KeyAccess {
    /// Its owner and group, because Kubernetes mounts secrets with such permissions.
    #[default]
    OwnerAndGroup,
    /// Every user of the machine.
    Anyone,
}

impl CredentialFiles {
    /// Creates a set of files without CRLs and region CAs. Only owner and group may have access to
    /// the key.
    #[must_use]
    pub fn new(certificate: PathBuf, key: PathBuf, ca: PathBuf) -> Self {
        let (crl, region_cas, key_access) = Default::default();
        Self { certificate, key, ca, crl, region_cas, key_access }
    }

    /// Loads the files. They must be valid at the current system time.
    pub fn load(&self) -> Result<Credentials, CredentialsError> {
        Credentials::load(self, UnixTime::now())
    }

    /// Returns the paths of all files.
    pub fn paths(&self) -> impl Iterator<Item = &Path> {
        let more = self.crl.iter().chain(self.region_cas.values()).map(PathBuf::as_path);
        [&*self.certificate, &*self.key, &*self.ca].into_iter().chain(more)
    }
}

impl KeyAccess {
    /// Checks the permissions of a key file. Ignores a missing file, because loading the key
    /// reports it.
    ///
    /// Returns [`CredentialsError::KeyExposed`] if other users have access to the file.
    pub fn check(self, key: &Path) -> Result<(), CredentialsError> {
        let Ok(metadata) = fs::metadata(key) else { return Ok(()) };
        let mode = metadata.permissions().mode() & 0o777;
        if self == Self::OwnerAndGroup && mode & OTHERS != 0 {
            return Err(CredentialsError::KeyExposed { path: key.to_owned(), mode });
        }
        Ok(())
    }
}
