//! Removes the copies of messages that arrive on more than one connection.
//!
//! When one connection replaces another, a message without a queue group may reach both: during a
//! handover, both are subscribed, and within a cluster, a message may reach the new server later
//! than the old one. The filter counts how often the caller received a message, and skips as many
//! copies on the next connection.

use std::{
    collections::HashMap,
    hash::{BuildHasher, RandomState},
    mem::take,
    time::Duration,
};

use tokio::time::Instant;

use crate::protocol::ServerMessage;

/// The time for which a message is remembered at least. Between the servers of a cluster, a message
/// takes milliseconds.
const MEMORY: Duration = Duration::from_secs(1);

/// The most messages that are remembered of each period of [`MEMORY`]. Beyond it, the caller may
/// get duplicates if the connection is replaced.
const MESSAGES_MAX: usize = 100_000;

/// The filter for duplicates. Remembers the messages of the current and of the previous period, by
/// a hash with a random seed, so that a sender cannot construct collisions.
#[derive(Debug)]
pub(crate) struct DuplicateFilter {
    current: HashMap<u64, Seen>,
    previous: HashMap<u64, Seen>,
    /// The start of the current period.
    since: Instant,
    /// The number of connections so far.
    connection: u64,
    /// True while nothing may be forgotten, because messages wait in the next connection.
    is_handover: bool,
    hasher: RandomState,
}

/// A message that the caller has received.
#[derive(Clone, Copy, Debug)]
struct Seen {
    /// The number of deliveries to the caller.
    delivered: u32,
    /// The last connection on which the message arrived, and the number of its arrivals there.
    arrived: (u64, u32),
}

impl DuplicateFilter {
    pub(crate) fn new() -> Self {
        Self {
            current: HashMap::new(),
            previous: HashMap::new(),
            since: Instant::now(),
            connection: 0,
            is_handover: false,
            hasher: RandomState::new(),
        }
    }

    /// Handles a new connection, which is read from now on.
    pub(crate) fn on_connection(&mut self) {
        self.connection += 1;
    }

    /// Keeps all messages, because another connection subscribes. It is read later.
    pub(crate) fn begin_handover(&mut self) {
        self.is_handover = true;
    }

    /// Forgets old messages again, because the other connection has failed, or because everything
    /// that waited in it was read.
    pub(crate) fn end_handover(&mut self) {
        if take(&mut self.is_handover) {
            self.since = Instant::now();
        }
    }

    /// Returns true if the caller already has this message. Only for subscriptions without a group.
    pub(crate) fn is_duplicate(&mut self, message: &ServerMessage) -> bool {
        self.forget_old();
        let ServerMessage { sid, subject, reply, headers, payload } = message;
        let content = self.hasher.hash_one((sid, subject, reply, headers, payload));
        let seen = self.current.get(&content).copied().or_else(|| self.previous.remove(&content));
        if seen.is_none() && self.current.len() >= MESSAGES_MAX {
            return false;
        }
        let mut seen = seen.unwrap_or(Seen { delivered: 0, arrived: (self.connection, 0) });
        let before = if seen.arrived.0 == self.connection { seen.arrived.1 } else { 0 };
        seen.arrived = (self.connection, before + 1);
        let is_duplicate = before < seen.delivered;
        seen.delivered += u32::from(!is_duplicate);
        self.current.insert(content, seen);
        is_duplicate
    }

    /// Begins the next period if the current one is over.
    fn forget_old(&mut self) {
        let age = self.since.elapsed();
        if age < MEMORY || self.is_handover {
            return;
        }
        self.previous = take(&mut self.current);
        if age >= 2 * MEMORY {
            // No message arrived in the last period.
            self.previous.clear();
        }
        self.since = Instant::now();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(payload: &'static str) -> ServerMessage {
        let (headers, payload) = (bytes::Bytes::new(), payload.into());
        ServerMessage { sid: 1, subject: "a".to_owned(), reply: None, headers, payload }
    }

    fn check(filter: &mut DuplicateFilter, payloads: &[&'static str]) -> Vec<bool> {
        payloads.iter().map(|payload| filter.is_duplicate(&message(payload))).collect()
    }

    #[test]
    fn each_message_of_the_old_connection_is_skipped_once_on_the_new_one() {
        let mut filter = DuplicateFilter::new();
        assert_eq!(check(&mut filter, &["x", "x", "y"]), [false; 3]);
        filter.on_connection();
        let skipped = check(&mut filter, &["x", "new", "x", "x", "y", "y"]);
        assert_eq!(skipped, [true, false, true, false, true, false]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_message_is_forgotten_after_its_time_but_not_during_a_handover() {
        let skips_after = async |pause: Duration, handover: bool| {
            let mut filter = DuplicateFilter::new();
            check(&mut filter, &["x"]);
            if handover {
                filter.begin_handover();
            }
            tokio::time::advance(pause).await;
            filter.end_handover();
            filter.on_connection();
            filter.is_duplicate(&message("x"))
        };
        assert!(skips_after(MEMORY, false).await);
        assert!(!skips_after(2 * MEMORY, false).await);
        assert!(skips_after(9 * MEMORY, true).await);
    }

    #[tokio::test(start_paused = true)]
    async fn the_number_of_remembered_messages_is_limited() {
        let mut filter = DuplicateFilter::new();
        for number in 0..=MESSAGES_MAX as u64 {
            filter.is_duplicate(&ServerMessage { sid: number, ..message("x") });
        }
        assert_eq!(filter.current.len(), MESSAGES_MAX);
    }
}
