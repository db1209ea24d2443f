//! `antiphon config copy-certificates`: keeps the gateway's copies of the files of Puppet's agent up
//! to date. The gateway's user cannot read the originals, and Puppet would undo a change of their mode.

use std::{path::PathBuf, thread::sleep, time::Duration};

use antiphon_identity::{CredentialFiles, Credentials, KeyAccess, Purpose, UnixTime};
use anyhow::{Context, anyhow};
use serde::{Deserialize, Serialize};

use super::folder::{self, Folder, Role};
use crate::{
    Exit, Failure,
    output::{human, screen::message},
};

/// The time between two comparisons. It is short, because a renewal with Puppet 7 revokes the old
/// certificate, and a peer that gets the new CRL first closes the link.
const PERIOD: Duration = Duration::from_secs(2);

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
    message("nothing to copy: this gateway was not installed with antiphon config new --peer");
    Ok(Exit::Good)
}

impl Sources {
    /// Returns the name of each copy, with its original. The CRL is the last, because it may revoke
    /// the previous certificate.
    pub(crate) fn files(&self) -> Vec<(&'static str, &PathBuf, Role)> {
        let mut files = vec![
            (folder::CA, &self.ca, Role::Ca),
            (folder::KEY, &self.key, Role::Key),
            (folder::CERTIFICATE, &self.certificate, Role::Certificate),
        ];
        files.extend(self.crl.iter().map(|crl| (folder::CRL, crl, Role::Public)));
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
    pub(crate) fn copy_to(&self, folder: &Folder) -> Result<Vec<&'static str>, Failure> {
        // Operators delete the CRL to make the agent fetch a new one. That must not stop a renewal.
        let present = Self { crl: self.crl.clone().filter(|crl| crl.exists()), ..self.clone() };
        let contents = present.read()?;
        let files = || present.files().into_iter().zip(&contents);
        let is_current = files().all(|((name, _, role), content)| {
            folder.file(name).exists() && !folder.differs(name, content, role)
        });
        if !is_current {
            present.load()?;
            if present.read()? != contents {
                return Err(Failure::problem(anyhow!("the files changed while they were read")));
            }
        }
        let mut copied = Vec::new();
        for ((name, _, role), content) in files() {
            if folder.put(name, content, role)? {
                copied.push(name);
            }
        }
        Ok(copied)
    }

    fn read(&self) -> Result<Vec<Vec<u8>>, Failure> {
        self.files().into_iter().map(|(_, file, _)| folder::read(file)).collect()
    }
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
        let sources = Sources { certificate, key, ca, crl: Some(crl.clone()) };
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
