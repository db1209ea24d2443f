//! The states of all buckets that two gateways copy, summed up so that one message compares them.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use antiphon_core::{BucketName, Creator};

use crate::{Version, index::hash, message::Head};

/// The table that the machines of one gateway share. It has a row for each machine.
#[derive(Clone, Debug, Default)]
pub struct Heads {
    sent: Table,
    received: Table,
}

type Table = Arc<Mutex<BTreeMap<BucketName, Row>>>;

#[derive(Debug, Default)]
struct Row {
    /// The state of the home bucket; `None` if it cannot be read.
    head: Option<Head>,
    /// The gateways at the other end.
    peers: Vec<Creator>,
    /// True if a summary has confirmed the head, and the machine has not yet noticed.
    is_confirmed: bool,
}

/// The access of one machine to the table. Dropping it removes the machine's row.
#[derive(Debug)]
pub(crate) struct Share {
    table: Table,
    bucket: BucketName,
}

impl Heads {
    pub(crate) fn of_home(&self, bucket: BucketName) -> Share {
        Share { table: Arc::clone(&self.sent), bucket }
    }

    pub(crate) fn of_copy(&self, bucket: BucketName) -> Share {
        Share { table: Arc::clone(&self.received), bucket }
    }
}

impl Share {
    fn rows(&self) -> MutexGuard<'_, BTreeMap<BucketName, Row>> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn update<'a>(
        &self,
        head: Option<Head>,
        peers: impl Iterator<Item = &'a Creator> + Clone,
    ) {
        let mut rows = self.rows();
        let row = rows.entry(self.bucket.clone()).or_default();
        if row.peers.iter().ne(peers.clone()) {
            row.peers = peers.cloned().collect();
        }
        row.head = head;
    }

    /// Returns the summary for a peer, if this is the first of its buckets. So only one machine
    /// sends it.
    pub(crate) fn summary(&self, peer: &Creator) -> Option<u64> {
        let rows = self.rows();
        let (first, _) = rows.iter().find(|(_, row)| row.head_for(peer).is_some())?;
        (*first == self.bucket).then(|| sum(&rows, peer))
    }

    /// Confirms all buckets that come from a peer, if its summary equals ours.
    pub(crate) fn on_summary(&self, peer: &Creator, summary: u64) {
        let mut rows = self.rows();
        if sum(&rows, peer) == summary {
            rows.values_mut().for_each(|row| row.is_confirmed |= row.head_for(peer).is_some());
        }
    }

    /// Returns true if a summary has confirmed the bucket since the last call.
    pub(crate) fn take_confirmation(&self) -> bool {
        self.rows().get_mut(&self.bucket).is_some_and(|row| std::mem::take(&mut row.is_confirmed))
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.rows().remove(&self.bucket);
    }
}

impl Row {
    fn head_for(&self, peer: &Creator) -> Option<Head> {
        self.head.filter(|_| self.peers.contains(peer))
    }
}

fn sum(rows: &BTreeMap<BucketName, Row>, peer: &Creator) -> u64 {
    let hashes = rows.iter().filter_map(|(bucket, row)| {
        let Head { created, revision, digest } = row.head_for(peer)?;
        Some(hash(bucket.as_str(), Version { created, revision, time: digest }))
    });
    hashes.fold(0, |sum, hash| sum ^ hash)
}
