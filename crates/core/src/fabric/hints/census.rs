//! The number of our region's nodes over time, which shows a sudden loss of nearly all of them.
//!
//! Behind a wrong firewall rule, a region looks like one without nodes. The difference is that its
//! nodes have published no shutdown events.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use crate::{IdentityHash, NodeLoss, Now, StoredCensus};

/// The least number of nodes that make a loss.
const LOST_MIN: u64 = 5;
/// Time within which a loss counts as sudden. A broker drops dead connections one by one, over
/// several minutes.
const SUDDEN: Duration = Duration::from_secs(600);
/// Time after which a loss is accepted.
const LOSS_LASTS: Duration = Duration::from_secs(24 * 3600);
/// Time for which a node may still be connected after its shutdown event.
const STOP_TIME: Duration = Duration::from_secs(30);
/// Limit on the counts. A further one replaces the latest.
const COUNTS_MAX: usize = 64;
/// Limit on the stopped nodes. Further ones are ignored: a tenth of all nodes rules out a loss.
const STOPPED_MAX: usize = 65_536;

/// The recent counts of our nodes, and the loss that they show.
#[derive(Debug, Default)]
pub(crate) struct Census {
    /// The counts that no later one has reached, the oldest first.
    counts: VecDeque<Count>,
    /// The time before which counts are not comparable with new ones, on the monotonic clock.
    comparable_from: Duration,
    /// The nodes that have announced their stop and no start since, with the time.
    stopped: BTreeMap<IdentityHash, Duration>,
    /// True if this gateway does not subscribe to shutdown events, or the broker denies that.
    pub(crate) misses_shutdowns: bool,
    /// The current loss, with its latest end on the monotonic clock.
    loss: Option<(NodeLoss, Duration)>,
    /// See [`StoredCensus::ended`].
    ended: Duration,
}

/// The result of a complete reading.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Count {
    /// The number of nodes in the largest collective.
    pub(crate) nodes: u64,
    /// The earliest time at which the reading may have begun, on the monotonic clock.
    pub(crate) at: Duration,
}

impl Census {
    pub(crate) fn loss(&self) -> Option<NodeLoss> {
        self.loss.map(|(loss, _)| loss)
    }

    pub(crate) fn on_stopped(&mut self, node: IdentityHash, now: Duration) {
        if self.stopped.len() < STOPPED_MAX {
            self.stopped.insert(node, now);
        }
    }

    pub(crate) fn on_started(&mut self, node: IdentityHash) {
        self.stopped.remove(&node);
    }

    /// Returns an earlier number of nodes of which over nine tenths have left unannounced, if only
    /// this many are connected.
    pub(crate) fn lost_from(&self, connected: u64) -> Option<u64> {
        let lost = self.counts.iter().find(|count| {
            let is_loss = |gone: u64| {
                gone >= LOST_MIN && gone.saturating_mul(10) > count.nodes.saturating_mul(9)
            };
            // The first test saves the search among the stopped nodes.
            is_loss(count.nodes.saturating_sub(connected))
                && is_loss(self.still_expected(count).saturating_sub(connected))
        });
        lost.map(|count| count.nodes)
    }

    /// Takes a count, and begins the loss that it shows.
    pub(crate) fn on_count(&mut self, count: Count, now: Now) {
        if count.at < self.comparable_from || self.loss.is_some() {
            return;
        }
        if let Some(nodes) = self.lost_from(count.nodes) {
            let since = Duration::from_secs(now.unix.as_secs());
            return self.begin_loss(
                NodeLoss { is_unannounced: !self.misses_shutdowns, nodes, since },
                now,
            );
        }
        self.counts.retain(|earlier| earlier.nodes > count.nodes && count.at < earlier.at + SUDDEN);
        self.counts.truncate(COUNTS_MAX - 1);
        self.counts.push_back(count);
        let oldest = self.counts.front().map_or(count.at, |oldest| oldest.at);
        self.stopped.retain(|_, at| oldest <= *at + STOP_TIME);
    }

    /// Ends a loss if this number of connected nodes is half of those before it.
    pub(crate) fn on_connected(&mut self, nodes: u64, now: Now) {
        if self.loss().is_some_and(|loss| nodes >= loss.nodes.div_ceil(2)) {
            self.end_loss(now);
        }
    }

    /// Takes a loss that a sibling advertises, unless it has ended here.
    pub(crate) fn adopt(&mut self, loss: NodeLoss, now: Now) {
        if self.loss.is_none() && self.ended < loss.since {
            self.begin_loss(loss, now);
        }
    }

    /// Ends a loss that has lasted for a day.
    pub(crate) fn expire(&mut self, now: Now) {
        if self.loss.is_some_and(|(_, until)| until <= now.mono) {
            self.end_loss(now);
        }
    }

    /// Stops expecting the nodes that are not connected now.
    pub(crate) fn reset(&mut self, now: Now) {
        self.end_loss(now);
        self.discard_counts(now.mono);
    }

    /// Forgets the counts so far, because later readings look for other nodes.
    pub(crate) fn discard_counts(&mut self, now: Duration) {
        self.counts.clear();
        self.comparable_from = now;
    }

    /// Returns what a restart must not lose, if there is anything.
    pub(crate) fn stored(&self) -> Option<StoredCensus> {
        let nodes = self.counts.back().map(|count| self.still_expected(count));
        let nodes = nodes.filter(|nodes| *nodes >= LOST_MIN).unwrap_or_default();
        let stored = StoredCensus { nodes, loss: self.loss(), ended: self.ended };
        (stored != StoredCensus::default()).then_some(stored)
    }

    pub(crate) fn restore(&mut self, stored: StoredCensus, now: Now) {
        self.ended = stored.ended.min(now.unix);
        self.counts = [Count { nodes: stored.nodes, at: now.mono }].into();
        if let Some(loss) = stored.loss {
            self.begin_loss(loss, now);
        }
    }

    /// Returns the number of nodes in a count that have not announced their stop since.
    fn still_expected(&self, count: &Count) -> u64 {
        let stopped = self.stopped.values().filter(|at| count.at <= **at + STOP_TIME);
        count.nodes.saturating_sub(stopped.count() as u64)
    }

    fn begin_loss(&mut self, loss: NodeLoss, now: Now) {
        let left = LOSS_LASTS.saturating_sub(now.unix.saturating_sub(loss.since));
        self.loss = Some((loss, now.mono + left));
        self.discard_counts(now.mono);
    }

    fn end_loss(&mut self, now: Now) {
        if let Some((loss, _)) = self.loss.take() {
            // Siblings advertise it for some more seconds, perhaps with a date of their own.
            self.ended = now.unix.max(loss.since);
        }
    }
}
