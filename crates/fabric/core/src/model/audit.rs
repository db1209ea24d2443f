//! Entries of the audit log about requests.

use std::{borrow::Cow, collections::BTreeMap};

use bytes::Bytes;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::model::{drop_reason::DropReason, id::RegionId, policy::CallerProof};

/// Settings for the entries of the audit log about requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditSettings {
    /// True if the entries contain the inputs of requests.
    pub inputs: bool,
}

/// An entry of the audit log about a request: one that a client of our region has published, or
/// one from another region.
///
/// The first entry follows within a second. Later entries contain only what has happened since. So
/// the numbers of all entries with the same id add up, also across the gateways of the region.
///
/// This is the stored form: `docs/schemas/antiphon.audit-log.v1.json` describes it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct AuditedRequest {
    /// The id of the request, as in the audit logs of the nodes. Empty for messages that are not
    /// valid requests, and for the sum of answers to unknown requests.
    #[serde(rename = "request_id", skip_serializing_if = "String::is_empty")]
    pub request: String,
    /// The region of the caller.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<RegionId>,
    /// The header `Antiphon-Origin` of the messages: a region and a gateway, with a dot between them.
    /// Any client or node can set it.
    #[schemars(extend("$comment" = "since 0.2.0"))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub claimed_origin: Option<String>,
    /// The subject of the first message that is not a valid request.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub subject: String,
    /// The number of messages: one for each node if the client addresses each of them. Zero, and
    /// left out, if the entry is only about the outcome of earlier messages.
    #[schemars(range(min = 1))]
    #[serde(skip_serializing_if = "is_zero")]
    pub messages: u64,
    /// The content of these messages; `None` if there are none.
    #[serde(flatten)]
    pub content: Option<AuditedContent>,
    /// The first of these messages, whose signature the driver may verify. It is not stored.
    #[serde(skip)]
    pub first_message: Option<Bytes>,
    /// The names of the first 100 addressed nodes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<String>,
    /// The other names. Each item is base64 of a text with one name on each line, compressed with
    /// zstd.
    #[schemars(extend("$comment" = "since 0.2.0"))]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub more_nodes: Vec<String>,
    /// The number of all names, if there are 100 or more.
    #[schemars(extend("$comment" = "since 0.2.0"))]
    #[serde(skip_serializing_if = "is_zero")]
    pub node_count: u64,
    /// The number of messages sent to other regions, by region.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub sent: BTreeMap<RegionId, u64>,
    /// Regions that have the collective but did not get the messages, with the reasons.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub not_sent: BTreeMap<RegionId, BTreeMap<Cow<'static, str>, u64>>,
    /// Messages that only their own region needs, by reason. Nothing is lost.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub local: BTreeMap<DropReason, u64>,
    /// Messages that were refused entirely, by reason. If a client of the region published them, its
    /// nodes got them nevertheless.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub refused: BTreeMap<DropReason, u64>,
    /// Messages that were lost or refused on their way to a region, by reason.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub lost: BTreeMap<RegionId, BTreeMap<DropReason, u64>>,
    /// Messages to a region whose outcome cannot be known.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub in_doubt: BTreeMap<RegionId, u64>,
    /// Answers that were delivered to the client, by the region of the nodes.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub answers: BTreeMap<RegionId, u64>,
    /// Answers that were dropped in the client's region, by the region of the nodes and by reason.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub lost_answers: BTreeMap<RegionId, BTreeMap<DropReason, u64>>,
}

/// Limit on the names in [`AuditedRequest::nodes`].
pub const AUDITED_NODES_MAX: usize = 100;

/// The content of a request, as its client states it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AuditedContent {
    /// The caller, as the request states it.
    pub caller: String,
    /// The result of verifying the caller's signature; `None` if no policy rule required this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signature: Option<CallerProof>,
    /// The name that the client's host gives itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sender: Option<String>,
    /// When the client created the request, in seconds since 1970-01-01 UTC, by the client's clock.
    pub request_time: u64,
    /// The collective.
    pub collective: String,
    /// The agent.
    pub agent: String,
    /// The action; `None` for agents without actions, such as `discovery`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub action: Option<String>,
    /// The Puppet task that the request runs, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub task: Option<String>,
    /// The reason why the action or the task is unknown. Nodes may have run the request.
    #[schemars(extend("$comment" = "since 0.2.0"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<BodyFault>,
    /// The addressed nodes: all that satisfy the conditions, nodes by name, or one that runs the
    /// service.
    pub target: AuditedTarget,
    /// The conditions that these nodes must satisfy, such as `country=uk`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<String>,
    /// The inputs of the action or task, with `[audit] inputs = true`.
    #[serde(default, rename = "data", skip_serializing_if = "Option::is_none")]
    pub inputs: Option<serde_json::Value>,
    /// The size of inputs that exceed 64 KiB or cannot be parsed. `data` is then the beginning of
    /// their text.
    #[schemars(extend("$comment" = "since 0.2.0"))]
    #[serde(default, skip_serializing_if = "is_zero")]
    pub data_bytes: u64,
}

/// The reason why the body of a request could not be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum BodyFault {
    /// It has a key twice, such as `action` and `ACTION`.
    Ambiguous,
    /// The message exceeds 1 MiB.
    TooLarge,
    /// It is not a call of an action.
    Unreadable,
}

/// The kind of nodes that a request addresses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum AuditedTarget {
    /// All nodes that satisfy the conditions.
    #[default]
    All,
    /// Nodes by name.
    Named,
    /// One node that runs the service.
    Service,
}

impl AuditedRequest {
    /// Returns true if the entry contains nothing, because a late receipt has cleared a doubt.
    pub(crate) fn is_empty(&self) -> bool {
        let Self {
            request: _,
            subject: _,
            content: _,
            first_message: _,
            nodes: _,
            more_nodes: _,
            node_count: _,
            from: _,
            claimed_origin: _,
            messages,
            sent,
            not_sent,
            local,
            refused,
            lost,
            in_doubt,
            answers,
            lost_answers,
        } = self;
        let reasons = local.is_empty() && refused.is_empty();
        let regions = [sent, in_doubt, answers].into_iter().all(BTreeMap::is_empty);
        let lost = lost.is_empty() && lost_answers.is_empty() && not_sent.is_empty();
        *messages == 0 && reasons && regions && lost
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
pub(super) fn is_zero(number: &u64) -> bool {
    *number == 0
}
