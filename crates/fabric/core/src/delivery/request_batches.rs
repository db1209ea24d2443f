//! Copies of one directed request, gathered so that their payload crosses a link once.
//!
//! A client that addresses ten thousand nodes publishes the same bytes ten thousand times, on as
//! many subjects. This module gathers the copies into an open *batch* while more messages are
//! waiting behind them, or during a [burst](super::burst). So a request to an idle gateway is never
//! delayed. A batch is also limited in time, in identities and in bytes.
//!
//! There is at most one open batch for each reply subject. Any other message with that reply
//! subject closes the batch first, so the messages of one client keep their order. A repeated
//! identity closes the batch too, because a client that sends a request twice wants it delivered
//! twice.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use bytes::Bytes;

use crate::model::{hash, id::RegionId};

/// Longest time that a batch stays open. It covers a pause between two reads from the broker, and
/// is too short for clients to notice.
pub(crate) const WINDOW: Duration = Duration::from_millis(5);
/// Limit on the open batches, and so on the clients whose copies may interleave. A further batch
/// closes the oldest one.
pub(crate) const OPEN_MAX: usize = 32;
/// Limit on the identities in one batch. A larger batch would save little more, and its frame would
/// delay other frames.
const IDENTITIES_MAX: usize = 1024;
/// Limit on the bytes of identities in one batch.
const IDENTITIES_BYTES_MAX: usize = 64 << 10;
/// Limit on the payload of a request that is gathered, in bytes. For larger payloads, the
/// comparison costs more than it saves.
pub(crate) const PAYLOAD_BYTES_MAX: usize = 256 << 10;

/// The id of a copy that is kept for a second attempt, unique within the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CopyId(pub(crate) u64);

/// The open batches. `R` is the data read from the first copy, which is valid for all copies.
///
/// Limits: [`OPEN_MAX`] batches of [`PAYLOAD_BYTES_MAX`] bytes, and for each region
/// [`IDENTITIES_BYTES_MAX`] and one identity, for [`WINDOW`].
#[derive(Debug)]
pub(crate) struct RequestBatches<R> {
    /// The batches, the oldest first. Each has its own reply subject.
    open: VecDeque<RequestBatch<R>>,
}

/// Copies of one request.
#[derive(Debug)]
pub(crate) struct RequestBatch<R> {
    /// The data read from the first copy.
    pub(crate) read: R,
    /// The client's transport message.
    pub(crate) payload: Bytes,
    /// The time when the first copy arrived.
    pub(crate) since: Duration,
    /// The identities that the copies are for, by destination region, in the order of publication.
    /// Each region's list has no duplicates.
    pub(crate) identities: BTreeMap<RegionId, Vec<String>>,
    /// The copies that are kept for a second attempt, with their positions in `identities`.
    pub(crate) kept: BTreeMap<RegionId, Vec<(u64, CopyId)>>,
    reply_to: String,
    /// Hashes of the identities. A collision only closes the batch early.
    seen: BTreeSet<u64>,
    bytes: usize,
}

/// One message that may be a copy.
#[derive(Clone, Debug)]
pub(crate) struct RequestCopy<'a> {
    /// The client's transport message.
    pub(crate) payload: Bytes,
    /// The reply subject in it.
    pub(crate) reply_to: &'a str,
    /// The node that the copy is for.
    pub(crate) identity: &'a str,
    /// The regions that get the copy.
    pub(crate) regions: &'a [RegionId],
    /// Its id, if it is kept for a second attempt.
    pub(crate) kept: Option<CopyId>,
}

impl<R> RequestBatches<R> {
    pub(crate) fn new() -> Self {
        Self { open: VecDeque::new() }
    }

    /// Returns true if messages with this payload may be gathered.
    pub(crate) fn accepts(payload: &Bytes) -> bool {
        payload.len() <= PAYLOAD_BYTES_MAX
    }

    /// Adds a message to the batch with the same payload, or opens a new batch. Returns the batches
    /// that this closes, in order: one that is now full or that the message cannot join, and the
    /// oldest one if there are too many.
    pub(crate) fn add(
        &mut self,
        copy: &RequestCopy<'_>,
        now: Duration,
        read: impl FnOnce() -> R,
    ) -> [Option<RequestBatch<R>>; 2] {
        let at = self.open.iter().rposition(|batch| batch.reply_to == copy.reply_to);
        let batch = at.and_then(|at| self.open.get_mut(at));
        let joins =
            batch.is_some_and(|batch| same(&batch.payload, &copy.payload) && batch.add(copy));
        let ends = at.filter(|at| !joins || self.open.get(*at).is_some_and(RequestBatch::is_full));
        let closed = ends.and_then(|at| self.open.remove(at));
        let mut oldest = None;
        if !joins {
            if self.open.len() >= OPEN_MAX {
                oldest = self.open.pop_front();
            }
            self.open.push_back(RequestBatch::new(copy, now, read()));
        }
        [closed, oldest]
    }

    /// Returns the open batches.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &RequestBatch<R>> {
        self.open.iter()
    }

    /// Closes the batch of this reply subject.
    pub(crate) fn close(&mut self, reply_to: &str) -> Option<RequestBatch<R>> {
        let at = self.open.iter().position(|batch| batch.reply_to == reply_to)?;
        self.open.remove(at)
    }

    /// Closes the oldest batch if it has been open for [`WINDOW`].
    pub(crate) fn close_due(&mut self, now: Duration) -> Option<RequestBatch<R>> {
        let due = self.next_deadline().is_some_and(|deadline| deadline <= now);
        if due { self.open.pop_front() } else { None }
    }

    /// Closes the oldest batch.
    pub(crate) fn close_next(&mut self) -> Option<RequestBatch<R>> {
        self.open.pop_front()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.open.front().map(|batch| batch.since + WINDOW)
    }
}

impl<R> RequestBatch<R> {
    fn new(copy: &RequestCopy<'_>, now: Duration, read: R) -> Self {
        let mut batch = Self {
            read,
            payload: copy.payload.clone(),
            since: now,
            identities: BTreeMap::new(),
            kept: BTreeMap::new(),
            reply_to: copy.reply_to.to_owned(),
            seen: BTreeSet::new(),
            bytes: 0,
        };
        batch.add(copy);
        batch
    }

    /// Adds a copy. Returns false if the batch already contains its identity.
    fn add(&mut self, copy: &RequestCopy<'_>) -> bool {
        if !self.seen.insert(hash::fnv1a(copy.identity.as_bytes())) {
            return false;
        }
        self.bytes += copy.identity.len();
        for region in copy.regions {
            if let Some(kept) = copy.kept {
                let position = self.identities.get(region).map_or(0, Vec::len) as u64;
                self.kept.entry(region.clone()).or_default().push((position, kept));
            }
            match self.identities.get_mut(region) {
                Some(identities) => identities.push(copy.identity.to_owned()),
                None => {
                    self.identities.insert(region.clone(), vec![copy.identity.to_owned()]);
                }
            }
        }
        true
    }

    fn is_full(&self) -> bool {
        self.seen.len() >= IDENTITIES_MAX || self.bytes >= IDENTITIES_BYTES_MAX
    }
}

/// Returns true if the payloads are equal. Compares the bytes only if they are at different
/// addresses.
pub(crate) fn same(payload: &Bytes, other: &Bytes) -> bool {
    (payload.as_ptr() == other.as_ptr() && payload.len() == other.len()) || payload == other
}

#[cfg(test)]
mod tests;
