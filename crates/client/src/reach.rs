//! Finds out which regions got a request, by asking the gateways on the client's own broker.
//!
//! An [`inquiry`] sends the questions, and decides how long to wait. It collects the gateways'
//! [`answers`], and [`judge`] turns them into a verdict for each region. [`search`] is a discovery with
//! such an inquiry. [`memory`] shows whether gateways should have answered.

mod answers;
mod inquiry;
mod judge;
mod memory;
mod search;

use std::collections::BTreeSet;

use antiphon_wire::{Collective, RequestId};
use tokio::time::Instant;

pub(crate) use inquiry::about_last_request;
pub(crate) use judge::{Judgement, NO_NODE_ANSWERED};
pub(crate) use memory::Memory;
pub(crate) use search::{Search, Searched, search};

/// A subject beside that of the question, to which no gateway subscribes.
pub(crate) const UNUSED_SUBJECT: &str = "antiphon.broadcast.service.unused";

/// A request that the client has published.
#[derive(Clone, Debug)]
pub(crate) struct Sent {
    pub(crate) id: RequestId,
    pub(crate) collective: Collective,
    /// The number of its messages, in all batches.
    pub(crate) messages: u64,
    /// The time of its last batch.
    pub(crate) at: Instant,
}

/// The nodes for which a request is meant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Audience {
    /// All nodes, so every region with nodes must answer.
    All,
    /// The nodes of a filter or a list, which may be in any region or in none.
    Selected,
    /// Nodes that are known to be in these regions.
    InRegions(BTreeSet<String>),
    /// Any one node with a service.
    Service,
}

/// The result of an inquiry.
#[derive(Debug)]
pub(crate) enum Finding {
    /// Gateways answered.
    Judged(Judgement),
    /// No gateway answered.
    Unanswered(Silence),
    /// No region can change the result, or the user has interrupted the command.
    Unneeded,
}

/// The reason why no gateway answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Silence {
    /// The configuration turns the question off.
    TurnedOff,
    /// The broker denies the subjects to this client.
    Denied,
    /// The broker reports that no connection has subscribed to the question.
    NoSubscriber,
    /// A connection has subscribed to exactly the question, so it is that of a gateway.
    GatewayHangs,
    /// A connection has subscribed, but it may be that of a tool that listens to all subjects.
    TimedOut,
}
