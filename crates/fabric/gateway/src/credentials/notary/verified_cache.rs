//! A cache of statements that were recently verified. Flooded adverts arrive from every neighbour,
//! and a digest costs a hundredth of the time of a signature check.

use std::{
    collections::{BTreeSet, VecDeque},
    time::Duration,
};

use antiphon_identity::UnixTime;
use ring::digest::{SHA256, SHA256_OUTPUT_LEN, digest};

/// Lifetime of an entry. A flood is over in seconds. A certificate that expires in the
/// meantime is accepted for at most this much longer.
const KEPT: Duration = Duration::from_secs(60);
/// Most digests in the cache. Beyond this, the oldest one is removed.
const LEN_MAX: usize = 1024;

type Digest = [u8; SHA256_OUTPUT_LEN];

/// Digests of whole statements, signature and certificates included.
#[derive(Debug, Default)]
pub(super) struct VerifiedCache {
    digests: BTreeSet<Digest>,
    /// The same digests with the times when they were added, oldest first.
    ages: VecDeque<(Duration, Digest)>,
}

impl VerifiedCache {
    /// Returns true if exactly these bytes were added within [`KEPT`].
    pub(super) fn contains(&mut self, sealed: &[u8], now: UnixTime) -> bool {
        self.remove_expired(since_epoch(now));
        !self.digests.is_empty() && self.digests.contains(&digest_of(sealed))
    }

    pub(super) fn add(&mut self, sealed: &[u8], now: UnixTime) {
        let now = since_epoch(now);
        self.remove_expired(now);
        let digest = digest_of(sealed);
        if !self.digests.insert(digest) {
            return;
        }
        self.ages.push_back((now, digest));
        if self.ages.len() > LEN_MAX {
            self.remove_oldest();
        }
    }

    /// Removes expired entries. Entries from the future also count as expired, because then the
    /// clock was set back.
    fn remove_expired(&mut self, now: Duration) {
        while self.ages.front().is_some_and(|(at, _)| !(*at..*at + KEPT).contains(&now)) {
            self.remove_oldest();
        }
    }

    fn remove_oldest(&mut self) {
        if let Some((_, digest)) = self.ages.pop_front() {
            self.digests.remove(&digest);
        }
    }
}

fn since_epoch(now: UnixTime) -> Duration {
    Duration::from_secs(now.as_secs())
}

fn digest_of(sealed: &[u8]) -> Digest {
    let mut bytes = Digest::default();
    bytes.copy_from_slice(digest(&SHA256, sealed).as_ref());
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> UnixTime {
        UnixTime::since_unix_epoch(Duration::from_secs(seconds))
    }

    #[test]
    fn only_the_same_bytes_are_found_and_only_for_a_while() {
        let mut cache = VerifiedCache::default();
        assert!(!cache.contains(b"a", at(100)));
        cache.add(b"a", at(100));
        assert!(cache.contains(b"a", at(100)));
        assert!(cache.contains(b"a", at(159)));
        assert!(!cache.contains(b"b", at(159)));
        assert!(!cache.contains(b"a", at(160)));
    }

    #[test]
    fn a_clock_that_is_set_back_empties_the_cache() {
        let mut cache = VerifiedCache::default();
        cache.add(b"a", at(100));
        assert!(!cache.contains(b"a", at(99)));
    }

    #[test]
    fn the_oldest_entry_is_removed_first() {
        let mut cache = VerifiedCache::default();
        for number in 0..=LEN_MAX {
            cache.add(&number.to_be_bytes(), at(100));
        }
        assert!(!cache.contains(&0_usize.to_be_bytes(), at(100)));
        assert!(cache.contains(&1_usize.to_be_bytes(), at(100)));
        assert_eq!(cache.digests.len(), LEN_MAX);
    }
}
