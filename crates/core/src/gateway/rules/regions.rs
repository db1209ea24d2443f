//! The policy in force, applied to whole regions: those that are shut out, the rates of their answers
//! and events, and the nodes for which they may speak.

use antiphon_wire::{EventKind, Registration, Transport, lifecycle_identity};

use crate::{
    Body, Control, DropReason, EndToEnd, Gateway, NodeEvent, RegionId, Rejection, Target,
    gateway::{fabric::relay::Sender, message::decide::DecisionInput},
    model::policy::Carriers,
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

impl Gateway {
    /// Returns true if our policy or the list of regions shuts this region out.
    pub(crate) fn shuts_out(&self, region: &RegionId) -> bool {
        self.rules.shuts_out(region, self.region())
    }

    /// Checks that neither end of a message is shut out.
    pub(crate) fn check_shut_out(&self, from: &RegionId, to: &RegionId) -> Result<(), DropReason> {
        if self.shuts_out(from) || self.shuts_out(to) { Err(DropReason::ShutOut) } else { Ok(()) }
    }

    /// Returns true if a control message comes from a region that is shut out. A question is then
    /// refused, so that its operator does not wait for a timeout.
    pub(crate) fn turns_away(&mut self, message: &Control, sender: &Sender) -> bool {
        let is_shut_out = matches!(sender, Sender::Region(region) if self.shuts_out(region));
        if is_shut_out && let Control::Question(question) = message {
            let why = format!("region {} has shut out the region that asks", self.region());
            self.refuse_question(question.asked.clone(), &why);
        }
        is_shut_out
    }

    /// Takes the links with some regions out of use, or into use again, and routes all frames again.
    pub(crate) fn review_avoided_links(&mut self) {
        for peer in self.peers.values_mut() {
            peer.disabled = self.rules.avoids_links_with(&peer.hello.region, &self.me.region);
        }
        self.fabric.stale.ours = true;
        self.reroute();
    }

    /// Returns the regions that may carry messages from and to ours.
    pub(crate) fn carriers(&self) -> Carriers {
        Carriers::of(self.policy())
    }

    /// Charges the answers or the event in a frame to the rate of their region.
    pub(crate) fn charge_inflow(&mut self, end: &EndToEnd) -> Result<(), DropReason> {
        let (limits, inflow) = (&self.rules.policing.policy().limits, &mut self.rules.inflow);
        let (rate, buckets) = match &end.body {
            Body::Request(_) => return Ok(()),
            Body::Reply(_) => (limits.answers, &mut inflow.answers),
            Body::NodeEvent(_) | Body::Bucket(_) => (limits.events, &mut inflow.events),
        };
        let from = &end.creator.region;
        let Some(rate) = rate.filter(|_| *from != self.me.region) else { return Ok(()) };
        if !buckets.has(from.as_str(), rate, self.now.mono) {
            return Err(DropReason::RateLimited);
        }
        let counted = |payload: &bytes::Bytes| 1 + (payload.len() / COUNTED_BYTES) as u64;
        let count = match &end.body {
            Body::Reply(reply) => reply.payloads().map(counted).sum(),
            Body::Request(_) | Body::NodeEvent(_) | Body::Bucket(_) => counted(end.body.payload()),
        };
        buckets.spend(from.as_str(), rate, count, self.now.mono);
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
        let names = &self.policy().nodes;
        let is_allowed = names.is_empty()
            || from == self.region()
            || read().is_some_and(|node| names.allows(from, &node));
        if is_allowed { Ok(()) } else { Err(DropReason::ForeignNode) }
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
