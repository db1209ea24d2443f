//! The order in which messages are sent.

use serde::{Deserialize, Serialize};

/// The priority of a message. It waits while messages of an earlier variant wait for the same peer
/// or broker.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum Priority {
    /// Requests and replies.
    #[default]
    Message,
    /// Starts, stops and new states of nodes.
    Event,
    /// Registration data. There may be much of it, and it is repeated.
    Registration,
}

impl Priority {
    /// All priorities, the first one first.
    pub const ALL: [Self; 3] = [Self::Message, Self::Event, Self::Registration];

    /// Returns the limit on what waits for one region, in bytes. `queue_bytes` is the configured
    /// limit.
    #[must_use]
    pub const fn queue_bytes_max(self, queue_bytes: u64) -> u64 {
        match self {
            Self::Message => queue_bytes,
            Self::Event | Self::Registration => queue_bytes / 4,
        }
    }

    /// Returns the words for messages of this priority in tables and texts.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Message => "messages",
            Self::Event => "events",
            Self::Registration => "registration data",
        }
    }
}
