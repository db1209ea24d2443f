//! Counts of the changes of a copy, for its status and the audit log.

use std::time::Duration;

use crate::{Changes, Status, Write};

/// Shortest time between two summaries.
const SUMMARY: Duration = Duration::from_secs(60);
/// Limit on the keys that a summary names.
const NAMED_MAX: usize = 8;
/// The time for which the status names a local write.
const RECENT: Duration = Duration::from_secs(3600);

#[derive(Debug, Default)]
pub(super) struct Journal {
    /// The changes since the last summary.
    changes: Option<Changes>,
    /// The earliest time of the next summary.
    due: Duration,
    written: u64,
    local_writes: u64,
    local_write: Option<(String, Duration)>,
    /// The sequence number of the last local write. It is reported again if the bucket is reopened.
    pub(super) counted: u64,
}

impl Journal {
    pub(super) fn on_written(&mut self, write: &Write) {
        self.written += 1;
        let changes = self.change(&write.key);
        changes.revision = changes.revision.max(write.version.revision);
        changes.written += u64::from(write.value.is_some());
        changes.removed += u64::from(write.value.is_none());
    }

    pub(super) fn on_local_write(&mut self, key: &str, sequence: u64, now: Duration) {
        if sequence > self.counted && crate::is_key(key) {
            (self.counted, self.local_write) = (sequence, Some((key.to_owned(), now)));
            self.local_writes += 1;
            self.change(key).local_writes += 1;
        }
    }

    fn change(&mut self, key: &str) -> &mut Changes {
        let changes = self.changes.get_or_insert_default();
        if changes.keys.len() < NAMED_MAX {
            changes.keys.insert(key.to_owned());
        }
        changes
    }

    pub(super) fn next_deadline(&self) -> Option<Duration> {
        self.changes.as_ref().map(|_| self.due)
    }

    /// Returns the changes since the last summary, if the next one is due.
    pub(super) fn summary(&mut self, now: Duration) -> Option<Changes> {
        let changes = self.changes.take_if(|_| self.due <= now)?;
        self.due = now + SUMMARY;
        Some(changes)
    }

    pub(super) fn status(&self, now: Duration) -> Status {
        let recent = self.local_write.as_ref().filter(|(_, at)| now < *at + RECENT);
        let (written, local_writes) = (self.written, self.local_writes);
        let local_write = recent.map(|(key, _)| key.clone());
        Status { written, local_writes, local_write, ..Status::default() }
    }
}
