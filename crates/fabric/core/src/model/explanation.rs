//! The explanation of the decision about a message: every step, in the order in which it is taken.

use std::{collections::BTreeSet, time::Duration};

use bytes::Bytes;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{DropReason, GatewayId, Holding, RegionId, Rejection, Route, model::policy::Policy};

/// The message to explain.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExplainQuery {
    /// The subject on which it is published.
    pub subject: String,
    /// The region where it is published; `None` for our region.
    #[serde(default)]
    pub from: Option<RegionId>,
    /// The caller; `None` for a caller that no rule names.
    #[serde(default)]
    pub caller: Option<String>,
    /// The agent in the envelope of a directed request; `None` for `discovery`.
    #[serde(default)]
    pub agent: Option<String>,
    /// The action; `None` for a request without one, such as a discovery ping.
    #[serde(default)]
    pub action: Option<String>,
    /// The target subjects of a federated request, if there is no message that contains them.
    #[serde(default)]
    pub targets: Vec<String>,
    /// The message itself, if there is one.
    #[serde(default)]
    pub payload: Option<Bytes>,
    /// The assumptions of a what-if question.
    #[serde(default)]
    pub what_if: Vec<Assumption>,
}

/// An assumption that differs from the present state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Assumption {
    /// Links are down.
    Down {
        /// A region or a gateway whose links are all down, such as `ap-1`. Or two of them joined by
        /// a hyphen, such as `eu-us`: then only the links between the two are down.
        what: String,
    },
    /// Another policy is in force in our region.
    Policy {
        /// The policy.
        policy: Box<Policy>,
    },
}

/// The reason why a message cannot be explained.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ExplainError {
    /// No gateway has advertised a region or gateway with this name.
    #[error("{0} is neither a region or gateway nor two of them joined by a hyphen")]
    UnknownPlace(String),
    /// No known gateway of the region takes requests.
    #[error("no gateway of region {0} is known to take requests")]
    NoEntry(RegionId),
    /// A part of the question is invalid, such as a malformed subject.
    #[error("{0}")]
    Illegal(String),
}

/// The result for a message, with the reasons.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Explanation {
    /// The subject.
    pub subject: String,
    /// The kind of the message.
    #[serde(default)]
    pub kind: MessageKind,
    /// The caller, as named by the message or by the question.
    #[serde(default)]
    pub caller: Option<String>,
    /// The request id, if there is a message that contains one.
    #[serde(default)]
    pub request: Option<String>,
    /// The region where it is published.
    pub from: RegionId,
    /// The gateway that is assumed to receive it from the broker.
    pub entry: GatewayId,
    /// True if that gateway computed this explanation. Then its own state was used, otherwise only
    /// what it advertises.
    pub first_hand: bool,
    /// The version of the routing table that was used.
    pub table_version: u64,
    /// The checks that come before any region is considered, in order. The last one may have
    /// failed.
    pub checks: Vec<Check>,
    /// Every region that was considered, by name.
    pub candidates: Vec<CandidateView>,
    /// The reason why no region gets the message; `None` if one does, or may.
    pub refused: Option<DropReason>,
    /// The time for which a message waits for an accepted region without a route, before it is
    /// dropped. If there are several such regions, it is the longest of their times.
    pub hold: Duration,
    /// The regions that should get the message, but are away.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub away: Vec<RegionId>,
}

impl Explanation {
    /// Returns true if at least one region gets the message, and all regions that get it can be
    /// reached. False if a region's own rules refuse it, as far as they were asked.
    #[must_use]
    pub fn is_deliverable(&self) -> bool {
        let present = self.candidates.iter().filter(|it| !self.away.contains(&it.region));
        let mut accepted = present.filter(|candidate| candidate.rejection.is_none()).peekable();
        let arrives = |candidate: &CandidateView| {
            candidate.way.as_ref().is_some_and(PathToRegion::arrives)
                && candidate.arrival_refusal().is_none()
        };
        self.refused.is_none() && accepted.peek().is_some() && accepted.all(arrives)
    }

    /// Returns true for a reply to an unknown request: each candidate may be the region that asked.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.kind == MessageKind::Reply && self.request.is_none() && !self.candidates.is_empty()
    }
}

/// The kind of a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum MessageKind {
    /// A request of a client, for nodes of other regions.
    #[default]
    Request,
    /// A request of a Choria Federation client, for the region that its subject names.
    Federated,
    /// A reply of a node, for the region that asked.
    Reply,
}

/// One check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    /// The name of the check. The checks are, in this order: `subject`, `federation`, `export`,
    /// `message`, `signature`, `region`, `service`, `halts`, `rate`, `rules`, `target`. Checks that
    /// do not apply to the message are left out.
    pub name: String,
    /// The result.
    pub result: CheckResult,
    /// Details, as text for people.
    pub detail: String,
    /// The reason for the failure, without what follows for the message. Empty if it did not fail,
    /// and in answers of gateways that do not send it yet.
    #[serde(default)]
    pub reason: String,
}

/// The result of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum CheckResult {
    /// The message passed the check.
    Passed,
    /// The message failed the check.
    Failed,
    /// The result depends on something that is not known here.
    Unknown,
}

/// A region that was considered for a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CandidateView {
    /// The region.
    pub region: RegionId,
    /// The reason why it does not get the message; `None` if it does.
    pub rejection: Option<Rejection>,
    /// The label of the rejection; empty if the region gets the message.
    pub why: String,
    /// The rejection, as text for people.
    pub detail: String,
    /// The region's hint about the node; `None` unless the message is for one node.
    #[serde(default)]
    pub hint: Option<NodeHint>,
    /// The route of the message to the region; `None` if the region does not get it.
    pub way: Option<PathToRegion>,
    /// The decision of the region's own rules, which only its gateways know, or the refusal by a
    /// region on the path. `None` if they were not asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub arrival: Option<Arrival>,
    /// The regions on the path whose transit rules refuse some requests. Only their gateways know
    /// these rules.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub ruled_by: BTreeSet<RegionId>,
    /// The decision of the explaining gateway's transit rules, if the request passes through its
    /// region. `None` if the request comes from that region, or is for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transit: Option<Arrival>,
}

impl CandidateView {
    /// Returns the reason why the region's own rules refuse the message, if they were asked and do.
    #[must_use]
    pub fn arrival_refusal(&self) -> Option<DropReason> {
        self.arrival.as_ref()?.refused
    }

    /// Records that a region on the path refuses the message. The destination's own rules then do not
    /// matter.
    pub fn block(&mut self, refusal: Arrival) {
        self.transit = Some(refusal.clone());
        self.arrival = Some(refusal);
    }

    /// Returns true if a region on the path refuses the message.
    #[must_use]
    pub fn is_blocked(&self) -> bool {
        self.arrival_refusal().is_some() && self.arrival == self.transit
    }

    /// Returns the view of a region, without a hint, a path or an arrival.
    pub(crate) fn new(region: &RegionId, rejection: Option<Rejection>, detail: String) -> Self {
        let why = rejection.as_ref().map_or("", Rejection::label).to_owned();
        Self {
            region: region.clone(),
            rejection,
            why,
            detail,
            hint: None,
            way: None,
            arrival: None,
            ruled_by: BTreeSet::new(),
            transit: None,
        }
    }
}

/// The decision of a region about a request that arrives there from another region.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Arrival {
    /// The reason why the region refuses the request; `None` if it accepts it.
    pub refused: Option<DropReason>,
    /// The rule or the halt that decides, as text for people.
    pub detail: String,
}

/// The hint of a region about one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeHint {
    /// The answer: whether the node is in the region.
    pub holding: Holding,
    /// The age of the latest reading of the region's brokers; `None` if they were never read.
    pub age: Option<Duration>,
}

/// The route of a message to a region.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PathToRegion {
    /// The next step of the entry gateway.
    pub next: NextStep,
    /// The route of the entry gateway; `None` if there is none.
    pub route: Option<Route>,
    /// The links that the message is expected to cross, with their costs. The costs add up to that
    /// of the route, unless the backup is used.
    pub path: Vec<Leg>,
    /// The bytes queued for the region at the entry gateway; `None` if unknown.
    pub queued: Option<u64>,
}

impl PathToRegion {
    /// Returns true if the message is expected to arrive. One that is sent over a suspect link is not,
    /// because its region counts as lost.
    #[must_use]
    pub fn arrives(&self) -> bool {
        match self.next {
            NextStep::Publish => true,
            NextStep::Hop { .. } => !self.route.as_ref().is_some_and(Route::is_suspect),
            NextStep::Wait | NextStep::Drop { .. } => false,
        }
    }
}

/// The next step for a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "do", rename_all = "kebab-case")]
pub enum NextStep {
    /// The gateway publishes the message on its own broker.
    Publish,
    /// The gateway sends the message to a peer.
    Hop {
        /// The peer.
        peer: GatewayId,
        /// True if this is the backup, because no next hop can be used.
        backup: bool,
    },
    /// The gateway keeps the message for a while, because there is no route at the moment.
    Wait,
    /// The gateway drops the message.
    Drop {
        /// The reason.
        reason: DropReason,
    },
}

/// One link of a path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Leg {
    /// The gateway that sends.
    pub from: GatewayId,
    /// The gateway that receives.
    pub to: GatewayId,
    /// The region of the gateway that receives.
    pub region: RegionId,
    /// The cost of the link, as advertised by the sender.
    pub cost: u64,
}
