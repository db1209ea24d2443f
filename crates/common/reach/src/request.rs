//! The client's knowledge of itself, of its request, and of the replies.

use std::time::Duration;

use antiphon_wire::reach::Intent;
use antiphon_wire::{Cluster, Collective, Filter, Identity, RequestId};

/// The client that asks the gateways.
#[derive(Clone, Debug, Default)]
pub struct Asker {
    /// The work that its command has for nodes.
    pub intent: Intent,
    /// The time for which nodes accept its requests.
    pub ttl: Duration,
    /// The names to which it sends requests, if it is federated.
    pub federations: Vec<Cluster>,
    /// Its expectation of gateways on its broker.
    pub gateways: Gateways,
    /// The patterns for the regions that its user [allows](crate::allows) to be missing.
    pub allow_missing: Vec<String>,
}

/// A client's expectation of gateways on its broker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Gateways {
    /// Silence would be a fault, and so is worth a longer wait.
    #[default]
    Expected,
    /// The broker may have none.
    Possible,
    /// The configuration turns the question off.
    Ignored,
}

/// The nodes that a search looks for.
#[derive(Clone, Copy, Debug)]
pub struct Wanted<'a> {
    /// The filter of the discovery.
    pub filter: &'a Filter,
    /// The only nodes that count, if a list names them.
    pub listed: Option<&'a [Identity]>,
    /// The time that nodes have to answer.
    pub timeout: Duration,
    /// True if the search ends early when nodes stop answering.
    pub window: bool,
    /// The effort for the nodes that it misses.
    pub thoroughness: Thoroughness,
}

/// The effort with which a search finds out which known nodes it has missed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Thoroughness {
    /// It only counts them, and does not wait for them.
    Numbers,
    /// It fetches their names, and listens beyond its timeout while they keep answering.
    #[default]
    Names,
    /// It also sends a ping without the filter, which shows whether silent nodes do not match or are dead.
    Strict,
}

/// A ping that the driver of a search has to publish.
#[derive(Clone, Debug, PartialEq)]
pub enum Ping {
    /// The discovery itself, with the user's filter.
    Discovery,
    /// A ping that only shows which nodes are alive. Its replies are no part of the result.
    Check {
        /// The filter, which has at most an agent.
        filter: Filter,
        /// The names to send it to, instead of the client's usual ones, unless this is empty.
        federations: Vec<Cluster>,
    },
}

/// A request that the client has published.
#[derive(Clone, Debug)]
pub struct Sent {
    /// The id, which differs in each repetition.
    pub id: RequestId,
    /// The collective in which it was published.
    pub collective: Collective,
    /// The number of its messages, in all batches.
    pub messages: u64,
    /// The time of its last batch.
    pub at: Duration,
    /// Its effect on nodes, and the way in which it was sent.
    pub kind: RequestKind,
}

/// The properties of a request that change the meaning of missing evidence.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RequestKind {
    /// A ping, which does nothing if it arrives late.
    #[default]
    Discovery,
    /// An action.
    Action,
    /// An action in several batches, whose replies the client has read.
    Batches,
}

/// A message on the reply subject of a discovery.
#[derive(Clone, Copy, Debug)]
pub struct Reply<'a> {
    /// The id of the ping.
    pub request: &'a RequestId,
    /// The name of the node; `None` if this is not a Choria message.
    pub sender: Option<&'a str>,
    /// The place where it entered the fabric; `None` if it passed no gateway.
    pub origin: Option<&'a Origin>,
    /// The time of its arrival.
    pub at: Duration,
}

/// The place where a reply entered the fabric, by its header `Antiphon-Origin`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Origin {
    /// The region of the node.
    pub region: String,
    /// The gateway that took the reply from that region's broker.
    pub gateway: String,
}
