//! Messages with which gateways count the replies to a discovery.

use std::time::Duration;

use antiphon_wire::{
    RequestId,
    reach::{ConfirmedServers, Scope, Senders, Tally},
};
use serde::{Deserialize, Serialize};

use crate::model::id::{GatewayId, Incarnation};

/// Limit on the siblings in a [`CountReport`].
pub const COUNTED_SIBLINGS_MAX: usize = 64;
/// Limit on the return address in a [`CountQuery`], in bytes.
pub const COUNTED_ADDRESS_BYTES_MAX: usize = 1024;

/// A query or a report. Gateways on the way pass it on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountMessage {
    /// The gateway that sends the message.
    pub from: GatewayId,
    /// The gateway that the message is for.
    pub to: GatewayId,
    /// The number of links that the message may still cross.
    pub limit: u8,
    /// The id of the discovery.
    pub request: RequestId,
    /// The age of the discovery for which the count is ordered. A report repeats that of its query. Zero
    /// in messages about attendance.
    pub age: Duration,
    /// The content.
    pub body: CountBody,
}

/// The content of a [`CountMessage`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CountBody {
    /// A message from the gateway that has sent the discovery.
    Query(CountQuery),
    /// A message from a gateway beside the nodes.
    Report(CountReport),
    /// The order to check which nodes in a scope can have got the discovery, now that it has arrived.
    AttendanceCall(Scope),
    /// The result of that check.
    AttendanceReport(AttendanceReport),
}

/// One gateway's part of its region's [`antiphon_wire::reach::Attendance`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttendanceReport {
    /// The servers that it reads; `None` unless it has confirmed them all.
    pub servers: Option<ConfirmedServers>,
    /// The known nodes in the call's scope; `None` without a list.
    pub tally: Option<Tally>,
}

/// The order for a [`CountReport`]. It replaces an earlier one for the same replies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountQuery {
    /// The return address in the replies. It must name the gateway that asks.
    pub address: String,
    /// The time from the arrival of the query to the count.
    pub wait: Duration,
    /// The known nodes whose tally is wanted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scope: Option<Scope>,
}

/// One gateway's share of the replies. All times reach back from the count.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountReport {
    /// The incarnation that has counted.
    pub incarnation: Incarnation,
    /// The nodes whose replies it has taken from its broker.
    pub senders: Senders,
    /// The time in which it has forgotten no reply and no sibling.
    pub remembered_for: Duration,
    /// The time in which it has seen no connection of the queue group break.
    pub unbroken_for: Duration,
    /// The time since it joined the queue group; zero if it is outside, except after a drain.
    pub member_for: Duration,
    /// True if it drains and has left the group, so that its share cannot grow.
    pub has_left: bool,
    /// The other gateways that may have been in the group.
    pub siblings: Vec<CountedSibling>,
    /// The known nodes in the query's scope; `None` without a list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tally: Option<Tally>,
}

/// A gateway that is or was in the queue group for replies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountedSibling {
    /// The name of the gateway.
    pub gateway: GatewayId,
    /// Its incarnation, if a beacon or a link has shown it.
    pub incarnation: Option<Incarnation>,
    /// The time since it left the group; `None` if it may still be there.
    pub absent_for: Option<Duration>,
}

/// The decision about a client's question for the names of missed nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NamesRoute {
    /// This gateway does not answer: the question is for a sibling, or comes too early to be decided.
    Elsewhere,
    /// The client may not have these names.
    Refused,
    /// The driver asks a gateway, which may be this one. That of another region may still refuse.
    Ask {
        /// The gateway whose list has the names.
        gateway: GatewayId,
        /// The number of known nodes, with which the work for an answer grows.
        nodes: u64,
    },
}
