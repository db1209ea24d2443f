//! Frames: received from a peer, routed and queued.

use std::time::Duration;

use crate::{
    Connection, DropReason, Epoch, Frame, Gateway, GatewayId, Incarnation, LinkId, Malformed,
    RegionId, Sequenced,
    delivery::{queue::Discarded, queued::Queued, session::Arrival},
    fabric::routes::{Here, Step, next_step},
    gateway::{message::drops::Undelivered, region::fair_queue::WaitingFrame},
};

/// Limit on the unknown regions for which frames of peers wait. A peer can invent any number of them.
const UNKNOWN_REGIONS_MAX: usize = 16;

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
        self.on_heard(link, Connection::Data);
        let due = self.now.mono + self.config.periods.ack_delay;
        let Some((gateway, peer)) = self.peers.of(link) else { return };
        let half_trip = peer.line().rtt().unwrap_or_default() / 2;
        match peer.on_frame(&arrived, due) {
            Arrival::Accepted => {}
            Arrival::Stale => return,
            Arrival::Breach(breach) => return self.on_breach(link, gateway, breach),
        }
        let Sequenced { epoch, weight, frame, .. } = arrived;
        let incarnation = peer.hello().incarnation;
        self.peers.arm_ack(&gateway, self.now.mono);
        let credit = Credit { peer: gateway, incarnation, epoch, weight };
        match frame {
            Ok(mut frame) => {
                // A request states when it was sent, because it may have sat in a socket for long.
                let on_link = |sent: Duration| self.now.mono.saturating_sub(sent);
                frame.hop.age += frame.hop.sent.take().map_or(half_trip, on_link);
                self.take_frame(*frame, credit);
            }
            Err(malformed) => {
                self.peers.release(&credit, &self.config, self.now.mono);
                let (subject, request) = (malformed.reason.as_str(), None);
                let message = Undelivered::Message { subject, request, size: weight };
                self.drop_message(message, DropReason::Malformed);
            }
        }
    }

    fn take_frame(&mut self, frame: Frame, credit: Credit) {
        let lifetime = frame.end.lifetime.min(self.config.periods.lifetime_max);
        let expires = self.now.mono + lifetime.saturating_sub(frame.hop.age);
        let queued = Queued::new(frame, self.now.mono, expires);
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
        } else if self.config.transit
            && !self.carries_nothing()
            && !self.config.spokes.separates(&end.creator.region, &end.to)
        {
            self.rules.policing.check_transit(end, self.now)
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
            let ruled = ruled.and_then(|()| self.rules.check_halts_of_frame(end));
            ruled.map_or_else(Step::Drop, |()| self.next_step(&queued.frame))
        };
        self.take_step(step, queued, Some(credit));
    }

    /// Routes a frame that is new, or that has to be routed again.
    pub(crate) fn forward(&mut self, queued: Queued) {
        let halted = self.rules.check_halts_of_frame(&queued.frame.end);
        let allowed = halted.and_then(|()| self.check_new_join(&queued));
        let step = allowed.map_or_else(Step::Drop, |()| self.next_step(&queued.frame));
        self.take_step(step, queued, None);
    }

    fn take_step(&mut self, step: Step, mut queued: Queued, credit: Option<Credit>) {
        // The hold begins when the route is lost, however long the frame has waited for its turn.
        let hold_from_now = || self.now.mono + self.hold_for(&queued.frame.end.to);
        queued.held_until =
            (step == Step::Wait).then(|| queued.held_until.unwrap_or_else(hold_from_now));
        let lane = match step {
            // Events hold no credit while they wait for our broker.
            Step::Publish if queued.frame.has_event() => Ok(Some(self.me.gateway.clone())),
            Step::Publish => {
                self.local.broker.waiting.push(WaitingFrame { queued, credit });
                return;
            }
            Step::Hop(peer) => Ok(Some(peer)),
            Step::Wait if credit.is_some() && !self.may_wait(&queued) => Err(DropReason::NoRoute),
            Step::Wait => Ok(None),
            Step::Drop(reason) => Err(reason),
        };
        if let Some(credit) = credit {
            self.peers.release(&credit, &self.config, self.now.mono);
        }
        match lane {
            Err(reason) => self.drop_queued(queued, reason),
            Ok(lane) => {
                let discarded = self.traffic.queues.push(lane, queued, self.now.mono);
                self.drop_discarded(discarded);
            }
        }
    }

    /// Returns true if a peer's frame may wait for a route. A gateway that has just started may not
    /// know the destination yet, so frames for unknown regions do wait, but share a quarter of a queue.
    fn may_wait(&self, queued: &Queued) -> bool {
        let is_known =
            |region: &RegionId| region == self.region() || self.adverts.database().knows(region);
        let to = &queued.frame.end.to;
        if is_known(to) {
            return true;
        }
        let unknown = || self.traffic.queues.sizes().filter(|(_, region, _)| !is_known(region));
        let bytes: u64 = unknown().map(|(_, _, bytes)| bytes).sum();
        bytes + queued.weight <= self.config.limits.queue_bytes_max / 4
            && unknown().filter(|(_, region, _)| *region != to).count() < UNKNOWN_REGIONS_MAX
    }

    /// Returns where a frame goes next. All routing decisions of the gateway are made here.
    pub(crate) fn next_step(&mut self, frame: &Frame) -> Step {
        let (me, end) = (&self.me, &frame.end);
        if self.fabric.start.is_waiting() && matches!(end.body, crate::Body::Request(_)) {
            return Step::Wait;
        }
        let other = |gateway: &&GatewayId| {
            **gateway != me.gateway && self.adverts.database().is_usable(gateway, end)
        };
        let prefer = end.prefer.as_ref().filter(other);
        let here = Here {
            publishes: end.to == me.region && self.local.broker.is_up() && !self.is_bystander(),
            prefer,
            open: |peer: &GatewayId| self.peers.takes_frames(peer),
            table: self.fabric.routes.table(&me.gateway, &end.creator.region),
        };
        match next_step(frame, &here) {
            Step::Publish => self.sibling_to_vouch(frame).map_or(Step::Publish, Step::Hop),
            step @ (Step::Hop(_) | Step::Wait | Step::Drop(_)) => step,
        }
    }

    /// Returns a frame with its payloads, which a queue may have compressed. Drops the frame if they
    /// cannot be restored.
    pub(crate) fn expand(&mut self, mut queued: Queued) -> Option<Queued> {
        if queued.expand() {
            return Some(queued);
        }
        self.drop_message(Undelivered::Frame(&queued.frame), DropReason::Internal);
        None
    }

    /// Drops a frame that may be compressed. Its record and its example need the payload.
    pub(crate) fn drop_queued(&mut self, queued: Queued, reason: DropReason) {
        if let Some(queued) = self.expand(queued) {
            self.drop_message(Undelivered::Frame(&queued.frame), reason);
        }
    }

    fn drop_discarded(&mut self, discarded: Discarded) {
        for (queued, reason) in discarded {
            let to = &queued.frame.end.to;
            let reason = if reason == DropReason::NoRoute && *to == self.me.region {
                DropReason::BrokerAway
            } else if self.is_away(to) {
                DropReason::Away
            } else {
                reason
            };
            self.drop_queued(queued, reason);
        }
    }

    /// Drops frames that have waited too long for a peer or a route, and compresses backlogs.
    pub(crate) fn expire_queues(&mut self) {
        let discarded = self.traffic.queues.sweep(self.now.mono);
        self.drop_discarded(discarded);
    }

    /// Routes all queued frames again, because the topology has changed.
    pub(crate) fn reroute(&mut self) {
        for queued in self.traffic.queues.take_all() {
            self.forward(queued);
        }
    }
}
