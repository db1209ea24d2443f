//! Entries that sum up what belongs to no known request, so that a flood takes few lines.

use std::time::Duration;

use super::{GATHER, OUTCOMES, due};
use crate::{AuditedRequest, DropReason, delivery::records::TARGET_MAX};

/// Limit on the entries about answers to unknown requests in each period of [`OUTCOMES`]. Some are
/// normal: a gateway delivers the answers to the requests of a sibling that has stopped.
const STRAYS_MAX: usize = 16;
/// Limit on the regions in the sum of further answers. Beyond it, the sum is written at once.
const REGIONS_MAX: usize = 256;

/// The sums that are not written yet.
#[derive(Debug, Default)]
pub(super) struct Junk {
    /// Messages that are not valid requests, and when their entry is due.
    unreadable: Option<(Duration, AuditedRequest)>,
    /// When the last such entry was written.
    written: Option<Duration>,
    /// The entries about answers to unknown requests that were opened in this period.
    strays: usize,
    /// The end of this period.
    period: Option<Duration>,
    /// The further answers to unknown requests.
    pub(super) answers: AuditedRequest,
}

impl Junk {
    /// Adds a message that is not a valid request.
    pub(super) fn add_unreadable(&mut self, subject: &str, reason: DropReason, now: Duration) {
        let is_flood = self.written.is_some_and(|written| now < written + OUTCOMES);
        let (_, entry) = self.unreadable.get_or_insert_with(|| {
            let subject = subject.chars().take(TARGET_MAX).collect();
            let due = due(now, if is_flood { OUTCOMES } else { GATHER });
            (due, AuditedRequest { subject, ..AuditedRequest::default() })
        });
        entry.messages += 1;
        *entry.refused.entry(reason).or_default() += 1;
    }

    /// Returns true if the answers to one more unknown request get an entry of their own.
    pub(super) fn admit_stray(&mut self) -> bool {
        self.strays = self.strays.saturating_add(1);
        self.strays <= STRAYS_MAX
    }

    pub(super) fn next_due(&self) -> Option<Duration> {
        self.unreadable.as_ref().map(|(due, _)| *due).into_iter().chain(self.period).min()
    }

    /// Moves the sums that are due by the time `due_by` to `finished`.
    pub(super) fn take(
        &mut self,
        now: Duration,
        due_by: Duration,
        finished: &mut Vec<AuditedRequest>,
    ) {
        if let Some((_, entry)) = self.unreadable.take_if(|(due, _)| *due <= due_by) {
            self.written = Some(now);
            finished.push(entry);
        }
        if self.strays == 0 {
            return;
        }
        let is_over = *self.period.get_or_insert_with(|| due(now, OUTCOMES)) <= due_by;
        if is_over {
            (self.strays, self.period) = (0, None);
        }
        let regions = self.answers.answers.len() + self.answers.lost_answers.len();
        if regions > REGIONS_MAX || (is_over && !self.answers.is_empty()) {
            finished.push(std::mem::take(&mut self.answers));
        }
    }
}
