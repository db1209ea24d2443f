//! The share of packets that a line loses, from TCP's counts of repeated segments.

use std::{collections::VecDeque, time::Duration};

/// Time over which loss is averaged.
const WINDOW: Duration = Duration::from_secs(30);
/// Limit on the samples. The driver reports one every 2 s.
const SAMPLES_MAX: usize = 32;
/// Number of samples that an average needs. As many must contain a loss before loss counts for
/// routes, because one burst that overflows a queue loses packets on a good line too.
const SAMPLES_MIN: usize = 5;
/// Loss below which a line counts as clean, in thousandths. TCP repairs it quickly.
const LASTING_MIN: u32 = 20;

/// Counts of TCP segments with data.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Segments {
    /// All that were sent, including repeated ones.
    pub(crate) sent: u64,
    pub(crate) repeated: u64,
}

/// The loss of the last [`WINDOW`]. Each sample has the same weight, however much was sent, so that
/// the result describes the line and not our own bursts.
#[derive(Debug, Default)]
pub(crate) struct Loss {
    /// The time of each sample and its loss in thousandths, oldest first.
    samples: VecDeque<(Duration, u32)>,
}

impl Loss {
    /// Adds what was sent between two readings of the counts.
    pub(crate) fn measure(&mut self, before: Segments, after: Segments, now: Duration) {
        let sent = after.sent.saturating_sub(before.sent);
        let repeated = after.repeated.saturating_sub(before.repeated).min(sent);
        let Some(permille) = repeated.saturating_mul(1000).checked_div(sent) else { return };
        if self.samples.len() == SAMPLES_MAX {
            self.samples.pop_front();
        }
        self.samples.push_back((now, u32::try_from(permille).unwrap_or(1000)));
    }

    pub(super) fn forget_after(&mut self, time: Duration) {
        self.samples.retain(|(at, _)| *at <= time);
    }

    /// Returns the average loss in thousandths, or `None` if there are too few samples.
    pub(super) fn permille(&self, now: Duration) -> Option<u32> {
        let count = self.recent(now).count();
        let sum: u32 = self.recent(now).sum();
        (count >= SAMPLES_MIN).then(|| sum / u32::try_from(count).unwrap_or(u32::MAX))
    }

    /// Returns the average loss if it is high and lasting enough to avoid the line, otherwise 0.
    pub(super) fn lasting_permille(&self, now: Duration) -> u32 {
        let is_lasting = self.recent(now).filter(|permille| *permille > 0).count() >= SAMPLES_MIN;
        self.permille(now).filter(|loss| is_lasting && *loss >= LASTING_MIN).unwrap_or(0)
    }

    pub(super) fn is_zero(&self, now: Duration) -> bool {
        self.recent(now).all(|permille| permille == 0)
    }

    fn recent(&self, now: Duration) -> impl Iterator<Item = u32> {
        self.samples.iter().filter(move |(at, _)| *at + WINDOW > now).map(|(_, loss)| *loss)
    }
}
