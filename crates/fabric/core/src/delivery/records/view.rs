//! Records as plain values, for operators.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Question, Record, Records, RequestContent};
use crate::{Absence, DropReason, GatewayId, RegionId, Tally};

/// A query for records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestsQuery {
    /// Only requests whose id begins with this text.
    pub request: Option<String>,
    /// Only records that changed after this version; 0 for all.
    pub after: u64,
    /// Limit on the number of records. The latest ones are returned.
    pub limit: usize,
}

/// The result of a query for records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestsView {
    /// The version of the records, which grows with each change. Use it as `after` in the next
    /// query.
    pub version: u64,
    /// The number of records that this gateway keeps.
    pub kept: u64,
    /// The time for which a record is kept.
    pub memory: Duration,
    /// The time since the gateway has started. It has no earlier records. Gateways of 0.10.0 and
    /// simulated ones do not report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uptime: Option<Duration>,
    /// The matching records, the latest first.
    pub requests: Vec<RequestView>,
}

/// The record of one request at one gateway.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestView {
    /// The id of the request.
    pub request: String,
    /// The time when its first message passed this gateway, since 1970-01-01 UTC.
    pub first: Duration,
    /// The time when the last message of the request or of its replies passed this gateway.
    pub last: Duration,
    /// The version of the records when this one last changed.
    pub version: u64,
    /// The content of the request. `None` if only its replies passed this gateway, or if the gateway
    /// is of an earlier release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content: Option<RequestContent>,
    /// The data of its first message; `None` if the request did not enter here.
    pub asked: Option<QuestionView>,
    /// The number of messages that entered here and were decided about: one for each identity of a
    /// directed request.
    pub messages: u64,
    /// Messages that were rejected before they became units.
    pub refused: Vec<RejectedMessages>,
    /// Messages that no other region needs. Nothing is lost.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub local: Vec<RejectedMessages>,
    /// Regions that did not get a message although they offer the collective.
    pub kept_from: Vec<RejectedRegion>,
    /// The regions in `kept_from` that were away or lost, so that only their last hints ruled them out.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub unreachable: BTreeMap<RegionId, Absence>,
    /// The number of `messages` for a node that the complete hints of this region do not list.
    #[serde(default)]
    pub for_other_regions: u64,
    /// The siblings that may have got other messages of the request. The fabric forgets a stopped
    /// gateway within minutes, and then only this shows that its records are missing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub siblings: Vec<GatewayId>,
    /// Units of the request, by destination region.
    pub sent: Vec<RegionUnits>,
    /// Replies published here for the client, by region of origin.
    pub returned: Vec<ReturnedView>,
    /// Requests of other gateways that were published or dropped here, by region of origin.
    pub published: Vec<PublishedView>,
    /// Replies of our nodes, by destination region.
    pub answered: Vec<RegionUnits>,
    /// The regions whose answers may have been lost before a gateway could count them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub answers_in_doubt: BTreeSet<RegionId>,
    /// The callers for whom regions vouch.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub vouched: Vec<VouchedView>,
    /// The outcome that the request would have had, if this gateway only observed it. Each gateway
    /// that observes has the same record of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed: Option<ObservedRequest>,
}

/// The outcome that a request would have had if the gateway did not only observe.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ObservedRequest {
    /// The messages that would have gone to each region.
    pub accepted: BTreeMap<RegionId, u64>,
    /// The messages that would have been refused, by reason.
    pub refused: BTreeMap<DropReason, u64>,
}

/// The data of a request, as its client states it. It is not verified.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuestionView {
    /// The caller.
    pub caller: String,
    /// The collective.
    pub collective: String,
    /// The agent.
    pub agent: String,
    /// The subject of the first message.
    pub target: String,
    /// Its time to live.
    pub ttl: Duration,
    /// The time when the client created the request, by the client's clock, since 1970-01-01 UTC.
    pub made: Duration,
}

/// A caller that the nodes of a region know by another name, because their region vouches for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct VouchedView {
    /// The region of these nodes.
    pub region: RegionId,
    /// The caller.
    pub caller: String,
    /// The name that these nodes see.
    pub seen_as: String,
}

/// Messages that were refused, or that stay in their region, for one reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RejectedMessages {
    /// The reason.
    pub reason: DropReason,
    /// The number of messages.
    pub count: u64,
}

/// A region that did not get messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RejectedRegion {
    /// The region.
    pub region: RegionId,
    /// The reason; a stable label.
    pub why: String,
    /// The number of messages.
    pub count: u64,
}

/// The units for one destination region.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegionUnits {
    /// The region.
    pub region: RegionId,
    /// The number of units by outcome.
    #[serde(flatten)]
    pub tally: Tally,
    /// The number of units without a known outcome.
    pub pending: u64,
}

/// The replies from one region.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ReturnedView {
    /// The region.
    pub region: RegionId,
    /// The number of replies published for the client.
    pub published: u64,
    /// The number of dropped replies, by reason.
    pub dropped: BTreeMap<DropReason, u64>,
}

/// The requests from one region.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublishedView {
    /// The region.
    pub region: RegionId,
    /// The number of published requests.
    pub count: u64,
    /// The number of dropped requests, by reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub dropped: BTreeMap<DropReason, u64>,
}

impl RequestView {
    /// Returns the caller, if it is known.
    #[must_use]
    pub fn caller(&self) -> Option<&str> {
        let content = self.content.as_ref().map(|content| content.caller.as_str());
        // Gateways of an earlier release report the caller only where the request entered, and
        // where they vouch for it.
        let asked = || self.asked.as_ref().map(|asked| asked.caller.as_str());
        let vouched = || self.vouched.first().map(|vouched| vouched.caller.as_str());
        content.or_else(asked).or_else(vouched)
    }
}

impl Records {
    /// Returns the records that match the query, the latest first.
    pub(crate) fn views(&self, wanted: &RequestsQuery, now: Duration) -> RequestsView {
        let fresh = |record: &&Record| record.first.mono + self.bounds.memory > now;
        let named = |record: &&Record| {
            wanted.request.as_ref().is_none_or(|begin| record.request.starts_with(begin.as_str()))
        };
        let found = self.records.values().rev().filter(|record| record.version > wanted.after);
        let found = found.filter(fresh).filter(named).take(wanted.limit);
        RequestsView {
            version: self.version,
            kept: self.records.len() as u64,
            memory: self.bounds.memory,
            uptime: None,
            requests: found.map(Record::view).collect(),
        }
    }
}

impl Record {
    fn view(&self) -> RequestView {
        let kept_from = self.kept_from.iter().map(|(region, why, count)| RejectedRegion {
            region: region.clone(),
            why: (*why).to_owned(),
            count: *count,
        });
        let returned = self.returned.iter().map(|(region, replies)| ReturnedView {
            region: region.clone(),
            published: replies.published,
            dropped: replies.dropped.clone(),
        });
        let published = self.published.iter().map(|(region, requests)| PublishedView {
            region: region.clone(),
            count: requests.published,
            dropped: requests.dropped.clone(),
        });
        RequestView {
            request: self.request.to_string(),
            first: self.first.unix,
            last: self.last,
            version: self.version,
            content: self.content.get(),
            asked: self.asked.as_ref().map(Question::view),
            messages: self.messages,
            refused: rejected(&self.refused),
            local: rejected(&self.local),
            kept_from: kept_from.collect(),
            unreachable: self.unreachable.clone(),
            for_other_regions: self.for_other_regions,
            siblings: self.siblings.clone(),
            sent: self.sent.iter().map(way).collect(),
            returned: returned.collect(),
            published: published.collect(),
            answered: self.answered.iter().map(way).collect(),
            answers_in_doubt: self.answers_in_doubt.clone(),
            vouched: self.vouched.iter().cloned().collect(),
            observed: self.observed.as_ref().map(|observed| ObservedRequest {
                accepted: observed.accepted.iter().cloned().collect(),
                refused: observed.refused.clone(),
            }),
        }
    }
}

impl Question {
    fn view(&self) -> QuestionView {
        QuestionView {
            caller: self.head.caller.to_string(),
            collective: self.head.collective.to_string(),
            agent: self.head.agent.to_string(),
            target: self.target.clone(),
            ttl: self.head.ttl,
            made: self.head.time,
        }
    }
}

fn rejected(counts: &BTreeMap<DropReason, u64>) -> Vec<RejectedMessages> {
    let rejected =
        |(reason, count): (&DropReason, &u64)| RejectedMessages { reason: *reason, count: *count };
    counts.iter().map(rejected).collect()
}

fn way((region, tally): &(RegionId, Tally)) -> RegionUnits {
    RegionUnits { region: region.clone(), tally: tally.clone(), pending: tally.pending() }
}
