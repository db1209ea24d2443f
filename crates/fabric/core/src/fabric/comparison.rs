//! Synchronises a set of signed entries with one peer. The list of regions and the orders both use
//! it.
//!
//! Sending each change once is not enough: a peer may be down at that moment, or restart with an
//! old file. Sending all entries regularly would load idle links. So peers compare checksums when
//! their link comes up, and transfer only the entries that differ. Entries are grouped by a *key*,
//! such as their region, and those with one key travel together.
//!
//! For example, `us-1` was down while `eu` gave a halt:
//!
//! ```text
//!  eu-1                                      us-1
//!   │◀───────────── Summary ──────────────────▶│  one checksum of all entries; they differ
//!   │◀────────────── Offer ───────────────────▶│  a checksum for each key
//!   │◀────────────── Want ─────────────────────│  the keys whose checksums differ from its own
//!   │────────────── Entries ──────────────────▶│
//! ```
//!
//! A later change is announced with an offer of its key. While nothing changes, nothing is sent.
//!
//! The invariant is that a difference does not last unnoticed. If this gateway refuses an entry,
//! for example because it cannot verify it, it requests the entry again with growing pauses. After
//! [`FAULT_AFTER`], it reports the difference as a fault. Otherwise, two gateways could enforce
//! different halts while both looked healthy.
//!
//! A small message from the peer can cause much work here, so answers are rate-limited. Each answer
//! has a cost, expressed as a time, and the peer's budget refills in real time.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crate::model::{
    comparison::{ComparisonMessage, OFFERED_MAX, WANTED_MAX},
    hash::fnv1a,
};

/// The size of a peer's budget: the total cost of the answers that it can get in one burst.
const BUDGET: Duration = Duration::from_secs(16);
/// The cost of handling a summary, which takes a pass over all entries.
const SUMMARY_COST: Duration = Duration::from_secs(1);
/// The base cost of sending the entries with one key. Each byte costs another microsecond.
const ENTRIES_COST: Duration = Duration::from_millis(1);
/// The time after which missing entries are reported as a fault.
const FAULT_AFTER: Duration = Duration::from_secs(60);
/// The shortest and the longest pause before refused entries are requested again.
const RETRY: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(600));
/// Limit on the differences that are remembered for one peer. Further ones are neither reported nor
/// tried again until the next summary.
const MISSING_MAX: usize = 256;

/// This gateway's entries, as far as one peer may get them.
pub(crate) trait Replica {
    type Key: Clone + Ord;
    type Entry;
    /// The number of keys to request at a time; at most [`WANTED_MAX`].
    const WINDOW: usize = WANTED_MAX;

    /// Returns false while this gateway does not have a complete set of entries. It then sends
    /// neither a checksum nor a full offer.
    fn has_complete_set(&self) -> bool;
    fn keys(&self) -> impl Iterator<Item = &Self::Key>;
    /// Returns a checksum of the entries with this key, or `None` if there are none.
    fn checksum(&self, key: &Self::Key) -> Option<u64>;
    /// Returns true if the peer's entries with this key and checksum would add nothing to ours.
    fn already_has(&self, key: &Self::Key, checksum: u64) -> bool {
        self.checksum(key) == Some(checksum)
    }
    fn entries(&self, key: &Self::Key) -> Vec<Self::Entry>;
    /// Returns the approximate size of an entry, in bytes.
    fn entry_bytes(entry: &Self::Entry) -> usize;
}

type ReplicaMessage<R> = ComparisonMessage<<R as Replica>::Key, <R as Replica>::Entry>;

/// The state of the comparison with one peer. Call [`Self::take_due_messages`] after each change,
/// to get the messages to send.
#[derive(Debug)]
pub(crate) struct PeerComparison<K> {
    peer: PeerSyncState,
    /// The last summary that this gateway has sent, if any. The inner value is `None` if our
    /// entries were not complete.
    sent: Option<Option<u64>>,
    is_summary_due: bool,
    is_offer_due: bool,
    /// The keys that have changed, and are still to be offered. Limit: our keys.
    changed: BTreeSet<K>,
    /// The keys that the peer has requested, and whose entries are still to be sent. Limit: twice
    /// [`WANTED_MAX`].
    requested_by_peer: BTreeSet<K>,
    /// The keys that the peer has offered, and that are not requested yet, with their checksums.
    /// Limit: [`OFFERED_MAX`].
    offered: BTreeMap<K, u64>,
    /// The keys whose entries are on their way or were refused. Limit: [`MISSING_MAX`] refused
    /// ones, and [`WANTED_MAX`] more.
    missing: BTreeMap<K, MissingEntries>,
    /// The time at which the peer's budget will be full again.
    budget_full_at: Duration,
}

/// This gateway's knowledge of the peer's entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PeerSyncState {
    /// The peer has sent no summary. It uses no list, or its release exchanges no orders.
    Silent,
    /// The peer has sent this summary, which is not yet compared with ours.
    Summarised(Option<u64>),
    /// The peer's summary differs from ours, so the peer will send an offer.
    Differs,
    /// The peer has nothing that this gateway lacks.
    Equal,
    /// The peer has offered all its keys.
    Offered,
}

/// The entries with one key that the peer has, and that this gateway has requested or refused.
#[derive(Debug)]
struct MissingEntries {
    /// The checksum in the peer's offer; `None` if the peer sent the entries without an offer.
    checksum: Option<u64>,
    since: Duration,
    /// The reason why this gateway last refused the entries.
    refusal: Option<String>,
    /// The time at which to request the entries again; `None` while a request is open.
    retry_at: Option<Duration>,
}

impl<K> Default for PeerComparison<K> {
    fn default() -> Self {
        Self {
            peer: PeerSyncState::Silent,
            sent: None,
            is_summary_due: false,
            is_offer_due: false,
            changed: BTreeSet::new(),
            requested_by_peer: BTreeSet::new(),
            offered: BTreeMap::new(),
            missing: BTreeMap::new(),
            budget_full_at: Duration::ZERO,
        }
    }
}

impl<K: Clone + Ord> PeerComparison<K> {
    /// Returns true if the peer takes part in the comparison, which its first summary or full offer
    /// shows.
    pub(crate) fn peer_takes_part(&self) -> bool {
        self.peer != PeerSyncState::Silent
    }

    /// Returns true if this gateway waits for nothing from the peer.
    pub(crate) fn awaits_nothing_from_peer(&self) -> bool {
        let is_known = match self.peer {
            PeerSyncState::Silent | PeerSyncState::Equal | PeerSyncState::Offered => true,
            PeerSyncState::Summarised(_) | PeerSyncState::Differs => false,
        };
        is_known && self.offered.is_empty() && !self.awaits_requested_entries()
    }

    /// Returns true if the peer has offered all its entries, and they have arrived.
    pub(crate) fn has_fetched_all(&self) -> bool {
        self.peer == PeerSyncState::Offered && self.awaits_nothing_from_peer()
    }

    /// Returns true if the peer has entries that this gateway has refused.
    pub(crate) fn has_refused_entries(&self) -> bool {
        self.missing.values().any(|entries| entries.refusal.is_some())
    }

    /// Starts or restarts the comparison. The peer offers all its entries if our summary differs
    /// from its own.
    pub(crate) fn schedule_summary(&mut self) {
        self.is_summary_due = true;
        // On a restart, the peer does not send its summary again, which is what normally triggers
        // our offer. It still expects an offer if the summaries differ.
        if self.sent.is_some() {
            self.schedule_full_offer();
        }
    }

    /// Offers all our entries.
    pub(crate) fn schedule_full_offer(&mut self) {
        self.is_offer_due |= self.peer_takes_part();
    }

    /// Offers the entries with these keys.
    pub(crate) fn schedule_offer_of<'a>(&mut self, keys: impl IntoIterator<Item = &'a K>)
    where
        K: 'a,
    {
        if self.peer_takes_part() {
            self.changed.extend(keys.into_iter().cloned());
        }
    }

    /// Handles a message. Returns the entries in it, for which [`Self::on_entries_merged`] must
    /// follow.
    pub(crate) fn on_message<E>(
        &mut self,
        message: ComparisonMessage<K, E>,
    ) -> Option<(K, Vec<E>)> {
        match message {
            ComparisonMessage::Summary(theirs) => self.peer = PeerSyncState::Summarised(theirs),
            ComparisonMessage::Offer { keys, is_whole } => {
                if is_whole {
                    // The peer's summary may still be waiting for the budget. Its state is
                    // overwritten here, so our own offer must be scheduled now.
                    self.is_offer_due |= matches!(self.peer, PeerSyncState::Summarised(_));
                    self.peer = PeerSyncState::Offered;
                    // Stop retrying the keys that the peer no longer has. Open requests stay,
                    // because the peer answers every request.
                    let has: BTreeSet<&K> = keys.iter().map(|(key, _)| key).collect();
                    self.missing
                        .retain(|key, entries| entries.retry_at.is_none() || has.contains(key));
                }
                let room = OFFERED_MAX.saturating_sub(self.offered.len());
                self.offered.extend(keys.into_iter().take(room));
            }
            ComparisonMessage::Want(keys) => {
                let room = (2 * WANTED_MAX).saturating_sub(self.requested_by_peer.len());
                self.requested_by_peer.extend(keys.into_iter().take(room));
            }
            ComparisonMessage::Entries { key, entries } => return Some((key, entries)),
        }
        None
    }

    /// Records that the entries with a key have arrived. `refusal` is the reason if this gateway
    /// has refused one of them.
    pub(crate) fn on_entries_merged(&mut self, key: K, refusal: Option<String>, now: Duration) {
        let known = self.missing.remove(&key);
        if refusal.is_some() && self.missing.len() < MISSING_MAX {
            let (checksum, since) =
                known.map_or((None, now), |entries| (entries.checksum, entries.since));
            // The pause is as long as the difference has lasted, so it doubles with each attempt.
            let retry_at = Some(now + now.saturating_sub(since).clamp(RETRY.0, RETRY.1));
            self.missing.insert(key, MissingEntries { checksum, since, refusal, retry_at });
        }
    }

    /// Returns the messages that are due.
    pub(crate) fn take_due_messages<R: Replica<Key = K>>(
        &mut self,
        ours: &R,
        now: Duration,
    ) -> Vec<ReplicaMessage<R>> {
        let mut messages = Vec::new();
        if self.is_summary_or_offer_pending() && self.budget_available_at() <= now {
            self.charge_peer_budget(SUMMARY_COST, now);
            self.push_due_summary_and_offer(ours, &mut messages);
        }
        let keys = keys_with_checksums(ours, std::mem::take(&mut self.changed).iter());
        if !keys.is_empty() {
            messages.push(ComparisonMessage::Offer { keys, is_whole: false });
        }
        while self.budget_available_at() <= now
            && let Some(key) = self.requested_by_peer.pop_first()
        {
            let entries = ours.entries(&key);
            let bytes: usize = entries.iter().map(R::entry_bytes).sum();
            self.charge_peer_budget(ENTRIES_COST + Duration::from_micros(bytes as u64), now);
            messages.push(ComparisonMessage::Entries { key, entries });
        }
        let wanted = self.take_keys_to_request(ours, now);
        messages.extend((!wanted.is_empty()).then_some(ComparisonMessage::Want(wanted)));
        messages
    }

    /// Returns when [`Self::take_due_messages`] next has work, if nothing happens before.
    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        let waits = self.is_summary_or_offer_pending() || !self.requested_by_peer.is_empty();
        let retry = self.missing.values().filter_map(|entries| entries.retry_at).min();
        let retry = retry.filter(|_| !self.awaits_requested_entries());
        retry.into_iter().chain(waits.then(|| self.budget_available_at())).min()
    }

    /// Returns the keys whose entries have been missing for [`FAULT_AFTER`] or longer, each with the
    /// reason.
    pub(crate) fn long_missing_entries<'a, R: Replica<Key = K>>(
        &'a self,
        ours: &'a R,
        now: Duration,
    ) -> impl Iterator<Item = (&'a K, &'a str)> {
        let old =
            self.missing.iter().filter(move |(_, entries)| entries.since + FAULT_AFTER <= now);
        // Another peer may have supplied them since the last attempt.
        old.filter(|(key, entries)| {
            entries.checksum.is_none() || entries.checksum != ours.checksum(key)
        })
        .map(|(key, entries)| {
            (key, entries.refusal.as_deref().unwrap_or("the peer does not send it"))
        })
    }

    fn is_summary_or_offer_pending(&self) -> bool {
        self.is_summary_due
            || self.is_offer_due
            || matches!(self.peer, PeerSyncState::Summarised(_))
    }

    fn awaits_requested_entries(&self) -> bool {
        self.missing.values().any(|entries| entries.retry_at.is_none())
    }

    /// Returns the time from which the peer's budget allows another answer.
    fn budget_available_at(&self) -> Duration {
        self.budget_full_at.saturating_sub(BUDGET)
    }

    fn charge_peer_budget(&mut self, cost: Duration, now: Duration) {
        self.budget_full_at = self.budget_full_at.max(now) + cost;
    }

    /// Compares the peer's summary with ours, and adds our summary and our full offer to `messages`
    /// if they are due.
    fn push_due_summary_and_offer<R: Replica<Key = K>>(
        &mut self,
        ours: &R,
        messages: &mut Vec<ReplicaMessage<R>>,
    ) {
        let keys = keys_with_checksums(ours, ours.keys());
        let bytes: Vec<u8> = keys.iter().flat_map(|(_, sum)| sum.to_be_bytes()).collect();
        let summary = ours.has_complete_set().then(|| fnv1a(&bytes));
        if let PeerSyncState::Summarised(theirs) = self.peer {
            self.is_offer_due |= theirs != summary;
            // The two sets are equal now, but the peer has seen an older summary of ours. Without
            // the new one, it would wait for an offer that never comes.
            self.is_summary_due |=
                theirs == summary && self.sent.is_some_and(|sent| sent != summary);
            let has_nothing = theirs.is_none() || theirs == summary || Some(theirs) == self.sent;
            self.peer = if has_nothing { PeerSyncState::Equal } else { PeerSyncState::Differs };
        }
        if std::mem::take(&mut self.is_summary_due) {
            self.sent = Some(summary);
            messages.push(ComparisonMessage::Summary(summary));
        }
        if std::mem::take(&mut self.is_offer_due) && ours.has_complete_set() {
            messages.push(ComparisonMessage::Offer { keys, is_whole: true });
        }
    }

    /// Returns the next keys to request, unless a request is open.
    fn take_keys_to_request<R: Replica<Key = K>>(&mut self, ours: &R, now: Duration) -> Vec<K> {
        if self.awaits_requested_entries() {
            return Vec::new();
        }
        let due = self.missing.iter_mut().filter(|(_, entries)| entries.retry_at <= Some(now));
        let mut wanted = Vec::new();
        for (key, entries) in due.take(R::WINDOW) {
            entries.retry_at = None;
            wanted.push(key.clone());
        }
        while wanted.len() < R::WINDOW
            && let Some((key, checksum)) = self.offered.pop_first()
        {
            let known = self.missing.remove(&key);
            if ours.already_has(&key, checksum) {
                continue;
            }
            let (since, refusal) =
                known.map_or((now, None), |entries| (entries.since, entries.refusal));
            let entries =
                MissingEntries { checksum: Some(checksum), since, refusal, retry_at: None };
            self.missing.insert(key.clone(), entries);
            wanted.extend((!wanted.contains(&key)).then_some(key));
        }
        wanted
    }
}

fn keys_with_checksums<'a, R: Replica<Key: 'a>>(
    ours: &R,
    keys: impl Iterator<Item = &'a R::Key>,
) -> Vec<(R::Key, u64)> {
    keys.filter_map(|key| Some((key.clone(), ours.checksum(key)?))).take(OFFERED_MAX).collect()
}

#[cfg(test)]
mod tests;
