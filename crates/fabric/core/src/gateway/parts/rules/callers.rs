//! The proof of callers: requests that wait for it, and the vouching for callers of other regions.

use std::time::Duration;

use super::{
    Rules,
    verification::{FlowKey, HeldMessage, VerifiedCaller, WaitingFlow},
};
use crate::{
    Action, Body, Frame, GatewayId, TicketId,
    gateway::{
        message::{create::flow_of, read::SignedRequest},
        parts::view::FabricView,
    },
    model::policy::CallerProof,
};

impl Rules {
    /// Holds a message until its signature is verified. Returns the action that verifies it, if one is
    /// needed, or the message in `Err` if there is no room.
    pub(crate) fn await_proof(
        &mut self,
        flow: FlowKey,
        held: HeldMessage,
        view: FabricView<'_>,
    ) -> Result<Option<Action>, HeldMessage> {
        let vouch_for = match &held {
            HeldMessage::Leaving(queued) => Some(&queued.frame.end.creator.region)
                .filter(|region| self.membership.vouches_for(region, view.config)),
            HeldMessage::Entering(..) => None,
        };
        let vouch_for = vouch_for.cloned();
        self.verification.hold(flow, held, vouch_for, view.now.mono)
    }

    /// Takes the result of a verification. Returns the flow that has waited, for [`Self::next_verified`].
    pub(crate) fn on_verified(
        &mut self,
        ticket: TicketId,
        result: VerifiedCaller,
        view: FabricView<'_>,
    ) -> Option<(FlowKey, WaitingFlow)> {
        let region = self.verification.region_of(ticket).cloned();
        if let Some(region) = region.filter(|_| result.signed.is_some()) {
            self.policing.charge_signature(&region, view.config.vouch_rate, view.now.mono);
        }
        self.verification.take(ticket, result, view.now.mono)
    }

    /// Returns the result of a recent verification of this client's request.
    pub(crate) fn recall_proof(
        &self,
        request: SignedRequest<'_>,
        view: FabricView<'_>,
    ) -> CallerProof {
        let flow = FlowKey { creator: None, flow: flow_of(&view.me.gateway, request.reply_to) };
        self.verification.recall(&flow, request.payload, view.now.mono)
    }

    /// Returns a sibling that should publish a request, because our certificate to vouch with has
    /// expired. If the sibling's has too, it does the same, and the last one refuses the request.
    pub(crate) fn sibling_to_vouch(
        &self,
        frame: &Frame,
        view: FabricView<'_>,
    ) -> Option<GatewayId> {
        let Frame { end, hop, .. } = frame;
        let needs_sibling = self.verification.vouches_until? <= view.now.unix
            && matches!(end.body, Body::Request(_))
            && self.membership.vouches_for(&end.creator.region, view.config);
        if !needs_sibling || hop.limit == 0 {
            return None;
        }
        let siblings = view.peers.iter().filter(|(gateway, peer)| {
            peer.takes_frames()
                && !hop.visited.contains(gateway)
                && view.adverts.database().is_usable(gateway, end)
        });
        siblings.min_by_key(|(_, peer)| peer.is_suspect()).map(|(gateway, _)| gateway.clone())
    }

    /// Returns the next message of a flow that was taken. If the one before it waits again, for its
    /// own signature, puts all remaining ones behind it instead. Parsing them after each
    /// verification would take quadratic time.
    pub(crate) fn next_verified(
        &mut self,
        flow: &FlowKey,
        taken: &mut WaitingFlow,
    ) -> Option<HeldMessage> {
        self.verification.next_of(flow, taken)
    }

    /// Removes and returns the messages that have waited too long.
    pub(crate) fn expire_unverified(&mut self, now: Duration) -> Vec<HeldMessage> {
        self.verification.expire(now)
    }

    pub(crate) fn set_vouches_until(&mut self, until: Option<Duration>) {
        self.verification.set_vouches_until(until);
    }
}
