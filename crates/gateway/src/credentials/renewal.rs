//! Renewal of certificates without a restart. The files are watched, and their new content is used
//! from the next handshake on.

mod notifications;
mod watcher;

use std::{fmt, sync::Arc};

use antiphon_admin::Use;
use antiphon_errors::with_sources;
use antiphon_identity::{CredentialFiles, Credentials, IdentityError, Names};
use tokio::sync::mpsc;

pub(crate) use self::watcher::{FileDigests, FileWatcher};
use crate::credentials::{
    certificates::OwnCertificates, ownership::names_us, tls_files::LoadedCredentials,
};

/// A check that renewed credentials must pass in addition to being valid.
type Check = Box<dyn Fn(&Credentials) -> Result<(), IdentityError> + Send + Sync>;

/// The watched files of one certificate.
pub(crate) struct Files {
    of: Use,
    tls: CredentialFiles,
    check: Check,
    own: OwnCertificates,
    watcher: FileWatcher,
}

/// The task that passes renewed credentials of the links to the shell.
pub(crate) struct Renewal {
    pub(crate) files: Files,
    pub(crate) shell: mpsc::Sender<Credentials>,
}

impl fmt::Debug for Files {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Files")
            .field("of", &self.of)
            .field("tls", &self.tls)
            .finish_non_exhaustive()
    }
}

impl Files {
    /// Starts to watch the files. `loaded` is their content that is in use already. Must be
    /// called in a Tokio runtime.
    pub(crate) fn new(
        (of, tls): (Use, CredentialFiles),
        loaded: &LoadedCredentials,
        own: OwnCertificates,
        check: Check,
    ) -> Self {
        own.configured(of, &tls, &loaded.credentials);
        let paths = tls.paths().map(Into::into).collect();
        let watcher = FileWatcher::new(paths, loaded.digests.clone());
        Self { of, tls, check, own, watcher }
    }

    /// Waits for renewed credentials that can be used, and reports those that cannot. Cancel safe:
    /// a missed change is found at the next check.
    pub(crate) async fn renewed(&mut self) -> Credentials {
        let Self { of, tls, check, own, watcher } = self;
        let credentials =
            watcher.renewed(|| load(tls, check), |usable| report(*of, tls, own, usable)).await;
        own.used(*of, tls, &credentials);
        credentials
    }
}

fn load(tls: &CredentialFiles, check: &Check) -> Result<Credentials, String> {
    let credentials = tls.load().map_err(|error| with_sources(&error))?;
    let file = tls.certificate.display();
    check(&credentials).map_err(|error| format!("{file}: {}", with_sources(&error)))?;
    Ok(credentials)
}

/// Logs and records whether the current content of the files is used.
pub(crate) fn report(
    of: Use,
    tls: &CredentialFiles,
    own: &OwnCertificates,
    usable: Result<(), &str>,
) {
    match usable {
        Ok(()) => {
            tracing::info!(file = %tls.certificate.display(), "the certificate is usable again");
        }
        Err(reason) => {
            let of = of.as_str();
            tracing::error!(
                of,
                reason,
                "cannot use the renewed certificate, the old one stays in use"
            );
        }
    }
    own.refused(of, usable.err().map(str::to_owned));
}

impl Renewal {
    /// Returns a check that region and gateway in the certificate stay the same.
    pub(crate) fn same_identity(names: &Arc<Names>, region: String, gateway: String) -> Check {
        let names = Arc::clone(names);
        Box::new(move |credentials| names_us(credentials, &names, &region, &gateway))
    }

    /// Runs until the shell has ended.
    pub(crate) async fn run(mut self) {
        loop {
            let credentials = self.files.renewed().await;
            if self.shell.send(credentials).await.is_err() {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests;
