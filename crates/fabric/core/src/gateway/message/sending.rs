//! Sends queued frames, within the credit of each peer and the window of its link.

use std::sync::Arc;

use crate::{
    Action, DropReason, Epoch, Gateway, GatewayId, LinkId, LinkOrder, Priority,
    delivery::{queued::Queued, turns::Service},
    gateway::{fabric::peer::Peer, message::Traffic, parts::view::FabricView, view},
};

/// Round trips of a link that a unit waits for its receipt, in addition to the configured time.
const RECEIPT_TRIPS: u32 = 4;

impl Gateway {
    /// Sends queued frames to every peer, as far as its credit and its window allow.
    pub(crate) fn send_queued(&mut self) {
        if self.traffic.queues.is_empty() {
            return;
        }
        let mut last = None;
        while let Some(gateway) = self.traffic.queues.next_hop_after(last.as_ref()) {
            let peer = self.peers.get(&gateway).filter(|peer| !peer.is_draining());
            if let Some(link) = peer.and_then(Peer::open_link) {
                self.send_queued_to(&gateway, link);
            }
            last = Some(gateway);
        }
    }

    fn send_queued_to(&mut self, gateway: &GatewayId, link: LinkId) {
        let now = self.now.mono;
        let trip = self
            .peers
            .get(gateway)
            .map(|peer| peer.window().unloaded_round_trip())
            .unwrap_or_default();
        while let Some(queued) = self.traffic.next_to_send(gateway, view!(self)) {
            // On an overloaded line, the next frame is always about to expire. Without a margin,
            // the line would carry only frames that the peer has to drop.
            let margin = trip.min(now.saturating_sub(queued.since));
            if queued.expires <= now + margin {
                self.ledger.drop_queued(
                    queued,
                    DropReason::Expired,
                    view!(self),
                    &mut self.actions,
                );
                continue;
            }
            let Some(queued) = self.ledger.expand(queued, view!(self), &mut self.actions) else {
                continue;
            };
            let weight = queued.weight;
            let frame = Arc::new(self.view().with_hop(queued, gateway));
            let Some(peer) = self.peers.get_mut(gateway) else { return };
            let sequenced = peer.send(frame, weight, now);
            self.actions.push(Action::Link(LinkOrder::Send { link, sequenced }));
            self.expect_answer_of(gateway);
        }
    }

    /// Notes that the peer has received the frames before number `next`. The caller then passes the
    /// acknowledgement to the session, which checks it.
    pub(crate) fn on_acknowledged(&mut self, link: LinkId, epoch: Epoch, next: u64) {
        let Some(peer) = self.peers.at_mut(link) else { return };
        if !peer.on_received(epoch, next, self.now.mono) {
            return;
        }
        let timeout = self.config.periods.receipt_timeout
            + peer.window().unloaded_round_trip() * RECEIPT_TRIPS;
        for frame in peer
            .outbox()
            .unacknowledged_frames_before(next)
            .filter(|frame| frame.end.creator == self.me)
        {
            self.ledger.await_receipt(frame.end.unit, self.now.mono + timeout);
        }
    }
}

impl Traffic {
    /// Takes out the next frame that may be sent to a peer.
    fn next_to_send(&mut self, gateway: &GatewayId, view: FabricView<'_>) -> Option<Queued> {
        let peer = view.peers.get(gateway)?;
        let retention = view.config.limits.retention_bytes_max;
        // Backlogs never stop entirely, because the gateway may stay behind for long.
        let holds_backlogs = self.queues.of(Priority::Message).prefers_storing()
            && !peer.window().is_below_smallest_window();
        self.queues.pop(gateway, |weight, service| {
            (service == Service::Express || !holds_backlogs)
                && peer.window().may_send(service, view.now.mono)
                && peer.outbox().has_credit_and_room_for(weight, retention)
        })
    }
}
