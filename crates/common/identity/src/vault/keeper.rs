//! Renewal of a certificate from Vault, for as long as a process runs.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use antiphon_errors::with_sources;
use rustls::pki_types::UnixTime;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::config::{Subject, VaultConfig};
use super::enroller::Enroller;
use super::error::VaultError;
use super::schedule::{backoff, renewal_due, renewal_due_of};
use super::state::{Attempt, Enrolment};
use crate::certificate::Leaf;
use crate::credentials::{CredentialFiles, Credentials};
use crate::error::IdentityError;

/// A check that a new certificate must pass in addition to being valid.
type Check = Box<dyn Fn(&Credentials) -> Result<(), IdentityError> + Send + Sync>;

/// The files that a [`Keeper`] renews, and its check. They can be replaced while it runs.
#[derive(Clone)]
pub struct KeeperTarget(watch::Sender<Arc<(CredentialFiles, Check)>>);

impl KeeperTarget {
    /// Replaces the files and the check, from the next renewal on.
    pub fn replace(
        &self,
        files: CredentialFiles,
        check: impl Fn(&Credentials) -> Result<(), IdentityError> + Send + Sync + 'static,
    ) {
        self.0.send_replace(Arc::new((files, Box::new(check))));
    }

    fn current(&self) -> Arc<(CredentialFiles, Check)> {
        Arc::clone(&self.0.borrow())
    }
}

impl fmt::Debug for KeeperTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("KeeperTarget").field(&self.current().0).finish()
    }
}

/// The task that renews certificates and the log-in. If an attempt fails, the files stay unchanged,
/// and the next attempt follows after a pause that grows to one minute.
pub struct Keeper {
    enroller: Enroller,
    subject: Subject,
    target: KeeperTarget,
    state: watch::Sender<Enrolment>,
    enrol_at: Instant,
    /// The earliest time to renew the log-in, because of the pause after a failure.
    keep_at: Instant,
}

impl Keeper {
    /// Creates a keeper. Reads the CAs for Vault, but does not connect.
    pub fn new(
        config: VaultConfig,
        files: CredentialFiles,
        check: impl Fn(&Credentials) -> Result<(), IdentityError> + Send + Sync + 'static,
    ) -> Result<Self, VaultError> {
        let now = Instant::now();
        Ok(Self {
            subject: config.subject.clone(),
            enroller: Enroller::new(config)?,
            target: KeeperTarget(watch::Sender::new(Arc::new((files, Box::new(check))))),
            state: watch::Sender::new(Enrolment::default()),
            enrol_at: now,
            keep_at: now,
        })
    }

    /// Returns the state of the enrolment, which changes after each attempt.
    #[must_use]
    pub fn watch(&self) -> watch::Receiver<Enrolment> {
        self.state.subscribe()
    }

    /// Returns the handle that replaces the files and the check.
    #[must_use]
    pub fn target(&self) -> KeeperTarget {
        self.target.clone()
    }

    /// Waits until the files contain usable credentials. Returns at once if they already do.
    /// Otherwise has a certificate signed, and retries until that succeeds. Cancel-safe.
    ///
    /// If the secret id is wrapped, [`run`](Self::run) requests a new certificate at once in any
    /// case. The wrapping token expires long before a certificate does, and an invalid one must not
    /// be noticed only at the next renewal.
    pub async fn first(&mut self) {
        let (files, check) = &*self.target.current();
        if let Some(wait) = wait(files, &self.subject, check) {
            let wait = if self.enroller.unwraps() { Duration::ZERO } else { wait };
            self.enrol_at = Instant::now() + wait;
            self.state.send_modify(|state| state.next_in(wait));
            return;
        }
        while !self.enrol().await {
            sleep_until(self.enrol_at).await;
        }
    }

    /// Renews certificates and the log-in forever. Cancel-safe.
    pub async fn run(mut self) {
        loop {
            let keep_at = self.enroller.keep_due().map(|due| due.max(self.keep_at));
            match keep_at {
                Some(keep_at) if keep_at < self.enrol_at => {
                    sleep_until(keep_at).await;
                    self.keep().await;
                }
                Some(_) | None => {
                    sleep_until(self.enrol_at).await;
                    self.enrol().await;
                }
            }
        }
    }

    async fn enrol(&mut self) -> bool {
        let (files, check) = &*self.target.current();
        let outcome = self.enroller.enrol(files, check).await;
        let good = outcome.is_ok();
        let wait = match outcome {
            Ok(credentials) => {
                let lasts = left(&credentials);
                tracing::info!(?lasts, "Vault signed a certificate");
                self.state.send_modify(Enrolment::enrolled);
                renewal_due(lasts)
            }
            Err(error) => self.failed(Attempt::Enrol, &error),
        };
        self.enrol_at = Instant::now() + wait;
        self.state.send_modify(|state| state.next_in(wait));
        good
    }

    async fn keep(&mut self) {
        match self.enroller.keep().await {
            Ok(()) => self.state.send_modify(Enrolment::kept),
            Err(error) => self.keep_at = Instant::now() + self.failed(Attempt::Keep, &error),
        }
    }

    /// Logs a failure, as a warning if it is new. Returns the pause before the next attempt.
    fn failed(&self, attempt: Attempt, error: &VaultError) -> Duration {
        let mut news = false;
        self.state.send_modify(|state| news = state.failed(attempt, error));
        let (kind, reason) = (error.kind(), with_sources(error));
        if news {
            tracing::warn!(kind, reason, "no certificate from Vault, the old one stays in use");
        } else {
            tracing::debug!(kind, reason, "still no certificate from Vault");
        }
        backoff(self.state.borrow().failures)
    }
}

impl fmt::Debug for Keeper {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Keeper").field("subject", &self.subject).finish_non_exhaustive()
    }
}

/// Returns true if a certificate should be requested now, because the one in the files is unusable,
/// lacks a configured name, or has less than a third of its lifetime left.
#[must_use]
pub fn is_due(files: &CredentialFiles, subject: &Subject) -> bool {
    wait(files, subject, &|_| Ok(())).is_none_or(|wait| wait.is_zero())
}

/// Returns the time until the certificate in the files must be renewed. Returns `None` if it is
/// unusable.
fn wait(
    files: &CredentialFiles,
    subject: &Subject,
    check: &dyn Fn(&Credentials) -> Result<(), IdentityError>,
) -> Option<Duration> {
    let credentials = files.load().ok()?;
    check(&credentials).ok()?;
    let leaf = credentials.leaf();
    let life = between(leaf.validity.not_before, leaf.validity.not_after);
    let wait = renewal_due_of(left(&credentials), life);
    Some(if names(leaf, subject) { wait } else { Duration::ZERO })
}

/// Returns true if a certificate contains all names that it should.
fn names(leaf: &Leaf, subject: &Subject) -> bool {
    let has = |found: &[String], wanted: &[String]| wanted.iter().all(|name| found.contains(name));
    has(&leaf.uris, &subject.uris)
        && has(&leaf.dns_names, &subject.dns_names)
        && subject.common_name.as_ref().is_none_or(|name| leaf.common_names.contains(name))
}

fn left(credentials: &Credentials) -> Duration {
    between(UnixTime::now(), credentials.not_after())
}

fn between(from: UnixTime, to: UnixTime) -> Duration {
    Duration::from_secs(to.as_secs().saturating_sub(from.as_secs()))
}
