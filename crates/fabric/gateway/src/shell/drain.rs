//! Starts and cancels a drain, and reports its end.

use std::time::Duration;

use antiphon_core::{DrainEnd, DrainStart, Event};

use super::Shell;

impl Shell {
    /// Starts a drain with this time limit or the configured one, unless one is in progress.
    pub(super) fn drain(&mut self, grace: Option<Duration>) -> DrainStart {
        if let Some(deadline) = self.core.drain_deadline() {
            let left = deadline.saturating_sub(self.clock.now().mono);
            tracing::info!(?left, "already draining");
            return DrainStart { left, was_draining: true };
        }
        let grace = grace.unwrap_or(self.config.drain_grace);
        tracing::info!(?grace, "draining");
        self.drive(Event::Drain { grace });
        DrainStart { left: grace, was_draining: false }
    }

    /// Cancels a drain. Returns false if the gateway is not draining, or if it is too late.
    pub(crate) fn undrain(&mut self) -> bool {
        let possible = self.core.can_undrain();
        tracing::info!(possible, "undrain requested");
        self.drive(Event::Undrain);
        possible
    }

    /// Logs what the drain has left undone, and notifies the commands that wait for it.
    pub(super) fn report_drain_end(&self) {
        let end @ DrainEnd { timed_out, held_messages, unconfirmed } = self.core.drain_end();
        if timed_out {
            tracing::warn!(
                held_messages,
                unconfirmed,
                "the drain ran out of time: messages may be lost"
            );
        } else if unconfirmed > 0 {
            tracing::warn!(
                unconfirmed,
                "the drain ended without all receipts: messages may be lost"
            );
        }
        self.drain_end.send_replace(Some(end));
    }
}
