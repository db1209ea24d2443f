//! The policy in force, applied to whole regions: those that are shut out, the rates of their answers
//! and events, and the nodes for which they may speak.

use std::time::Duration;

use antiphon_wire::{Collective, EventKind, Registration, Transport, lifecycle_identity};

use super::Rules;
use crate::{
    Body, DropReason, EndToEnd, GatewayId, NodeEvent, NodeQuery, QueriedNode, RegionId, Rejection,
    Target,
    gateway::{
        fabric::relay::Sender, message::decide::DecisionInput, operator::questions::answers,
        parts::view::FabricView,
    },
    rules::rates::Buckets,
};

/// The size for which an answer or event counts once more towards the rate of its region, in bytes.
const COUNTED_BYTES: usize = 16 << 10;
/// The topic of questions for the list of nodes.
const NODES_TOPIC: &str = "nodes";

/// The use of the rates for answers and events, by region of origin.
#[derive(Debug, Default)]
pub(crate) struct Inflow {
    answers: Buckets,
    events: Buckets,
}

impl Rules {
    /// Checks that neither end of a message is shut out.
    pub(crate) fn check_shut_out(&self, from: &RegionId, to: &RegionId) -> Result<(), DropReason> {
        if self.shuts_out(from) || self.shuts_out(to) { Err(DropReason::ShutOut) } else { Ok(()) }
    }

    /// Charges the answers or the event in a frame to the rate of their region.
    pub(crate) fn charge_inflow(
        &mut self,
        end: &EndToEnd,
        now: Duration,
    ) -> Result<(), DropReason> {
        let (limits, inflow) = (&self.policing.policy().limits, &mut self.inflow);
        let (rate, buckets) = match &end.body {
            Body::Request(_) => return Ok(()),
            Body::Reply(_) => (limits.answers, &mut inflow.answers),
            Body::NodeEvent(_) | Body::Bucket(_) => (limits.events, &mut inflow.events),
        };
        let from = &end.creator.region;
        let Some(rate) = rate.filter(|_| *from != self.ours) else { return Ok(()) };
        if !buckets.has(from.as_str(), rate, now) {
            return Err(DropReason::RateLimited);
        }
        let counted = |payload: &bytes::Bytes| 1 + (payload.len() / COUNTED_BYTES) as u64;
        let count = match &end.body {
            Body::Reply(reply) => reply.payloads().map(counted).sum(),
            Body::Request(_) | Body::NodeEvent(_) | Body::Bucket(_) => counted(end.body.payload()),
        };
        buckets.spend(from.as_str(), rate, count, now);
        Ok(())
    }

    /// Checks that a region may answer for the node that a reply names.
    pub(crate) fn check_reply_node(
        &self,
        from: &RegionId,
        reply: &Transport,
    ) -> Result<(), DropReason> {
        // Clients read the name inside the reply, not the header.
        self.check_node(from, || Some(reply.reply().ok()?.sender))
    }

    /// Checks that a region may send events of the node that an event names.
    pub(crate) fn check_event_node(
        &self,
        from: &RegionId,
        event: &NodeEvent,
    ) -> Result<(), DropReason> {
        self.check_node(from, || match event.subject.kind() {
            EventKind::Registration => Registration::node(&event.payload),
            EventKind::Lifecycle | EventKind::Machine => {
                lifecycle_identity(&event.payload).map(|node| node.to_string())
            }
        })
    }

    /// Checks the node that `read` returns, if there are patterns. A message without a readable
    /// name fails, because its receiver might read one.
    fn check_node(
        &self,
        from: &RegionId,
        read: impl FnOnce() -> Option<String>,
    ) -> Result<(), DropReason> {
        let names = &self.policing.policy().nodes;
        let is_allowed = names.is_empty()
            || *from == self.ours
            || read().is_some_and(|node| names.allows(from, &node));
        if is_allowed { Ok(()) } else { Err(DropReason::ForeignNode) }
    }

    /// Returns a query or an answer about nodes, without the names that its recipient may not learn.
    pub(crate) fn node_query(
        &self,
        to: &GatewayId,
        collective: &Collective,
        mut nodes: Vec<QueriedNode>,
        view: FabricView<'_>,
    ) -> NodeQuery {
        // A filter that matches everything would otherwise get the names of our nodes. A region that
        // really has a node knows its name.
        if !self.shows_nodes_to(to, view) {
            nodes.iter_mut().for_each(|node| node.name.clear());
        }
        NodeQuery {
            from: view.me.gateway.clone(),
            to: to.clone(),
            limit: view.config.limits.hops,
            collective: collective.clone(),
            nodes,
        }
    }

    /// Returns true if the region of a gateway may learn the names of our nodes.
    fn shows_nodes_to(&self, gateway: &GatewayId, view: FabricView<'_>) -> bool {
        let region = view.region_of(gateway).filter(|region| !self.shuts_out(region));
        region.is_some_and(|region| {
            answers(view.config, NODES_TOPIC, &Sender::Region(region.clone()))
        })
    }
}

/// Checks that a region is not shut out, and may have the node that a request is for.
pub(crate) fn check_region(asked: &DecisionInput<'_>, region: &RegionId) -> Result<(), Rejection> {
    let policy = asked.intent.policy;
    if let Target::Directed { identities } = asked.target
        && !identities.iter().all(|node| policy.nodes.allows(region, node))
    {
        return Err(Rejection::ForeignNode);
    }
    if policy.shut_out.contains(region) { Err(Rejection::ShutOut) } else { Ok(()) }
}
