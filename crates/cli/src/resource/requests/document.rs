//! Requests for programs.

use std::collections::BTreeMap;

use antiphon_admin::Answer;
use antiphon_core::{
    AuditedTarget, DropReason, ObservedRequest, RegionId, RegionUnits, RejectedMessages,
    RejectedRegion, RequestContent, RequestView, RequestedNodes, RequestsView, ReturnedView,
    VouchedView,
};
use schemars::JsonSchema;
use serde::Serialize;

use crate::resource::{
    document::{Header, Timestamp, Units},
    millis,
};

/// The latest requests that one gateway remembers, the newest first.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.requests.v1")]
pub struct Document<'a> {
    #[serde(flatten)]
    header: Header<'a>,
    /// The requests.
    requests: Vec<Request<'a>>,
    /// A number that grows with each change of any record.
    version: u64,
    /// The number of requests that are remembered.
    kept: u64,
    /// The longest time for which a request is remembered.
    memory_ms: u64,
}

/// One request.
#[derive(Debug, Serialize, JsonSchema)]
struct Request<'a> {
    /// The id.
    request: &'a str,
    /// The time when the first message of the request passed this gateway.
    first: Timestamp,
    /// The time when the last message of it, or the last answer, passed this gateway.
    last: Timestamp,
    /// What the request asks for, as its client states it; not verified, and without values of
    /// inputs. Null if only its answers passed this gateway, or if the gateway is of an earlier
    /// release.
    content: Option<Content<'a>>,
    /// Data from the first message, not verified; null if the request did not enter the fabric
    /// here.
    asked: Option<Asked<'a>>,
    /// The number of messages that entered here. A request for nodes by name is one message for
    /// each node.
    messages: u64,
    /// Messages that were refused before routing.
    refused: &'a [RejectedMessages],
    /// Messages that no other region needs. Nothing is lost.
    local: &'a [RejectedMessages],
    /// Regions that have the collective, but did not get the message.
    kept_from: &'a [RejectedRegion],
    /// The regions in `kept_from` that were lost or away at the time.
    #[schemars(extend("$comment" = "since 0.11.0"))]
    unreachable: Vec<&'a RegionId>,
    /// Messages that were sent to other regions.
    sent: Vec<Sent<'a>>,
    /// Answers that came back for the client.
    returned: &'a [ReturnedView],
    /// Requests of other gateways that were published here or dropped.
    published: Vec<Published<'a>>,
    /// Answers of nodes here that were sent to other regions.
    answered: Vec<Sent<'a>>,
    /// Regions whose answers may be missing, because the broker connection of a gateway broke.
    #[schemars(extend("$comment" = "since 0.4.0"))]
    answers_in_doubt: Vec<&'a RegionId>,
    /// What would have happened, if the gateway only observed the request; else null.
    observed: Option<&'a ObservedRequest>,
    /// The caller's names in regions whose gateways vouch for the caller.
    vouched: &'a [VouchedView],
}

/// The content of a request, as its client states it.
#[derive(Debug, Serialize, JsonSchema)]
struct Content<'a> {
    /// The region of the client.
    from: &'a RegionId,
    /// True if the client speaks to Choria's Federation Broker.
    federated: bool,
    /// The caller.
    caller: &'a str,
    /// The collective.
    collective: &'a str,
    /// The agent.
    agent: &'a str,
    /// The action; null for agents without actions.
    action: Option<&'a str>,
    /// The name of the Puppet task that it runs, if any.
    task: Option<&'a str>,
    /// The nodes: all that satisfy the conditions, nodes by name, or one that runs the service.
    nodes: AuditedTarget,
    /// The name of the first node, if nodes are named.
    first_node: Option<&'a str>,
    /// The number of named nodes. Null if each gets a message of its own: then it is the number of
    /// messages.
    node_count: Option<u64>,
    /// The conditions that the nodes must satisfy, for people, such as `country=uk`.
    conditions: &'a [String],
}

/// Data from the first message of a request.
#[derive(Debug, Serialize, JsonSchema)]
struct Asked<'a> {
    /// The caller.
    caller: &'a str,
    /// The collective.
    collective: &'a str,
    /// The agent.
    agent: &'a str,
    /// The subject of the first message.
    subject: &'a str,
    /// Its time to live.
    ttl_ms: u64,
    /// The time when the client made it, by the client's clock.
    made: Timestamp,
}

/// The messages for one region.
#[derive(Debug, Serialize, JsonSchema)]
struct Sent<'a> {
    /// The destination region.
    region: &'a RegionId,
    #[serde(flatten)]
    units: Units<'a>,
}

/// The requests from one region.
#[derive(Debug, Serialize, JsonSchema)]
struct Published<'a> {
    /// The region that they come from.
    region: &'a RegionId,
    /// The number of published requests.
    count: u64,
    /// Dropped messages, by reason.
    dropped: &'a BTreeMap<DropReason, u64>,
}

/// Returns the requests that one gateway remembers, for programs.
pub fn document(answer: &Answer<RequestsView>) -> Document<'_> {
    let view = &answer.content;
    Document {
        header: answer.into(),
        requests: view.requests.iter().map(request).collect(),
        version: view.version,
        kept: view.kept,
        memory_ms: millis(view.memory),
    }
}

fn request(view: &RequestView) -> Request<'_> {
    let asked = view.asked.as_ref().map(|asked| Asked {
        caller: &asked.caller,
        collective: &asked.collective,
        agent: &asked.agent,
        subject: &asked.target,
        ttl_ms: millis(asked.ttl),
        made: asked.made.into(),
    });
    let published = view.published.iter().map(|from| Published {
        region: &from.region,
        count: from.count,
        dropped: &from.dropped,
    });
    Request {
        request: &view.request,
        first: view.first.into(),
        last: view.last.into(),
        content: view.content.as_ref().map(content),
        asked,
        messages: view.messages,
        refused: &view.refused,
        local: &view.local,
        kept_from: &view.kept_from,
        unreachable: view.unreachable.keys().collect(),
        sent: view.sent.iter().map(sent).collect(),
        returned: &view.returned,
        published: published.collect(),
        answered: view.answered.iter().map(sent).collect(),
        answers_in_doubt: view.answers_in_doubt.iter().collect(),
        observed: view.observed.as_ref(),
        vouched: &view.vouched,
    }
}

fn content(content: &RequestContent) -> Content<'_> {
    let (nodes, first_node, node_count) = match &content.nodes {
        RequestedNodes::All => (AuditedTarget::All, None, None),
        RequestedNodes::Named { first, count } => (AuditedTarget::Named, Some(&**first), *count),
        RequestedNodes::Service => (AuditedTarget::Service, None, None),
    };
    Content {
        from: &content.from,
        federated: content.is_federated,
        caller: &content.caller,
        collective: &content.collective,
        agent: &content.agent,
        action: content.action.as_deref(),
        task: content.task.as_deref(),
        nodes,
        first_node,
        node_count,
        conditions: &content.conditions,
    }
}

fn sent(to: &RegionUnits) -> Sent<'_> {
    Sent { region: &to.region, units: Units::new(&to.tally, to.pending) }
}
