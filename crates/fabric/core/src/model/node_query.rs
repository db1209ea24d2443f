//! Roll calls: questions between gateways of two regions about nodes that both regions may have.

use antiphon_wire::Collective;
use serde::{Deserialize, Serialize};

use crate::model::{hints::IdentityHash, id::GatewayId};

/// Limit on the nodes in one roll call: a few kB with their names.
pub const QUERIED_NODES_MAX: usize = 256;
/// Longest name of a node in a roll call, in bytes.
pub const NODE_NAME_BYTES_MAX: usize = 255;

/// A question to a gateway of another region: which of these nodes, which our region certainly has,
/// does your region have too? The answer has the same form. Gateways on the way pass both on.
///
/// A gateway also asks a sibling about nodes that match the sibling's filter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeQuery {
    /// The gateway that sends the message.
    pub from: GatewayId,
    /// The gateway that the message is for.
    pub to: GatewayId,
    /// The number of links that the message may still cross.
    pub limit: u8,
    /// The collective of the nodes.
    pub collective: Collective,
    /// The nodes, at most [`QUERIED_NODES_MAX`].
    pub nodes: Vec<QueriedNode>,
}

/// One node of a [`NodeQuery`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueriedNode {
    /// The hash of its identity.
    pub identity: IdentityHash,
    /// Its name, at most [`NODE_NAME_BYTES_MAX`] bytes; empty if it is not known.
    pub name: String,
    /// True if the sender's region certainly has the node. Always true in a question to another
    /// region.
    pub held: bool,
}
