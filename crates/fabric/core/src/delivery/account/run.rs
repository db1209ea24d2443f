//! The units of one frame, and how their outcomes change.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use crate::{
    DropReason, Outcome,
    delivery::records::{RecordId, Records},
    model::tally::{Tally, TallyKey},
};

/// The units of one frame: a run of consecutive numbers.
#[derive(Debug)]
pub(super) struct Run {
    pub(super) key: TallyKey,
    /// The record of the request that the units belong to.
    record: Option<RecordId>,
    pub(super) units: u64,
    pub(super) pending: u64,
    in_doubt: u64,
    /// One bit for each unit that was reported as delivered. Empty until a receipt covers only some.
    delivered: Vec<u64>,
    /// The units that only a carrier reports as dropped. Carriers drop whole frames, so one reason is
    /// enough.
    claimed: Option<(DropReason, u64)>,
    /// The time when pending units become in doubt. After that, the time when the run is forgotten.
    pub(super) deadline: Duration,
}

/// The role of a region that reports how a unit ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReporterRole {
    /// The region of origin or the destination. Its report is final.
    End,
    /// Any other region. It can only know that it dropped the unit on the way.
    Carrier,
}

/// Units that move from one outcome to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OutcomeChange {
    /// The number of units.
    pub(crate) count: u64,
    /// The number of those units that were in doubt before.
    pub(crate) cleared: u64,
    /// The number of those units that were counted as dropped before, with the reason.
    pub(crate) corrected: Option<(DropReason, u64)>,
    /// The new outcome.
    pub(crate) outcome: Outcome,
}

impl OutcomeChange {
    /// Returns a change of units that were pending.
    pub(crate) fn of_pending(count: u64, outcome: Outcome) -> Self {
        Self { count, cleared: 0, corrected: None, outcome }
    }

    /// Removes the units that were counted as dropped before from these counts.
    pub(crate) fn correct(&self, dropped: &mut BTreeMap<DropReason, u64>) {
        let Some((reason, count)) = self.corrected else { return };
        let left = dropped.remove(&reason).unwrap_or_default().saturating_sub(count);
        if left > 0 {
            dropped.insert(reason, left);
        }
    }
}

impl Run {
    pub(super) fn new(
        key: TallyKey,
        units: u64,
        deadline: Duration,
        record: Option<RecordId>,
    ) -> Self {
        Self {
            key,
            record,
            units,
            pending: units,
            in_doubt: 0,
            delivered: Vec::new(),
            claimed: None,
            deadline,
        }
    }

    /// Returns true if no later report can change the outcome of a unit.
    pub(super) fn is_final(&self) -> bool {
        self.pending == 0 && self.in_doubt == 0 && self.claimed.is_none()
    }

    /// Notes that the units at these positions were delivered. Returns the number of those that no
    /// earlier receipt has reported.
    pub(super) fn count_new_deliveries(&mut self, units: Range<u64>) -> u64 {
        const BITS: u64 = u64::BITS as u64;
        if units.is_empty() {
            return 0;
        }
        if self.delivered.is_empty() {
            // The usual receipt ends the whole run, so nothing has to be remembered.
            if units == (0..self.units) {
                return self.units;
            }
            self.delivered = (0..self.units.div_ceil(BITS)).map(|_| 0).collect();
        }
        let lowest = |count: u64| if count < BITS { (1 << count) - 1 } else { u64::MAX };
        let mut new = 0;
        for (index, word) in (0_u64..).zip(&mut self.delivered) {
            let below = |position: u64| lowest(position.saturating_sub(index * BITS));
            let reported = below(units.end) & !below(units.start);
            new += u64::from((reported & !*word).count_ones());
            *word |= reported;
        }
        new
    }

    /// Moves up to `count` units to this outcome: pending ones first, then those in doubt, then those
    /// that only a carrier reports as dropped.
    pub(super) fn settle(
        &mut self,
        count: u64,
        outcome: Outcome,
        role: ReporterRole,
    ) -> OutcomeChange {
        let is_possible = role == ReporterRole::End || outcome != Outcome::Delivered;
        let count = if is_possible { count } else { 0 };
        let pending = self.pending.min(count);
        self.pending -= pending;
        let mut change = OutcomeChange::of_pending(pending, outcome);
        if outcome == Outcome::InDoubt {
            self.in_doubt += pending;
            return change;
        }
        change.cleared = self.in_doubt.min(count - pending);
        self.in_doubt -= change.cleared;
        change.count += change.cleared;
        if role == ReporterRole::End {
            change.corrected = self.take_claimed(count - change.count);
            change.count += change.corrected.map_or(0, |(_, corrected)| corrected);
        } else if let Outcome::Dropped(reason) = outcome
            && change.count > 0
        {
            let (reason, claimed) = self.claimed.get_or_insert((reason, 0));
            *claimed += change.count;
            change.outcome = Outcome::Dropped(*reason);
        }
        change
    }

    /// Removes up to `count` units from those that only a carrier reports as dropped.
    fn take_claimed(&mut self, count: u64) -> Option<(DropReason, u64)> {
        let (reason, claimed) = self.claimed.filter(|_| count > 0)?;
        let taken = claimed.min(count);
        self.claimed = (taken < claimed).then_some((reason, claimed - taken));
        Some((reason, taken))
    }

    /// Adds moved units to the tallies and to the record.
    pub(super) fn note(
        &self,
        change: OutcomeChange,
        tallies: &mut BTreeMap<TallyKey, Tally>,
        records: &mut Records,
    ) {
        if change.count == 0 {
            return;
        }
        // The tally was created together with the run.
        if let Some(tally) = tallies.get_mut(&self.key) {
            tally.take(change);
        }
        if let (Some(record), Some(to)) = (self.record, self.key.destination()) {
            records.ended(record, to, change);
        }
    }
}
