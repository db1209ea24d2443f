//! The account of every unit that this gateway created: created = delivered + dropped + in doubt +
//! pending, for each destination region, kind and collective.
//!
//! A unit is one message for one destination region. The units of one frame have consecutive
//! numbers and form a *run*, and a receipt settles a range of numbers. A unit without a receipt by
//! its deadline is in doubt. A late receipt still settles it, as long as its run is remembered.
//!
//! Events leave half of the room to requests and replies.
//!
//! Any region can claim that it dropped a unit on the way. The unit counts as dropped until its
//! destination reports something else.

mod doubted;
mod run;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

pub(crate) use self::run::{OutcomeChange, ReporterRole};

use self::{doubted::DoubtedRuns, run::Run};
use crate::{
    DropReason,
    delivery::records::{RecordId, Records, UnitDestination},
    model::{
        control::{Outcome, Receipt},
        id::{RegionId, UnitId},
        tally::{Tally, TallyKey, UnitKind},
    },
};

impl Tally {
    /// Counts units whose outcome became known or changed.
    pub(crate) fn take(&mut self, change: OutcomeChange) {
        self.in_doubt -= change.cleared;
        change.correct(&mut self.dropped);
        if let Some((reason, count)) = change.corrected {
            *self.corrected.entry(reason).or_default() += count;
        }
        match change.outcome {
            Outcome::Delivered | Outcome::Unlisted => self.delivered += change.count,
            Outcome::Dropped(reason) if change.count > 0 => {
                *self.dropped.entry(reason).or_default() += change.count;
            }
            Outcome::Dropped(_) => {}
            Outcome::InDoubt => self.in_doubt += change.count,
        }
    }
}

/// The accounts of this gateway.
///
/// Limits: `runs_max` runs, and for each region 2 tallies for each exported collective and one for
/// events.
#[derive(Debug)]
pub(crate) struct Account {
    next_unit: u64,
    runs: BTreeMap<u64, Run>,
    deadlines: BTreeSet<(Duration, u64)>,
    doubted: DoubtedRuns,
    tallies: BTreeMap<TallyKey, Tally>,
    /// The same counts for each request, as far as it is remembered.
    records: Records,
    /// The events that have ended since [`Self::take_ended_events`] was last called. While a report
    /// of the destination can still change the outcome, an event has not ended.
    ended_events: Vec<(UnitId, Outcome)>,
    runs_max: usize,
    doubt_memory: Duration,
}

impl Account {
    pub(crate) fn new(runs_max: usize, doubt_memory: Duration) -> Self {
        Self {
            next_unit: 1,
            runs: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            doubted: DoubtedRuns::default(),
            tallies: BTreeMap::new(),
            records: Records::default(),
            ended_events: Vec::new(),
            runs_max,
            doubt_memory,
        }
    }

    /// Creates `count` units for one frame and returns the first.
    ///
    /// A full account counts the units as dropped and returns `None`.
    pub(crate) fn create(
        &mut self,
        key: TallyKey,
        count: u64,
        deadline: Duration,
        record: Option<RecordId>,
    ) -> Option<UnitId> {
        let runs_max = match key.kind {
            UnitKind::Request | UnitKind::Reply => self.runs_max,
            UnitKind::Event => self.runs_max / 2,
        };
        if self.runs.len() >= runs_max {
            self.make_room_for(key.kind);
        }
        let tally = self.tallies.entry(key.clone()).or_default();
        tally.created += count;
        if let (Some(record), Some(to)) = (record, key.destination()) {
            self.records.created(record, to, count);
        }
        if self.runs.len() >= runs_max {
            let outcome = Outcome::Dropped(DropReason::AccountFull);
            let change = OutcomeChange::of_pending(count, outcome);
            tally.take(change);
            if let (Some(record), Some(to)) = (record, key.destination()) {
                self.records.ended(record, to, change);
            }
            return None;
        }
        let first = self.next_unit;
        self.next_unit += count;
        self.runs.insert(first, Run::new(key, count, deadline, record));
        self.deadlines.insert((deadline, first));
        Some(UnitId(first))
    }

    /// Returns the first unit of the frame that is created next.
    pub(crate) fn next_unit(&self) -> UnitId {
        UnitId(self.next_unit)
    }

    /// Changes the time until which the units of a frame wait for their receipt.
    pub(crate) fn await_receipt(&mut self, first: UnitId, deadline: Duration) {
        let run = self.runs.get_mut(&first.0).filter(|run| run.pending > 0);
        let Some(run) = run else { return };
        self.deadlines.remove(&(run.deadline, first.0));
        run.deadline = deadline;
        self.deadlines.insert((deadline, first.0));
    }

    /// Settles a range of units. Units that are no longer remembered or are settled already are
    /// ignored, so a peer cannot falsify the account. `idle` limits how many runs may be examined
    /// without effect, so that a peer cannot keep us busy with settled units. `role` returns the role
    /// of the sender for units with this destination.
    pub(crate) fn settle(
        &mut self,
        receipt: Receipt,
        now: Duration,
        idle: &mut u32,
        role: impl Fn(&RegionId) -> ReporterRole,
    ) {
        let is_unlisted = receipt.outcome == Outcome::Unlisted;
        let outcome = if is_unlisted { Outcome::Delivered } else { receipt.outcome };
        let first = receipt.unit.0;
        let end = first.saturating_add(receipt.count).min(self.next_unit);
        let mut at = self.runs.range(..=first).next_back().map_or(first, |(start, _)| *start);
        while let Some((&start, run)) = self.runs.range_mut(at..end.max(at)).next() {
            at = start + 1;
            let was_pending = run.pending > 0;
            let units = first.saturating_sub(start)..(end - start).min(run.units);
            let role = role(&run.key.to);
            let count = if outcome == Outcome::Delivered && role == ReporterRole::End {
                run.count_new_deliveries(units)
            } else {
                units.end.saturating_sub(units.start)
            };
            let change = run.settle(count, outcome, role);
            run.note(change, &mut self.tallies, &mut self.records);
            if change.count == 0 {
                let Some(left) = idle.checked_sub(1) else { return };
                *idle = left;
                continue;
            }
            if run.pending > 0 {
                continue;
            }
            self.deadlines.remove(&(run.deadline, start));
            if run.is_final() {
                self.end(start, change.outcome);
            } else {
                run.deadline = now + self.doubt_memory;
                self.deadlines.insert((run.deadline, start));
                if was_pending {
                    self.doubted.add(run.key.kind, start);
                }
            }
        }
        self.trim_doubted();
    }

    fn trim_doubted(&mut self) {
        self.doubted.trim(self.runs.len(), |first| self.runs.contains_key(&first));
    }

    /// Forgets a run in doubt, if there is one that this kind may replace.
    fn make_room_for(&mut self, kind: UnitKind) {
        while let Some(first) = self.doubted.make_room_for(kind) {
            if let Some(run) = self.runs.get(&first).filter(|run| run.pending == 0) {
                self.deadlines.remove(&(run.deadline, first));
                self.end(first, Outcome::InDoubt);
                return;
            }
        }
    }

    /// Removes a run. `outcome` is that of its last units; in doubt if the destination has not
    /// reported it.
    fn end(&mut self, first: u64, outcome: Outcome) {
        if self.runs.remove(&first).is_some_and(|run| run.key.kind == UnitKind::Event) {
            self.ended_events.push((UnitId(first), outcome));
        }
    }

    /// Marks units as in doubt if they have waited too long, and forgets old runs.
    pub(crate) fn expire(&mut self, now: Duration) {
        self.records.expire(now);
        while let Some(&(deadline, first)) = self.deadlines.first()
            && deadline <= now
        {
            self.deadlines.remove(&(deadline, first));
            let Some(run) = self.runs.get_mut(&first) else { continue };
            if run.pending == 0 {
                self.end(first, Outcome::InDoubt);
                continue;
            }
            let change = run.settle(run.pending, Outcome::InDoubt, ReporterRole::End);
            run.note(change, &mut self.tallies, &mut self.records);
            run.deadline = now + self.doubt_memory;
            self.deadlines.insert((run.deadline, first));
            self.doubted.add(run.key.kind, first);
        }
        self.trim_doubted();
    }

    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// Returns true if events have ended since [`Self::take_ended_events`] was last called.
    pub(crate) fn has_ended_events(&self) -> bool {
        !self.ended_events.is_empty()
    }

    /// Removes and returns the units of events that have ended, with their outcomes. An event has a
    /// single unit.
    pub(crate) fn take_ended_events(&mut self) -> Vec<(UnitId, Outcome)> {
        std::mem::take(&mut self.ended_events)
    }

    pub(crate) fn tallies(&self) -> &BTreeMap<TallyKey, Tally> {
        &self.tallies
    }

    pub(crate) fn records(&self) -> &Records {
        &self.records
    }

    pub(crate) fn records_mut(&mut self) -> &mut Records {
        &mut self.records
    }

    /// Returns the number of units without a known outcome. It is counted from the runs, not from
    /// the tallies.
    pub(crate) fn pending(&self) -> u64 {
        self.runs.values().map(|run| run.pending).sum()
    }
}

impl TallyKey {
    /// Returns the destination for the record of a request. Events belong to no request.
    fn destination(&self) -> Option<UnitDestination<'_>> {
        match self.kind {
            UnitKind::Request => Some(UnitDestination::Request(&self.to)),
            UnitKind::Reply => Some(UnitDestination::Reply(&self.to)),
            UnitKind::Event => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::at;

    fn key() -> TallyKey {
        TallyKey { to: "us".parse().unwrap(), kind: UnitKind::Request, collective: None }
    }

    fn account() -> Account {
        Account::new(3, Duration::from_secs(10))
    }

    fn settle(account: &mut Account, unit: u64, count: u64, outcome: Outcome) {
        settle_as(ReporterRole::End, account, Receipt { unit: UnitId(unit), count, outcome });
    }

    fn settle_as(role: ReporterRole, account: &mut Account, receipt: Receipt) {
        account.settle(receipt, at(5).mono, &mut 10, |_| role);
    }

    fn tally(account: &Account) -> Tally {
        account.tallies()[&key()].clone()
    }

    #[test]
    fn one_receipt_settles_the_units_of_several_frames() {
        let mut account = account();
        account.create(key(), 3, at(5).mono, None).unwrap();
        account.create(key(), 2, at(5).mono, None).unwrap();
        settle(&mut account, 2, 3, Outcome::Delivered);
        assert_eq!((tally(&account).delivered, account.pending()), (3, 2));
        settle(&mut account, 1, 5, Outcome::Dropped(DropReason::NoRoute));
        assert_eq!((tally(&account).pending(), account.pending()), (0, 0));
        assert_eq!(account.next_deadline(), None);
    }

    #[test]
    fn repeated_receipt_settles_no_other_unit_of_its_frame() {
        let mut account = account();
        account.create(key(), 200, at(5).mono, None).unwrap();
        for (unit, count, delivered) in [(1, 70, 70), (1, 70, 70), (60, 20, 79), (1, 200, 200)] {
            settle(&mut account, unit, count, Outcome::Delivered);
            assert_eq!(tally(&account).delivered, delivered);
        }
    }

    #[test]
    fn a_late_receipt_clears_doubt_until_it_is_forgotten() {
        let mut account = account();
        account.create(key(), 2, at(5).mono, None).unwrap();
        account.expire(at(5).mono);
        assert_eq!(tally(&account).in_doubt, 2);
        settle(&mut account, 1, 1, Outcome::Delivered);
        assert_eq!((tally(&account).in_doubt, tally(&account).delivered), (1, 1));
        account.expire(at(15).mono);
        settle(&mut account, 2, 1, Outcome::Delivered);
        assert_eq!((tally(&account).in_doubt, tally(&account).delivered), (1, 1));
    }

    #[test]
    fn a_destination_corrects_what_a_carrier_reports() {
        let mut account = account();
        account.create(key(), 3, at(5).mono, None).unwrap();
        let dropped = [DropReason::NoRoute, DropReason::Expired].map(Outcome::Dropped);
        for outcome in [Outcome::Delivered].into_iter().chain(dropped) {
            let receipt = Receipt { unit: UnitId(1), count: 3, outcome };
            settle_as(ReporterRole::Carrier, &mut account, receipt);
        }
        assert_eq!(tally(&account).dropped, [(DropReason::NoRoute, 3)].into());
        settle(&mut account, 1, 1, Outcome::Delivered);
        settle(&mut account, 2, 1, Outcome::Dropped(DropReason::PolicyAccept));
        let dropped = [(DropReason::NoRoute, 1), (DropReason::PolicyAccept, 1)].into();
        assert_eq!((tally(&account).delivered, tally(&account).dropped), (1, dropped));
        settle(&mut account, 3, 1, Outcome::Delivered);
        assert_eq!((tally(&account).delivered, account.runs.len()), (2, 0));
    }

    #[test]
    fn settled_doubt_uses_no_memory() {
        let mut account = account();
        // The oldest run stays in doubt, ahead of all others.
        account.create(key(), 1, at(0).mono, None).unwrap();
        for round in 1..100 {
            let unit = account.create(key(), 9, at(round).mono, None).unwrap();
            account.expire(at(round).mono);
            for late in 0..9 {
                settle(&mut account, unit.0 + late, 1, Outcome::Delivered);
                assert!(account.doubted.len() <= 4, "{:?}", account.doubted);
            }
        }
        account.expire(at(1000).mono);
        assert!(account.runs.is_empty() && account.doubted.len() == 0);
    }

    #[test]
    fn a_receipt_for_too_many_units_settles_only_open_ones() {
        let mut account = account();
        account.create(key(), 1, at(5).mono, None).unwrap();
        settle(&mut account, 0, u64::MAX, Outcome::Delivered);
        settle(&mut account, 1, 1, Outcome::Dropped(DropReason::Expired));
        settle(&mut account, 77, 1, Outcome::InDoubt);
        assert_eq!(tally(&account).delivered, 1);
        assert!(tally(&account).dropped.is_empty());
    }

    #[test]
    fn an_event_in_doubt_ends_when_its_receipt_arrives_or_is_no_longer_expected() {
        let event = || TallyKey { kind: UnitKind::Event, ..key() };
        let mut account = Account::new(8, Duration::from_secs(10));
        let arrives = account.create(event(), 1, at(5).mono, None).unwrap();
        let lost = account.create(event(), 1, at(5).mono, None).unwrap();
        account.expire(at(5).mono);
        assert!(!account.has_ended_events());
        settle(&mut account, arrives.0, 1, Outcome::Delivered);
        assert_eq!(account.take_ended_events(), [(arrives, Outcome::Delivered)]);
        account.expire(at(15).mono);
        assert_eq!(account.take_ended_events(), [(lost, Outcome::InDoubt)]);
    }

    #[test]
    fn a_unit_is_not_in_doubt_before_its_new_deadline() {
        let mut account = account();
        let unit = account.create(key(), 1, at(5).mono, None).unwrap();
        account.await_receipt(unit, at(9).mono);
        account.expire(at(8).mono);
        assert_eq!((tally(&account).in_doubt, account.next_deadline()), (0, Some(at(9).mono)));
        account.expire(at(9).mono);
        assert_eq!(tally(&account).in_doubt, 1);
    }

    #[test]
    fn events_leave_room_for_requests() {
        let mut account = Account::new(4, Duration::from_secs(10));
        let mut create = |kind| account.create(TallyKey { kind, ..key() }, 1, at(5).mono, None);
        let events = [(); 3].map(|()| create(UnitKind::Event).is_some());
        let requests = [(); 3].map(|()| create(UnitKind::Request).is_some());
        assert_eq!((events, requests), ([true, true, false], [true, true, false]));
    }

    #[test]
    fn events_never_replace_requests_in_doubt() {
        let event = || TallyKey { kind: UnitKind::Event, ..key() };
        let mut account = Account::new(2, Duration::from_secs(10));
        let request = account.create(key(), 1, at(5).mono, None).unwrap();
        account.expire(at(5).mono);
        assert_eq!(account.create(event(), 1, at(6).mono, None), None);
        settle(&mut account, request.0, 1, Outcome::Delivered);
        assert_eq!((tally(&account).in_doubt, tally(&account).delivered), (0, 1));

        let event = account.create(event(), 1, at(6).mono, None).unwrap();
        account.create(key(), 1, at(20).mono, None).unwrap();
        account.expire(at(6).mono);
        account.create(key(), 1, at(20).mono, None).unwrap();
        assert_eq!(account.take_ended_events(), [(event, Outcome::InDoubt)]);
    }

    #[test]
    fn a_full_account_counts_new_units_as_dropped() {
        let mut account = account();
        for _ in 0..3 {
            assert!(account.create(key(), 1, at(5).mono, None).is_some());
        }
        assert_eq!(account.create(key(), 4, at(5).mono, None), None);
        assert_eq!(tally(&account).dropped[&DropReason::AccountFull], 4);
        assert_eq!(tally(&account).pending(), account.pending());
    }
}
