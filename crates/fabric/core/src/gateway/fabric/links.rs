//! Links to peers, and the sessions over them.

use std::time::Duration;

use crate::{
    Accept, Action, Alarm, Connection, Control, DialFailure, DialTarget, Gateway, GatewayId, Hello,
    LinkFact, LinkId, LinkOrder, Outcome,
    delivery::session::ProtocolViolation,
    gateway::{
        fabric::{
            line::Segments,
            names::{NAME_TAKEN, NameUse},
            peer::{Link, Peer, health::request_pace},
            spokes::BOTH_SPOKES,
        },
        view,
    },
};

impl Gateway {
    /// Handles an event from an established link.
    pub(crate) fn on_link(&mut self, fact: LinkFact) {
        match fact {
            LinkFact::Heard { link, connection } => self.on_heard(link, connection),
            LinkFact::Ping { link, connection, nonce } => self.on_ping(link, connection, nonce),
            LinkFact::Pong { link, connection, nonce } => self.on_pong(link, connection, nonce),
            LinkFact::Segments { link, sent, repeated } => {
                self.peers.on_segments(link, Segments { sent, repeated }, self.now.mono);
            }
            LinkFact::FromPeer { link, message } => self.on_control(link, message),
            LinkFact::Frame { link, arrived } => self.on_frame(link, arrived),
            LinkFact::Compressed { link, frames } => self.peers.on_compressed(link, frames),
        }
    }

    /// Handles a new link: keeps it or the current one, and opens the session over it.
    pub(crate) fn on_link_up(&mut self, link: LinkId, hello: Hello, dialed: Option<DialTarget>) {
        self.members.wake_dialing();
        self.fabric.role.task.wake();
        if let Some(rejection) = self.check_link(&hello, dialed.as_ref()) {
            self.on_rejected(&hello, dialed.as_ref(), rejection);
            return self.actions.push(close(link, rejection));
        }
        self.assign_name(&hello.gateway, &hello.region);
        if let Some(target) = &dialed {
            self.members.on_dial_succeeded(target, &hello.gateway);
        }
        if let Some(DialTarget::Seed { endpoint }) = &dialed {
            self.fabric.role.seeds.on_answered(endpoint, &hello.region, &self.config);
        }
        if !self.peers.prefers(&self.me.gateway, &hello, dialed.is_some()) {
            let peer = self.peers.get_mut(&hello.gateway);
            if peer.is_some_and(|peer| peer.note_rival(hello.incarnation, self.now.mono)) {
                let alarm = Alarm::duplicate_gateway(hello.gateway, None);
                self.actions.extend(self.alarms.raise_transient(alarm, self.now.mono));
            }
            return self.actions.push(close(link, "another link to this gateway is kept"));
        }
        if self.is_suspect(&hello.gateway) {
            self.members.abandon_dials(&hello.gateway, &mut self.actions);
        }
        self.open_session(link, hello, dialed);
    }

    /// Reports that a link with this gateway is rejected.
    fn on_rejected(&mut self, hello: &Hello, dialed: Option<&DialTarget>, rejection: &str) {
        self.on_region_refused(&hello.region);
        if let Some(target) = dialed {
            // The next attempt would fail in the same way.
            let failure = DialFailure::Refused { reason: rejection.to_owned() };
            self.members.on_dial_failed(target, &failure, self.now.mono, &mut self.rng);
        }
    }

    /// Opens the session with a peer over its new link.
    fn open_session(&mut self, link: LinkId, hello: Hello, dialed: Option<DialTarget>) {
        let now = self.now.mono;
        let gateway = hello.gateway.clone();
        let known = self.peers.get(&gateway);
        let has_restarted = known.is_some_and(|peer| peer.hello().incarnation != hello.incarnation);
        if has_restarted {
            // The peer did not stop in order, because it would have been forgotten at its goodbye.
            self.peers.on_session_broken(&gateway, &self.config, now);
        }
        let peer = self.peers.enter(&gateway, |epoch| Peer::new(hello.clone(), epoch, now));
        if peer.is_adjacent() && has_restarted {
            self.fabric.damping.on_flap(&gateway, now);
        }
        peer.set_disabled(self.rules.avoids_links_with(&hello.region));
        let old = peer.link_id();
        let new = Link::new(link, dialed, now);
        self.actions.extend(peer.on_link_up(new, hello, &self.config.periods));
        if let Some(old) = old {
            self.peers.unlink(old);
        }
        self.adverts.on_link_up(gateway.clone(), link, now);
        self.fabric.clocks.on_link_up(&gateway);
        self.peers.arm(&gateway, now);
        self.members.on_session_opened(&gateway);
        self.peers.link(link, gateway);
        self.fabric.stale.ours = true;
        self.actions.extend(request_pace(link, &self.config.periods));
        self.send_spoke_notice(link);
        self.send_digest(link);
        if self.peers.is_from_sibling(link, &self.me.region) {
            self.actions.push(self.traffic.replays.begin_reports(link, self.now));
        }
        self.rules.compare_lists(link, view!(self), &mut self.actions);
        self.send_expected(link);
    }

    /// Returns the reason if a link with this peer has to be rejected. A taken name also raises an alarm.
    fn check_link(&mut self, hello: &Hello, dialed: Option<&DialTarget>) -> Option<&'static str> {
        let known = self.peers.contains(&hello.gateway);
        let is_seed = matches!(dialed, Some(DialTarget::Seed { .. }));
        if hello.gateway == self.me.gateway {
            Some("the peer has the same name as this gateway")
        } else if self.view().name_conflict(&hello.gateway, &hello.region, NameUse::Link).is_some()
        {
            self.raise_name_alarm(&hello.gateway, &hello.region);
            Some(NAME_TAKEN)
        } else if self.is_apart(&hello.region) && !is_seed {
            Some(BOTH_SPOKES)
        } else if !known && self.peers.len() >= self.config.limits.gateways_max {
            Some("too many peers")
        } else {
            self.rules.list_rejection(hello, self.view())
        }
    }

    pub(crate) fn on_link_down(&mut self, link: LinkId, reason: String) {
        let Some(gateway) = self.peers.unlink(link) else { return };
        self.adverts.on_link_down(&gateway);
        self.members.on_link_lost(&gateway, view!(self), &self.rules);
        self.fabric.role.task.wake();
        self.fabric.stale.ours = true;
        if let Some(peer) = self.peers.get_mut(&gateway) {
            if peer.is_adjacent() {
                self.fabric.damping.on_flap(&gateway, self.now.mono);
            }
            self.actions.extend(peer.on_link_down(reason, self.now.mono));
            self.peers.arm(&gateway, self.now.mono + self.config.periods.resume);
        }
    }

    pub(crate) fn on_control(&mut self, link: LinkId, message: Control) {
        self.on_heard(link, Connection::Control);
        match message {
            Control::Open(open) => {
                let Some(peer) = self.peers.at_mut(link) else { return };
                let accept = peer.on_open(open, self.config.limits.window());
                self.actions.push(send(link, Control::Accept(accept)));
            }
            Control::Accept(accept) => self.on_accept(link, accept),
            Control::Ack(ack) => {
                self.on_acknowledged(link, ack.epoch, ack.next);
                let Some((gateway, peer)) = self.peers.of(link) else { return };
                if let Err(breach) = peer.on_ack(ack) {
                    self.on_breach(link, gateway, breach);
                }
            }
            Control::Digest(digest) => {
                self.on_spokes_complete(link);
                self.rules.compare_orders(link, view!(self), &mut self.actions);
                self.on_digest(link, &digest);
            }
            Control::Spokes(notice) => self.on_spoke_notice(link, notice),
            Control::Unheard(unheard) => self.on_unheard(link, unheard),
            Control::Expected(regions) => self.on_expected(link, regions),
            Control::Adverts { adverts, answered } => {
                self.on_adverts(link, adverts, answered);
            }
            Control::Checksum(checksum) => self.on_checksum(link, checksum),
            Control::Renew(keys) => self.on_renew(link, keys),
            Control::Pace(pace) => self.peers.on_pace(link, pace),
            Control::Probe(probe) => self.on_probe(*probe),
            Control::DrainRequest => self.on_drain_request(link),
            Control::LastFrame { epoch, next } => {
                if let Some((drain, peer)) = self.drain.as_mut().zip(self.peers.at(link)) {
                    drain.on_last_frame(&peer.hello().gateway, epoch, next);
                }
            }
            Control::Undrain => {
                self.fabric.stale.ours |= self.peers.at_mut(link).is_some_and(Peer::on_undrain);
            }
            Control::Goodbye => self.on_goodbye(link),
            Control::Registered(received) => {
                self.traffic.on_registered(link, received, view!(self))
            }
            Control::Arrived(requests) => {
                self.traffic.on_arrived(link, &requests, view!(self), &mut self.actions)
            }
            Control::ArrivedAck => self.traffic.replays.on_confirmed(link),
            Control::List(message) => self.on_list_message(link, message),
            Control::Orders(message) => {
                self.rules.on_orders_message(link, message, view!(self), &mut self.actions)
            }
            Control::Relayed(relayed) => self.on_relayed(relayed),
            message @ (Control::Receipts(_)
            | Control::Question(_)
            | Control::Answer(_)
            | Control::Count(_)
            | Control::NodeQuery(_)
            | Control::NodeQueryAnswer(_)) => self.on_plain(link, message),
        }
    }

    fn on_accept(&mut self, link: LinkId, accept: Accept) {
        if let Some(next) = accept.next {
            self.on_acknowledged(link, accept.epoch, next);
        }
        let Some((gateway, peer)) = self.peers.of(link) else { return };
        match peer.on_accept(accept, &self.config, self.now.mono) {
            Ok(Some(actions)) => self.actions.extend(actions),
            Ok(None) => {
                self.end_epoch(&gateway);
                let Some((_, peer)) = self.peers.of(link) else { return };
                let open = peer.outbox().open_message();
                return self.actions.push(send(link, Control::Open(open)));
            }
            Err(breach) => return self.on_breach(link, gateway, breach),
        }
        self.fabric.stale.ours = true;
        self.ledger.repeat_receipts(Duration::ZERO, |creator| *creator == gateway, view!(self));
        self.report_drain(link);
    }

    /// Gives up the sending direction of a session. Frames that were not acknowledged are in doubt.
    fn end_epoch(&mut self, gateway: &GatewayId) {
        let epoch = self.peers.new_epoch();
        let Some(peer) = self.peers.get_mut(gateway) else { return };
        for frame in peer.abandon(epoch) {
            self.ledger.report_outcome(
                &frame.end.creator,
                frame.end.receipt(Outcome::InDoubt),
                view!(self),
            );
        }
    }

    /// Ends the session with a gateway for good, and reserves the gateway's name.
    pub(crate) fn forget_peer(&mut self, gateway: &GatewayId) {
        self.end_epoch(gateway);
        let Some(peer) = self.peers.get(gateway) else { return };
        self.fabric.reserved_names.on_ended(peer, self.config.limits.gateways_max, self.now.mono);
        self.traffic.former_trips.remember(peer, self.adverts.database());
        self.peers.forget(gateway);
    }

    pub(crate) fn on_goodbye(&mut self, link: LinkId) {
        let Some((gateway, _)) = self.peers.of(link) else { return };
        self.end_session(&gateway, "the peer has left the fabric");
        self.members.on_goodbye(&gateway);
        self.siblings.on_goodbye(&gateway, self.now.mono);
        self.broker.wake_joining();
    }

    /// Sends pings and acknowledgements, watches silent links, and gives up sessions that were not
    /// resumed.
    pub(crate) fn update_links(&mut self) {
        if self.peers.next_deadline().is_none_or(|due| due > self.now.mono) {
            return;
        }
        for gateway in self.peers.due(self.now.mono) {
            self.update_link(&gateway);
        }
        self.fabric.stale.ours |= self.peers.review_costs(&self.config, self.now.mono);
    }

    /// Updates routes and adverts at once if links have changed our topology.
    pub(crate) fn follow_links(&mut self) {
        if self.fabric.stale.ours {
            self.update_routes();
            self.advertise();
            self.send_queued();
        }
    }

    fn update_link(&mut self, gateway: &GatewayId) {
        self.peers.disarm(gateway);
        let Some(peer) = self.peers.get_mut(gateway) else { return };
        if let Some(down) = peer.given_up(&self.config.periods, self.now.mono) {
            self.members.on_session_given_up(gateway, down);
            self.peers.on_session_broken(gateway, &self.config, self.now.mono);
            return self.forget_peer(gateway);
        }
        self.update_health(gateway);
        let Some(peer) = self.peers.get_mut(gateway) else { return };
        self.actions.extend(self.adverts.send_due_checksum_and_end_answer(peer, self.now.mono));
        self.actions.extend(peer.end_handover(self.now.mono));
        self.actions.extend(peer.take_ack(self.now.mono));
        let answer = self.adverts.digest_answer_deadline(gateway);
        if let Some(due) = peer.next_deadline(&self.config.periods).into_iter().chain(answer).min()
        {
            self.peers.arm(gateway, due);
        }
    }

    /// Closes the link of a peer that has broken the protocol, and raises an alarm.
    pub(crate) fn on_breach(
        &mut self,
        link: LinkId,
        gateway: GatewayId,
        breach: ProtocolViolation,
    ) {
        if let Some(peer) = self.peers.get_mut(&gateway) {
            peer.on_breach();
        }
        self.actions.push(close(link, breach.0));
        let alarm = Alarm::PeerMisbehaves { gateway: gateway.clone(), what: breach.0.to_owned() };
        // Only the latest alarm for each peer is kept.
        let is_its = |known: &Alarm| matches!(known, Alarm::PeerMisbehaves { gateway: its, .. } if *its == gateway);
        self.actions.extend(self.alarms.clear_if(|known| *known != alarm && is_its(known)));
        self.actions.extend(self.alarms.raise_transient(alarm, self.now.mono));
    }

    /// Closes the link with a peer, if it has one, and ends the session for good.
    pub(crate) fn end_session(&mut self, gateway: &GatewayId, reason: &str) {
        if let Some(link) = self.peers.get(gateway).and_then(Peer::link_id) {
            self.actions.push(close(link, reason));
            self.on_link_down(link, reason.to_owned());
        }
        self.forget_peer(gateway);
    }
}

/// Returns the action that sends a message over a link.
pub(crate) fn send(link: LinkId, message: Control) -> Action {
    Action::Link(LinkOrder::Control { link, message })
}

/// Returns the action that closes a link.
pub(crate) fn close(link: LinkId, reason: &str) -> Action {
    Action::Link(LinkOrder::CloseLink { link, reason: reason.to_owned() })
}
