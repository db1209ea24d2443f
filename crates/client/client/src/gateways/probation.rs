//! The repeated pings after which a query stops waiting for a node that is not proven to be offline.
//!
//! Without a gateway there is no such proof, and a single offline node would cost the whole timeout, which
//! is three minutes for `package`. A node replies to pings even while it runs an action, so one that ignores
//! them all is most likely offline. If that is wrong, the user loses only a reply, because the action
//! changes nothing.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

/// The time for which a node must ignore all pings.
const LENGTH: Duration = Duration::from_secs(10);
/// The pause between two pings.
const PAUSE: Duration = Duration::from_secs(2);

/// The nodes that have ignored all pings so far.
pub(super) struct Probation {
    /// Limit: the nodes of one batch.
    nodes: BTreeSet<String>,
    ping_at: Instant,
    pub(super) ends_at: Instant,
}

/// The next step of a [`Probation`].
pub(super) enum Step {
    Ping(BTreeSet<String>),
    GiveUp(BTreeSet<String>),
}

impl Probation {
    /// Begins with nodes that have ignored a first ping. `delay` is the additional time for a large batch.
    pub(super) fn new(nodes: BTreeSet<String>, pinged_at: Instant, delay: Duration) -> Self {
        Self { nodes, ping_at: pinged_at + PAUSE + delay, ends_at: pinged_at + LENGTH + delay }
    }

    pub(super) fn due_at(&self) -> Instant {
        self.ping_at.min(self.ends_at)
    }

    pub(super) fn on_answer(&mut self, node: &str) {
        self.nodes.remove(node);
    }

    /// Returns the step that is due, or `None` if none of the nodes is still `silent`.
    pub(super) fn step(&mut self, silent: &BTreeSet<String>, now: Instant) -> Option<Step> {
        let nodes = silent & &self.nodes;
        self.ping_at = now + PAUSE;
        if nodes.is_empty() {
            None
        } else if now < self.ends_at {
            Some(Step::Ping(nodes))
        } else {
            Some(Step::GiveUp(nodes))
        }
    }
}
