//! The messages by which two gateways compare what they must remember together: the list of regions,
//! and the orders of operators.

use serde::{Deserialize, Serialize};

use crate::model::id::GatewayId;

/// Limit on the keys in one offer.
pub const OFFERED_MAX: usize = 16_384;
/// Limit on the keys whose entries a gateway requests at a time.
pub const WANTED_MAX: usize = 128;

/// A message about entries of type `E`, which are grouped by keys of type `K`. Gateways exchange
/// these when a link comes up, and when something changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ComparisonMessage<K, E> {
    /// The checksum of all that the sender has for the receiver; `None`: it has no list yet. A gateway
    /// sends the other messages only to peers that have sent this one.
    Summary(Option<u64>),
    /// Keys whose entries the receiver may lack.
    Offer {
        /// The keys, each with the checksum of its entries.
        #[serde(rename = "regions")]
        keys: Vec<(K, u64)>,
        /// True if these are all keys of the sender.
        is_whole: bool,
    },
    /// A request for the entries with these keys. The answer is one [`Self::Entries`] for each.
    Want(Vec<K>),
    /// All entries with one key.
    Entries {
        /// The key.
        #[serde(rename = "region")]
        key: K,
        /// The entries.
        entries: Vec<E>,
    },
}

/// Orders or entries of the list that a peer has, and that this gateway has lacked for a minute.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Disagreement {
    /// The peer.
    pub gateway: GatewayId,
    /// The first of the things that differ, as text for people.
    pub about: String,
    /// The reason why this gateway lacks it, as text for people.
    pub reason: String,
    /// The number of further things that differ.
    pub more: usize,
    /// True if only the list differs, and the peer is in another region. An invented key may have
    /// signed its entries.
    pub is_foreign_list: bool,
}
