//! The state of the enrolment with Vault.

use std::time::Duration;

use antiphon_errors::with_sources;
use rustls::pki_types::UnixTime;

use super::error::VaultError;

/// The state of the enrolment with Vault. Times are since 1970-01-01 UTC.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Enrolment {
    /// The number of certificates that were received since the process started.
    pub renewals: u64,
    /// The time at which the last one was received.
    pub last: Option<Duration>,
    /// The time at which the next one is requested.
    pub next: Option<Duration>,
    /// The number of failed attempts since the last success.
    pub failures: u32,
    /// The latest failure. `None` if there is no problem.
    pub last_failure: Option<EnrolmentFailure>,
}

/// The reason why there is no new certificate, or why the log-in could not be renewed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EnrolmentFailure {
    /// [`VaultError::kind`].
    pub kind: &'static str,
    /// The cause, and what to do.
    pub text: String,
    /// The time at which this kind of failure began.
    pub since: Duration,
    /// The attempt that failed.
    attempt: Attempt,
}

/// A kind of attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Attempt {
    /// To obtain a certificate.
    Enrol,
    /// To renew the log-in.
    Keep,
}

impl Enrolment {
    pub(super) fn enrolled(&mut self) {
        self.renewals += 1;
        self.last = Some(now());
        self.failures = 0;
        self.last_failure = None;
    }

    /// Clears a failed renewal of the log-in. A refused certificate stays reported, because a valid
    /// log-in does not solve that.
    pub(super) fn kept(&mut self) {
        if self.last_failure.as_ref().is_some_and(|failure| failure.attempt == Attempt::Keep) {
            self.failures = 0;
            self.last_failure = None;
        }
    }

    /// Records a failure. Returns true if it is of another kind than the last one.
    pub(super) fn failed(&mut self, attempt: Attempt, error: &VaultError) -> bool {
        self.failures = self.failures.saturating_add(1);
        let before = self.last_failure.as_ref().filter(|failure| failure.kind == error.kind());
        let since = before.map(|failure| failure.since);
        // A refused certificate is more important than a log-in that expires.
        let refused =
            self.last_failure.as_ref().is_some_and(|failure| failure.attempt == Attempt::Enrol);
        if attempt == Attempt::Enrol || !refused {
            let (kind, text) = (error.kind(), with_sources(error));
            self.last_failure =
                Some(EnrolmentFailure { kind, text, since: since.unwrap_or_else(now), attempt });
        }
        since.is_none()
    }

    pub(super) fn next_in(&mut self, wait: Duration) {
        self.next = Some(now() + wait);
    }
}

fn now() -> Duration {
    Duration::from_secs(UnixTime::now().as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sealed() -> VaultError {
        VaultError::Sealed { address: "https://vault:8200".to_owned() }
    }

    fn denied() -> VaultError {
        let (address, path) = ("https://vault:8200".to_owned(), "pki/sign/gw".to_owned());
        VaultError::Denied { address, path }
    }

    #[test]
    fn a_kind_of_failure_is_news_once() {
        let mut state = Enrolment::default();
        let mut news = |error| state.failed(Attempt::Enrol, &error);
        assert_eq!([sealed(), sealed(), denied()].map(&mut news), [true, false, true]);
        assert_eq!(state.failures, 3);
        state.enrolled();
        assert_eq!((state.failures, state.last_failure), (0, None));
    }

    #[test]
    fn a_log_in_that_lives_does_not_hide_a_certificate_that_is_refused() {
        let mut state = Enrolment::default();
        state.failed(Attempt::Enrol, &denied());
        state.failed(Attempt::Keep, &sealed());
        state.kept();
        assert_eq!(state.last_failure.as_ref().map(|failure| failure.kind), Some("denied"));
        let mut state = Enrolment::default();
        state.failed(Attempt::Keep, &sealed());
        state.kept();
        assert_eq!(state.last_failure, None);
    }
}
