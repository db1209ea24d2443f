//! The renewal of certificates for broker connections. When their files change, the next connection
//! uses the new ones.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use antiphon_broker::TlsOptions;
use antiphon_errors::with_sources;
use antiphon_identity::tls::BrokerTls;
use antiphon_identity::{Credentials, Purpose, TrustBundle, UnixTime};
use rustls::ClientConfig;
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::config::TlsFiles;
use crate::connection::Exit;

/// The interval between checks of the files. It can be long, because certificates are renewed weeks
/// before they expire.
const PERIOD: Duration = Duration::from_secs(60);

/// A watcher for the certificate files of one connection.
pub(super) struct Renewal {
    files: TlsFiles,
    legacy_certificates: bool,
    seen: Vec<Option<SystemTime>>,
    /// The certificate in use, if the node has one.
    own: Option<Credentials>,
    config: watch::Sender<Arc<ClientConfig>>,
}

/// The content of the files.
struct Loaded {
    config: Arc<ClientConfig>,
    own: Option<Credentials>,
}

impl Renewal {
    /// Reads the files for the first time. The returned options always hold the latest
    /// certificates.
    pub(super) fn new(
        files: &TlsFiles,
        legacy_certificates: bool,
    ) -> Result<(Self, TlsOptions), String> {
        let seen = times(files);
        let Loaded { config, own } = load(files, legacy_certificates)?;
        let (config, latest) = watch::channel(config);
        Ok((
            Self { files: files.clone(), legacy_certificates, seen, own, config },
            TlsOptions::renewed(latest),
        ))
    }

    /// Checks the files periodically until `stop`. Files that cannot be used are logged, and the
    /// old certificates stay in use.
    pub(super) async fn run(self, stop: CancellationToken) -> Exit {
        // A check may wait for a hung disk, which must not delay the stop.
        stop.run_until_cancelled(self.watch()).await;
        Exit::Requested
    }

    async fn watch(mut self) {
        let mut ticks = interval(PERIOD);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            self = tokio::task::spawn_blocking(move || self.look())
                .await
                .expect("reading certificates does not panic, and is not cancelled");
        }
    }

    fn look(mut self) -> Self {
        let now = times(&self.files);
        if now == self.seen {
            return self;
        }
        let ca = self.files.ca.as_deref().unwrap_or(Path::new("none")).display();
        match self.load_successor() {
            Ok(Loaded { config, own }) => {
                info!(%ca, "certificates were renewed");
                self.config.send_replace(config);
                self.own = own;
                self.seen = now;
            }
            // Certificate and key are seldom written at the same moment, so the next check may
            // succeed.
            Err(error) => warn!(%ca, error, "renewed certificates cannot be used yet"),
        }
        self
    }

    /// Reads the files. Fails if the broker would reject their certificate, but not the one in use.
    fn load_successor(&self) -> Result<Loaded, String> {
        let loaded = load(&self.files, self.legacy_certificates)?;
        if let Some((current, next)) = self.own.as_ref().zip(loaded.own.as_ref())
            && let Some(file) = &self.files.certificate
        {
            let now = UnixTime::now();
            let purpose = Purpose::ClientAuthentication;
            let file = file.display();
            current
                .check_successor(next, &[purpose], |own, purpose| own.defect(now, purpose))
                .map_err(|error| format!("{file}: {error}; the old certificate stays in use"))?;
            if current.verify(now, purpose).is_ok()
                && let Err(error) = next.verify(now, purpose)
            {
                warn!(%file, %error, "the broker may reject the renewed certificate");
            }
        }
        Ok(loaded)
    }
}

fn times(files: &TlsFiles) -> Vec<Option<SystemTime>> {
    let all = [&files.certificate, &files.key, &files.ca];
    let time = |path: &PathBuf| std::fs::metadata(path).and_then(|about| about.modified()).ok();
    all.into_iter().flatten().map(time).collect()
}

fn load(files: &TlsFiles, legacy_certificates: bool) -> Result<Loaded, String> {
    let Some(ca) = &files.ca else {
        warn!("no CA is configured: the broker's certificate is not verified");
        let config = BrokerTls::default().client_config(None, None);
        let config = Arc::new(config.map_err(|error| error.to_string())?);
        return Ok(Loaded { config, own: None });
    };
    let own = match (&files.certificate, &files.key) {
        (Some(certificate), Some(key)) => Some(
            Credentials::from_files(certificate, key, ca).map_err(|error| with_sources(&error))?,
        ),
        _ => None,
    };
    let trust = TrustBundle::from_file(ca).map_err(|error| with_sources(&error))?;
    let config =
        BrokerTls::default().client_config_with(Some(&trust), own.as_ref(), legacy_certificates);
    Ok(Loaded { config: Arc::new(config.map_err(|error| error.to_string())?), own })
}

#[cfg(test)]
mod tests {
    use super::*;
    use antiphon_testkit::pki::{Authority, Subject};

    fn issue(folder: &Path) -> TlsFiles {
        issue_for(folder, &Subject::dns("localhost"))
    }

    fn issue_for(folder: &Path, subject: &Subject) -> TlsFiles {
        let authority = Authority::new("Test CA");
        let file = |name: &str, text: String| {
            std::fs::write(folder.join(name), text).unwrap();
            folder.join(name)
        };
        TlsFiles {
            certificate: Some(file("own.pem", authority.sign(subject))),
            key: Some(file("key.pem", subject.key_pem())),
            ca: Some(file("ca.pem", authority.pem())),
        }
    }

    #[tokio::test]
    async fn hung_disk_does_not_delay_the_stop() {
        let folder = tempfile::tempdir().unwrap();
        let (mut renewal, _options) = Renewal::new(&issue(folder.path()), false).unwrap();
        renewal.seen.clear();
        // Reading a pipe blocks while its writer is silent.
        let pipe = folder.path().join("own.pem");
        std::fs::remove_file(&pipe).unwrap();
        assert!(std::process::Command::new("mkfifo").arg(&pipe).status().unwrap().success());
        let stop = CancellationToken::new();
        let running = tokio::spawn(renewal.run(stop.clone()));
        let _writer = tokio::fs::File::create(pipe).await.unwrap();

        stop.cancel();

        assert!(tokio::time::timeout(PERIOD, running).await.is_ok());
    }

    #[test]
    fn renewal_for_servers_only_is_not_used() {
        let folder = tempfile::tempdir().unwrap();
        let (mut renewal, _options) = Renewal::new(&issue(folder.path()), false).unwrap();
        let latest = renewal.config.subscribe();

        issue_for(folder.path(), &Subject::dns("localhost").for_servers_only());
        renewal.seen.clear();
        let renewal = renewal.look();

        assert!(!latest.has_changed().unwrap());
        let reason = renewal.load_successor().err().unwrap();
        assert!(reason.contains("own.pem: certificate does not permit client"), "{reason}");
    }

    #[test]
    fn renewed_files_are_used_and_broken_ones_are_not() {
        let folder = tempfile::tempdir().unwrap();
        let files = issue(folder.path());
        let (mut renewal, _options) = Renewal::new(&files, false).unwrap();
        let latest = renewal.config.subscribe();
        let first = latest.borrow().clone();
        let later = |seconds| SystemTime::now() + Duration::from_secs(seconds);
        let touch = |path: &Path, seconds| {
            let file = std::fs::File::options().write(true).open(path).unwrap();
            file.set_modified(later(seconds)).unwrap();
        };

        let ca = files.ca.as_ref().unwrap();
        std::fs::write(ca, "nothing").unwrap();
        touch(ca, 10);
        renewal = renewal.look();
        assert!(Arc::ptr_eq(&first, &latest.borrow()), "broken files are left alone");

        issue(folder.path());
        touch(ca, 20);
        renewal = renewal.look();
        let second = latest.borrow().clone();
        assert!(!Arc::ptr_eq(&first, &second));
        renewal.look();
        assert!(Arc::ptr_eq(&second, &latest.borrow()), "nothing changed since");
    }
}
