//! `antiphon config copy-certificates`: keeps the gateway's copies of its certificate files up
//! to date. The gateway's user cannot read the originals, and Puppet would undo a change of their mode.

use std::{
    collections::BTreeSet,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    thread::sleep,
    time::Duration,
};

use antiphon_identity::{
    CredentialFiles, Credentials, IdentityError, KeyAccess, Purpose, UnixTime,
};
use anyhow::{Context, anyhow};
use serde::{Deserialize, Serialize};

use super::{
    AGAIN,
    folder::{self, FileCopy, Folder, Role},
    signing_key,
};
use crate::{
    Exit, Failure,
    output::{human, screen::message},
};

/// The time between two comparisons. It is short, because a renewal with Puppet 7 revokes the old
/// certificate, and a peer that gets the new CRL first closes the link.
pub(crate) const PERIOD: Duration = Duration::from_secs(2);

/// The arguments of `antiphon config copy-certificates`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// Keep running, and copy the files whenever they change
    #[arg(long)]
    watch: bool,
}

/// The absolute paths of the original files.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Sources {
    pub(crate) certificate: PathBuf,
    pub(crate) key: PathBuf,
    pub(crate) ca: PathBuf,
    pub(crate) crl: Option<PathBuf>,
    /// For an installation without `--peer`: the users who then owned the files and the folders above
    /// them. The operator may delete such originals, or replace their copies by hand.
    pub(crate) owners: Option<BTreeSet<u32>>,
}

/// Copies the files once, or until the gateway is configured in another way.
pub(crate) fn run(args: &Args) -> Result<Exit, Failure> {
    folder::require_root()?;
    let folder = Folder::of_service()?;
    let mut logged = None;
    while let Some(sources) = folder.load::<Sources>(folder::SOURCES)? {
        match sources.copy_to(&folder) {
            Ok(copied) => {
                logged = None;
                if !copied.is_empty() {
                    message(format_args!("updated {} in {}", human::list(copied), folder::PATH));
                }
            }
            // During a renewal, the files are missing or do not match until the CA has signed.
            Err(error) if args.watch => {
                let text = format!("the gateway keeps its current files: {error}");
                if logged.as_ref() != Some(&text) {
                    message(&text);
                }
                logged = Some(text);
            }
            Err(error) => return Err(error),
        }
        if !args.watch {
            return Ok(Exit::Good);
        }
        sleep(PERIOD);
    }
    message("nothing to copy: this gateway was not installed with antiphon config new --install");
    Ok(Exit::Good)
}

/// Returns each copy on this machine that lacks a change of its original, and that original. Returns
/// none for other users than root, who cannot compare the files.
#[must_use]
pub fn stale_copies() -> Vec<(PathBuf, PathBuf)> {
    let Ok(folder) = Folder::of_service() else { return Vec::new() };
    let Ok(Some(sources)) = folder.load::<Sources>(folder::SOURCES) else { return Vec::new() };
    let stale = sources
        .newest(&folder)
        .files()
        .into_iter()
        .filter(|file| file.read().is_ok_and(|content| is_stale(&folder, file, &content)));
    stale.map(|file| (folder.file(&file.name), file.original)).collect()
}

fn is_stale(folder: &Folder, file: &FileCopy, content: &[u8]) -> bool {
    !folder.file(&file.name).exists() || folder.differs(&file.name, content, file.role)
}

impl Sources {
    /// Returns sources that are the copies themselves, so that there is nothing to follow yet.
    pub(crate) fn in_place(folder: &Folder) -> Self {
        Self {
            certificate: folder.file(folder::CERTIFICATE),
            key: folder.file(folder::KEY),
            ca: folder.file(folder::CA),
            crl: None,
            owners: Some(BTreeSet::new()),
        }
    }

    /// Follows a file that the operator has named, if it is the gateway's certificate, key or CA.
    pub(crate) fn follow(&mut self, file: &FileCopy) {
        let original = match file.name.as_str() {
            folder::CERTIFICATE => &mut self.certificate,
            folder::KEY => &mut self.key,
            folder::CA => &mut self.ca,
            _ => return,
        };
        original.clone_from(&file.original);
        self.owners.get_or_insert_default().extend(owners(original));
    }

    /// Returns the files to copy. The CRL is the last, because it may revoke the previous certificate.
    pub(crate) fn files(&self) -> Vec<FileCopy> {
        let mut files = vec![
            FileCopy::new(folder::CA, &self.ca, Role::Ca),
            FileCopy::new(folder::KEY, &self.key, Role::Key),
            FileCopy::new(folder::CERTIFICATE, &self.certificate, Role::Certificate),
        ];
        files.extend(self.crl.iter().map(|crl| FileCopy::new(folder::CRL, crl, Role::Crl)));
        files
    }

    /// Loads the originals. Fails unless they belong together and are valid now.
    pub(crate) fn load(&self) -> Result<Credentials, Failure> {
        let mut files =
            CredentialFiles::new(self.certificate.clone(), self.key.clone(), self.ca.clone());
        files.crl.extend(self.crl.clone());
        files.key_access = KeyAccess::Anyone;
        let credentials = files.load().map_err(Failure::usage)?;
        credentials
            .verify(UnixTime::now(), Purpose::ClientAuthentication)
            .with_context(|| self.certificate.display().to_string())
            .map_err(Failure::usage)?;
        Ok(credentials)
    }

    /// Copies the originals if they are valid, so that a gateway can always start with its copies.
    /// Returns the names of the files that have changed.
    pub(crate) fn copy_to(&self, folder: &Folder) -> Result<Vec<String>, Failure> {
        let newest = self.newest(folder);
        let mut files = newest.files();
        files.retain(|file| file.original != folder.file(&file.name));
        files.iter().try_for_each(|file| self.require_known_owners(&file.original))?;
        let contents = read_all(&files)?;
        if files.iter().zip(&contents).any(|(file, content)| is_stale(folder, file, content)) {
            newest.require_usable(folder)?;
            newest.require_no_new_signing_key(folder)?;
            if read_all(&files)? != contents {
                return Err(Failure::problem(anyhow!("the files changed while they were read")));
            }
        }
        put_all(folder, &files, &contents)
    }

    /// Returns the files that the gateway should use now.
    fn newest(&self, folder: &Folder) -> Self {
        let choose = |original: &PathBuf, name| {
            let copy = folder.file(name);
            if self.owners.is_some() && changed_at(original) < changed_at(&copy) {
                copy
            } else {
                original.clone()
            }
        };
        Self {
            certificate: choose(&self.certificate, folder::CERTIFICATE),
            key: choose(&self.key, folder::KEY),
            ca: choose(&self.ca, folder::CA),
            // Operators delete the CRL to make the agent fetch a new one. That must not stop a renewal.
            crl: self.crl.clone().filter(|crl| crl.exists()),
            owners: self.owners.clone(),
        }
    }

    fn require_usable(&self, folder: &Folder) -> Result<(), Failure> {
        let Err(failure) = self.load() else { return Ok(()) };
        let is_untrusted = |failure: &Failure| {
            matches!(failure.error.downcast_ref(), Some(IdentityError::Untrusted { .. }))
        };
        // With a list of regions, the file of CAs may contain only that of the broker.
        let was_untrusted = Self::in_place(folder).load().is_err_and(|old| is_untrusted(&old));
        if is_untrusted(&failure) && was_untrusted { Ok(()) } else { Err(failure) }
    }

    /// Fails if a renewal has added `pp_cli_auth`, for example because the machine has become a Puppet Server.
    fn require_no_new_signing_key(&self, folder: &Folder) -> Result<(), Failure> {
        let may_sign = |it: &Self| signing_key::may_sign(&it.certificate, &it.key, &it.ca);
        if may_sign(self) == Some(true) && may_sign(&Self::in_place(folder)) == Some(false) {
            let cure = format!("run {AGAIN} to give the gateway another certificate");
            return Err(signing_key::refusal(&self.certificate, &cure));
        }
        Ok(())
    }

    /// Fails if another user has put a file in the place of a deleted original, such as below `/tmp`.
    fn require_known_owners(&self, original: &Path) -> Result<(), Failure> {
        let Some(known) = &self.owners else { return Ok(()) };
        match owners(original).find(|user| !known.contains(user)) {
            None => Ok(()),
            Some(user) => Err(Failure::problem(anyhow!(
                "{}, or a folder above it, now belongs to user {user}: if you trust the file, name \
                 it again in antiphon config new --install",
                original.display()
            ))),
        }
    }
}

/// Returns the owners of a file, of the folders above it, and of the targets of links among them.
fn owners(file: &Path) -> impl Iterator<Item = u32> {
    let found = file.ancestors().flat_map(|path| [path.symlink_metadata(), path.metadata()]);
    found.flatten().map(|found| found.uid())
}

/// Returns the time of a file's last change, which `cp -p` cannot set back; `None` if it is missing.
fn changed_at(file: &Path) -> Option<(i64, i64)> {
    file.metadata().ok().map(|found| (found.ctime(), found.ctime_nsec()))
}

pub(crate) fn read_all(files: &[FileCopy]) -> Result<Vec<Vec<u8>>, Failure> {
    files.iter().map(FileCopy::read).collect()
}

/// Writes the copies, and returns the names of those that have changed.
pub(crate) fn put_all(
    folder: &Folder,
    files: &[FileCopy],
    contents: &[Vec<u8>],
) -> Result<Vec<String>, Failure> {
    let mut changed = Vec::new();
    for (file, content) in files.iter().zip(contents) {
        if folder.put(&file.name, content, file.role)? {
            changed.push(file.name.clone());
        }
    }
    Ok(changed)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use antiphon_testkit::pki::{Authority, Subject};

    use super::*;

    #[test]
    fn renewal_is_copied_only_when_it_is_complete() {
        let place = tempfile::tempdir().unwrap();
        let folder = Folder::new(place.path(), &place.path().metadata().unwrap());
        let authority = Authority::new("CA");
        let CredentialFiles { certificate, key, ca, .. } =
            authority.write("agent", &Subject::host("broker").with_serial(7));
        let crl = authority.folder().join("crl.pem");
        fs::write(&crl, authority.crl(&[], false)).unwrap();
        let sources = Sources { certificate, key, ca, crl: Some(crl.clone()), owners: None };
        assert_eq!(sources.copy_to(&folder).unwrap().len(), 4);
        assert!(sources.copy_to(&folder).unwrap().is_empty());

        let renewed = Subject::host("broker").with_serial(8);
        fs::write(&crl, authority.crl(&[7], false)).unwrap();
        assert!(sources.copy_to(&folder).unwrap_err().to_string().contains("revoked"));
        fs::write(&sources.key, renewed.key_pem()).unwrap();
        assert!(sources.copy_to(&folder).is_err());
        fs::write(&sources.certificate, authority.sign(&renewed)).unwrap();
        assert_eq!(
            sources.copy_to(&folder).unwrap(),
            [folder::KEY, folder::CERTIFICATE, folder::CRL]
        );

        fs::remove_file(&crl).unwrap();
        authority.write("agent", &Subject::host("broker").with_serial(9));
        assert_eq!(sources.copy_to(&folder).unwrap(), [folder::KEY, folder::CERTIFICATE]);
    }
}
