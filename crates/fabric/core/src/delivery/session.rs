//! Sessions, which let a link reconnect without losing or repeating frames.
//!
//! When a connection breaks, the sender does not know which of its last frames have arrived.
//! Sending them all again could run a request twice, and sending none would lose messages at every
//! interruption. So the frames of each direction are numbered, and the sender retains each one
//! until it is acknowledged.
//!
//! For example, `eu-1` has sent frames 0 to 9, and has acknowledgements up to 5, when the link to
//! `us-1` breaks. On the new link, it offers its *epoch*, the id of this run of numbers. `us-1`
//! answers that it expects frame 8, so `eu-1` repeats 8 and 9.
//!
//! If `us-1` has restarted or has forgotten the session, it does not know the epoch. Nothing then
//! shows whether it has published frames 6 to 9. They are counted as in doubt and never sent again,
//! and a new epoch begins.
//!
//! The invariant is that, within an epoch, the receiver accepts only the next number. So it handles
//! each frame at most once. The cost is one round trip before a new link can carry frames.
//!
//! A session also protects the receiver's memory. Each frame has a *weight*, which is roughly its
//! size in bytes. The receiver grants *credit* for a total weight, and grants more as it passes
//! frames on. This is separate from [`super::send_window`], which limits what is in the network.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use crate::model::{
    control::{Accept, Ack, Open},
    frame::Frame,
    id::Epoch,
    link::Sequenced,
};

/// The sending direction of a session.
///
/// Limits: the retained frames never exceed the retention limit by more than one frame, nor the
/// credit that the receiver granted.
#[derive(Debug)]
pub(crate) struct SessionSender {
    epoch: Epoch,
    /// The number of the next new frame.
    next: u64,
    /// The number of the first retained frame. All smaller numbers are acknowledged.
    base: u64,
    retained: VecDeque<Sequenced<Arc<Frame>>>,
    retained_weight: u64,
    /// The total weight sent in this epoch. It never exceeds `granted`, the total that the receiver
    /// has allowed.
    sent: u64,
    granted: u64,
    /// The number of frames sent again, in all epochs.
    retransmissions: u64,
}

/// A violation of the protocol by the peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProtocolViolation(pub(crate) &'static str);

impl SessionSender {
    pub(crate) fn new(epoch: Epoch) -> Self {
        Self {
            epoch,
            next: 0,
            base: 0,
            retained: VecDeque::new(),
            retained_weight: 0,
            sent: 0,
            granted: 0,
            retransmissions: 0,
        }
    }

    pub(crate) fn epoch(&self) -> Epoch {
        self.epoch
    }

    pub(crate) fn next_frame_number(&self) -> u64 {
        self.next
    }

    pub(crate) fn retransmission_count(&self) -> u64 {
        self.retransmissions
    }

    pub(crate) fn unacknowledged_bytes(&self) -> u64 {
        self.retained_weight
    }

    /// Returns the bytes that may be sent before the receiver grants more.
    pub(crate) fn remaining_credit(&self) -> u64 {
        self.granted.saturating_sub(self.sent)
    }

    pub(crate) fn is_all_acknowledged(&self) -> bool {
        self.retained.is_empty()
    }

    /// Returns the retained frames whose numbers are below `next`.
    pub(crate) fn unacknowledged_frames_before(&self, next: u64) -> impl Iterator<Item = &Frame> {
        self.retained.iter().take_while(move |sent| sent.number < next).map(|sent| &*sent.frame)
    }

    /// Returns the message that opens this direction when a link comes up.
    pub(crate) fn open_message(&self) -> Open {
        Open { epoch: self.epoch, base: self.base, fresh: self.next == 0 }
    }

    /// Returns true if a frame of this weight may be sent: it must fit into the credit, and into
    /// the retention limit unless no frame is retained.
    pub(crate) fn has_credit_and_room_for(&self, weight: u64, retention_max: u64) -> bool {
        let retained = self.retained.is_empty() || self.retained_weight + weight <= retention_max;
        retained && self.remaining_credit() >= weight
    }

    /// Numbers a frame that is sent now, and retains it.
    pub(crate) fn number_and_retain(
        &mut self,
        frame: Arc<Frame>,
        weight: u64,
    ) -> Sequenced<Arc<Frame>> {
        let sequenced = Sequenced { epoch: self.epoch, number: self.next, weight, frame };
        self.next += 1;
        self.sent += weight;
        self.retained_weight += weight;
        self.retained.push_back(sequenced.clone());
        sequenced
    }

    /// Handles an acknowledgement.
    pub(crate) fn on_ack(&mut self, ack: Ack) -> Result<(), ProtocolViolation> {
        if ack.epoch != self.epoch {
            return Ok(()); // for an earlier epoch
        }
        self.discard_acknowledged(ack.next)?;
        self.granted = self.granted.max(ack.granted);
        Ok(())
    }

    /// Handles the receiver's answer to [`Self::open_message`]. Returns the frames to send again,
    /// in order, or `None` if the receiver does not know the epoch. The caller must then call
    /// [`Self::abandon_epoch`].
    pub(crate) fn on_session_accepted(
        &mut self,
        accept: Accept,
    ) -> Result<Option<Vec<Sequenced<Arc<Frame>>>>, ProtocolViolation> {
        if accept.epoch != self.epoch {
            return Err(ProtocolViolation("accepted an epoch that was not offered"));
        }
        let Some(next) = accept.next else { return Ok(None) };
        self.discard_acknowledged(next)?;
        self.granted = self.granted.max(accept.granted);
        self.retransmissions += self.retained.len() as u64;
        Ok(Some(self.retained.iter().cloned().collect()))
    }

    /// Begins a new epoch. Returns the frames of the old one that were not acknowledged: they are
    /// in doubt.
    pub(crate) fn abandon_epoch(&mut self, epoch: Epoch) -> Vec<Arc<Frame>> {
        let retransmissions = self.retransmissions;
        let old = std::mem::replace(self, Self { retransmissions, ..Self::new(epoch) });
        old.retained.into_iter().map(|sent| sent.frame).collect()
    }

    /// Discards the retained frames whose numbers are below `next`, because the receiver has them.
    fn discard_acknowledged(&mut self, next: u64) -> Result<(), ProtocolViolation> {
        if next > self.next {
            return Err(ProtocolViolation("acknowledged frames that were never sent"));
        }
        while self.base < next {
            let Some(done) = self.retained.pop_front() else { break };
            self.retained_weight -= done.weight;
            self.base = done.number + 1;
        }
        Ok(())
    }
}

/// The receiving direction of a session.
#[derive(Debug)]
pub(crate) struct SessionReceiver {
    epoch: Epoch,
    /// The only number that is accepted next.
    next: u64,
    window: u64,
    /// The total weight received in this epoch. `released` is the part of it that has been passed
    /// on or dropped.
    received: u64,
    released: u64,
    /// The last acknowledgement sent to the peer.
    last_ack: Ack,
    /// The time when the next acknowledgement is due, if there is something to acknowledge.
    ack_due: Option<Duration>,
}

/// The result of checking a frame that arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IncomingFrameCheck {
    /// The frame is the next one.
    Accepted,
    /// The frame belongs to an earlier epoch or was received before. It is ignored.
    Stale,
    /// A frame is missing, or the peer has exceeded its credit.
    Violation(ProtocolViolation),
}

impl SessionReceiver {
    /// Creates a receiving direction that grants `window` bytes at a time.
    pub(crate) fn new(epoch: Epoch, window: u64) -> Self {
        let last_ack = Ack { epoch, next: 0, granted: window };
        Self { epoch, next: 0, window, received: 0, released: 0, last_ack, ack_due: None }
    }

    pub(crate) fn epoch(&self) -> Epoch {
        self.epoch
    }

    pub(crate) fn next_expected_number(&self) -> u64 {
        self.next
    }

    /// Returns the answer to a sender that opens or resumes this epoch.
    pub(crate) fn accept_message(&mut self) -> Accept {
        let ack = self.take_ack();
        Accept { epoch: ack.epoch, next: Some(ack.next), granted: ack.granted }
    }

    /// Checks the number and the weight of a frame that has arrived. If it is accepted, its
    /// acknowledgement must be sent by `due`.
    pub(crate) fn check_incoming_frame(
        &mut self,
        epoch: Epoch,
        number: u64,
        weight: u64,
        due: Duration,
    ) -> IncomingFrameCheck {
        if epoch != self.epoch || number < self.next {
            return IncomingFrameCheck::Stale;
        }
        if number > self.next {
            return IncomingFrameCheck::Violation(ProtocolViolation("a frame is missing"));
        }
        if self.received.saturating_add(weight) > self.last_ack.granted {
            return IncomingFrameCheck::Violation(ProtocolViolation(
                "sent more than its credit allows",
            ));
        }
        self.next += 1;
        self.received += weight;
        self.ack_due.get_or_insert(due);
        IncomingFrameCheck::Accepted
    }

    pub(crate) fn set_window(&mut self, window: u64) {
        self.window = window;
    }

    /// Frees the credit of a frame that was queued, published or dropped. The peer must be notified
    /// by `due`.
    pub(crate) fn release_credit(&mut self, weight: u64, due: Duration) {
        self.released += weight;
        self.ack_due.get_or_insert(due);
    }

    /// Returns the latest time at which [`Self::take_ack`] should be sent. Unlike
    /// [`Self::next_ack_at`], it ignores whether the sender is short of credit.
    pub(crate) fn ack_deadline(&self) -> Option<Duration> {
        self.ack_due
    }

    /// Returns the time when [`Self::take_ack`] should be sent: at once if waiting would slow down
    /// the sender.
    pub(crate) fn next_ack_at(&self, now: Duration) -> Option<Duration> {
        self.ack_due.map(|due| if self.is_ack_urgent() { due.min(now) } else { due })
    }

    /// Returns true if at least a quarter of the window has been freed since the last
    /// acknowledgement.
    fn is_ack_urgent(&self) -> bool {
        self.total_credit_granted() - self.last_ack.granted >= self.window / 4
    }

    /// Returns the total weight that the peer may send in this epoch. It never decreases, even if
    /// the window shrinks, because the peer may already have used its credit.
    fn total_credit_granted(&self) -> u64 {
        (self.released + self.window).max(self.last_ack.granted)
    }

    /// Returns the acknowledgement to send now.
    pub(crate) fn take_ack(&mut self) -> Ack {
        self.ack_due = None;
        self.last_ack =
            Ack { epoch: self.epoch, next: self.next, granted: self.total_credit_granted() };
        self.last_ack
    }
}

#[cfg(test)]
mod tests;
