//! The files of a certificate, and the credentials that were loaded from them.

use std::sync::Arc;

use antiphon_identity::{
    CredentialFiles, Credentials, CredentialsError, IdentityError, Purpose, UnixTime,
};

use super::renewal::FileDigests;

/// The files of a certificate. After the check of a configuration, this also holds the credentials
/// in them, so that the daemon starts with what was checked and reads no file twice.
#[derive(Clone, Debug)]
pub struct TlsFiles {
    /// The files.
    pub files: CredentialFiles,
    /// `None` if the files have to be loaded when they are needed, because Vault may replace them
    /// before.
    loaded: Option<Arc<LoadedCredentials>>,
}

/// Credentials that were loaded from files, and the content of the files at that time.
#[derive(Clone, Debug)]
pub(crate) struct LoadedCredentials {
    pub(crate) credentials: Credentials,
    pub(crate) digests: FileDigests,
}

impl TlsFiles {
    /// Loads the files.
    pub(crate) fn load(files: CredentialFiles) -> Result<Self, CredentialsError> {
        let loaded = LoadedCredentials::load(&files)?;
        Ok(Self { files, loaded: Some(Arc::new(loaded)) })
    }

    /// Returns the credentials in the files.
    pub(crate) fn credentials(&self) -> Result<LoadedCredentials, CredentialsError> {
        self.loaded.as_deref().cloned().map_or_else(|| LoadedCredentials::load(&self.files), Ok)
    }

    /// Returns the reason why the configured CAs do not accept the certificate for one of these
    /// purposes. Returns `None` if they do, or if the files cannot be loaded.
    pub(crate) fn rejection(&self, purposes: &[Purpose], now: UnixTime) -> Option<IdentityError> {
        let own = self.credentials().ok()?.credentials;
        purposes.iter().find_map(|purpose| own.verify(now, *purpose).err())
    }
}

impl From<CredentialFiles> for TlsFiles {
    /// The files are loaded when they are needed.
    fn from(files: CredentialFiles) -> Self {
        Self { files, loaded: None }
    }
}

impl PartialEq for TlsFiles {
    fn eq(&self, other: &Self) -> bool {
        self.files == other.files
    }
}

impl Eq for TlsFiles {}

impl LoadedCredentials {
    /// Reads the files.
    pub(crate) fn load(files: &CredentialFiles) -> Result<Self, CredentialsError> {
        // Taken before the files are loaded. A change in between is then noticed at the next check.
        let digests = FileDigests::of(files.paths());
        Ok(Self { credentials: files.load()?, digests })
    }
}
