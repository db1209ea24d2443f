//! The counters of a node: those that Choria has, and one for each kind of refusal.

use std::sync::atomic::{AtomicU64, Ordering};

use serde::Serialize;

use crate::refusal::RefusalReason;

/// The counters of one node. They never decrease.
#[derive(Debug, Default)]
pub struct Stats {
    total: AtomicU64,
    valid: AtomicU64,
    passed: AtomicU64,
    replies: AtomicU64,
    events: AtomicU64,
    last_message: AtomicU64,
    refused: [AtomicU64; RefusalReason::ALL.len()],
}

/// The counters in the form of Choria's status file (go-choria `statistics/instance.go`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Counts {
    /// Messages received.
    pub total: u64,
    /// Requests that passed every check.
    pub valid: u64,
    /// Requests that failed a check other than the filter and the time.
    pub invalid: u64,
    /// Requests whose filter matched.
    pub passed: u64,
    /// Requests whose filter did not match.
    pub filtered: u64,
    /// Replies published.
    pub replies: u64,
    /// Requests that were too old, or too far in the future.
    pub ttlexpired: u64,
    /// Lifecycle events published.
    pub events: u64,
}

impl Stats {
    /// Counts a message, received at `unix_seconds`.
    pub fn received(&self, unix_seconds: u64) {
        add(&self.total);
        self.last_message.store(unix_seconds, Ordering::Relaxed);
    }

    /// Counts a request that passed every check.
    pub fn accepted(&self) {
        add(&self.passed);
        add(&self.valid);
    }

    /// Counts a request that gets no reply.
    pub fn refused(&self, refusal: RefusalReason) {
        if matches!(refusal, RefusalReason::Collective | RefusalReason::Expired) {
            add(&self.passed);
        }
        if let Some(counter) = self.refused.get(refusal.index()) {
            add(counter);
        }
    }

    /// Counts a reply that was passed to the broker connection.
    pub fn replied(&self) {
        add(&self.replies);
    }

    /// Counts a lifecycle event that was passed to the broker connection.
    pub fn event_published(&self) {
        add(&self.events);
    }

    /// Returns the time of the last received message, in seconds since 1970. Returns 0 if there was
    /// none.
    pub fn last_message(&self) -> u64 {
        self.last_message.load(Ordering::Relaxed)
    }

    /// Returns the number of refusals for this reason.
    pub fn refusals(&self, refusal: RefusalReason) -> u64 {
        self.refused.get(refusal.index()).map_or(0, |counter| counter.load(Ordering::Relaxed))
    }

    /// Returns all counters, read at about the same moment.
    pub fn counts(&self) -> Counts {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        Counts {
            total: read(&self.total),
            valid: read(&self.valid),
            invalid: INVALID.into_iter().map(|refusal| self.refusals(refusal)).sum(),
            passed: read(&self.passed),
            filtered: self.refusals(RefusalReason::Filtered),
            replies: read(&self.replies),
            ttlexpired: self.refusals(RefusalReason::Expired),
            events: read(&self.events),
        }
    }
}

/// The reasons that Choria counts as `invalid` (`unvalidated` in `daemon_stats`).
const INVALID: [RefusalReason; 9] = [
    RefusalReason::Transport,
    RefusalReason::Version,
    RefusalReason::ReplyTo,
    RefusalReason::Request,
    RefusalReason::Schema,
    RefusalReason::Caller,
    RefusalReason::Credentials,
    RefusalReason::Signature,
    RefusalReason::Collective,
];

fn add(counter: &AtomicU64) {
    counter.fetch_add(1, Ordering::Relaxed);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_for_another_collective_passed_the_filter_and_is_invalid() {
        let stats = Stats::default();
        stats.received(7);
        stats.refused(RefusalReason::Collective);
        let counts = stats.counts();
        assert_eq!((counts.total, counts.passed, counts.invalid, counts.valid), (1, 1, 1, 0));
        assert_eq!(stats.last_message(), 7);
    }

    #[test]
    fn an_expired_request_is_counted_apart() {
        let stats = Stats::default();
        stats.refused(RefusalReason::Expired);
        assert_eq!((stats.counts().ttlexpired, stats.counts().invalid), (1, 0));
    }
}
