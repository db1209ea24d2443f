//! The number of our region's nodes over time, which shows a sudden loss.
//!
//! Behind a wrong firewall rule, a region looks like one with fewer nodes. The difference is that they
//! have published no shutdown events.

use std::{collections::VecDeque, time::Duration};

use crate::{MAY_LOSE_PERCENT_DEFAULT, NodeLoss, Now, StoredCensus};

/// The least number of nodes that make a loss.
const LOST_MIN: u64 = 3;
/// The largest share of the nodes that may still be absent when a loss ends.
const ENDING_PERCENT_MAX: u8 = 50;
/// Time within which a loss counts as sudden. A broker drops dead connections one by one, over
/// several minutes.
const SUDDEN: Duration = Duration::from_secs(600);
/// Time after which a loss is accepted.
const LOSS_LASTS: Duration = Duration::from_secs(24 * 3600);
/// Limit on the earlier counts. A further one replaces the latest.
const COUNTS_MAX: usize = 64;

/// The recent counts of our nodes, and the loss that they show.
#[derive(Debug, Default)]
pub(super) struct Census {
    current: Option<Count>,
    /// The counts that no later one has reached, the oldest first, each with the time until which it held.
    earlier: VecDeque<(Count, Duration)>,
    /// True if nodes have vanished since the last search for a fall.
    has_fallen: bool,
    /// The current loss, with its latest end on the monotonic clock.
    loss: Option<(NodeLoss, Duration)>,
    /// The number of stopped nodes before that loss, or in the first count during it.
    stopped_before: Option<u64>,
    /// See [`StoredCensus::ended`].
    ended: Duration,
}

/// The numbers of a [`crate::NodeSummary`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Count {
    pub(super) connected: u64,
    pub(super) vanished: u64,
    pub(super) stopped: u64,
}

/// The fall that is not yet a loss.
#[derive(Clone, Copy, Debug)]
pub(super) struct Tolerance {
    percent: u8,
}

impl Tolerance {
    /// Returns the tolerance for [`crate::Config::may_lose_percent`], or `None` if no fall is a loss.
    pub(super) fn declared(percent: Option<u8>) -> Option<Self> {
        let percent = percent.unwrap_or(MAY_LOSE_PERCENT_DEFAULT);
        if percent < 100 { Some(Self { percent }) } else { None }
    }
}

impl Count {
    /// Returns the number of nodes that have vanished since an earlier count, and were not replaced.
    fn fall_from(self, earlier: Self) -> u64 {
        let fewer = earlier.connected.saturating_sub(self.connected);
        fewer.min(self.vanished.saturating_sub(earlier.vanished))
    }
}

impl Census {
    pub(super) fn loss(&self) -> Option<NodeLoss> {
        self.loss.map(|(loss, _)| loss)
    }

    pub(super) fn next_deadline(&self) -> Option<Duration> {
        self.loss.map(|(_, until)| until)
    }

    pub(super) fn on_count(&mut self, count: Count, now: Duration) {
        if let Some(before) = self.current.replace(count).filter(|before| *before != count) {
            self.has_fallen |= count.vanished > before.vanished;
            self.earlier.truncate(COUNTS_MAX - 1);
            self.earlier.push_back((before, now));
        }
        self.earlier.retain(|(earlier, until)| {
            earlier.connected > count.connected && now < *until + SUDDEN
        });
    }

    /// Returns the recent peak of the connected nodes, if too many have just vanished.
    pub(super) fn find_fall(&mut self, tolerance: Tolerance) -> Option<u64> {
        if !std::mem::take(&mut self.has_fallen) || self.loss.is_some() {
            return None;
        }
        // Against a later count, the last few nodes of an orderly stop could look like a loss.
        let (peak, _) = *self.earlier.front()?;
        let fall = self.current?.fall_from(peak);
        let is_loss = fall >= LOST_MIN && exceeds(fall, tolerance.percent, peak.connected);
        is_loss.then_some(peak.connected)
    }

    pub(super) fn begin_loss(&mut self, loss: NodeLoss, now: Now) {
        let left = LOSS_LASTS.saturating_sub(now.unix.saturating_sub(loss.since));
        self.loss = Some((loss, now.mono + left));
        self.stopped_before = self.earlier.front().map(|(peak, _)| peak.stopped);
        self.has_fallen = false;
    }

    /// Ends the loss if enough nodes are back, replaced or dismissed, or have announced their stop.
    pub(super) fn end_if_explained(&mut self, count: Count, tolerance: Tolerance, now: Now) {
        let Some(loss) = self.loss() else { return };
        // The rise of the vanished nodes would not do, because earlier ones expire while a loss lasts.
        let stopped =
            count.stopped.saturating_sub(*self.stopped_before.get_or_insert(count.stopped));
        let explained = count.connected.saturating_add(stopped);
        self.end_if_tolerated(
            explained.max(loss.nodes.saturating_sub(count.vanished)),
            tolerance,
            now,
        );
    }

    /// Ends the loss if this many nodes are enough.
    pub(super) fn end_if_tolerated(&mut self, nodes: u64, tolerance: Tolerance, now: Now) {
        let Some(loss) = self.loss() else { return };
        let fall = loss.nodes.saturating_sub(nodes);
        if !exceeds(fall, tolerance.percent.min(ENDING_PERCENT_MAX), loss.nodes) {
            self.end_loss(now);
        }
    }

    /// Takes a loss that a sibling advertises, unless it has ended here. So it outlasts any one gateway.
    pub(super) fn adopt(&mut self, loss: NodeLoss, now: Now) {
        if self.loss.is_none() && self.ended < loss.since {
            self.begin_loss(loss, now);
        }
    }

    /// Ends a loss that has lasted for a day.
    pub(super) fn expire(&mut self, now: Now) {
        if self.next_deadline().is_some_and(|until| until <= now.mono) {
            self.reset(now);
        }
    }

    /// Stops expecting the nodes that are not connected now.
    pub(super) fn reset(&mut self, now: Now) {
        self.end_loss(now);
        self.discard_counts();
    }

    pub(super) fn discard_counts(&mut self) {
        self.current = None;
        self.earlier.clear();
    }

    /// Returns what a restart must not lose, if there is anything.
    pub(super) fn stored(&self) -> Option<StoredCensus> {
        let count = self.current.filter(|count| count.connected >= LOST_MIN);
        let Count { connected: nodes, vanished, stopped } = count.unwrap_or_default();
        let stored =
            StoredCensus { nodes, vanished, stopped, loss: self.loss(), ended: self.ended };
        (stored != StoredCensus::default()).then_some(stored)
    }

    pub(super) fn restore(&mut self, stored: StoredCensus, now: Now) {
        self.ended = stored.ended.min(now.unix);
        self.current = Some(Count {
            connected: stored.nodes,
            vanished: stored.vanished,
            stopped: stored.stopped,
        });
        if let Some(loss) = stored.loss {
            self.begin_loss(loss, now);
        }
    }

    fn end_loss(&mut self, now: Now) {
        if let Some((loss, _)) = self.loss.take() {
            // Siblings advertise it for some more seconds, perhaps with a date of their own.
            self.ended = now.unix.max(loss.since);
        }
    }
}

fn exceeds(part: u64, percent: u8, all: u64) -> bool {
    part.saturating_mul(100) > all.saturating_mul(percent.into())
}
