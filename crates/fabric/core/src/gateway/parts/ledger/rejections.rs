//! Messages that are rejected before they become units.

use bytes::Bytes;

use super::{
    Ledger,
    drops::{LocalRequest, Undelivered},
};
use crate::{
    Action, Control, DropReason, FromBroker, GatewayId,
    delivery::{observations::Observed, records::MessageOutcome},
    gateway::{
        message::{
            ingress::{Arrived, Purpose},
            read::{IncomingFederated, MessageRejection, read_head, read_transport},
        },
        parts::{rules::verification::HeldMessage, view::FabricView},
    },
};

/// Limit on the rejected targets of a request that are reported one by one. The others are only
/// counted, because a target may take as little as three bytes of the message.
const REPORTED_TARGETS_MAX: usize = 16;

impl Ledger {
    /// Records and counts a message on a request subject that goes to no other region.
    pub(crate) fn reject_request(
        &mut self,
        Arrived { subject, purpose, .. }: Arrived<'_>,
        payload: &Bytes,
        MessageRejection { reason, request, is_recorded }: MessageRejection,
        view: FabricView<'_>,
        actions: &mut Vec<Action>,
    ) {
        let request = request.as_deref();
        let is_local = match purpose {
            // The message was never to be forwarded, so counting a drop would raise false alerts.
            Purpose::Observe => {
                return self.record_observed(subject, request, Observed::Rejected(reason), view);
            }
            // Our nodes got the request from the broker. If no others need it, nothing is lost.
            Purpose::Forward => reason.is_local(),
            // Our nodes did not get it, so it is lost whatever the reason.
            Purpose::Federate => false,
        };
        if let Some(request) = request {
            // Without its content, the record would show a reason but no caller or agent.
            if !is_recorded {
                self.record_undecided(subject, request, payload, view.now);
            }
            let outcome =
                if is_local { MessageOutcome::StaysLocal } else { MessageOutcome::Rejected };
            self.record(request, outcome(reason), view.now);
        } else if !is_local {
            // Registration data has no request id either, but does not belong in the audit log.
            self.record_unreadable(subject, reason, view.now);
        }
        let size = payload.len() as u64;
        if is_local {
            actions.push(self.keep_local(
                LocalRequest { subject, request, size },
                reason,
                view.now,
            ));
        } else {
            self.drop_message(
                Undelivered::Message { subject, request, size },
                reason,
                view,
                actions,
            );
        }
    }

    pub(crate) fn drop_targets(
        &mut self,
        federated: &IncomingFederated,
        rejected: &[(&str, DropReason)],
        view: FabricView<'_>,
        actions: &mut Vec<Action>,
    ) {
        let (request, size) = (federated.head.id.as_str(), federated.payload.len() as u64);
        let mut groups: Vec<(&str, DropReason, u64)> = Vec::new();
        for (target, reason) in rejected {
            match groups.iter_mut().skip(REPORTED_TARGETS_MAX).find(|group| group.1 == *reason) {
                Some((_, _, count)) => *count += 1,
                None => groups.push((target, *reason, 1)),
            }
        }
        for (subject, reason, count) in groups {
            self.record(request, MessageOutcome::Rejected(reason), view.now);
            self.drop_message(
                Undelivered::Targets { subject, request, size, count },
                reason,
                view,
                actions,
            );
        }
    }

    pub(crate) fn drop_unverified(
        &mut self,
        held: HeldMessage,
        view: FabricView<'_>,
        actions: &mut Vec<Action>,
    ) {
        let reason = DropReason::VerifierBusy;
        match held {
            HeldMessage::Leaving(queued) => {
                self.drop_message(Undelivered::Frame(&queued.frame), reason, view, actions);
            }
            HeldMessage::Entering(message, purpose, service) => {
                let FromBroker { subject, payload, .. } = &message;
                let transport = read_transport(payload.clone());
                let head = transport.and_then(|transport| read_head(&transport));
                let rejection =
                    head.map_or(reason.into(), |head| MessageRejection::of(&head, reason));
                self.reject_request(
                    Arrived { subject, purpose, service },
                    payload,
                    rejection,
                    view,
                    actions,
                );
            }
        }
    }

    /// Counts a message as dropped because its sender is not verified.
    pub(crate) fn drop_control(
        &mut self,
        message: &Control,
        view: FabricView<'_>,
        actions: &mut Vec<Action>,
    ) {
        let maker = message.addressing().and_then(|addressing| addressing.maker);
        let subject = maker.map(GatewayId::as_str).unwrap_or_default();
        let reason = DropReason::OriginUnproved;
        self.drop_message(
            Undelivered::Message { subject, request: None, size: 0 },
            reason,
            view,
            actions,
        );
    }
}
