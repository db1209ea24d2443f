//! The start and the end of a drain, as operators see them.

use std::time::Duration;

/// The result of a command to drain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DrainStart {
    /// The time after which the gateway stops at the latest.
    pub left: Duration,
    /// True if the gateway was draining already, and keeps the earlier time limit.
    pub was_draining: bool,
}

/// The state in which a drain has left the gateway.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DrainEnd {
    /// True if the drain reached its time limit.
    pub timed_out: bool,
    /// True if the gateway still held messages, perhaps of other regions.
    pub held_messages: bool,
    /// The number of its own units that were still pending, or came into doubt during the drain.
    pub unconfirmed: u64,
}
