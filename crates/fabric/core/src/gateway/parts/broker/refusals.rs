//! The messages that the broker has refused since it last confirmed any.
//!
//! A refusal names only a subject. If the broker refuses some of the messages on a subject and takes
//! the others, nothing shows which ones. So refusals are counted, and given to messages when the
//! broker has handled all of them.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_wire::Subject;

use crate::DropReason;

/// Refusals by the hash of their subject.
///
/// Limit: one entry for each subject of an unconfirmed message.
#[derive(Debug, Default)]
pub(crate) struct Refusals(BTreeMap<u64, Refusal>);

#[derive(Debug)]
struct Refusal {
    subject: String,
    reason: DropReason,
    count: u64,
}

impl Refusals {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn add(&mut self, hash: u64, subject: &str, reason: DropReason) {
        let first = || Refusal { subject: subject.to_owned(), reason, count: 0 };
        self.0.entry(hash).or_insert_with(first).count += 1;
    }

    /// Removes and returns the subjects on which only some requests were refused. `published` has
    /// subjects with numbers of messages. Replies on one subject belong to one request, so it does
    /// not matter which of them were refused.
    pub(crate) fn take_ambiguous(
        &mut self,
        published: impl Iterator<Item = (u64, u64)>,
    ) -> BTreeSet<u64> {
        let mut totals = BTreeMap::<u64, u64>::new();
        for (hash, count) in published.filter(|(hash, _)| self.0.contains_key(hash)) {
            *totals.entry(hash).or_default() += count;
        }
        let is_ambiguous = |hash: &u64, refusal: &mut Refusal| {
            totals.get(hash).is_some_and(|total| refusal.count < *total)
                && is_for_requests(&refusal.subject)
        };
        self.0.extract_if(.., is_ambiguous).map(|(hash, _)| hash).collect()
    }

    /// Removes one refusal on a subject, and returns the subject and the reason.
    pub(crate) fn take_one(&mut self, hash: u64) -> Option<(String, DropReason)> {
        let refusal = self.0.get_mut(&hash)?;
        refusal.count -= 1;
        if refusal.count > 0 {
            return Some((refusal.subject.clone(), refusal.reason));
        }
        self.0.remove(&hash).map(|last| (last.subject, last.reason))
    }

    /// Forgets the refusals on all other subjects.
    pub(crate) fn keep_only(&mut self, subjects: impl Iterator<Item = u64>) {
        if !self.is_empty() {
            self.0 = subjects.filter_map(|hash| self.0.remove_entry(&hash)).collect();
        }
    }
}

fn is_for_requests(subject: &str) -> bool {
    matches!(
        Subject::parse(subject),
        Ok(Subject::Broadcast { .. } | Subject::Service { .. } | Subject::Node { .. })
    )
}
