//! An in-memory broker behind the same interface, for tests without sockets.
//!
//! It supports subjects, wildcards, queue groups, headers, permissions, outages and slow consumers.
//! It needs no clock, so that tests can pause the time. The seed alone determines which member of a
//! queue group receives a message.
//!
//! Each connection has one queue, in which messages, barriers and unsubscribes keep their order, as
//! in the stream of a real server. So barriers and unsubscribes give the same guarantees for the
//! same reason.

mod connection;
mod exchange;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::mpsc;

use self::{
    connection::MemoryConnection,
    exchange::{ConnectionId, Exchange},
};
use crate::{
    broker::Broker,
    budget::MemoryBudget,
    config::{MEMORY_BYTES_DEFAULT, QUEUE_LEN_DEFAULT},
    port::{BrokerEvent, Operation, Publication, RefusedPublish},
    protocol::Pattern,
    stats::Stats,
};

/// The largest payload of an in-memory broker, including headers, in bytes. The default of
/// nats-server.
pub const MAX_PAYLOAD: usize = 1024 * 1024;

/// The most messages that wait for a connection. Beyond it, the connection is closed as a slow
/// consumer.
pub const PENDING_MAX: usize = 64 * 1024;

/// An in-memory broker. Clones refer to the same broker.
#[derive(Clone, Debug)]
pub struct MemoryBroker(Arc<Mutex<Exchange>>);

/// A subscription at an in-memory broker.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Interest {
    /// The name of its connection.
    pub connection: String,
    /// Its subject, possibly with wildcards.
    pub subject: String,
    /// Its queue group, if any.
    pub group: Option<String>,
}

/// The limits of one connection to an in-memory broker; see [`crate::BrokerConfig`] for their
/// meaning.
#[derive(Clone, Copy, Debug)]
pub struct MemoryLimits {
    /// The most bytes of messages that subscribers may hold at once.
    pub memory_bytes_max: usize,
    /// The capacity of each of the port's two channels. Must not be zero.
    pub queue_len_max: usize,
}

impl Default for MemoryLimits {
    fn default() -> Self {
        Self { memory_bytes_max: MEMORY_BYTES_DEFAULT, queue_len_max: QUEUE_LEN_DEFAULT }
    }
}

impl MemoryBroker {
    /// Creates a broker that is running. `name` is its server name and, as `nats://name:4222`, its
    /// URL.
    pub fn new(name: impl Into<String>, seed: u64) -> Self {
        Self(Arc::new(Mutex::new(Exchange::new(name.into(), seed))))
    }

    /// Connects with default limits; see [`MemoryBroker::connect_with`].
    pub fn connect(&self, name: &str) -> Broker {
        self.connect_with(name, MemoryLimits::default())
    }

    /// Connects under a name. Must be called within a tokio runtime. The first event is
    /// `Connected`, or `ConnectFailed` while the broker is stopped.
    pub fn connect_with(&self, name: &str, limits: MemoryLimits) -> Broker {
        let (commands, command_receiver) = mpsc::channel(limits.queue_len_max);
        let (event_sender, events) = mpsc::channel(limits.queue_len_max);
        let budget = MemoryBudget::new(limits.memory_bytes_max);
        let stats = Arc::new(Stats::default());
        let (id, wake) = self.exchange().connect(name);
        let connection = MemoryConnection {
            broker: self.clone(),
            id,
            wake,
            commands: command_receiver,
            events: event_sender,
            budget: budget.clone(),
            stats: stats.clone(),
            item: None,
        };
        let task = tokio::spawn(connection.run());
        Broker { commands, events, budget, readers: crate::Readers::default(), stats, task }
    }

    /// Publishes a message, as a separate client would.
    pub fn publish(&self, publication: &Publication) -> Result<(), RefusedPublish> {
        self.exchange().publish(publication)
    }

    /// Stops the broker. Every connection is lost, with the messages that were waiting for it.
    pub fn stop(&self) {
        self.exchange().stop();
    }

    /// Starts a stopped broker. Every connection comes back with its subscriptions.
    pub fn start(&self) {
        self.exchange().start();
    }

    /// Denies an operation to connections with this name from now on, on `pattern` itself and on
    /// the subjects that it matches.
    ///
    /// # Panics
    /// Panics if `pattern` is not a legal subject.
    pub fn deny(&self, connection: &str, operation: Operation, pattern: &str) {
        let pattern = Pattern::new(pattern.to_owned(), None).expect("a test's pattern is legal");
        self.exchange().deny(connection, operation, pattern);
    }

    /// Returns every subscription, sorted.
    pub fn interest(&self) -> Vec<Interest> {
        self.exchange().interest()
    }

    /// Returns the messages on this subject among the last [`PENDING_MAX`] that were published.
    pub fn published_on(&self, subject: &str) -> Vec<Publication> {
        self.exchange().published_on(subject)
    }

    /// Sends an event to every connection, such as one that follows a reload of a real server.
    pub fn report(&self, event: impl Fn() -> BrokerEvent) {
        self.exchange().report(event);
    }

    /// Ends the task of every connection without the event `Closed`, as a panic would.
    pub fn abandon_connections(&self) {
        self.exchange().abandon_connections();
    }

    /// Locks the state. It stays consistent if a thread panicked, because each change is one call
    /// that does not panic halfway.
    fn exchange(&self) -> MutexGuard<'_, Exchange> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn disconnect(&self, id: ConnectionId) {
        self.exchange().disconnect(id);
    }
}

#[cfg(test)]
mod tests;
