//! The certificates and keys that a configuration names.

use std::path::{Path, PathBuf};

use antiphon_config::{Field, Table};
use antiphon_errors::with_sources;
use antiphon_identity::{CredentialFiles, CredentialsError, KeyAccess};

use crate::credentials::tls_files::TlsFiles;

/// The rules for the files of certificates, which apply in all sections.
pub(super) struct Files {
    /// The users that may have access to key files.
    pub(super) key_access: KeyAccess,
    /// Files that the gateway gets from Vault when it starts, if they are missing.
    enrolled: Vec<PathBuf>,
}

impl Files {
    pub(super) fn new(root: &Table<'_>) -> Self {
        let identity = root.section("identity");
        let is_open = identity.flag("readable_keys").or(false);
        let key_access = if is_open { KeyAccess::Anyone } else { KeyAccess::default() };
        let tls = root.section("link").section("tls");
        let enrolled = ["certificate", "key", "ca"].into_iter().filter(|_| identity.has("vault"));
        Self { key_access, enrolled: enrolled.filter_map(|key| tls.path(key).optional()).collect() }
    }

    /// Asks for a file that must be readable, unless the gateway creates it when it starts.
    pub(super) fn file<'f>(&self, table: &Table<'f>, name: &str) -> Field<'f, PathBuf> {
        let is_to_be_made = table.path(name).optional().is_some_and(|it| self.is_to_be_made(&it));
        if is_to_be_made { table.path(name) } else { table.renewable_file(name) }
    }

    /// Reads the table `tls` of a section, and loads its files.
    pub(super) fn tls(&self, section: &Table<'_>) -> Option<TlsFiles> {
        let table = section.table("tls").optional()?;
        Some(self.load(&table, self.credentials(&table)?))
    }

    /// Reads a table `tls` without loading its files.
    pub(super) fn credentials(&self, table: &Table<'_>) -> Option<CredentialFiles> {
        let [certificate, key, ca] =
            ["certificate", "key", "ca"].map(|name| self.file(table, name).required());
        let crl = table.paths("crl").or_default();
        let files = CredentialFiles::new(certificate?, key?, ca?);
        Some(CredentialFiles { crl, key_access: self.key_access, ..files })
    }

    /// Loads the files of a table `tls`, and reports the reason if that fails.
    ///
    /// If Vault provides the certificate, the files are loaded again when the gateway starts. The
    /// gateway then requests a new certificate first if the old one is missing or unusable, for
    /// example because it expired while the gateway was off.
    pub(super) fn load(&self, table: &Table<'_>, files: CredentialFiles) -> TlsFiles {
        let by_vault = self.enrolled.contains(&files.certificate);
        match TlsFiles::load(files.clone()) {
            Ok(tls) if !by_vault => return tls,
            Ok(_) => {}
            Err(_) if files.paths().any(|path| self.is_to_be_made(path)) => {}
            // A new certificate does not mend the file of CAs.
            Err(error) if by_vault && !matches!(error, CredentialsError::Trust(_)) => {}
            Err(error) => table.temporary_problem("", with_sources(&error)),
        }
        files.into()
    }

    /// Returns true if the file is missing and the gateway creates it when it starts.
    fn is_to_be_made(&self, path: &Path) -> bool {
        self.enrolled.iter().any(|enrolled| enrolled == path) && !path.exists()
    }
}
