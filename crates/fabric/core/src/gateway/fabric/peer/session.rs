//! The session with a peer: how it opens, and the frames and acknowledgements in both directions.

use std::{sync::Arc, time::Duration};

use super::{Peer, Phase, SendWindow, SessionReceiver, SessionSender};
use crate::{
    Accept, Ack, Action, Compressed, Config, Control, Epoch, Frame, LinkId, LinkOrder, Malformed,
    Open, Sequenced,
    delivery::session::{IncomingFrameCheck, ProtocolViolation},
    gateway::{
        fabric::{links::send, peers::Peers},
        message::frames::Credit,
    },
};

impl Peer {
    pub(crate) fn inbox(&self) -> Option<&SessionReceiver> {
        self.inbox.as_ref()
    }

    pub(crate) fn outbox(&self) -> &SessionSender {
        &self.outbox
    }

    pub(crate) fn window(&self) -> &SendWindow {
        &self.window
    }

    /// Returns the time on the peer's clock, if a ping on the current link has shown it.
    pub(crate) fn read_clock(&self, now: Duration) -> Option<Duration> {
        self.clock.read(now)
    }

    /// Answers a peer that opens or resumes its sending direction.
    pub(crate) fn on_open(&mut self, open: Open, window: u64) -> Accept {
        if open.fresh && self.inbox().is_none_or(|inbox| inbox.epoch() != open.epoch) {
            self.inbox = Some(SessionReceiver::new(open.epoch, window));
        }
        match &mut self.inbox {
            Some(inbox)
                if inbox.epoch() == open.epoch && open.base <= inbox.next_expected_number() =>
            {
                inbox.accept_message()
            }
            Some(_) | None => Accept { epoch: open.epoch, next: None, granted: 0 },
        }
    }

    /// Opens the link for frames, and repeats those that the peer lacks. Returns `None` if the peer
    /// cannot resume our epoch.
    pub(crate) fn on_accept(
        &mut self,
        accept: Accept,
        config: &Config,
        now: Duration,
    ) -> Result<Option<Vec<Action>>, ProtocolViolation> {
        let again = self.outbox.on_session_accepted(accept)?;
        let Some((again, link)) = again.zip(self.link.as_mut()) else { return Ok(None) };
        link.phase = Phase::Open;
        let link = link.id;
        // The first cost is known before routes use the link.
        if self.line.rtt().is_none() {
            self.line.round_trip.on_handshake(self.link_age(now));
            self.review_cost(&config.costs, now);
        }
        let again = again.into_iter().map(|sequenced| LinkOrder::Send { link, sequenced });
        Ok(Some(self.end_handover(now).into_iter().chain(again.map(Action::Link)).collect()))
    }

    /// Numbers a frame that is sent now, and retains it until the peer acknowledges it.
    pub(crate) fn send(
        &mut self,
        frame: Arc<Frame>,
        weight: u64,
        now: Duration,
    ) -> Sequenced<Arc<Frame>> {
        self.window.on_sent(self.outbox.next_frame_number(), weight, now);
        self.frames_out += 1;
        self.outbox.number_and_retain(frame, weight)
    }

    /// Ends the sending epoch, and returns the frames that were not acknowledged.
    pub(crate) fn abandon(&mut self, epoch: Epoch) -> Vec<Arc<Frame>> {
        self.window.forget_frames_in_flight();
        self.outbox.abandon_epoch(epoch)
    }

    /// Frees the window of the frames before number `next`. Returns false if they were never sent.
    pub(crate) fn on_received(&mut self, epoch: Epoch, next: u64, now: Duration) -> bool {
        let was_sent = epoch == self.outbox.epoch() && next <= self.outbox.next_frame_number();
        if was_sent {
            self.window.on_acknowledged(next, now);
        }
        was_sent
    }

    pub(crate) fn on_ack(&mut self, ack: Ack) -> Result<(), ProtocolViolation> {
        self.outbox.on_ack(ack)
    }

    /// Checks the number and the weight of a frame. Its acknowledgement has to leave by `due`.
    pub(crate) fn on_frame(
        &mut self,
        arrived: &Sequenced<Result<Box<Frame>, Malformed>>,
        due: Duration,
    ) -> IncomingFrameCheck {
        let size = |frame: &Frame| frame.weight().max(frame.end.body.payload().len() as u64);
        if arrived.weight < arrived.frame.as_deref().map_or(0, size) {
            return IncomingFrameCheck::Violation(ProtocolViolation(
                "sent a frame that is larger than its declared weight",
            ));
        }
        let Some(inbox) = &mut self.inbox else { return IncomingFrameCheck::Stale };
        let arrival =
            inbox.check_incoming_frame(arrived.epoch, arrived.number, arrived.weight, due);
        self.frames_in += u64::from(matches!(arrival, IncomingFrameCheck::Accepted));
        arrival
    }

    /// Sends the acknowledgement that is due.
    pub(crate) fn take_ack(&mut self, now: Duration) -> Option<Action> {
        let (link, inbox) = self.link_id().zip(self.inbox.as_mut())?;
        (inbox.next_ack_at(now)? <= now).then(|| send(link, Control::Ack(inbox.take_ack())))
    }

    /// Forgets the peer's frame numbers, which cannot be trusted. It then has to begin a new epoch.
    pub(crate) fn on_breach(&mut self) {
        self.inbox = None;
    }

    /// Stops sending frames to the peer. Returns the message that names the last one.
    pub(crate) fn on_drain(&mut self) -> Control {
        self.draining = true;
        Control::LastFrame { epoch: self.outbox.epoch(), next: self.outbox.next_frame_number() }
    }

    /// Lets frames go to the peer again. Returns true if it was draining.
    pub(crate) fn on_undrain(&mut self) -> bool {
        std::mem::take(&mut self.draining)
    }
}

impl Peers {
    /// Returns the credit for a frame to the peer that sent it.
    pub(crate) fn release(&mut self, credit: &Credit, config: &Config, now: Duration) {
        let spare = config.limits.window_spare_bytes / self.len().max(1) as u64;
        let peer = self.get_mut(&credit.peer);
        let peer = peer.filter(|peer| peer.hello.incarnation == credit.incarnation);
        let inbox = peer.and_then(|peer| peer.inbox.as_mut());
        if let Some(inbox) = inbox.filter(|inbox| inbox.epoch() == credit.epoch) {
            inbox.set_window(config.limits.window().saturating_add(spare));
            inbox.release_credit(credit.weight, now + config.periods.ack_delay);
            self.arm_ack(&credit.peer, now);
        }
    }

    pub(crate) fn on_compressed(&mut self, link: LinkId, frames: Compressed) {
        let peer = self.at_mut(link).filter(|peer| peer.outbox.epoch() == frames.epoch);
        if let Some(peer) = peer {
            peer.window.on_frames_compressed(frames.next, frames.plain_bytes, frames.wire_bytes);
        }
    }
}
