//! Sends queued frames, within the credit of each peer and the window of its link.

use std::sync::Arc;

use crate::{
    Action, Body, DropReason, EndToEnd, Epoch, Frame, Gateway, GatewayId, LinkId, LinkOrder,
    Priority,
    delivery::{queued::Queued, turns::Service},
    gateway::fabric::peer::Peer,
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

    /// Takes out the next frame that may be sent to a peer.
    fn next_to_send(&mut self, gateway: &GatewayId) -> Option<Queued> {
        let peer = self.peers.get(gateway)?;
        let retention = self.config.limits.retention_bytes_max;
        // Backlogs never stop entirely, because the gateway may stay behind for long.
        let holds_backlogs = self.traffic.queues.of(Priority::Message).prefers_storing()
            && !peer.window().is_nearly_empty();
        self.traffic.queues.pop(gateway, |weight, service| {
            (service == Service::Express || !holds_backlogs)
                && peer.window().admits(service, self.now.mono)
                && peer.outbox().has_room(weight, retention)
        })
    }

    fn send_queued_to(&mut self, gateway: &GatewayId, link: LinkId) {
        let now = self.now.mono;
        let trip =
            self.peers.get(gateway).map(|peer| peer.window().round_trip()).unwrap_or_default();
        while let Some(queued) = self.next_to_send(gateway) {
            // On an overloaded line, the next frame is always about to expire. Without a margin,
            // the line would carry only frames that the peer has to drop.
            let margin = trip.min(now.saturating_sub(queued.since));
            if queued.expires <= now + margin {
                self.drop_queued(queued, DropReason::Expired);
                continue;
            }
            let Some(queued) = self.expand(queued) else { continue };
            let weight = queued.weight;
            let frame = Arc::new(self.with_hop(queued, gateway));
            let Some(peer) = self.peers.get_mut(gateway) else { return };
            let sequenced = peer.send(frame, weight, now);
            self.actions.push(Action::Link(LinkOrder::Send { link, sequenced }));
            self.expect_answer_of(gateway);
        }
    }

    /// Returns the frame with the hop header for the next gateway.
    fn with_hop(&self, queued: Queued, to: &GatewayId) -> Frame {
        let mut frame = queued.frame;
        // This gateway also signs frames that it sends to a sibling through another region: it has
        // seen the proof of their origin, which the sibling cannot see.
        let ours = [&frame.end.creator.region, &frame.end.to].contains(&&self.me.region);
        if ours && frame.origin.is_none() && self.passes_on(to, &frame.end) {
            frame.origin = Some(self.config.origin_key);
        }
        frame.hop.age += self.now.mono.saturating_sub(queued.since);
        // Only a request does harm if it is late.
        if matches!(frame.end.body, Body::Request(_)) {
            frame.hop.sent = self.peers.get(to).and_then(|peer| peer.read_clock(self.now.mono));
        }
        frame.hop.leave(&self.me.gateway);
        frame
    }

    /// Returns true if a gateway of another region will send this frame to a further gateway, which
    /// then needs a signature.
    fn passes_on(&self, gateway: &GatewayId, end: &EndToEnd) -> bool {
        let peer = self.peers.get(gateway);
        if peer.is_none_or(|peer| *peer.region() == self.me.region) {
            return false;
        }
        let other = |prefer: &GatewayId| {
            prefer != gateway && self.adverts.database().is_usable(prefer, end)
        };
        !self.adverts.database().is_usable(gateway, end) || end.prefer.as_ref().is_some_and(other)
    }

    /// Notes that the peer has received the frames before number `next`. The caller then passes the
    /// acknowledgement to the session, which checks it.
    pub(crate) fn on_acknowledged(&mut self, link: LinkId, epoch: Epoch, next: u64) {
        let Some(peer) = self.peers.at_mut(link) else { return };
        if !peer.on_received(epoch, next, self.now.mono) {
            return;
        }
        let timeout =
            self.config.periods.receipt_timeout + peer.window().round_trip() * RECEIPT_TRIPS;
        for frame in
            peer.outbox().retained_before(next).filter(|frame| frame.end.creator == self.me)
        {
            self.traffic.account.await_receipt(frame.end.unit, self.now.mono + timeout);
        }
    }
}
