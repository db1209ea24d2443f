//! Questions for the list of nodes, and the answers. The stored list consists of the same pages.
//!
//! Gateways of earlier releases reject unknown states, and ignore unknown fields.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_wire::Collective;
use serde::{Deserialize, Serialize};

/// A question for the nodes of a region. The answer is a page of them, in the order of their names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodesQuery {
    /// Only nodes after this name: the last one of the previous page.
    pub after: Option<String>,
    /// Only nodes that have changed after this version of the list.
    pub changed_after: u64,
    /// Only nodes that are not connected, including those that may be changing servers.
    pub absent: bool,
    /// Leaves out nodes that are not connected and were last seen before this time, in seconds since
    /// 1970-01-01 UTC.
    pub absent_since_secs: u64,
    /// The same as `absent_since_secs`, as a time before now. It takes precedence, because it does
    /// not depend on the clock of the asking side.
    pub absent_within_secs: Option<u64>,
    /// True if nodes that the region still knows are included, even if they left before that time.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub with_known: bool,
    /// Only the nodes with these names, unless it is empty.
    pub names: BTreeSet<String>,
    /// Number of nodes in the answer. The gateway has a limit of its own.
    pub limit: Option<usize>,
    /// True if the answer is for a sibling or the file, which need [`ListDetails`] and [`NodeDetails`].
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub with_details: bool,
}

impl NodesQuery {
    /// Returns the question for the first page of all that the list has.
    pub fn everything() -> Self {
        Self { with_details: true, ..Self::default() }
    }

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
    /// The reason why a server is not read, or an empty text. The nodes there keep their state.
    pub problem: String,
    /// The version of this gateway's list. It grows with each change.
    pub version: u64,
    /// The nodes.
    pub nodes: Vec<NodeView>,
    /// True if there are more nodes after these.
    pub more: bool,
    /// The details, if they were requested. Node lists that 0.5.0 has stored have none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub details: Option<ListDetails>,
}

/// The facts about a list that only gateways need.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ListDetails {
    /// The start of the gateway, in milliseconds since 1970-01-01 UTC.
    pub started_ms: u64,
    /// The different lists of agents in this page, each separated by blanks.
    pub agent_lists: Vec<String>,
    /// The gateway's last reading, while it follows the changes of these servers.
    pub sight: Option<Sight>,
    /// The time for which the last reading by any gateway is still recent enough, by the server's id.
    pub recent_secs: BTreeMap<String, u64>,
}

/// The part of the broker's cluster that one gateway sees.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Sight {
    /// The ids of the servers that it reads.
    pub read: BTreeSet<String>,
    /// The ids of the servers to which these have routes.
    pub named: BTreeSet<String>,
    /// The end of the reading, in seconds since 1970-01-01 UTC.
    pub read_secs: u64,
    /// The collectives whose nodes it looks for.
    pub collectives: BTreeSet<Collective>,
    /// See [`crate::Reading::has_bridges`].
    pub has_bridges: bool,
    /// The number of nodes for which its list had no room.
    pub omitted: u64,
    /// The reason why one of its monitors could not be read.
    pub failure: Option<String>,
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
    /// The details, if they were requested. Node lists that 0.5.0 has stored have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub details: Option<NodeDetails>,
}

/// The facts about a node that only gateways need.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeDetails {
    /// The id of its server; empty in a node list that 0.5.0 has stored.
    pub server_id: String,
    /// The index of its agents in [`ListDetails::agent_lists`]; `None` if they are unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agents: Option<usize>,
    /// The end of its connection. Its state stays [`NodeState::Connected`] while it may be changing servers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ending: Option<Ending>,
    /// The latest notice.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub notice: Option<Notice>,
}

/// The way in which the connection of a node has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ending {
    /// Its server is no longer a part of the cluster.
    ServerGone,
    /// Its server closed the connection, because the node did not answer or did not read.
    Silent,
    /// Its server no longer shows it.
    #[serde(other)]
    Closed,
}

/// A statement of a node or an operator. It has a date of its own, because a gateway may hear it
/// while another one reads the node's server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Notice {
    /// The time, in milliseconds since 1970-01-01 UTC. The latest notice counts.
    pub at_ms: u64,
    /// The content.
    pub kind: NoticeKind,
}

/// The content of a [`Notice`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NoticeKind {
    /// The node has announced its stop.
    Stopped,
    /// It has announced its start after that, and no reading has shown the new connection yet.
    Restarted,
    /// An operator has declared that it is gone for good.
    Dismissed,
    /// A reading has overtaken all earlier notices.
    #[default]
    #[serde(other)]
    None,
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
    /// The number of those whose connection has just ended. They may be changing servers, so alarms
    /// still count them as connected.
    #[serde(skip_serializing_if = "is_zero")]
    pub disconnected: u64,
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

fn is_zero(count: &u64) -> bool {
    *count == 0
}
