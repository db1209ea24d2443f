//! Frames: received from a peer, routed, queued, and sent on within the next peer's credit.

use std::sync::Arc;

use crate::{
    Action, Connection, DropReason, EndToEnd, Epoch, Frame, Gateway, GatewayId, Incarnation,
    LinkId, LinkOrder, Malformed, Priority, Sequenced,
    delivery::{
        queue::Queued,
        session::{Arrival, Breach},
    },
    fabric::{
        database::Database,
        routes::{Here, Step, next_step},
    },
    gateway::{
        fabric::{peer::Peer, peers::Peers},
        message::drops::Undelivered,
        region::fair_queue::WaitingFrame,
    },
};

/// The credit that a frame takes from its sender until it has been queued, published or dropped.
#[derive(Clone, Debug)]
pub(crate) struct Credit {
    pub(crate) peer: GatewayId,
    pub(crate) incarnation: Incarnation,
    pub(crate) epoch: Epoch,
    pub(crate) weight: u64,
}

impl Gateway {
    /// Handles a frame from a peer, after checking its number and the peer's credit.
    pub(crate) fn on_frame(
        &mut self,
        link: LinkId,
        arrived: Sequenced<Result<Box<Frame>, Malformed>>,
    ) {
        let Sequenced { epoch, number, weight, frame } = arrived;
        self.on_heard(link, Connection::Data);
        let due = self.now.mono + self.config.periods.ack_delay;
        let Some((gateway, peer)) = self.peers.of(link) else { return };
        let half_trip = peer.line.rtt().unwrap_or_default() / 2;
        let size = frame.as_ref().map_or(0, |frame| frame.end.body.payload().len() as u64);
        if weight < size.max(frame.as_ref().map_or(0, |frame| frame.weight())) {
            let breach = Breach("sent a frame that is larger than its declared weight");
            return self.on_breach(link, gateway, breach);
        }
        let Some(inbox) = &mut peer.inbox else { return };
        match inbox.on_frame(epoch, number, weight, due) {
            Arrival::Accepted => {}
            Arrival::Stale => return,
            Arrival::Breach(breach) => return self.on_breach(link, gateway, breach),
        }
        peer.frames_in += 1;
        let incarnation = peer.hello.incarnation;
        self.peers.arm_ack(&gateway, self.now.mono);
        let credit = Credit { peer: gateway, incarnation, epoch, weight };
        match frame {
            Ok(mut frame) => {
                frame.hop.age += half_trip;
                self.take_frame(*frame, credit);
            }
            Err(malformed) => {
                self.release(&credit);
                let (subject, request) = (malformed.reason.as_str(), None);
                let message = Undelivered::Message { subject, request, size: weight };
                self.drop_message(message, DropReason::Malformed);
            }
        }
    }

    fn take_frame(&mut self, frame: Frame, credit: Credit) {
        let lifetime = frame.end.lifetime.min(self.config.periods.lifetime_max);
        let expires = self.now.mono + lifetime.saturating_sub(frame.hop.age);
        let queued = Queued { weight: frame.weight(), frame, since: self.now.mono, expires };
        if self.is_origin_verified(&credit.peer, &queued.frame) {
            self.take_verified(queued, credit);
        } else {
            self.await_origin(queued, credit);
        }
    }

    /// Handles a frame whose origin is verified: checks transit rules and halts, then routes it.
    pub(crate) fn take_verified(&mut self, queued: Queued, credit: Credit) {
        let end = &queued.frame.end;
        let is_ours = end.to == self.me.region || self.is_created_here(&credit.peer, &queued.frame);
        let ruled = if is_ours {
            Ok(())
        } else if self.config.transit && !self.carries_nothing() {
            self.check_transit(end)
        } else {
            Err(DropReason::TransitRefused)
        };
        // A frame that this gateway created has been here before, even if its hop header does not
        // list this gateway.
        let visited = end.creator.gateway == self.me.gateway
            || queued.frame.hop.visited.contains(&self.me.gateway);
        let step = if visited {
            Step::Drop(DropReason::Visited)
        } else {
            let ruled = ruled.and_then(|()| self.check_halts_of_frame(end));
            ruled.map_or_else(Step::Drop, |()| self.next_step(&queued.frame))
        };
        self.take_step(step, queued, Some(credit));
    }

    /// Routes a frame that is new, or that has to be routed again.
    pub(crate) fn forward(&mut self, queued: Queued) {
        let halted = self.check_halts_of_frame(&queued.frame.end);
        let step = halted.map_or_else(Step::Drop, |()| self.next_step(&queued.frame));
        self.take_step(step, queued, None);
    }

    fn take_step(&mut self, step: Step, queued: Queued, credit: Option<Credit>) {
        let lane = match step {
            // Events hold no credit while they wait for our broker.
            Step::Publish if queued.frame.has_event() => Ok(Some(self.me.gateway.clone())),
            Step::Publish => {
                self.local.broker.waiting.push(WaitingFrame { queued, credit });
                return;
            }
            Step::Hop(peer) => Ok(Some(peer)),
            Step::Wait => Ok(None),
            Step::Drop(reason) => Err(reason),
        };
        if let Some(credit) = credit {
            self.release(&credit);
        }
        match lane {
            Err(reason) => self.drop_message(Undelivered::Frame(&queued.frame), reason),
            Ok(lane) => {
                let mut expired = Vec::new();
                let queues = &mut self.traffic.queues;
                let pushed = queues.push(lane, queued, self.now.mono, &mut expired);
                self.drop_expired(expired);
                if let Err(queued) = pushed {
                    self.drop_message(Undelivered::Frame(&queued.frame), DropReason::QueueFull);
                }
            }
        }
    }

    /// Returns where a frame goes next. All routing decisions of the gateway are made here.
    pub(crate) fn next_step(&mut self, frame: &Frame) -> Step {
        let (me, end) = (&self.me, &frame.end);
        let other = |gateway: &&GatewayId| **gateway != me.gateway && self.is_usable(gateway, end);
        let prefer = end.prefer.as_ref().filter(other);
        let (peers, database) = (&self.peers, &self.fabric.database);
        let here = Here {
            publishes: end.to == me.region && self.local.broker.is_up() && !self.is_bystander(),
            prefer,
            open: |peer: &GatewayId| takes(peers, database, peer, frame),
            table: self.fabric.routes.table(&me.gateway, &end.creator.region),
        };
        next_step(frame, &here)
    }

    /// Returns true if a preferred gateway is in the destination region and can publish there.
    pub(crate) fn is_usable(&self, gateway: &GatewayId, end: &EndToEnd) -> bool {
        self.fabric.database.topology(gateway).is_some_and(|(region, topology)| {
            *region == end.to && topology.broker && topology.state.takes_frames()
        })
    }

    /// Returns the credit for a frame to the peer that sent it.
    pub(crate) fn release(&mut self, credit: &Credit) {
        let due = self.now.mono + self.config.periods.ack_delay;
        let peer = self.peers.get_mut(&credit.peer);
        let peer = peer.filter(|peer| peer.hello.incarnation == credit.incarnation);
        let inbox = peer.and_then(|peer| peer.inbox.as_mut());
        if let Some(inbox) = inbox.filter(|inbox| inbox.epoch() == credit.epoch) {
            inbox.release(credit.weight, due);
            self.peers.arm_ack(&credit.peer, self.now.mono);
        }
    }

    /// Sends queued frames to every peer, as far as its credit allows.
    pub(crate) fn send_queued(&mut self) {
        if self.traffic.queues.is_empty() {
            return;
        }
        let mut last = None;
        while let Some(gateway) = self.traffic.queues.next_hop_after(last.as_ref()) {
            let peer = self.peers.get(&gateway).filter(|peer| !peer.draining);
            if let Some(link) = peer.and_then(Peer::open_link) {
                self.send_queued_to(&gateway, link);
            }
            last = Some(gateway);
        }
    }

    /// Takes out the next frame that may be sent to a peer.
    fn next_to_send(&mut self, gateway: &GatewayId) -> Option<Queued> {
        let Peer { outbox, event_window, .. } = self.peers.get(gateway)?;
        let retention = self.config.limits.retention_bytes_max;
        self.traffic.queues.pop(gateway, |priority, weight| {
            let bytes_max = match priority {
                Priority::Message => retention,
                Priority::Event | Priority::Registration => event_window.bytes_max().min(retention),
            };
            outbox.has_room(weight, bytes_max)
        })
    }

    fn send_queued_to(&mut self, gateway: &GatewayId, link: LinkId) {
        while let Some(queued) = self.next_to_send(gateway) {
            if queued.expires <= self.now.mono {
                self.drop_message(Undelivered::Frame(&queued.frame), DropReason::Expired);
                continue;
            }
            if queued.frame.has_event() && queued.frame.end.creator == self.me {
                let deadline = self.now.mono + self.config.periods.receipt_timeout;
                self.traffic.account.await_receipt(queued.frame.end.unit, deadline);
            }
            let weight = queued.weight;
            let frame = Arc::new(self.with_hop(queued, gateway));
            let Some(peer) = self.peers.get_mut(gateway) else { return };
            let sequenced = peer.send(frame, weight, self.now.mono);
            self.actions.push(Action::Link(LinkOrder::Send { link, sequenced }));
        }
    }

    /// Returns the frame with the hop header for the next gateway.
    fn with_hop(&self, queued: Queued, to: &GatewayId) -> Frame {
        let mut frame = queued.frame;
        // This gateway also signs frames that it sends to a sibling through another region: it has
        // seen the proof of their origin, which the sibling cannot see.
        let ours = [&frame.end.creator.region, &frame.end.to].contains(&&self.me.region);
        if ours && frame.origin.is_none() && self.passes_on(to, &frame.end) {
            frame.origin = self.config.origin_key;
        }
        frame.hop.age += self.now.mono.saturating_sub(queued.since);
        frame.hop.leave(&self.me.gateway);
        frame
    }

    /// Returns true if a gateway of another region will send this frame to a further gateway, which
    /// then needs a signature.
    fn passes_on(&self, gateway: &GatewayId, end: &EndToEnd) -> bool {
        let peer = self.peers.get(gateway);
        if peer.is_none_or(|peer| peer.hello.region == self.me.region) {
            return false;
        }
        let other = |prefer: &GatewayId| prefer != gateway && self.is_usable(prefer, end);
        !self.is_usable(gateway, end) || end.prefer.as_ref().is_some_and(other)
    }

    /// Drops frames that have waited too long.
    fn drop_expired(&mut self, expired: Vec<(Queued, DropReason)>) {
        for (queued, reason) in expired {
            let is_local = queued.frame.end.to == self.me.region;
            let away = reason == DropReason::NoRoute && is_local;
            let reason = if away { DropReason::BrokerAway } else { reason };
            self.drop_message(Undelivered::Frame(&queued.frame), reason);
        }
    }

    /// Drops frames that have waited too long for a peer or a route.
    pub(crate) fn expire_queues(&mut self) {
        let mut expired = Vec::new();
        self.traffic.queues.sweep(self.now.mono, &mut expired);
        self.drop_expired(expired);
    }

    /// Counts units without a receipt as in doubt, and forgets units that have been in doubt for
    /// long.
    pub(crate) fn expire_account(&mut self) {
        self.traffic.account.expire(self.now.mono);
    }

    /// Routes all queued frames again, because the topology has changed.
    pub(crate) fn reroute(&mut self) {
        for queued in self.traffic.queues.take_all() {
            self.forward(queued);
        }
    }
}

/// Returns true if a peer takes a frame now, and its release can read it.
pub(crate) fn takes(
    peers: &Peers,
    database: &Database,
    gateway: &GatewayId,
    frame: &Frame,
) -> bool {
    peers.get(gateway).is_some_and(|peer| peer.takes_frames() && peer.reads(frame))
        && (!frame.has_event() || database.reads_events(gateway))
}
