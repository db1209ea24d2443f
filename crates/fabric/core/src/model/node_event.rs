//! Events of nodes: messages that nodes publish on their own and that need no answer, such as
//! lifecycle events and registration data. Not to be confused with [`crate::Event`], the input of
//! the state machine.

use std::{collections::BTreeSet, time::Duration};

use antiphon_wire::{Collective, EventKind, EventSubject, Identity};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::{hints::IdentityHash, id::RegionId};

/// Size of the largest event that is sent to other regions, in bytes. A larger one would delay the
/// requests behind it.
pub const NODE_EVENT_BYTES_MAX: u64 = 1 << 20;

/// An event of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeEvent {
    /// The subject on which it was published, and is published again in other regions.
    pub subject: EventSubject,
    /// The message, byte for byte.
    pub payload: Bytes,
}

/// The events that a region wants from other regions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WantedEvents {
    /// The kinds of events.
    pub kinds: BTreeSet<EventKind>,
    /// The regions that they come from. Empty for all regions.
    pub from: BTreeSet<RegionId>,
}

/// The events that our region exchanges with others. By default there are none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeEventsConfig {
    /// The kinds of events that our region sends to the regions that want them.
    pub send: BTreeSet<EventKind>,
    /// The events of other regions that are published here.
    pub receive: WantedEvents,
    /// The rate at which this gateway sends events to each region, in bytes per second.
    pub bytes_per_second: u32,
}

/// Registration data of a node that a region has received.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registered {
    /// The region.
    pub region: RegionId,
    /// The node.
    pub node: IdentityHash,
    /// A digest of the data; see [`antiphon_wire::Registration::digest`].
    pub digest: u64,
}

/// A query for changes of nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeChangesQuery {
    /// Only changes after this time, since 1970-01-01 UTC.
    pub after: Duration,
    /// Only changes of this node. Its domain may be missing.
    pub node: Option<Identity>,
}

/// The changes of nodes that a gateway remembers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeChangesView {
    /// The kinds of events that the region sends. The gateway reads no others from its broker.
    pub kinds: BTreeSet<EventKind>,
    /// The matching changes, the oldest first.
    pub changes: Vec<NodeChangeView>,
}

/// A start or stop of a program on a node, or a new state of one of its autonomous agents.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeChangeView {
    /// The time when the gateway heard of it, since 1970-01-01 UTC.
    pub at: Duration,
    /// The node.
    pub node: Identity,
    /// The change, such as "server started". It contains texts of the node.
    pub text: String,
    /// True if a program has stopped.
    pub is_stop: bool,
    /// True if an autonomous agent has a new state. Gateways of the previous release do not report
    /// it.
    #[serde(default)]
    pub is_state: bool,
}

impl WantedEvents {
    /// Returns true if events of this kind are wanted from a region.
    #[must_use]
    pub fn includes(&self, kind: EventKind, from: &RegionId) -> bool {
        self.kinds.contains(&kind) && (self.from.is_empty() || self.from.contains(from))
    }

    /// Returns true if an event of another region is wanted. Registration data is wanted only for
    /// the collectives that the receiving region exports.
    pub(crate) fn accepts(
        &self,
        event: &EventSubject,
        from: &RegionId,
        exported: &BTreeSet<Collective>,
    ) -> bool {
        self.includes(event.kind(), from)
            && event.collective().is_none_or(|collective| exported.contains(collective))
    }
}

impl Default for NodeEventsConfig {
    fn default() -> Self {
        Self { send: BTreeSet::new(), receive: WantedEvents::default(), bytes_per_second: 1 << 20 }
    }
}
