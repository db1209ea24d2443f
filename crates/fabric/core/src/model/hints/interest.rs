//! Subscriptions on the region's brokers, as the driver reads them.

use std::time::Duration;

use antiphon_wire::{Agent, Collective};
use serde::{Deserialize, Serialize};

use super::filter::IdentityHash;
use crate::model::id::QuestionId;

/// The result of reading the subscription lists of all servers once.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct InterestRead {
    /// True if every server of the cluster was read. Otherwise subscriptions may be missing here.
    pub complete: bool,
    /// True if the reading lacks only the servers that are left to siblings. It is then not complete, but
    /// the next one will be no better.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_share: bool,
    /// The number of servers that were read.
    pub servers: u64,
    /// The subscribers that were found in the requested collectives.
    pub collectives: Vec<CollectiveInterest>,
    /// The reason why the reading is not complete, as text for people; otherwise empty.
    pub problem: String,
    /// The names of the nodes whose names were requested, as far as they were found.
    #[serde(default)]
    pub names: Vec<String>,
}

/// The subscribers in one collective.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CollectiveInterest {
    /// The collective.
    pub collective: Collective,
    /// Nodes, sorted and without duplicates.
    pub identities: Vec<IdentityHash>,
    /// Agents.
    pub agents: Vec<Agent>,
    /// Service agents.
    pub services: Vec<Agent>,
}

/// The answer to [`crate::Action::AskInterest`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InterestAnswer {
    /// The question.
    pub question: QuestionId,
    /// The answer.
    pub interest: Interest,
}

/// The presence of a subscriber on a subject of the region's broker. Gateways do not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Interest {
    /// There is a subscriber.
    Present,
    /// There is no subscriber, and none has just left: every server of the cluster was asked.
    Absent,
    /// The answer is unknown, because not every server could be asked.
    Unknown,
    /// There is no subscriber, but one has left within [`Self::LEFT_TIME`].
    Left,
}

impl Interest {
    /// The time for which a subscriber that has left may have taken a request that is only
    /// now decided about.
    pub const LEFT_TIME: Duration = Duration::from_secs(3);
}
