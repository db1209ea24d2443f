//! The topics on which gateways answer each other.

use std::time::Duration;

use antiphon_core::RegionId;
use serde::{Deserialize, Serialize};

pub const REPORT: &str = Topic::Report.as_str();
pub const ADVERT: &str = Topic::Advert.as_str();
pub const TRACE: &str = Topic::Trace.as_str();
pub const REQUESTS: &str = Topic::Requests.as_str();
pub const EXPLAIN: &str = Topic::Explain.as_str();
pub const NODES: &str = Topic::Nodes.as_str();
pub const AUDIT: &str = Topic::Audit.as_str();
pub const NODE_CHANGES: &str = Topic::NodeChanges.as_str();

/// The answer of a gateway whose release does not know a topic.
pub const UNKNOWN_TOPIC: &str = "unknown topic";

/// The parameters of a trace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TraceAsked {
    /// The region whose broker the trace has to reach.
    pub to: RegionId,
    /// The timeout; at most `TRACE_TIMEOUT_MAX`.
    pub timeout: Duration,
}

/// A topic on which gateways answer each other. No question changes anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Topic {
    /// The state of a gateway.
    Report,
    /// The advert of the asking gateway, as the other one holds it.
    Advert,
    /// The route to a region.
    Trace,
    /// The records of requests.
    Requests,
    /// The decision about a message.
    Explain,
    /// The nodes of the region.
    Nodes,
    /// The audit log.
    Audit,
    /// The latest changes of nodes.
    NodeChanges,
}

impl Topic {
    pub const ALL: [Self; 8] = [
        Self::Report,
        Self::Advert,
        Self::Trace,
        Self::Requests,
        Self::Explain,
        Self::Nodes,
        Self::Audit,
        Self::NodeChanges,
    ];

    /// Returns its name between gateways.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Report => "report",
            Self::Advert => "advert",
            Self::Trace => "trace",
            Self::Requests => "requests",
            Self::Explain => "explain",
            Self::Nodes => "nodes",
            Self::Audit => "audit",
            Self::NodeChanges => "node-changes",
        }
    }

    /// Returns the topic with this name, or `None` if this release does not know it.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|topic| topic.as_str() == name)
    }
}
