//! Schedules readings after a disturbance of the brokers, while nodes are still reconnecting.
//!
//! Suppose that the broker of `us` restarts, and the gateway reconnects first. Its reading covers
//! all servers, but finds only a few nodes. If that counted as complete, other regions would rule
//! out `us` for all the others. Nodes publish no startup event when they reconnect, so only another
//! reading finds them. Until they have had time to return, readings are therefore repeated sooner,
//! and do not count as complete.

use std::time::Duration;

/// Time that nodes get to reconnect, unless the poll interval is shorter. Choria pauses for up to
/// 30 s between two attempts.
const RETURN_TIME: Duration = Duration::from_secs(30);
/// The first pause between readings after a disturbance. It doubles up to the poll interval.
const PAUSE_MIN: Duration = Duration::from_secs(5);
/// The smallest number of nodes that must appear or vanish between two readings to count as a
/// disturbance. They must also be more than a tenth of all nodes.
const CHANGE_MIN: usize = 5;

/// The schedule of readings after a disturbance.
#[derive(Debug)]
pub(crate) struct SettlingPollSchedule {
    poll: Duration,
    /// The pause after the next complete reading.
    pause: Duration,
    /// After a disturbance, the time from which a reading may count as complete.
    unsettled_until: Option<Duration>,
    /// True if this gateway has had a connection to the broker.
    was_connected: bool,
    /// The time from which [`Self::try_claim_early_poll`] returns true again.
    early_poll_allowed_at: Duration,
}

/// The numbers of identities before and after a reading, over all collectives.
#[derive(Clone, Copy, Debug)]
pub(crate) struct IdentityCountsAroundPoll {
    /// Identities of the previous reading.
    pub(crate) before: usize,
    /// Identities that startup events and replies have shown since.
    pub(crate) seen: usize,
    /// Identities of the new reading.
    pub(crate) after: usize,
}

impl SettlingPollSchedule {
    pub(crate) fn new(poll: Duration) -> Self {
        let hastens_at = Duration::ZERO;
        Self {
            poll,
            pause: poll,
            unsettled_until: None,
            was_connected: false,
            early_poll_allowed_at: hastens_at,
        }
    }

    pub(crate) fn set_poll_interval(&mut self, poll: Duration) {
        self.poll = poll;
    }

    /// Handles a new connection to the broker. If it replaces a lost one, the nodes have probably
    /// lost theirs too, so this is a disturbance. The first connection only makes readings more
    /// frequent, because a gateway usually restarts while the nodes stay connected.
    pub(crate) fn on_broker_connected(&mut self, now: Duration) {
        self.pause = PAUSE_MIN;
        if std::mem::replace(&mut self.was_connected, true) {
            self.start_settling_period(now);
        }
    }

    /// Compares a reading with the previous one. Many nodes come or go at once when another server
    /// of the cluster restarts, or a network in between fails.
    pub(crate) fn detect_mass_node_change(
        &mut self,
        counts: IdentityCountsAroundPoll,
        now: Duration,
    ) {
        let IdentityCountsAroundPoll { before, seen, after } = counts;
        let change = before.saturating_sub(after).max(after.saturating_sub(before + seen));
        if change >= CHANGE_MIN && change > before / 10 {
            self.start_settling_period(now);
        }
    }

    /// Handles the end of a reading that began at this time.
    pub(crate) fn on_poll_finished(&mut self, began: Duration) {
        self.unsettled_until.take_if(|until| *until <= began);
    }

    /// Returns true if nodes had had time to return when the last reading began.
    pub(crate) fn have_nodes_had_time_to_reconnect(&self) -> bool {
        self.unsettled_until.is_none()
    }

    /// Returns the pause before the next reading, and doubles the one after it.
    pub(crate) fn take_pause_before_next_poll(&mut self) -> Duration {
        let pause = self.pause.min(self.poll);
        self.pause = pause * 2;
        pause
    }

    /// Returns true if the next reading may start early, because there is a sign that the last one
    /// is outdated. Any node can cause such signs, so only one is accepted in each [`RETURN_TIME`].
    pub(crate) fn try_claim_early_poll(&mut self, now: Duration) -> bool {
        let may = self.early_poll_allowed_at <= now;
        if may {
            self.early_poll_allowed_at = now + RETURN_TIME;
        }
        may
    }

    fn start_settling_period(&mut self, now: Duration) {
        self.pause = PAUSE_MIN;
        self.unsettled_until = Some(now + RETURN_TIME.min(self.poll));
    }
}
