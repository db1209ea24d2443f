//! The hints that a gateway advertises about its region: a small summary and several filters, each
//! of them in its own advert.

use std::{collections::BTreeMap, time::Duration};

use antiphon_wire::Collective;
use serde::{Deserialize, Serialize};

use super::{filter::Filter, names::NameList};

/// The summary of a region's hints.
///
/// The filters of one generation belong together: they are complete when all of them have arrived.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hints {
    /// True if this gateway can read the subscription lists of its brokers.
    pub monitors: bool,
    /// The generation of the filters that belong to this summary. It grows when identities are
    /// distributed over the filters again.
    pub generation: u64,
    /// The number of adverts with filters; at most [`crate::HINT_PARTS_MAX`].
    pub parts: u16,
    /// The collectives about which something is known.
    pub collectives: BTreeMap<Collective, CollectiveHints>,
}

impl Hints {
    /// Returns this summary with the same time for every reading.
    pub(crate) fn undated(&self) -> Self {
        let mut hints = self.clone();
        for collective in hints.collectives.values_mut() {
            collective.read = collective.read.min(Duration::from_secs(1));
        }
        hints
    }
}

/// The hints about one collective of a region.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CollectiveHints {
    /// True if every server of the cluster was read recently: an identity that is not in the
    /// filters is not in the region.
    pub complete: bool,
    /// The number of identities.
    pub identities: u64,
    /// The number of known nodes that are not connected.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub disconnected: u64,
    /// True if nodes should answer: the region's list has connected ones, or some have replied
    /// recently and announced no stop. False if all that the gateway knew have stopped, are forgotten, or have
    /// ceased to be known. `None` if it cannot tell, and before 0.6.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expects_nodes: Option<bool>,
    /// The time of the reading, in whole seconds since 1970-01-01 UTC. Zero if the servers were
    /// never read. Later readings that find no change are not advertised.
    pub read: Duration,
    /// Agents that have a subscriber.
    pub agents: NameList,
    /// Service agents that have a subscriber.
    pub services: NameList,
}

impl CollectiveHints {
    /// Returns whether nodes should answer, by the gateway's statement or else by its reading.
    pub(crate) fn shows_nodes(&self) -> Option<bool> {
        // A startup event adds its identity to all collectives, but agents come only from readings.
        let were_read =
            self.identities > 0 && !self.read.is_zero() && self.agents.iter().next().is_some();
        let is_empty = self.complete && self.identities == 0;
        self.expects_nodes.or((were_read || is_empty).then_some(were_read))
    }
}

/// Several filters that together make an advert of moderate size.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HintsPart {
    /// The index of this part.
    pub index: u16,
    /// The generation of these filters; see [`Hints::generation`].
    pub generation: u64,
    /// The filters.
    pub slices: Vec<Slice>,
}

/// The filter for those identities of one collective whose hashes begin with the same bits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Slice {
    /// The collective.
    pub collective: Collective,
    /// The shard, less than `shards`.
    pub shard: u16,
    /// The number of shards of this collective: a power of two.
    pub shards: u16,
    /// The identities in this shard.
    pub filter: Filter,
}

fn is_zero(count: &u64) -> bool {
    *count == 0
}
