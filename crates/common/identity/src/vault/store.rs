//! Storage of a signed certificate and its key. Each file is replaced completely or not at all.

use std::fs::{self, OpenOptions, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use antiphon_text::{FileKind, read_bytes};

use super::error::VaultError;
use crate::credentials::{CredentialFiles, Credentials};

/// The result of a signature, all as PEM.
pub(super) struct Issued {
    /// The certificate, followed by its intermediates.
    pub(super) certificate: String,
    pub(super) key: String,
    /// The CAs above the certificate.
    pub(super) authorities: String,
}

/// New files that are not in use yet, under temporary names. They are removed when this value is
/// dropped.
pub(super) struct Staged {
    files: CredentialFiles,
    to: CredentialFiles,
    /// True if there was no CA file, so that one is created.
    first: bool,
}

impl Staged {
    /// Writes the new files next to those that they will replace. An existing CA file is not
    /// changed, because the operator decides which CAs we trust.
    pub(super) fn write(to: &CredentialFiles, issued: &Issued) -> Result<Self, VaultError> {
        let first = !to.ca.exists();
        let mut files = to.clone();
        files.certificate = beside(&to.certificate);
        files.key =
            if to.key == to.certificate { files.certificate.clone() } else { beside(&to.key) };
        if first {
            files.ca = beside(&to.ca);
        }
        let staged = Self { files, to: to.clone(), first };
        let files = &staged.files;
        if to.key == to.certificate {
            let both = format!("{}{}", issued.certificate, issued.key);
            put(&files.certificate, &both, 0o600)?;
        } else {
            put(&files.key, &issued.key, 0o600)?;
            put(&files.certificate, &issued.certificate, 0o644)?;
        }
        if first {
            put(&files.ca, &issued.authorities, 0o644)?;
        }
        Ok(staged)
    }

    /// Loads the new files in the same way as the programs that will use them.
    pub(super) fn load(&self) -> Result<Credentials, VaultError> {
        Ok(self.files.load()?)
    }

    /// Puts the new files in use. The key is replaced first. A program that reads the files in
    /// between finds a key that does not match the certificate, and waits. If a file cannot be
    /// replaced, the previous ones are restored.
    pub(super) fn commit(&self) -> Result<(), VaultError> {
        let mut replaced = Vec::new();
        let result = self.replace(&mut replaced);
        if result.is_err() {
            replaced.iter().rev().for_each(Previous::restore);
        }
        result
    }

    /// Replaces the files one after another. Adds the previous ones to `replaced`.
    fn replace<'a>(&'a self, replaced: &mut Vec<Previous<'a>>) -> Result<(), VaultError> {
        let (new, used) = (&self.files, &self.to);
        let ca = self.first.then_some((&new.ca, &used.ca));
        let key = (used.key != used.certificate).then_some((&new.key, &used.key));
        for (new, used) in ca.into_iter().chain(key) {
            let previous = Previous::read(used);
            rename(new, used)?;
            replaced.extend(previous);
        }
        rename(&new.certificate, &used.certificate)
    }
}

impl Drop for Staged {
    fn drop(&mut self) {
        for (staged, used) in self.files.paths().zip(self.to.paths()) {
            if staged != used && staged.exists() && fs::remove_file(staged).is_err() {
                tracing::debug!(file = %staged.display(), "cannot remove a temporary file");
            }
        }
    }
}

/// A file that was replaced, as it was before.
struct Previous<'a> {
    path: &'a Path,
    /// The content and the permissions. `None` if there was no file.
    content: Option<(Vec<u8>, Permissions)>,
}

impl<'a> Previous<'a> {
    /// Returns `None` for a file that we cannot read. It was of no use to us.
    fn read(path: &'a Path) -> Option<Self> {
        let content = match read_bytes(path, FileKind::Certificates) {
            Ok(bytes) => Some((bytes, fs::metadata(path).ok()?.permissions())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(_) => return None,
        };
        Some(Self { path, content })
    }

    fn restore(&self) {
        let restore = || {
            let Some((bytes, permissions)) = &self.content else {
                return fs::remove_file(self.path);
            };
            let copy = beside(self.path);
            write(&copy, bytes, 0o600)?;
            fs::set_permissions(&copy, permissions.clone())?;
            fs::rename(copy, self.path)
        };
        if let Err(error) = restore() {
            tracing::warn!(file = %self.path.display(), %error, "cannot restore the previous file");
        }
    }
}

fn beside(path: &Path) -> PathBuf {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(".new");
    path.with_file_name(name)
}

fn put(path: &Path, text: &str, mode: u32) -> Result<(), VaultError> {
    write(path, text.as_bytes(), mode).map_err(|error| failed(path, &error))
}

/// Writes a new file with these permissions. Removes an existing one first.
fn write(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    if let Some(folder) = path.parent().filter(|folder| !folder.as_os_str().is_empty()) {
        fs::create_dir_all(folder)?;
    }
    if path.exists() {
        fs::remove_file(path)?;
    }
    let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(path)?;
    file.write_all(bytes)?;
    file.sync_all()
}

fn rename(from: &Path, to: &Path) -> Result<(), VaultError> {
    fs::rename(from, to).map_err(|error| failed(to, &error))
}

fn failed(path: &Path, error: &io::Error) -> VaultError {
    VaultError::Write { path: path.to_owned(), detail: error.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_old_key_stays_if_the_certificate_cannot_be_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        let files = CredentialFiles::new(at("own.pem"), at("key.pem"), at("ca.pem"));
        write(&files.key, b"old key", 0o640).unwrap();
        let permissions = fs::metadata(&files.key).unwrap().permissions();
        // A file cannot replace a folder.
        fs::create_dir(&files.certificate).unwrap();
        let [certificate, key, authorities] = ["new", "new key", "new CA"].map(str::to_owned);
        let staged = Staged::write(&files, &Issued { certificate, key, authorities }).unwrap();

        let error = staged.commit().unwrap_err().to_string();

        drop(staged);
        assert!(error.starts_with(&format!("cannot write {}", files.certificate.display())));
        assert_eq!(fs::read(&files.key).unwrap(), b"old key");
        assert_eq!(fs::metadata(&files.key).unwrap().permissions(), permissions);
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 2, "only the old files are left");
    }
}
