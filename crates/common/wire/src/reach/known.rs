//! The nodes that a region's list knows, in a form that a client compares with the replies to its discovery.
//!
//! Each gateway gives a [`Tally`] with its count. Only if that differs from the replies does the client
//! send a [`NamesQuestion`].

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{SenderHash, Senders, is_default};
use crate::{Agent, Collective, RequestId};

/// Limit on the names in one [`NamesPage`], in bytes.
pub const PAGE_NAME_BYTES_MAX: usize = 512 << 10;

/// The known nodes that a discovery is compared with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scope {
    /// The collective in which they are or were connected.
    pub collective: Collective,
    /// The agent that they have, if the discovery asks for one.
    #[serde(default, skip_serializing_if = "is_default")]
    pub agent: Option<Agent>,
}

/// A summary of the nodes that one gateway knows in a [`Scope`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Tally {
    /// All these nodes, whether they are connected or not.
    pub known: Senders,
    /// The number of those that are not connected, or have announced their stop.
    #[serde(skip_serializing_if = "is_default")]
    pub absent: u64,
    /// True if the region may have further nodes, for example behind a leaf connection.
    #[serde(skip_serializing_if = "is_default")]
    pub is_partial: bool,
}

impl Tally {
    /// Returns the number of nodes that should answer.
    pub fn connected(&self) -> u64 {
        self.known.nodes.saturating_sub(self.absent)
    }
}

/// A client's request for names. It is published like a [`super::ReachQuestion`], but only one gateway
/// answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamesQuestion {
    /// A number that the answer repeats.
    pub number: u32,
    /// The id of the discovery.
    pub request: RequestId,
    /// The gateway on the client's broker that has passed on the tally, and is to answer.
    pub via: String,
    /// The gateway whose tally it is.
    pub gateway: String,
    /// The wanted names.
    pub query: NamesQuery,
}

/// The answer to a [`NamesQuestion`]. After a temporary failure, the gateway does not answer, and the
/// client asks again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamesAnswer {
    /// The number of the question.
    pub number: u32,
    /// The names; `None` if this client may not have them.
    pub page: Option<NamesPage>,
}

/// A query for the known nodes that a discovery may have missed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamesQuery {
    /// The nodes that count.
    pub scope: Scope,
    /// The nodes that have answered; `None` if connected nodes are not wanted.
    pub answered: Option<Digest>,
    /// The value of [`NamesPage::continues_after`] in the previous page.
    pub after: Option<String>,
}

/// A part of the names for a [`NamesQuery`]. Pages follow the order of the names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NamesPage {
    /// The nodes that are not connected, and have announced no stop.
    pub disconnected: Vec<String>,
    /// The nodes that have announced their stop.
    pub stopped: Vec<String>,
    /// The connected nodes that may not have answered, by server.
    pub servers: BTreeMap<String, ServerNodes>,
    /// The last name in this page, if further ones follow.
    pub continues_after: Option<String>,
}

/// The connected nodes of one server of a broker cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServerNodes {
    /// The number of all that are in the scope.
    pub connected: u64,
    /// The names of those for which [`Digest::differs_at`] holds. Some of them have answered.
    pub names: Vec<String>,
}

/// The checksums of a set of nodes, divided into buckets by their hashes. Two large sets that are nearly
/// equal differ in few buckets, so only the names in these have to be compared.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Digest(Vec<u32>);

impl Digest {
    /// Limit on the buckets, with which a question stays below [`super::QUESTION_BYTES_MAX`].
    const BUCKETS_MAX: usize = 1024;
    const NODES_PER_BUCKET: usize = 4;

    /// Returns the digest of these different nodes.
    pub fn of(nodes: impl ExactSizeIterator<Item = SenderHash>) -> Self {
        let buckets = (nodes.len() / Self::NODES_PER_BUCKET).clamp(1, Self::BUCKETS_MAX);
        Self::with_buckets(buckets, nodes)
    }

    /// Returns the digest of other nodes, in a form that can be compared with this one.
    #[must_use]
    pub fn comparable(&self, nodes: impl Iterator<Item = SenderHash>) -> Self {
        Self::with_buckets(self.0.len().max(1), nodes)
    }

    /// Returns true if the two sets differ in the bucket of this node.
    pub fn differs_at(&self, comparable: &Self, node: SenderHash) -> bool {
        let bucket = node.halves().0 as usize % self.0.len().max(1);
        self.0.get(bucket) != comparable.0.get(bucket)
    }

    fn with_buckets(buckets: usize, nodes: impl Iterator<Item = SenderHash>) -> Self {
        let mut sums = vec![0_u32; buckets];
        for (place, value) in nodes.map(SenderHash::halves) {
            if let Some(sum) = sums.get_mut(place as usize % buckets) {
                *sum = sum.wrapping_add(value);
            }
        }
        Self(sums)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digest_narrows_a_large_region_to_the_neighbours_of_a_silent_node() {
        let all: Vec<_> =
            (0..50_000).map(|number| SenderHash::of(&format!("web{number}"))).collect();
        let answered = Digest::of(all.iter().copied().skip(1));

        let known = answered.comparable(all.iter().copied());
        let suspects: Vec<_> =
            all.iter().filter(|node| answered.differs_at(&known, **node)).collect();

        assert!(suspects.contains(&&all[0]) && suspects.len() < 100, "{}", suspects.len());
        assert!(serde_json::to_vec(&answered).unwrap().len() < 12 << 10);
    }

    #[test]
    fn digest_without_buckets_differs_everywhere() {
        let node = SenderHash::of("web1");
        let empty = Digest(Vec::new());

        assert!(empty.differs_at(&empty.comparable([node].into_iter()), node));
    }
}
