//! The end of a request's wait for verification, for a service question or for siblings.
//!
//! Halts may be given, and the broker may go away, while a request waits. So each place where
//! requests wait lets them go through [`Gateway::end_wait`].

use bytes::Bytes;

use crate::{
    DropReason, EndToEnd, Gateway,
    delivery::queued::Queued,
    gateway::message::read::{read_head, read_transport},
};

impl Gateway {
    /// Returns a request that may still be published here. Drops it or routes it again otherwise.
    /// `edited` is the request as our nodes get it, if it has passed the checks of `egress`.
    pub(crate) fn end_wait(&mut self, queued: Queued, edited: Option<&Bytes>) -> Option<Queued> {
        if queued.expires <= self.now.mono {
            self.drop_queued(queued, DropReason::Expired);
        } else if let Err(reason) = self.check_halts_again(&queued.frame.end, edited) {
            self.drop_queued(queued, reason);
        } else if self.local.broker.is_up() {
            return Some(queued);
        } else {
            self.forward(queued);
        }
        None
    }

    /// Returns true if a request waits in any of these places, or for the key of its origin.
    pub(crate) fn has_waiting_requests(&self) -> bool {
        !self.traffic.unverified.is_empty()
            || !self.rules.verification.is_empty()
            || self.local.services.waiting() > 0
            || !self.traffic.replays.holds_nothing()
    }

    fn check_halts_again(&self, end: &EndToEnd, edited: Option<&Bytes>) -> Result<(), DropReason> {
        // Only halts of callers need the parsed request, and usually there is no halt at all.
        let Some(edited) = edited.filter(|_| self.rules.orders.in_force().halts() > 0) else {
            return self.check_halts_of_frame(end);
        };
        // A halt may name the caller as its own region knows it, or as our nodes do.
        [end.body.payload(), edited].into_iter().try_for_each(|payload| {
            self.check_halts_at_exit(end, &read_head(&read_transport(payload.clone())?)?)
        })
    }
}
