//! The entries of the audit log about requests, built from what the records learn.
//!
//! Each record has at most one open entry. It is closed, and handed to the driver, a moment after
//! a message of the request arrived, so that the copies of a directed request share one entry. The
//! outcome of the messages follows in later entries.

mod entry;
mod foreign;
mod junk;

use std::{collections::BTreeSet, time::Duration};

pub(super) use self::entry::OpenEntry;
use self::{foreign::Foreign, junk::Junk};
use super::{
    Kind, MessageOutcome, ParsedMessage, RecordId, Records, Units,
    outcome::{BY_HINTS, uncount, withheld},
};
use crate::{
    AuditSettings, AuditedRequest, DropReason, Outcome, RegionId, delivery::account::OutcomeChange,
};

/// Time for which further copies of a request are added to its entry.
const GATHER: Duration = Duration::from_millis(250);
/// Time for which outcomes are added to an entry.
const OUTCOMES: Duration = Duration::from_secs(30);
/// Entries are due at multiples of this time, so that the driver writes many of them together.
const TICK: Duration = Duration::from_millis(500);
/// Limit on the payloads and names in the open entries, in bytes. Beyond it, the entries with
/// messages are closed at once.
const BYTES_MAX: usize = 8 << 20;

/// The open entries. Limits: one for each record, those of [`Foreign`], [`BYTES_MAX`], and the
/// finished entries of a single event.
#[derive(Debug)]
pub(super) struct Audit {
    settings: AuditSettings,
    /// Records whose entry was changed by the current event, and how long it may stay open.
    changed: Vec<(RecordId, Duration)>,
    due: BTreeSet<(Duration, RecordId)>,
    finished: Vec<AuditedRequest>,
    /// The size of the payloads and names in the open entries.
    bytes: usize,
    foreign: Foreign,
    junk: Junk,
}

impl Audit {
    pub(super) fn new(settings: AuditSettings) -> Self {
        Self {
            settings,
            changed: Vec::new(),
            due: BTreeSet::new(),
            finished: Vec::new(),
            bytes: 0,
            foreign: Foreign::default(),
            junk: Junk::default(),
        }
    }

    /// Closes an entry. The driver gets it after the current event.
    pub(super) fn close(&mut self, id: RecordId, open: OpenEntry) {
        if let Some(due) = open.due {
            self.due.remove(&(due, id));
        }
        self.finish(open);
    }

    fn finish(&mut self, open: OpenEntry) {
        self.bytes -= open.bytes();
        let entry = open.finish();
        if !entry.is_empty() {
            self.finished.push(entry);
        }
    }
}

impl Records {
    /// Keeps entries for the audit log from now on.
    pub(crate) fn set_audit(&mut self, settings: Option<AuditSettings>) {
        self.audit = settings.map(Audit::new);
    }

    /// Changes the entry of a request, after opening it if necessary.
    pub(super) fn audit(&mut self, id: RecordId, note: impl FnOnce(&mut AuditedRequest)) {
        let Some(audit) = &mut self.audit else { return };
        let Some(record) = self.records.get_mut(&id) else { return };
        if record.kind == Kind::Stray && record.entry.is_none() && !audit.junk.admit_stray() {
            return note(&mut audit.junk.answers);
        }
        let open = record.entry.get_or_insert_with(|| {
            audit.changed.push((id, OUTCOMES));
            Box::new(OpenEntry::new(&record.request))
        });
        note(&mut open.entry);
    }

    /// Adds the outcome of units for a region, unless they were delivered.
    pub(super) fn audit_ended(&mut self, id: RecordId, to: &RegionId, change: OutcomeChange) {
        let corrects = change.cleared > 0 || change.corrected.is_some();
        if change.outcome == Outcome::Delivered && !corrects {
            return;
        }
        self.audit(id, |entry| {
            if let Some(lost) = entry.lost.get_mut(to) {
                change.correct(lost);
            }
            entry.lost.retain(|_, reasons| !reasons.is_empty());
            let doubt = entry.in_doubt.remove(to).unwrap_or_default();
            let mut doubt = doubt.saturating_sub(change.cleared);
            match change.outcome {
                Outcome::Delivered | Outcome::Unlisted => {}
                Outcome::Dropped(reason) => {
                    let reasons = entry.lost.entry(to.clone()).or_default();
                    *reasons.entry(reason).or_default() += change.count;
                }
                Outcome::InDoubt => doubt += change.count,
            }
            if doubt > 0 {
                entry.in_doubt.insert(to.clone(), doubt);
            }
        });
    }

    /// Adds the outcome of a message to the entry of its request, if a client of our region sent it.
    pub(super) fn audit_outcome(&mut self, id: RecordId, outcome: MessageOutcome<'_>) {
        match outcome {
            MessageOutcome::Decided { candidates, .. } => self.audit(id, |entry| {
                for (region, label) in withheld(candidates) {
                    let reasons = entry.not_sent.entry(region.clone()).or_default();
                    *reasons.entry(label.into()).or_default() += 1;
                }
            }),
            // An entry that has been written stays as it is. The next one shows the second attempt.
            MessageOutcome::Reconsidered(candidates) => self.audit(id, |entry| {
                for candidate in candidates {
                    let Some(reasons) = entry.not_sent.get_mut(&candidate.region) else { continue };
                    BY_HINTS.into_iter().for_each(|label| uncount(reasons, label));
                }
                for (region, label) in withheld(candidates) {
                    let reasons = entry.not_sent.entry(region.clone()).or_default();
                    *reasons.entry(label.into()).or_default() += 1;
                }
                entry.not_sent.retain(|_, reasons| !reasons.is_empty());
            }),
            MessageOutcome::NotLocal(reason) => {
                self.audit(id, |entry| uncount(&mut entry.local, &reason));
            }
            MessageOutcome::Rejected(reason) => {
                self.audit(id, |entry| *entry.refused.entry(reason).or_default() += 1);
            }
            MessageOutcome::StaysLocal(reason) => {
                self.audit(id, |entry| *entry.local.entry(reason).or_default() += 1);
            }
            MessageOutcome::Returned(from, Units::Published(count)) => {
                self.audit(id, |entry| *entry.answers.entry(from.clone()).or_default() += count);
            }
            MessageOutcome::Returned(from, Units::Dropped(count, why)) => self.audit(id, |entry| {
                let reasons = entry.lost_answers.entry(from.clone()).or_default();
                *reasons.entry(why).or_default() += count;
            }),
            MessageOutcome::Undecided(_)
            | MessageOutcome::Observed(..)
            | MessageOutcome::Vouched { .. }
            | MessageOutcome::Arrived(..)
            | MessageOutcome::Answered => {}
        }
    }

    /// Adds a message that entered the fabric here to the entry of its request. A message with
    /// another content gets an entry of its own, because clients may use an id more than once.
    pub(super) fn audit_message(&mut self, id: RecordId, message: &ParsedMessage<'_>) {
        let Some(audit) = &mut self.audit else { return };
        let Some(record) = self.records.get_mut(&id) else { return };
        if let Some(other) = record.entry.take_if(|open| !open.takes(message, audit.settings)) {
            audit.close(id, *other);
        }
        let open = record.entry.get_or_insert_with(|| Box::new(OpenEntry::new(&record.request)));
        if !open.has_message() {
            audit.changed.push((id, GATHER));
        }
        audit.bytes -= open.bytes();
        open.add(message, audit.settings);
        audit.bytes += open.bytes();
        open.entry.messages += 1;
    }

    /// Adds a message that is not a valid request to the next entry about such messages.
    pub(crate) fn audit_unreadable(&mut self, subject: &str, reason: DropReason, now: Duration) {
        if let Some(audit) = &mut self.audit {
            audit.junk.add_unreadable(subject, reason, now);
        }
    }

    /// Returns when the next entry is due.
    pub(crate) fn next_audit(&self) -> Option<Duration> {
        let audit = self.audit.as_ref()?;
        let of_records = audit.due.first().map(|(due, _)| *due);
        [of_records, audit.foreign.next_due(), audit.junk.next_due()].into_iter().flatten().min()
    }

    /// Removes and returns the entries that are due by the time `due_by`.
    pub(crate) fn take_audited(&mut self, now: Duration, due_by: Duration) -> Vec<AuditedRequest> {
        let Some(audit) = &mut self.audit else { return Vec::new() };
        for (id, open_for) in std::mem::take(&mut audit.changed) {
            let record = self.records.get_mut(&id);
            let Some(open) = record.and_then(|record| record.entry.as_mut()) else { continue };
            let due = due(now, open_for);
            if open.due.is_none_or(|earlier| due < earlier) {
                if let Some(earlier) = open.due.replace(due) {
                    audit.due.remove(&(earlier, id));
                }
                audit.due.insert((due, id));
            }
        }
        audit.junk.take(now, due_by, &mut audit.finished);
        let is_full = audit.bytes > BYTES_MAX;
        while let Some(open) = audit.foreign.take_due(if is_full { Duration::MAX } else { due_by })
        {
            audit.finish(open);
        }
        // Entries that only gather outcomes are due later, and need little memory.
        let due_by = if is_full { due_by.max(due(now, GATHER)) } else { due_by };
        while let Some((due, id)) = audit.due.first().copied()
            && due <= due_by
        {
            audit.due.remove(&(due, id));
            let record = self.records.get_mut(&id);
            if let Some(open) = record.and_then(|record| record.entry.take()) {
                audit.close(id, *open);
            }
        }
        std::mem::take(&mut audit.finished)
    }
}

/// Returns when an entry is due that may stay open for this time.
fn due(now: Duration, open_for: Duration) -> Duration {
    let ticks = (now + open_for).as_nanos() / TICK.as_nanos() + 1;
    TICK * u32::try_from(ticks).unwrap_or(u32::MAX)
}
