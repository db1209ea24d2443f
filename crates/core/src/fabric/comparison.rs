//! The comparison of shared entries with one peer. The list of regions and the orders both use it.
//!
//! Both ends send a checksum of all their entries. If these differ, each offers a checksum for each
//! key, and the other requests the entries that it lacks. A later change is offered in the same way.
//! Nothing is sent while nothing changes, unless an end has refused an entry: it then tries again.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crate::model::{
    comparison::{ComparisonMessage, OFFERED_MAX, WANTED_MAX},
    hash::fnv1a,
};

/// The time that a peer can save up for answers. It earns time as it passes.
const SAVED_MAX: Duration = Duration::from_secs(16);
/// The cost of an answer to a summary, which takes a pass over all entries.
const SUMMARY_COST: Duration = Duration::from_secs(1);
/// The least cost of the entries with one key. Each byte costs another microsecond.
const ENTRIES_COST: Duration = Duration::from_millis(1);
/// The time after which a difference is a fault.
const PATIENCE: Duration = Duration::from_secs(60);
/// The least and the longest pause before refused entries are requested again.
const RETRY: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(600));
/// Limit on the differences that are remembered for one peer. Further ones are neither reported nor
/// tried again until the next summary.
const LACKING_MAX: usize = 256;

/// The entries that this gateway has for one peer.
pub(crate) trait Replica {
    type Key: Clone + Ord;
    type Entry;
    /// The number of keys to request at a time; at most [`WANTED_MAX`].
    const WINDOW: usize = WANTED_MAX;

    /// Returns false while the entries are not complete. Peers then get none.
    fn is_whole(&self) -> bool;
    fn keys(&self) -> impl Iterator<Item = &Self::Key>;
    /// Returns a checksum of the entries with this key, or `None` if there are none.
    fn checksum(&self, key: &Self::Key) -> Option<u64>;
    /// Returns true if entries with this checksum are known to add nothing.
    fn has(&self, key: &Self::Key, checksum: u64) -> bool {
        self.checksum(key) == Some(checksum)
    }
    fn entries(&self, key: &Self::Key) -> Vec<Self::Entry>;
    /// Returns the approximate size of an entry, in bytes.
    fn size(entry: &Self::Entry) -> usize;
}

type Message<R> = ComparisonMessage<<R as Replica>::Key, <R as Replica>::Entry>;

/// The state of the comparison on one link. [`Self::poll`] must follow each change.
#[derive(Debug)]
pub(crate) struct Comparison<K> {
    peer: PeerState,
    /// The last summary that this gateway has sent.
    sent: Option<Option<u64>>,
    is_summary_due: bool,
    is_offer_due: bool,
    /// The keys to offer. Limit: our keys.
    changed: BTreeSet<K>,
    /// The keys whose entries the peer gets next. Limit: twice [`WANTED_MAX`].
    owed: BTreeSet<K>,
    /// The offered keys that are not requested yet, with their checksums. Limit: [`OFFERED_MAX`].
    offered: BTreeMap<K, u64>,
    /// The keys whose entries are on their way or were refused. Limit: [`LACKING_MAX`] refused ones,
    /// and [`WANTED_MAX`] more.
    lacking: BTreeMap<K, Lack>,
    /// When the peer will have earned the answers that it has got.
    earned: Duration,
}

/// This gateway's knowledge of the peer's entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PeerState {
    /// The peer has sent no summary. It uses no list, or its release exchanges no orders.
    Silent,
    /// This summary has arrived, and is not answered yet.
    Summarised(Option<u64>),
    /// The summary differs from ours, so an offer follows.
    Differs,
    /// The peer has nothing that this gateway lacks.
    Equal,
    /// The peer has offered all its keys.
    Offered,
}

/// Entries that the peer has, and this gateway does not.
#[derive(Debug)]
struct Lack {
    /// Their checksum, if the peer has offered them.
    checksum: Option<u64>,
    since: Duration,
    /// The reason why they were last refused.
    refusal: Option<String>,
    /// When they are requested again; `None` while they are on their way.
    retry_at: Option<Duration>,
}

impl<K> Default for Comparison<K> {
    fn default() -> Self {
        Self {
            peer: PeerState::Silent,
            sent: None,
            is_summary_due: false,
            is_offer_due: false,
            changed: BTreeSet::new(),
            owed: BTreeSet::new(),
            offered: BTreeMap::new(),
            lacking: BTreeMap::new(),
            earned: Duration::ZERO,
        }
    }
}

impl<K: Clone + Ord> Comparison<K> {
    /// Returns true if the peer compares these entries too.
    pub(crate) fn is_open(&self) -> bool {
        self.peer != PeerState::Silent
    }

    /// Returns true if this gateway waits for nothing from the peer.
    pub(crate) fn is_done(&self) -> bool {
        let is_known = match self.peer {
            PeerState::Silent | PeerState::Equal | PeerState::Offered => true,
            PeerState::Summarised(_) | PeerState::Differs => false,
        };
        is_known && self.offered.is_empty() && !self.is_fetching()
    }

    /// Returns true if the peer has offered all its entries, and they have arrived.
    pub(crate) fn has_fetched_all(&self) -> bool {
        self.peer == PeerState::Offered && self.is_done()
    }

    /// Returns true if the peer has entries that this gateway has refused.
    pub(crate) fn has_refused(&self) -> bool {
        self.lacking.values().any(|lack| lack.refusal.is_some())
    }

    /// Sends a summary, so that the peer offers all its entries if they differ from ours.
    pub(crate) fn ask(&mut self) {
        self.is_summary_due = true;
        // The peer sends no second summary, and expects an offer if ours differs.
        if self.sent.is_some() {
            self.offer_all();
        }
    }

    /// Offers all our entries.
    pub(crate) fn offer_all(&mut self) {
        self.is_offer_due |= self.is_open();
    }

    /// Offers the entries with these keys.
    pub(crate) fn offer<'a>(&mut self, keys: impl IntoIterator<Item = &'a K>)
    where
        K: 'a,
    {
        if self.is_open() {
            self.changed.extend(keys.into_iter().cloned());
        }
    }

    /// Handles a message. Returns the entries in it, for which [`Self::on_merged`] must follow.
    pub(crate) fn on_message<E>(
        &mut self,
        message: ComparisonMessage<K, E>,
    ) -> Option<(K, Vec<E>)> {
        match message {
            ComparisonMessage::Summary(theirs) => self.peer = PeerState::Summarised(theirs),
            ComparisonMessage::Offer { keys, is_whole } => {
                if is_whole {
                    // The peer's summary may still wait for its answer.
                    self.is_offer_due |= matches!(self.peer, PeerState::Summarised(_));
                    self.peer = PeerState::Offered;
                    // The peer no longer has what it leaves out. A request is answered in any case.
                    let has: BTreeSet<&K> = keys.iter().map(|(key, _)| key).collect();
                    self.lacking.retain(|key, lack| lack.retry_at.is_none() || has.contains(key));
                }
                let room = OFFERED_MAX.saturating_sub(self.offered.len());
                self.offered.extend(keys.into_iter().take(room));
            }
            ComparisonMessage::Want(keys) => {
                let room = (2 * WANTED_MAX).saturating_sub(self.owed.len());
                self.owed.extend(keys.into_iter().take(room));
            }
            ComparisonMessage::Entries { key, entries } => return Some((key, entries)),
        }
        None
    }

    /// Notes that entries have arrived, with the reason if this gateway has refused one of them.
    pub(crate) fn on_merged(&mut self, key: K, refusal: Option<String>, now: Duration) {
        let known = self.lacking.remove(&key);
        if refusal.is_some() && self.lacking.len() < LACKING_MAX {
            let (checksum, since) = known.map_or((None, now), |lack| (lack.checksum, lack.since));
            let retry_at = Some(now + now.saturating_sub(since).clamp(RETRY.0, RETRY.1));
            self.lacking.insert(key, Lack { checksum, since, refusal, retry_at });
        }
    }

    /// Returns the messages that are due.
    pub(crate) fn poll<R: Replica<Key = K>>(&mut self, ours: &R, now: Duration) -> Vec<Message<R>> {
        let mut messages = Vec::new();
        if self.has_summary_work() && self.earned_at() <= now {
            self.spend(SUMMARY_COST, now);
            self.summarise(ours, &mut messages);
        }
        let keys = checksums(ours, std::mem::take(&mut self.changed).iter());
        if !keys.is_empty() {
            messages.push(ComparisonMessage::Offer { keys, is_whole: false });
        }
        while self.earned_at() <= now
            && let Some(key) = self.owed.pop_first()
        {
            let entries = ours.entries(&key);
            let bytes: usize = entries.iter().map(R::size).sum();
            self.spend(ENTRIES_COST + Duration::from_micros(bytes as u64), now);
            messages.push(ComparisonMessage::Entries { key, entries });
        }
        let wanted = self.next_wanted(ours, now);
        messages.extend((!wanted.is_empty()).then_some(ComparisonMessage::Want(wanted)));
        messages
    }

    /// Returns when [`Self::poll`] next has work, if nothing happens before.
    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        let waits = self.has_summary_work() || !self.owed.is_empty();
        let retry = self.lacking.values().filter_map(|lack| lack.retry_at).min();
        let retry = retry.filter(|_| !self.is_fetching());
        retry.into_iter().chain(waits.then(|| self.earned_at())).min()
    }

    /// Returns the keys whose entries this gateway has lacked for too long, each with the reason.
    pub(crate) fn differences<'a, R: Replica<Key = K>>(
        &'a self,
        ours: &'a R,
        now: Duration,
    ) -> impl Iterator<Item = (&'a K, &'a str)> {
        let old = self.lacking.iter().filter(move |(_, lack)| lack.since + PATIENCE <= now);
        // Another peer may have supplied them since the last attempt.
        old.filter(|(key, lack)| lack.checksum.is_none() || lack.checksum != ours.checksum(key))
            .map(|(key, lack)| {
                (key, lack.refusal.as_deref().unwrap_or("the peer does not send it"))
            })
    }

    fn has_summary_work(&self) -> bool {
        self.is_summary_due || self.is_offer_due || matches!(self.peer, PeerState::Summarised(_))
    }

    fn is_fetching(&self) -> bool {
        self.lacking.values().any(|lack| lack.retry_at.is_none())
    }

    /// Returns the time from which the peer may get another answer.
    fn earned_at(&self) -> Duration {
        self.earned.saturating_sub(SAVED_MAX)
    }

    fn spend(&mut self, cost: Duration, now: Duration) {
        self.earned = self.earned.max(now) + cost;
    }

    /// Answers the peer's summary, and adds our summary and our whole offer if they are due.
    fn summarise<R: Replica<Key = K>>(&mut self, ours: &R, messages: &mut Vec<Message<R>>) {
        let keys = checksums(ours, ours.keys());
        let bytes: Vec<u8> = keys.iter().flat_map(|(_, sum)| sum.to_be_bytes()).collect();
        let summary = ours.is_whole().then(|| fnv1a(&bytes));
        if let PeerState::Summarised(theirs) = self.peer {
            self.is_offer_due |= theirs != summary;
            // The peer may have seen an older summary of ours, and would wait for an offer.
            self.is_summary_due |=
                theirs == summary && self.sent.is_some_and(|sent| sent != summary);
            let has_nothing = theirs.is_none() || theirs == summary || Some(theirs) == self.sent;
            self.peer = if has_nothing { PeerState::Equal } else { PeerState::Differs };
        }
        if std::mem::take(&mut self.is_summary_due) {
            self.sent = Some(summary);
            messages.push(ComparisonMessage::Summary(summary));
        }
        if std::mem::take(&mut self.is_offer_due) && ours.is_whole() {
            messages.push(ComparisonMessage::Offer { keys, is_whole: true });
        }
    }

    /// Returns the next keys to request, unless a request is open.
    fn next_wanted<R: Replica<Key = K>>(&mut self, ours: &R, now: Duration) -> Vec<K> {
        if self.is_fetching() {
            return Vec::new();
        }
        let due = self.lacking.iter_mut().filter(|(_, lack)| lack.retry_at <= Some(now));
        let mut wanted = Vec::new();
        for (key, lack) in due.take(R::WINDOW) {
            lack.retry_at = None;
            wanted.push(key.clone());
        }
        while wanted.len() < R::WINDOW
            && let Some((key, checksum)) = self.offered.pop_first()
        {
            let known = self.lacking.remove(&key);
            if ours.has(&key, checksum) {
                continue;
            }
            let (since, refusal) = known.map_or((now, None), |lack| (lack.since, lack.refusal));
            let lack = Lack { checksum: Some(checksum), since, refusal, retry_at: None };
            self.lacking.insert(key.clone(), lack);
            wanted.extend((!wanted.contains(&key)).then_some(key));
        }
        wanted
    }
}

fn checksums<'a, R: Replica<Key: 'a>>(
    ours: &R,
    keys: impl Iterator<Item = &'a R::Key>,
) -> Vec<(R::Key, u64)> {
    keys.filter_map(|key| Some((key.clone(), ours.checksum(key)?))).take(OFFERED_MAX).collect()
}

#[cfg(test)]
mod tests;
