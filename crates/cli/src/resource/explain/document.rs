//! The explanation of a message's route, for programs.

use antiphon_admin::Answer;
use antiphon_core::{
    Arrival, CandidateView, CheckResult, DropReason, Explanation, GatewayId, Holding, Leg,
    MessageKind, NextStep, PathToRegion, RegionId, Route,
};
use schemars::JsonSchema;
use serde::Serialize;

use super::verdict;
use crate::{
    resource::{document::Header, millis, some, whereabouts},
    source::whereabouts::NodeVerdict,
};

/// The route of a message, with the reasons, also for regions that do not get it.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.explain.v1")]
pub struct Document<'a> {
    #[serde(flatten)]
    header: Header<'a>,
    /// The subject on which it would be published.
    subject: &'a str,
    /// The kind of message on this subject: a client's request, a request of a client of Choria
    /// Federation, or a node's answer.
    kind: MessageKind,
    /// The caller in the message, or the one given on the command line; not verified. Null if
    /// neither is there.
    caller: Option<&'a str>,
    /// The id of the request; null without a message, or if it contains none.
    request: Option<&'a str>,
    /// The region where it would be published.
    from: &'a RegionId,
    /// The gateway that is assumed to take the message from the broker.
    entry: &'a GatewayId,
    /// True if that gateway answered itself. Otherwise the result comes from its adverts.
    first_hand: bool,
    /// The version of the routing table.
    table_version: u64,
    /// The assumptions (--what-if), as typed.
    supposed: &'a [String],
    /// True if at least one region gets the message, and all that should get it can be reached.
    deliverable: bool,
    /// The reason why no region gets it, as a label; null if one does or may.
    refused: Option<DropReason>,
    /// The result in one line, for people.
    verdict: String,
    /// The time that a message waits if there is no route.
    hold_ms: u64,
    /// The checks that apply to all regions, in order.
    checks: Vec<Check<'a>>,
    /// All regions, with the decision for each.
    candidates: Vec<Candidate<'a>>,
    /// The node's entry in the regions' node lists. Left out unless the argument is a node's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("$comment" = "since 0.11.0"))]
    node: Option<whereabouts::Entry<'a>>,
}

impl<'a> Document<'a> {
    /// Adds what the regions' lists know of the node.
    #[must_use]
    pub fn with_node(self, node: Option<&'a NodeVerdict>) -> Self {
        Self { node: node.map(whereabouts::entry), ..self }
    }
}

/// One check of the message.
#[derive(Debug, Serialize, JsonSchema)]
struct Check<'a> {
    /// The name: subject, federation, export, message, signature, region, service, halts, rate,
    /// rules or target.
    check: &'a str,
    /// The result. Unknown if it depends on data that was not given or is not known here.
    result: CheckResult,
    /// Details, for people.
    detail: &'a str,
}

/// The decision for one region.
#[derive(Debug, Serialize, JsonSchema)]
struct Candidate<'a> {
    /// The name.
    region: &'a RegionId,
    /// True if the region gets the message.
    asked: bool,
    /// The reason why it does not, as a label; null if it does.
    why: Option<&'a str>,
    /// The reason, for people.
    detail: Option<&'a str>,
    /// The region's hint about the one node that is asked; null for other messages.
    hint: Option<Hint>,
    /// The route to the region; null if it does not get the message.
    way: Option<Way<'a>>,
    /// The decision of the region's own rules, or the refusal by the transit rules of a region on the
    /// way; null if they were not asked.
    arrival: Option<&'a Arrival>,
}

/// A region's hint about one node.
#[derive(Debug, Serialize, JsonSchema)]
struct Hint {
    /// The answer: yes means that the node may be in the region.
    holding: Holding,
    /// The time since the region's brokers were read; null if they never were.
    age_ms: Option<u64>,
}

/// The route to a region.
#[derive(Debug, Serialize, JsonSchema)]
struct Way<'a> {
    /// The next step of the gateway that takes the message.
    next: Next,
    /// The next hop, if there is one.
    peer: Option<&'a GatewayId>,
    /// True if the next hop is the backup, because no other can be used.
    over_backup: bool,
    /// The reason why the message would be dropped, as a label; null if it would not.
    reason: Option<DropReason>,
    /// The route of the gateway that takes the message; null if it has none.
    route: Option<&'a Route>,
    /// The links that the message is expected to cross.
    path: &'a [Leg],
    /// The size of the messages that wait for the region at this gateway; null if it is not known.
    queued_bytes: Option<u64>,
}

/// The next step of a gateway with a message.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Next {
    Publish,
    Hop,
    Wait,
    Drop,
}

/// Returns the explanation for programs.
pub fn document<'a>(answer: &'a Answer<Explanation>, supposed: &'a [String]) -> Document<'a> {
    let explanation = &answer.content;
    let checks = explanation.checks.iter().map(|check| Check {
        check: &check.name,
        result: check.result,
        detail: &check.detail,
    });
    Document {
        header: answer.into(),
        subject: &explanation.subject,
        kind: explanation.kind,
        caller: explanation.caller.as_deref(),
        request: explanation.request.as_deref(),
        from: &explanation.from,
        entry: &explanation.entry,
        first_hand: explanation.first_hand,
        table_version: explanation.table_version,
        supposed,
        deliverable: explanation.is_deliverable(),
        refused: explanation.refused,
        verdict: verdict(explanation).text,
        hold_ms: millis(explanation.hold),
        checks: checks.collect(),
        candidates: explanation.candidates.iter().map(candidate).collect(),
        node: None,
    }
}

fn candidate(view: &CandidateView) -> Candidate<'_> {
    Candidate {
        region: &view.region,
        asked: view.rejection.is_none(),
        why: some(&view.why),
        detail: some(&view.detail),
        hint: view.hint.map(|hint| Hint { holding: hint.holding, age_ms: hint.age.map(millis) }),
        way: view.way.as_ref().map(way),
        arrival: view.arrival.as_ref(),
    }
}

fn way(way: &PathToRegion) -> Way<'_> {
    let (next, peer, over_backup, reason) = match &way.next {
        NextStep::Publish => (Next::Publish, None, false, None),
        NextStep::Hop { peer, backup } => (Next::Hop, Some(peer), *backup, None),
        NextStep::Wait => (Next::Wait, None, false, None),
        NextStep::Drop { reason } => (Next::Drop, None, false, Some(*reason)),
    };
    let route = way.route.as_ref();
    Way { next, peer, over_backup, reason, route, path: &way.path, queued_bytes: way.queued }
}
