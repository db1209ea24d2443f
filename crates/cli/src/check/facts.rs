//! Facts from brokers and pings, which the gateways' reports do not contain.

use std::{collections::BTreeMap, collections::BTreeSet, time::Duration};

pub use antiphon_admin::servers::ServerFacts;

/// The client that sent the pings, if there is one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientFacts {
    /// File of its configuration; `None` without a configuration.
    pub origin: Option<String>,
    /// True if a configuration was found, but this user has no certificate or token for it.
    pub lacks_credentials: bool,
    /// Errors that prevented pings, by region. The key is empty if the client's region is unknown.
    pub errors: BTreeMap<String, String>,
    /// The collective that it asks; empty without a configuration.
    pub collective: String,
    /// Time for which its discovery listens.
    pub discovery_timeout: Duration,
    /// True if its discovery ends once no node has answered for 300 ms.
    pub discovery_window: bool,
    /// Lifetime of its requests.
    pub ttl: Duration,
    /// Nodes that answered one ping more than once.
    pub copies: BTreeSet<String>,
    /// Reasons why pairs of regions could not be pinged, as text for people.
    pub obstacles: BTreeSet<String>,
}

/// An ordered pair of regions, and the result of testing it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pair {
    /// Region of the client.
    pub from: String,
    /// Region of the nodes.
    pub to: String,
    /// Result of the test.
    pub proof: Proof,
}

/// The result of testing whether clients of one region reach another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Proof {
    /// Nodes of `to` answered a discovery ping from a client in `from`.
    Ping {
        /// Number of nodes that answered.
        nodes: u64,
        /// Number of nodes in the region, if known.
        known: Option<u64>,
        /// Time until the last node answered.
        slowest: Duration,
    },
    /// None of the known nodes of `to` answered a discovery ping.
    Silence {
        /// Number of nodes in the region.
        known: u64,
    },
    /// A gateway of `to` answered a probe from a gateway of `from`. No node was asked.
    Probe {
        /// Time that the answer took.
        took: Duration,
    },
    /// A probe between the gateways was not answered.
    ProbeLost {
        /// The reason, as text for people.
        reason: String,
    },
    /// The pair could not be tested.
    Nothing {
        /// The reason, as text for people.
        reason: String,
    },
}
