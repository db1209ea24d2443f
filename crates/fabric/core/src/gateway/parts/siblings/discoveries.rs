//! Checks that the discoveries which this gateway publishes reach the servers of its siblings.
//!
//! In a split cluster, a discovery reaches only one side, and the nodes on the other side look as
//! if they did not match its filter. Beacons reveal a split only after seconds. So a ping follows
//! each discovery through the broker, and count reports wait for its result. A late answer raises
//! no alarm, because the sibling may only be busy.

use std::time::Duration;

use super::{
    Siblings,
    connections::{ANSWER_TIMEOUT, PING_INTERVAL},
};
use crate::GatewayId;

/// The least time between two pings. One ping serves all discoveries before it.
const SPACING: Duration = Duration::from_millis(50);

/// The discoveries that are not yet known to have reached the server of one sibling.
#[derive(Debug, Default)]
pub(super) struct UnprovenDiscoveries {
    /// True if the sibling has answered its last ping. Counts wait only for such a sibling, because
    /// the broker's permissions may deny pings to either gateway.
    answers_pings: bool,
    /// The time of the first discovery whose ping is on its way.
    pinged: Option<Duration>,
    /// The time of the first discovery after that ping.
    unpinged: Option<Duration>,
    last_ping: Duration,
}

impl Siblings {
    /// Notes that this gateway has published a discovery.
    pub(crate) fn on_discovery_published(&mut self, now: Duration) {
        let all = self.records.connections_mut().map(|watched| &mut watched.discoveries);
        for unproven in all.filter(|unproven| unproven.answers_pings) {
            unproven.unpinged.get_or_insert(now);
            // Requests may be published after the review of connections, and no further event may
            // follow. So set a deadline, which makes the driver call again.
            self.pings.task.due = Some(now);
        }
    }

    /// Returns the earliest [`UnprovenDiscoveries::time_of_first_unproven`] of all siblings.
    pub(crate) fn time_of_first_unproven_discovery(&self) -> Option<Duration> {
        self.records
            .connections()
            .filter_map(|watched| watched.discoveries.time_of_first_unproven())
            .min()
    }

    /// Returns true if it is not known that a sibling answers pings. Counts wait only for one that does.
    pub(super) fn needs_trial_ping(&self, gateway: &GatewayId) -> bool {
        let watched = self.records.connection(gateway);
        self.pings.can_ping && watched.is_some_and(|watched| !watched.discoveries.answers_pings)
    }
}

impl UnprovenDiscoveries {
    /// Returns the time of the first discovery whose ping has no result yet.
    pub(super) fn time_of_first_unproven(&self) -> Option<Duration> {
        self.pinged.or(self.unpinged)
    }

    pub(super) fn next_ping_time(&self) -> Option<Duration> {
        let pause = if self.pinged.is_some() { PING_INTERVAL } else { SPACING };
        self.time_of_first_unproven().map(|_| self.last_ping + pause)
    }

    /// Returns true if a ping is due, which the caller must then send.
    pub(super) fn take_due_ping(&mut self, now: Duration) -> bool {
        let is_due = self.next_ping_time().is_some_and(|due| due <= now);
        if is_due {
            self.pinged = self.pinged.or_else(|| self.unpinged.take());
            self.last_ping = now;
        }
        is_due
    }

    pub(super) fn on_ping_answered(&mut self) {
        self.answers_pings = true;
        self.pinged = None;
    }

    pub(super) fn on_no_subscriber(&mut self) {
        self.answers_pings = false;
    }

    /// Stops waiting for a sibling that is heard although its ping has timed out. The sibling is
    /// alive, so the ping or its answer may have been denied.
    pub(super) fn on_heard(&mut self, now: Duration) {
        if self.pinged.is_some_and(|since| since + ANSWER_TIMEOUT <= now) {
            *self = Self::default();
        }
    }

    /// Stops waiting, because the sibling has left the queue groups or is reported as lost.
    pub(super) fn clear(&mut self) {
        self.pinged = None;
        self.unpinged = None;
    }
}
