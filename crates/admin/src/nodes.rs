//! Questions for the list of nodes, and the answers.

use std::{collections::BTreeSet, time::Duration};

use serde::{Deserialize, Serialize};

/// A question for the nodes of a region. The answer is a page of them, in the order of their names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodesQuery {
    /// Only nodes after this name: the last one of the previous page.
    pub after: Option<String>,
    /// Only nodes that have changed after this version of the list.
    pub changed_after: u64,
    /// Only nodes that are not connected.
    pub absent: bool,
    /// Leaves out nodes that are not connected and were last seen before this time, in seconds since
    /// 1970-01-01 UTC.
    pub absent_since_secs: u64,
    /// The same as `absent_since_secs`, as a time before now. It takes precedence, because it does
    /// not depend on the clock of the asking side. Gateways of 0.1.0 ignore it.
    pub absent_within_secs: Option<u64>,
    /// Only the nodes with these names, unless it is empty. Gateways of 0.1.0 ignore it.
    pub names: BTreeSet<String>,
    /// Number of nodes in the answer. The gateway has a limit of its own.
    pub limit: Option<usize>,
}

impl NodesQuery {
    /// Returns the question for all nodes that were connected within this time before `now`.
    pub fn seen_within(time: Duration, now: Duration) -> Self {
        Self {
            absent_since_secs: now.saturating_sub(time).as_secs(),
            absent_within_secs: Some(time.as_secs()),
            ..Self::default()
        }
    }
}

/// A page of the nodes of a region.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodesView {
    /// When the brokers were last read completely, in seconds since 1970-01-01 UTC. Zero if no
    /// gateway has read them yet.
    pub read_secs: u64,
    /// The reason why the latest reading was incomplete, or an empty text. Such a reading shows no
    /// node as absent.
    pub problem: String,
    /// The version of this gateway's list. It grows with each change.
    pub version: u64,
    /// The nodes.
    pub nodes: Vec<NodeView>,
    /// True if there are more nodes after these.
    pub more: bool,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeView {
    /// Its identity.
    pub name: String,
    /// Its state.
    pub state: NodeState,
    /// Its collectives, of those that the region exports.
    pub collectives: Vec<String>,
    /// The name of the server to which it is or was connected.
    pub server: String,
    /// When it connected, in seconds since 1970-01-01 UTC. Zero if the server does not report it.
    pub since_secs: u64,
    /// When it was last seen connected, in seconds since 1970-01-01 UTC.
    pub seen_secs: u64,
    /// When a gateway noticed this state, in milliseconds since 1970-01-01 UTC.
    pub changed_ms: u64,
    /// True if several connections in the region have this name in one collective.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub duplicate: bool,
}

impl NodeView {
    /// Returns true if the node is connected and belongs to this collective.
    pub fn is_connected_in(&self, collective: &str) -> bool {
        self.state == NodeState::Connected && self.collectives.iter().any(|own| own == collective)
    }
}

/// The state of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NodeState {
    /// It is connected to a broker.
    Connected,
    /// Its server closed the connection, because the node did not answer or did not read. It has not
    /// come back.
    Silent,
    /// It was connected, and no broker shows it any more.
    Left,
}

/// The number of nodes in the region.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeCounts {
    /// Nodes that are connected.
    pub connected: u64,
    /// Nodes that have left and are still remembered.
    pub left: u64,
    /// Nodes whose servers closed the connection because they did not answer, and that are still
    /// remembered.
    pub silent: u64,
    /// Connected nodes that are not in the list, because it is full.
    pub omitted: u64,
    /// Names that several connections have.
    pub duplicates: u64,
}
