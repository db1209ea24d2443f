//! Counters of a broker connection, for metrics.

use std::sync::{
    Mutex, PoisonError,
    atomic::{AtomicU64, Ordering},
};

/// The counters of one adapter, which outlive reconnects, and the state of its readers.
#[derive(Debug, Default)]
pub struct Stats {
    pub(crate) received: Counter,
    pub(crate) received_bytes: Counter,
    pub(crate) published: Counter,
    pub(crate) published_bytes: Counter,
    pub(crate) connects: Counter,
    pub(crate) read_pauses: Counter,
    pub(crate) lagged: Counter,
    pub(crate) handovers: Counter,
    pub(crate) over_limit: Counter,
    readers: AtomicU64,
    connection_limit: Mutex<Option<String>>,
}

impl Stats {
    /// Returns the number of messages that were delivered to the caller.
    pub fn received(&self) -> u64 {
        self.received.value()
    }

    /// Returns the size of their headers and payloads, in bytes.
    pub fn received_bytes(&self) -> u64 {
        self.received_bytes.value()
    }

    /// Returns the number of messages that were written towards a server.
    pub fn published(&self) -> u64 {
        self.published.value()
    }

    /// Returns the size of their headers and payloads, in bytes.
    pub fn published_bytes(&self) -> u64 {
        self.published_bytes.value()
    }

    /// Returns the number of connections that were established.
    pub fn connects(&self) -> u64 {
        self.connects.value()
    }

    /// Returns how often reading paused, because the caller held too much or received too little.
    pub fn read_pauses(&self) -> u64 {
        self.read_pauses.value()
    }

    /// Returns how often [`crate::BrokerEvent::Lagged`] was reported.
    pub fn lagged(&self) -> u64 {
        self.lagged.value()
    }

    /// Returns the number of subscriptions that a server refused because the connection had reached
    /// its limit.
    pub fn over_limit(&self) -> u64 {
        self.over_limit.value()
    }

    /// Returns the number of connections that were replaced without loss, for example for renewed
    /// certificates.
    pub fn handovers(&self) -> u64 {
        self.handovers.value()
    }

    /// Returns the number of [`crate::Readers`] that are connected.
    pub fn readers(&self) -> u64 {
        self.readers.load(Ordering::Relaxed)
    }

    /// Returns the server's error, if the readers have given way at a limit on connections.
    pub fn connection_limit(&self) -> Option<String> {
        self.connection_limit.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn set_readers(&self, count: usize) {
        self.readers.store(count as u64, Ordering::Relaxed);
    }

    pub(crate) fn set_connection_limit(&self, error: Option<String>) {
        *self.connection_limit.lock().unwrap_or_else(PoisonError::into_inner) = error;
    }
}

#[derive(Debug, Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub(crate) fn add(&self, count: u64) {
        self.0.fetch_add(count, Ordering::Relaxed);
    }

    fn value(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}
