//! The end of a request's wait for verification, for a service question or for siblings.
//!
//! Halts may be given, and the broker may go away, while a request waits. So each place where
//! requests wait lets them go through [`Gateway::end_wait`].

use bytes::Bytes;

use crate::{DropReason, Gateway, delivery::queued::Queued, gateway::view};

impl Gateway {
    /// Returns a request that may still be published here. Drops it or routes it again otherwise.
    /// `edited` is the request as our nodes get it, if it has passed the checks of `egress`.
    pub(crate) fn end_wait(&mut self, queued: Queued, edited: Option<&Bytes>) -> Option<Queued> {
        if queued.expires <= self.now.mono {
            self.ledger.drop_queued(queued, DropReason::Expired, view!(self), &mut self.actions);
        } else if let Err(reason) = self.rules.check_halts_again(&queued.frame.end, edited) {
            self.ledger.drop_queued(queued, reason, view!(self), &mut self.actions);
        } else if self.broker.is_up() {
            return Some(queued);
        } else {
            self.forward(queued);
        }
        None
    }

    /// Returns true if a request waits in any of these places, or for the key of its origin.
    pub(crate) fn has_waiting_requests(&self) -> bool {
        !self.traffic.unverified.is_empty()
            || !self.rules.verification().is_empty()
            || self.broker.waiting_service_requests() > 0
            || !self.traffic.replays.holds_nothing()
    }
}
