//! Conversions of events of nodes, and of what gateways report about them.

use std::collections::BTreeSet;

use antiphon_core::{IdentityHash, NodeEvent, Registered, WantedEvents};
use antiphon_wire::EventKind;

use crate::{
    ADJACENCIES_MAX, FieldError,
    field::{list, name, names},
    v1,
};

/// Most kinds of events in one advert. Newer gateways may know more than we do.
const KINDS_MAX: usize = 64;

impl From<&NodeEvent> for v1::NodeEvent {
    fn from(event: &NodeEvent) -> Self {
        Self { payload: event.payload.clone(), subject: event.subject.to_string() }
    }
}

impl TryFrom<v1::NodeEvent> for NodeEvent {
    type Error = FieldError;

    fn try_from(event: v1::NodeEvent) -> Result<Self, FieldError> {
        Ok(Self { subject: name("subject", &event.subject)?, payload: event.payload })
    }
}

impl From<&WantedEvents> for v1::WantedEvents {
    fn from(wanted: &WantedEvents) -> Self {
        Self {
            kinds: wanted.kinds.iter().map(|kind| kind.label().to_owned()).collect(),
            from: wanted.from.iter().map(ToString::to_string).collect(),
        }
    }
}

impl TryFrom<v1::WantedEvents> for WantedEvents {
    type Error = FieldError;

    fn try_from(wanted: v1::WantedEvents) -> Result<Self, FieldError> {
        let kinds = list("kinds", wanted.kinds, KINDS_MAX)?;
        let kinds: BTreeSet<EventKind> =
            kinds.iter().filter_map(|kind| EventKind::from_label(kind)).collect();
        Ok(Self { kinds, from: names("from", &wanted.from, ADJACENCIES_MAX)? })
    }
}

impl From<&Registered> for v1::RegisteredNode {
    fn from(data: &Registered) -> Self {
        Self { region: data.region.to_string(), node: data.node.0, digest: data.digest }
    }
}

impl TryFrom<v1::RegisteredNode> for Registered {
    type Error = FieldError;

    fn try_from(data: v1::RegisteredNode) -> Result<Self, FieldError> {
        Ok(Self {
            region: name("registered.nodes.region", &data.region)?,
            node: IdentityHash(data.node),
            digest: data.digest,
        })
    }
}
