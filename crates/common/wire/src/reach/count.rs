//! The count of a region's replies to a discovery.

use std::time::Duration;

use md5::{Digest as _, Md5};
use serde::{Deserialize, Serialize};

/// The time by which a count should reach the client's gateway before the client stops listening.
pub const COUNT_MARGIN: Duration = Duration::from_millis(150);

/// The state of the count in one region.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Count {
    /// The region counts, but this gateway has not sent it the discovery.
    Elsewhere,
    /// The count is not due yet, or this gateway of the region has not reported its share.
    Awaited(Option<String>),
    /// No count can cover the whole time, for this reason.
    Failed(String),
    /// All gateways have reported. Those without replies are left out.
    Taken(Vec<Share>),
}

/// The replies that one gateway has taken from its broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Share {
    /// The name of the gateway, as in the header `Antiphon-Origin` of these replies.
    pub gateway: String,
    /// The nodes that sent them.
    pub senders: Senders,
    /// The number of nodes whose replies the client's region does not accept.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub refused: u64,
}

/// A summary of different nodes. Nodes count instead of messages, so that one which replies again and
/// again neither raises the count nor hides a missing one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Senders {
    /// The number of nodes.
    pub nodes: u64,
    /// The sum of their [`SenderHash`]es, modulo 2^64.
    pub checksum: u64,
}

impl Senders {
    /// Returns the summary with one more node.
    #[must_use]
    pub fn with(self, sender: SenderHash) -> Self {
        self.merged(Self { nodes: 1, checksum: sender.0 })
    }

    /// Returns the summary of two groups that have no node in common.
    #[must_use]
    pub fn merged(self, other: Self) -> Self {
        Self {
            nodes: self.nodes.saturating_add(other.nodes),
            checksum: self.checksum.wrapping_add(other.checksum),
        }
    }
}

/// The hash of the sender in a reply's transport header. It is the same in all releases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SenderHash(u64);

impl SenderHash {
    /// Returns the first eight bytes of the name's MD5, little-endian. With a simpler hash, different
    /// sets of numbered names would have the same sum.
    pub fn of(sender: &str) -> Self {
        let digest = Md5::digest(sender);
        Self(u64::from_le_bytes(*digest.first_chunk().expect("an MD5 has 16 bytes")))
    }

    /// Returns two independent hashes.
    pub(super) fn halves(self) -> (u32, u32) {
        let half = |bits: u64| u32::try_from(bits).expect("half of 64 bits");
        (half(self.0 >> 32), half(self.0 & u64::from(u32::MAX)))
    }
}
