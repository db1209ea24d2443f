//! The senders of the replies that this gateway has taken from its broker.
//!
//! Replies may arrive before the query for them, and do not show whether they belong to a discovery.
//! So all are noted for a short time.

use std::time::Duration;

use antiphon_wire::{
    Transport,
    reach::{SenderHash, Senders},
};

use crate::model::{expiring_map::ExpiringMap, hash};

/// The time after the first reply in which a query is expected.
const KEEP: Duration = Duration::from_secs(15);
/// The time after a count in which its query may be repeated. It is longer than [`KEEP`], so that a
/// flood of invented addresses displaces only requests without a query.
const KEEP_COUNTED: Duration = Duration::from_secs(30);
/// The time before the first sign of a request that a report covers, because the request may have
/// waited on its way.
const LEAD: Duration = Duration::from_secs(60);
/// Limits on the requests, and on the senders of all. Beyond either, the next to expire is forgotten.
const REQUESTS_MAX: usize = 8192;
const SENDERS_MAX: usize = 1 << 20;
/// The number of senders for one request from which no further ones are noted. The count then proves
/// only the first ones.
const SENDERS_OF_ONE_MAX: usize = SENDERS_MAX / 4;

/// The hash of a request id and a return address. A reply with another address would not reach the
/// client, and so must not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ReplyKey(u64, u64);

impl ReplyKey {
    pub(super) fn new(request: &str, address: &str) -> Self {
        Self(hash::quick(request.as_bytes()), hash::quick(address.as_bytes()))
    }
}

/// The senders, by request.
#[derive(Debug, Default)]
pub(crate) struct Taken {
    requests: ExpiringMap<ReplyKey, Entry>,
    senders: usize,
    /// The latest start of an entry that was removed.
    forgotten: Option<Duration>,
}

#[derive(Debug)]
struct Entry {
    began: Duration,
    /// [`Taken::forgotten`] at that time. The removed entry may have been for the same request.
    forgotten: Option<Duration>,
    /// The senders. Duplicates are removed only when the list has doubled, or is read, because most
    /// requests are never counted, and a search for each reply is slow.
    seen: Vec<SenderHash>,
    /// The length of `seen` after the last removal.
    distinct: usize,
}

impl Entry {
    /// Removes the duplicates, and returns their number.
    fn remove_duplicates(&mut self) -> usize {
        let before = self.seen.len();
        self.seen.sort();
        self.seen.dedup();
        self.distinct = self.seen.len();
        before - self.distinct
    }
}

/// The senders for one request, and the time in which none of them was forgotten.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Reading {
    pub(super) senders: Senders,
    pub(super) remembered_for: Duration,
}

impl Taken {
    pub(crate) fn add(&mut self, reply: &Transport, now: Duration) {
        if let Some(echoed) = reply.federation() {
            let key = ReplyKey::new(&echoed.request, &echoed.reply_to);
            self.add_sender(key, SenderHash::of(reply.sender().unwrap_or_default()), now);
        }
    }

    /// Keeps the senders for a count that is due at this time.
    pub(super) fn keep(&mut self, key: ReplyKey, due: Duration, now: Duration) {
        let entry = self.requests.remove(&key).unwrap_or_else(|| self.new_entry(now));
        self.requests.insert(key, entry, due + KEEP_COUNTED);
        self.make_room();
    }

    pub(super) fn read(&mut self, key: ReplyKey, now: Duration) -> Reading {
        self.expire(now);
        let Some(entry) = self.requests.get_mut(&key) else { return Reading::default() };
        self.senders -= entry.remove_duplicates();
        let senders = entry.seen.iter().copied().fold(Senders::default(), Senders::with);
        let longest = now.saturating_sub(entry.began) + LEAD;
        let remembered_for =
            entry.forgotten.map_or(longest, |at| now.saturating_sub(at).min(longest));
        Reading { senders, remembered_for }
    }

    pub(super) fn expire(&mut self, now: Duration) {
        while let Some(entry) = self.requests.pop_expired(now) {
            self.on_removed(&entry);
        }
    }

    fn add_sender(&mut self, key: ReplyKey, sender: SenderHash, now: Duration) {
        if self.requests.get_mut(&key).is_none() {
            self.requests.insert(key, self.new_entry(now), now + KEEP);
        }
        if let Some(entry) = self.requests.get_mut(&key)
            && entry.distinct < SENDERS_OF_ONE_MAX
        {
            entry.seen.push(sender);
            self.senders += 1;
            if entry.seen.len() >= entry.distinct * 2 {
                self.senders -= entry.remove_duplicates();
            }
        }
        self.make_room();
    }

    fn new_entry(&self, now: Duration) -> Entry {
        Entry { began: now, forgotten: self.forgotten, seen: Vec::new(), distinct: 0 }
    }

    fn make_room(&mut self) {
        while (self.requests.len() > REQUESTS_MAX || self.senders > SENDERS_MAX)
            && let Some(entry) = self.requests.pop_first()
        {
            self.on_removed(&entry);
        }
    }

    fn on_removed(&mut self, entry: &Entry) {
        self.senders -= entry.seen.len();
        self.forgotten = self.forgotten.max(Some(entry.began));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn node_counts_once_and_only_for_its_address() {
        let mut taken = Taken::default();
        for (address, node) in [("a", "n1"), ("a", "n1"), ("a", "n2"), ("b", "n3")] {
            taken.add_sender(ReplyKey::new("id", address), SenderHash::of(node), SECOND);
        }
        assert_eq!(taken.read(ReplyKey::new("id", "a"), SECOND).senders.nodes, 2);
    }

    #[test]
    fn node_that_answers_without_end_takes_no_room() {
        let mut taken = Taken::default();
        for node in (0..10).chain([0; 1005]) {
            taken.add_sender(ReplyKey::new("id", "a"), SenderHash::of(&node.to_string()), SECOND);
            assert!(taken.senders < 20);
        }
        assert_eq!(taken.read(ReplyKey::new("id", "a"), SECOND).senders.nodes, 10);
    }

    #[test]
    fn flood_of_addresses_spares_ordered_counts_and_is_admitted_for_others() {
        let mut taken = Taken::default();
        let [ordered, late] = ["ordered", "late"].map(|id| ReplyKey::new(id, "a"));
        let node = SenderHash::of("n1");
        taken.add_sender(ordered, node, SECOND);
        taken.add_sender(late, node, SECOND);
        taken.keep(ordered, SECOND * 3, SECOND);

        for id in 0..REQUESTS_MAX {
            taken.add_sender(ReplyKey::new(&id.to_string(), "a"), node, SECOND * 2);
        }
        taken.keep(late, SECOND * 3, SECOND * 3);

        let reading = taken.read(ordered, SECOND * 3);
        assert_eq!((reading.senders.nodes, reading.remembered_for), (1, LEAD + SECOND * 2));
        assert_eq!(taken.read(late, SECOND * 3).remembered_for, SECOND);
        assert_eq!(taken.requests.len(), REQUESTS_MAX);
    }
}
