//! Frames: received from a peer, routed and queued.

use std::time::Duration;

use crate::{
    Connection, DropReason, Epoch, Frame, Gateway, GatewayId, Incarnation, LinkId, Malformed,
    RegionId, Sequenced,
    delivery::{queued::Queued, session::IncomingFrameCheck},
    fabric::routes::{RoutingContext, RoutingStep, next_routing_step},
    gateway::{
        message::Traffic,
        parts::{broker::fair_queue::WaitingFrame, ledger::drops::Undelivered, view::FabricView},
        view,
    },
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
            IncomingFrameCheck::Accepted => {}
            IncomingFrameCheck::Stale => return,
            IncomingFrameCheck::Violation(breach) => return self.on_breach(link, gateway, breach),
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
        if self.view().is_origin_verified(&credit.peer, &queued.frame) {
            self.take_verified(queued, credit);
        } else {
            self.await_origin(queued, credit);
        }
    }

    /// Handles a frame whose origin is verified: checks transit rules and halts, then routes it.
    pub(crate) fn take_verified(&mut self, queued: Queued, credit: Credit) {
        let end = &queued.frame.end;
        let is_ours =
            end.to == self.me.region || self.view().is_created_here(&credit.peer, &queued.frame);
        let ruled = if is_ours {
            Ok(())
        } else if self.config.transit
            && !self.config.is_standby
            && !self.rules.carries_nothing(&self.config)
            && !self.config.spokes.separates(&end.creator.region, &end.to)
        {
            self.rules.check_transit(end, self.now)
        } else {
            Err(DropReason::TransitRefused)
        };
        // A frame that this gateway created has been here before, even if its hop header does not
        // list this gateway.
        let visited = end.creator.gateway == self.me.gateway
            || queued.frame.hop.visited.contains(&self.me.gateway);
        let step = if visited {
            RoutingStep::Drop(DropReason::Visited)
        } else {
            let ruled = ruled.and_then(|()| self.rules.check_halts_of_frame(end));
            ruled.map_or_else(RoutingStep::Drop, |()| self.next_step(&queued.frame))
        };
        self.take_step(step, queued, Some(credit));
    }

    /// Routes a frame that is new, or that has to be routed again.
    pub(crate) fn forward(&mut self, queued: Queued) {
        let halted = self.rules.check_halts_of_frame(&queued.frame.end);
        let allowed = halted.and_then(|()| self.siblings.check_new_join(&queued, self.view()));
        let mut step = allowed.map_or_else(RoutingStep::Drop, |()| self.next_step(&queued.frame));
        let end = &queued.frame.end;
        if step == RoutingStep::Wait
            && let Some(request) = self.traffic.discovery_for_away_site(end, self.view())
        {
            self.counting.on_dropped_for_away_site(request, &end.to);
            step = RoutingStep::Drop(DropReason::Away);
        }
        self.take_step(step, queued, None);
    }

    fn take_step(&mut self, step: RoutingStep, mut queued: Queued, credit: Option<Credit>) {
        // The hold begins when the route is lost, however long the frame has waited for its turn.
        let hold_from_now =
            || self.now.mono + self.traffic.hold_for(&queued.frame.end.to, self.view());
        queued.held_until =
            (step == RoutingStep::Wait).then(|| queued.held_until.unwrap_or_else(hold_from_now));
        let lane = match step {
            // Events hold no credit while they wait for our broker.
            RoutingStep::Publish if queued.frame.has_event() => Ok(Some(self.me.gateway.clone())),
            RoutingStep::Publish => {
                self.broker.queue_frame(WaitingFrame { queued, credit });
                return;
            }
            RoutingStep::Hop(peer) => Ok(Some(peer)),
            RoutingStep::Wait
                if credit.is_some() && !self.traffic.may_wait(&queued, self.view()) =>
            {
                Err(DropReason::NoRoute)
            }
            RoutingStep::Wait => Ok(None),
            RoutingStep::Drop(reason) => Err(reason),
        };
        if let Some(credit) = credit {
            self.peers.release(&credit, &self.config, self.now.mono);
        }
        match lane {
            Err(reason) => self.ledger.drop_queued(queued, reason, view!(self), &mut self.actions),
            Ok(lane) => {
                let discarded = self.traffic.queues.push(lane, queued, self.now.mono);
                self.ledger.drop_discarded(discarded, view!(self), &mut self.actions);
            }
        }
    }

    /// Returns where a frame goes next. All routing decisions of the gateway are made here.
    pub(crate) fn next_step(&mut self, frame: &Frame) -> RoutingStep {
        let (me, end) = (&self.me, &frame.end);
        if self.rules.start().is_waiting() && matches!(end.body, crate::Body::Request(_)) {
            return RoutingStep::Wait;
        }
        let other = |gateway: &&GatewayId| {
            **gateway != me.gateway && self.adverts.database().is_usable(gateway, end)
        };
        let prefer = end.prefer.as_ref().filter(other);
        let here = RoutingContext {
            publishes: end.to == me.region
                && self.broker.is_up()
                && !self.broker.is_bystander(self.view(), &self.rules),
            prefer,
            open: |peer: &GatewayId| self.peers.takes_frames(peer),
            table: self.fabric.routes.get_or_compute_table(&me.gateway, &end.creator.region),
        };
        match next_routing_step(frame, &here) {
            RoutingStep::Publish => self
                .rules
                .sibling_to_vouch(frame, self.view())
                .map_or(RoutingStep::Publish, RoutingStep::Hop),
            step @ (RoutingStep::Hop(_) | RoutingStep::Wait | RoutingStep::Drop(_)) => step,
        }
    }

    /// Drops frames that have waited too long for a peer or a route, and compresses backlogs.
    pub(crate) fn expire_queues(&mut self) {
        let discarded = self.traffic.queues.sweep(self.now.mono);
        self.ledger.drop_discarded(discarded, view!(self), &mut self.actions);
    }

    /// Routes all queued frames again, because the topology has changed.
    pub(crate) fn reroute(&mut self) {
        for queued in self.traffic.queues.take_all() {
            self.forward(queued);
        }
    }
}

impl Traffic {
    /// Returns true if a peer's frame may wait for a route. A gateway that has just started may not
    /// know the destination yet, so frames for unknown regions do wait, but share a quarter of a queue.
    fn may_wait(&self, queued: &Queued, view: FabricView<'_>) -> bool {
        let is_known =
            |region: &RegionId| region == view.region() || view.adverts.database().knows(region);
        let to = &queued.frame.end.to;
        if is_known(to) {
            return true;
        }
        let unknown = || self.queues.sizes().filter(|(_, region, _)| !is_known(region));
        let bytes: u64 = unknown().map(|(_, _, bytes)| bytes).sum();
        bytes + queued.weight <= view.config.limits.queue_bytes_max / 4
            && unknown().filter(|(_, region, _)| *region != to).count() < UNKNOWN_REGIONS_MAX
    }
}
