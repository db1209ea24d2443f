//! The outcome of a message at this gateway, and what it adds to the record of its request.

use std::{borrow::Borrow, collections::BTreeMap};

use antiphon_wire::{CallerId, Collective, RequestHead};

use super::{
    ENTRY_BYTES, Handled, Kind, ParsedMessage, Question, Record, RecordId, Records, RequestMessage,
    TARGET_MAX, VouchedView, count, entry,
};
use crate::{
    Candidate, DropReason, Now, RegionId, Rejection, Verdict,
    delivery::observations::{Observed, ObservedNews},
};

/// The labels of the rejections for which [`Rejection::is_by_hints`] returns true.
pub(super) const BY_HINTS: [&str; 2] = ["not-there", "service-elsewhere"];

/// The outcome of a message of a request, or of replies to it.
#[derive(Clone, Copy, Debug)]
pub(crate) enum MessageOutcome<'a> {
    /// The gateway decided which regions get the request of a client of our region.
    Decided { head: &'a RequestHead, message: RequestMessage<'a>, candidates: &'a [Candidate] },
    /// The gateway has new verdicts for these regions, which hints had ruled out.
    Reconsidered(&'a [Candidate]),
    /// A message that was counted as local for this reason has turned out not to be.
    NotLocal(DropReason),
    /// The request did not reach the decision. `Rejected` or `StaysLocal` follows, with the reason.
    Undecided(RequestMessage<'a>),
    /// The request was dropped before it became a unit.
    Rejected(DropReason),
    /// No other region needs the request.
    StaysLocal(DropReason),
    /// The gateway only observes the request's collective.
    Observed(&'a Collective, Observed<'a>),
    /// Our region vouches for the caller, who has another name on our nodes.
    Vouched { region: &'a RegionId, caller: &'a CallerId, seen_as: &'a CallerId },
    /// A frame with the request ended here.
    Arrived(RequestMessage<'a>, Units),
    /// Replies of our nodes enter the fabric.
    Answered,
    /// A frame with replies from this region ended here.
    Returned(&'a RegionId, Units),
}

/// A number of units of a frame that ended in the same way.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Units {
    Published(u64),
    Dropped(u64, DropReason),
}

impl Records {
    /// Adds an outcome to the record of a request, and to its entry in the audit log.
    pub(crate) fn add(
        &mut self,
        request: &str,
        outcome: MessageOutcome<'_>,
        now: Now,
    ) -> (RecordId, ObservedNews) {
        let is_answer = matches!(outcome, MessageOutcome::Answered | MessageOutcome::Returned(..));
        let (id, record) =
            self.open(request, if is_answer { Kind::Stray } else { Kind::Known }, now);
        let mut news = ObservedNews::default();
        let grown = match outcome {
            MessageOutcome::Decided { head, message, candidates } => {
                record.add_question(head, message) + record.add_withheld(candidates)
            }
            MessageOutcome::Reconsidered(candidates) => {
                record.remove_hinted(candidates);
                record.add_withheld(candidates)
            }
            MessageOutcome::NotLocal(reason) => {
                uncount(&mut record.local, &reason);
                0
            }
            MessageOutcome::Undecided(_) | MessageOutcome::Answered => 0,
            MessageOutcome::Rejected(reason) => count(&mut record.refused, reason),
            MessageOutcome::StaysLocal(reason) => count(&mut record.local, reason),
            MessageOutcome::Observed(_, observed) => record.add_observed(observed, &mut news),
            MessageOutcome::Vouched { .. } if record.vouched.is_some() => 0,
            MessageOutcome::Vouched { region, caller, seen_as } => {
                record.vouched = Some(VouchedView {
                    region: region.clone(),
                    caller: caller.to_string(),
                    seen_as: seen_as.to_string(),
                });
                caller.as_str().len() + seen_as.as_str().len()
            }
            MessageOutcome::Arrived(message, units) => {
                add_units(&mut record.published, message.from, units)
            }
            MessageOutcome::Returned(from, units) => add_units(&mut record.returned, from, units),
        };
        self.grow(id, grown);
        // The record grows only at the first reply of each region.
        if let MessageOutcome::Returned(from, _) = outcome
            && grown > 0
        {
            self.note_answering(id, from, now.mono);
        }
        if let MessageOutcome::Decided { message, .. } | MessageOutcome::Undecided(message) =
            outcome
        {
            let message = &ParsedMessage::new(message);
            self.describe(id, message);
            self.audit_message(id, message);
        } else if let MessageOutcome::Arrived(message, _) = outcome {
            self.describe(id, &ParsedMessage::new(message));
        }
        self.audit_outcome(id, outcome);
        (id, news)
    }
}

// These functions return the size in bytes that the record grew by.
impl Record {
    fn add_question(&mut self, head: &RequestHead, message: RequestMessage<'_>) -> usize {
        self.messages += 1;
        if self.asked.is_some() {
            return 0;
        }
        let target = message.target.describe(head.collective.as_str());
        let target: String = target.chars().take(TARGET_MAX).collect();
        let grown = target.len() + head.caller.as_str().len();
        self.asked = Some(Question { head: head.clone(), target });
        grown
    }

    fn add_withheld(&mut self, candidates: &[Candidate]) -> usize {
        let before = self.kept_from.len();
        for (region, label) in withheld(candidates) {
            let mut known = self.kept_from.iter_mut();
            match known.find(|(other, why, _)| other == region && *why == label) {
                Some((.., count)) => *count += 1,
                None => self.kept_from.push((region.clone(), label, 1)),
            }
        }
        (self.kept_from.len() - before) * ENTRY_BYTES
    }

    /// Takes back that hints kept one message from these regions.
    fn remove_hinted(&mut self, candidates: &[Candidate]) {
        for Candidate { region, .. } in candidates {
            let mut known = self.kept_from.iter_mut();
            let hinted = known.find(|(other, why, _)| other == region && BY_HINTS.contains(why));
            if let Some((.., count)) = hinted {
                *count -= 1;
            }
        }
        self.kept_from.retain(|(.., count)| *count > 0);
    }

    fn add_observed(&mut self, outcome: Observed<'_>, news: &mut ObservedNews) -> usize {
        news.is_new_request = self.observed.is_none();
        let observed = self.observed.get_or_insert_default();
        match outcome {
            Observed::Accepted(regions) => {
                news.is_new_outcome = observed.accepted.is_empty();
                let add = |region| {
                    let (count, grown) = entry(&mut observed.accepted, region);
                    *count += 1;
                    grown
                };
                regions.iter().map(add).sum()
            }
            Observed::Rejected(reason) => {
                let counts =
                    if reason.is_local() { &mut self.local } else { &mut observed.refused };
                news.is_new_outcome = !counts.contains_key(&reason);
                count(counts, reason)
            }
        }
    }
}

/// Returns the regions that hold the collective but do not get a message, with the reasons.
pub(super) fn withheld(
    candidates: &[Candidate],
) -> impl Iterator<Item = (&RegionId, &'static str)> {
    candidates.iter().filter_map(|Candidate { region, verdict }| match verdict {
        Verdict::Accepted
        | Verdict::Rejected(Rejection::OwnRegion | Rejection::CollectiveNotHeld) => None,
        Verdict::Rejected(rejection) => Some((region, rejection.label())),
    })
}

/// Takes back one count, if there is any.
pub(super) fn uncount<K: Ord + Borrow<Q>, Q: Ord + ?Sized>(counts: &mut BTreeMap<K, u64>, key: &Q) {
    match counts.get_mut(key) {
        Some(count) if *count > 1 => *count -= 1,
        Some(_) | None => drop(counts.remove(key)),
    }
}

/// Counts units under their region of origin. Returns the size in bytes that the list grew by.
fn add_units(list: &mut Vec<(RegionId, Handled)>, from: &RegionId, units: Units) -> usize {
    let (handled, grown) = entry(list, from);
    match units {
        Units::Published(count) => handled.published += count,
        Units::Dropped(count, reason) => *handled.dropped.entry(reason).or_default() += count,
    }
    grown
}
