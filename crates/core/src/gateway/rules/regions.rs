//! The policy in force, applied to whole regions: those that are shut out, the rates of their answers
//! and events, and the nodes for which they may speak.

use std::time::Duration;

use antiphon_wire::{EventKind, Registration, Transport, lifecycle_identity};

use crate::{
    Body, Control, DropReason, EndToEnd, Gateway, NodeEvent, RegionId, Rejection, Target,
    gateway::{fabric::relay::Sender, message::decide::DecisionInput, rules::Rules},
    rules::rates::Buckets,
};

/// The size for which an answer or event counts once more towards the rate of its region, in bytes.
const COUNTED_BYTES: usize = 16 << 10;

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
}

impl Gateway {
    /// Returns true if a control message comes from a region that is shut out. A question is then
    /// refused, so that its operator does not wait for a timeout.
    pub(crate) fn turns_away(&mut self, message: &Control, sender: &Sender) -> bool {
        let is_shut_out = matches!(sender, Sender::Region(region) if self.rules.shuts_out(region));
        if is_shut_out && let Control::Question(question) = message {
            let why = format!("region {} has shut out the region that asks", self.region());
            self.refuse_question(question.asked.clone(), &why);
        }
        is_shut_out
    }

    /// Takes the links with some regions out of use, or into use again, and routes all frames again.
    pub(crate) fn review_avoided_links(&mut self) {
        for peer in self.peers.values_mut() {
            peer.set_disabled(self.rules.avoids_links_with(peer.region()));
        }
        self.fabric.stale.ours = true;
        self.reroute();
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
