//! Renewal of certificates without a restart. The files are watched, and their new content is used
//! from the next handshake on. A certificate that will not work is held back while the old one does.

mod broker;
mod notifications;
mod watcher;

use std::{fmt, sync::Arc, time::Duration};

use antiphon_admin::Use;
use antiphon_errors::with_sources;
use antiphon_identity::{CredentialFiles, Credentials, IdentityError, Names};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep_until},
};

pub use self::broker::BrokerRenewal;
pub(crate) use self::watcher::{FileDigests, FileWatcher};
use crate::credentials::{
    certificates::OwnCertificates, ownership::names_us, tls_files::LoadedCredentials,
};

/// Interval at which a certificate that is held back is judged again, because the list of regions
/// may change, and the old certificate may expire.
const RECONSIDER: Duration = Duration::from_secs(2);

/// A check that renewed credentials must pass in addition to being valid.
type Check = Box<dyn Fn(&Credentials) -> Result<(), IdentityError> + Send + Sync>;

/// The watched files of one certificate.
pub(crate) struct Files {
    of: Use,
    tls: CredentialFiles,
    check: Check,
    own: OwnCertificates,
    watcher: FileWatcher,
    /// The content of the files if its certificate is not in use, and when it is judged again.
    held_back: Option<(Credentials, Instant)>,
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
        Self { of, tls, check, own, watcher, held_back: None }
    }

    /// Waits for renewed credentials that can be used, and reports those that cannot. Cancel safe:
    /// a missed change is found at the next check.
    pub(crate) async fn renewed(&mut self) -> Credentials {
        let Self { of, tls, check, own, watcher, held_back } = self;
        loop {
            let changed =
                watcher.renewed(|| load(tls, check), |usable| report(*of, tls, own, usable));
            let (next, is_new) = tokio::select! {
                next = changed => (next, true),
                Some(next) = when_due(held_back.as_ref()) => (next, false),
            };
            let Some((kept, reason)) = own.kept_instead_of(*of, tls, &next) else {
                *held_back = None;
                own.used(*of, tls, &next);
                return next;
            };
            *held_back = Some((next, Instant::now() + RECONSIDER));
            if is_new {
                own.configured(*of, tls, &kept);
            }
            if !own.is_refused(*of) {
                report(*of, tls, own, Err(&format!("{}: {reason}", tls.certificate.display())));
            }
            // New CAs and CRLs must not wait for a good certificate.
            if is_new {
                return kept;
            }
        }
    }
}

/// Returns the credentials that are held back when they are due, or `None` at once without any.
async fn when_due(held_back: Option<&(Credentials, Instant)>) -> Option<Credentials> {
    let (credentials, due) = held_back?;
    sleep_until(*due).await;
    Some(credentials.clone())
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
