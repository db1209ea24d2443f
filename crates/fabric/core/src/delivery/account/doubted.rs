//! The order in which a full account forgets runs in doubt.

use std::collections::VecDeque;

use crate::model::tally::UnitKind;

/// Runs without pending units whose outcome may still change, once each, the oldest first.
///
/// The first run of each queue is always still in the account. Later ones may be gone from there, but
/// no queue has more than twice as many entries as the account has runs.
#[derive(Debug, Default)]
pub(super) struct DoubtedRuns {
    events: VecDeque<u64>,
    /// Runs of requests and replies.
    others: VecDeque<u64>,
}

impl DoubtedRuns {
    pub(super) fn add(&mut self, kind: UnitKind, first: u64) {
        match kind {
            UnitKind::Event => self.events.push_back(first),
            UnitKind::Request | UnitKind::Reply => self.others.push_back(first),
        }
    }

    /// Removes and returns the run that makes room for a new one. Events make room for all others,
    /// but only an event makes room for an event.
    pub(super) fn make_room_for(&mut self, kind: UnitKind) -> Option<u64> {
        let event = self.events.pop_front();
        match kind {
            UnitKind::Event => event,
            UnitKind::Request | UnitKind::Reply => event.or_else(|| self.others.pop_front()),
        }
    }

    /// Removes runs that are no longer in the account: from the front at once, elsewhere once they
    /// are the majority.
    pub(super) fn trim(&mut self, runs: usize, is_known: impl Fn(u64) -> bool) {
        for queue in [&mut self.events, &mut self.others] {
            while queue.front().is_some_and(|first| !is_known(*first)) {
                queue.pop_front();
            }
            if queue.len() > 2 * runs {
                queue.retain(|first| is_known(*first));
            }
        }
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.events.len() + self.others.len()
    }
}
