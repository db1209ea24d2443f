//! The path of a message through the gateway.
//!
//! The modules are listed in the order in which a request passes them, and then its reply.

// A request where it enters the fabric:

/// Messages from the region's broker, and all steps for a request from there to its frames.
pub(crate) mod ingress;

/// Requests to service agents, which first wait until the brokers report whether a local service
/// took them.
pub(crate) mod services;

/// Parsing of messages from the broker, and the checks that need no decision.
pub(crate) mod read;

/// Copies of a directed request, of which only the first is parsed.
mod copies;

/// Requests of clients that speak to Choria's Federation Broker, which name their region
/// themselves.
pub(crate) mod federated;

/// The decision about which regions get a request, with the reasons.
pub(crate) mod decide;

/// The part of the decision that uses hints: regions that do not have the requested node are ruled
/// out.
pub(crate) mod prune;

/// Copies of a directed request, which are gathered and sent as one frame for each region.
pub(crate) mod request_batches;

/// Creation of frames, whose units are entered in the account of this gateway.
pub(crate) mod create;

/// The second attempt for requests that hints sent to the wrong region.
pub(crate) mod fallback;

// A request at each gateway on its path:

/// Frames, which are routed and queued.
pub(crate) mod frames;

/// The time for which frames wait for a route.
mod hold;

/// Frames that leave their queue for the next gateway.
mod sending;

/// Verification that a frame from a peer comes from the region that it names.
pub(crate) mod origin;

// A request where it leaves the fabric:

/// Publication of requests, and later of replies, on the region's broker.
pub(crate) mod egress;

/// Requests of other regions, which must not enter the fabric again in ours.
mod replays;

/// The checks for a request that has waited before its publication.
mod waiting;

// Its reply, which then passes `create`, `frames`, `origin` and `egress` as well:

/// Replies of nodes, which are collected by destination.
pub(crate) mod replies;

// Messages that need no reply:

/// Events of nodes, which pass `create`, `frames`, `origin` and `egress` after all other messages.
pub(crate) mod node_events;

/// Messages about key-value buckets, which travel like events.
mod buckets;

// The outcome of all of them, which the ledger keeps:

/// Drops, and the receipts that report to the creator of a unit how the unit ended.
mod outcome;

use self::{
    copies::ParsedRequests, hold::FormerTrips, node_events::NodeEvents, origin::UnverifiedFrames,
    replays::Replays, replies::ReplyDestination, request_batches::FirstCopy,
};
use crate::{
    Config,
    delivery::{
        burst::Burst, priority_queues::PriorityQueues, reply_batches::ReplyBatches,
        request_batches::RequestBatches, streaks::Streaks,
    },
};

/// The messages that this gateway holds: in batches, in queues, or until a check ends.
#[derive(Debug)]
pub(crate) struct Traffic {
    pub(crate) parsed_requests: ParsedRequests,
    pub(crate) burst: Burst,
    pub(crate) streaks: Streaks,
    /// Directed requests whose copies are being gathered.
    pub(crate) request_batches: RequestBatches<FirstCopy>,
    /// Replies that are being collected to share a frame.
    pub(crate) reply_batches: ReplyBatches<ReplyDestination>,
    /// Frames that wait for a peer or for a route. Events also wait there for our broker, in the
    /// lane with the name of this gateway.
    pub(crate) queues: PriorityQueues,
    pub(crate) former_trips: FormerTrips,
    /// Events of nodes: their rates, and the registration data that was received.
    pub(crate) events: NodeEvents,
    /// Frames whose origin is not verified yet.
    pub(crate) unverified: UnverifiedFrames,
    /// The requests of other regions that were published here, or are about to be.
    pub(crate) replays: Replays,
}

impl Traffic {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            parsed_requests: ParsedRequests::default(),
            burst: Burst::default(),
            streaks: Streaks::default(),
            request_batches: RequestBatches::new(),
            reply_batches: ReplyBatches::new(),
            queues: PriorityQueues::new(&config.limits),
            former_trips: FormerTrips::default(),
            events: NodeEvents::default(),
            unverified: UnverifiedFrames::default(),
            replays: Replays::default(),
        }
    }
}
