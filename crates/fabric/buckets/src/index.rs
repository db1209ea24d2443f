//! The keys of a bucket with their revisions, and digests of them.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Count, KEYS_MAX, Opened, Stored, Version};

/// The number of parts into which the keys are divided for comparisons.
pub(crate) const PARTS: usize = 256;
/// Longest key that is copied, in bytes.
const KEY_BYTES_MAX: usize = 255;
/// The number of characters of an invalid key that are shown.
const EXAMPLE_MAX: usize = 64;

/// The last message of each key of an open bucket. Limit: [`KEYS_MAX`]; then it counts as outdated.
#[derive(Debug, Default)]
pub(crate) struct Index {
    pub(crate) opened: Opened,
    pub(crate) is_loaded: bool,
    /// The creation time with which the digests are computed: the one that the home reports.
    pub(crate) created: u64,
    /// The sequence number up to which the watch has reported all messages.
    pub(crate) sequence: u64,
    pub(crate) keys: BTreeMap<String, Slot>,
    pub(crate) by_sequence: BTreeMap<u64, String>,
    pub(crate) digests: Digests,
    /// The number of keys with a value.
    pub(crate) values: u64,
    /// The hashes of the keys that are not copied, because they are invalid.
    pub(crate) invalid: BTreeSet<u64>,
    /// The first of them, shortened.
    pub(crate) invalid_example: Option<String>,
    /// `sequence` at the last count, and the bucket's last sequence number then.
    counted: Option<(u64, u64)>,
}

/// The last message of a key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Slot {
    pub(crate) sequence: u64,
    /// When it was stored here; zero until the watch reports it.
    pub(crate) time: u64,
    pub(crate) has_value: bool,
    /// `None` for a message in a copy that no gateway has written.
    pub(crate) version: Option<Version>,
}

/// For each part, the XOR of the hashes of its keys with values.
#[derive(Clone, Debug)]
pub(crate) struct Digests(pub(crate) Vec<u64>);

impl Index {
    pub(crate) fn new(opened: Opened) -> Self {
        Self { opened, created: opened.created, ..Self::default() }
    }

    /// Notes a message from the watch. Returns false if it is known, or if its key is invalid.
    pub(crate) fn on_stored(&mut self, stored: Stored) -> bool {
        self.sequence = self.sequence.max(stored.sequence);
        if let Some(slot) = self.keys.get_mut(&stored.key)
            && slot.sequence == stored.sequence
        {
            slot.time = stored.time;
        }
        self.insert(stored)
    }

    pub(crate) fn on_loaded(&mut self) {
        self.is_loaded = true;
        // The last messages may have been purged.
        self.sequence = self.sequence.max(self.opened.last);
    }

    pub(crate) fn insert(&mut self, stored: Stored) -> bool {
        let Stored { key, sequence, time, has_value, version, .. } = stored;
        let is_known = self.keys.get(&key).is_some_and(|slot| slot.sequence >= sequence);
        if is_known || self.keys.len() + self.invalid.len() > KEYS_MAX {
            return false;
        }
        if !is_key(&key) {
            self.invalid.insert(hash(&key, Version::default()));
            self.invalid_example.get_or_insert_with(|| key.chars().take(EXAMPLE_MAX).collect());
            return false;
        }
        self.remove(&key);
        let slot = Slot { sequence, time, has_value, version };
        self.digests.toggle(&key, slot.hash(&key, self.created));
        self.values += u64::from(has_value);
        self.by_sequence.insert(sequence, key.clone());
        self.keys.insert(key, slot);
        true
    }

    fn remove(&mut self, key: &str) {
        let Some(slot) = self.keys.remove(key) else { return };
        self.digests.toggle(key, slot.hash(key, self.created));
        self.values -= u64::from(slot.has_value);
        self.by_sequence.remove(&slot.sequence);
    }

    /// Computes the digests again, for another creation time.
    pub(crate) fn rehash(&mut self, created: u64) {
        (self.created, self.digests) = (created, Digests::default());
        for (key, slot) in &self.keys {
            self.digests.toggle(key, slot.hash(key, created));
        }
    }

    /// Forgets the keys whose last message is before this sequence number.
    pub(crate) fn expire(&mut self, first: u64) {
        let kept = self.by_sequence.split_off(&first);
        for key in std::mem::replace(&mut self.by_sequence, kept).values() {
            self.remove(key);
        }
    }

    /// Returns true if the bucket has to be read again: keys have vanished without a marker, it was
    /// restored, or the watch has reported nothing since the last count although there was something.
    pub(crate) fn is_outdated(&mut self, count: Count) -> bool {
        let before = self.counted.replace((self.sequence, count.last));
        let is_stalled = before.is_some_and(|(sequence, last)| {
            sequence == self.sequence && (sequence < last || !self.is_loaded)
        });
        let keys = self.keys.len() + self.invalid.len();
        // Puts after a restore can lead to the same sequence number as before.
        let last = self.by_sequence.get(&count.last).and_then(|key| self.keys.get(key));
        let is_restored = count.last < self.sequence
            || last.is_some_and(|slot| slot.time != 0 && slot.time != count.last_time);
        is_stalled || is_restored || keys as u64 > count.keys || keys > KEYS_MAX
    }

    /// Returns what a key adds to the digests.
    pub(crate) fn hash_of(&self, key: &str) -> u64 {
        self.keys.get(key).map_or(0, |slot| slot.hash(key, self.created))
    }
}

impl Slot {
    pub(crate) fn hash(&self, key: &str, created: u64) -> u64 {
        let version = self.version.map(|version| Version { created, ..version });
        if self.has_value { hash(key, version.unwrap_or_default()) } else { 0 }
    }

    /// Returns its version. The removal of a key that was missing at home has no time there, so it
    /// gets the time at which it was stored here.
    pub(crate) fn stamp(&self) -> Option<Version> {
        let version = self.version?;
        Some(if version.time == u64::MAX {
            Version { time: self.time, ..version }
        } else {
            version
        })
    }
}

impl Digests {
    /// Adds the hash of a key, or removes it if it is there.
    pub(crate) fn toggle(&mut self, key: &str, hash: u64) {
        if let Some(digest) = self.0.get_mut(usize::from(part(key))) {
            *digest ^= hash;
        }
    }

    pub(crate) fn total(&self) -> u64 {
        self.0.iter().fold(0, |total, digest| total ^ digest)
    }
}

impl Default for Digests {
    fn default() -> Self {
        Self(vec![0; PARTS])
    }
}

/// Returns true for a key that is copied: one that NATS clients accept, of at most 255 characters.
pub fn is_key(key: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-/_=".contains(&byte);
    let is_token = |token: &str| !token.is_empty() && token.bytes().all(is_plain);
    key.len() <= KEY_BYTES_MAX && key.split('.').all(is_token)
}

pub(crate) fn part(key: &str) -> u8 {
    let [byte, ..] = hash(key, Version::default()).to_le_bytes();
    byte
}

/// Hashes a key with its version, in the same way in every release: FNV-1a, and the finalizer of
/// `SplitMix64` for each number.
pub(crate) fn hash(key: &str, version: Version) -> u64 {
    let key = key.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
    });
    [version.created, version.revision, version.time].into_iter().fold(key, |hash, number| {
        let hash = hash ^ number;
        let hash = (hash ^ (hash >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let hash = (hash ^ (hash >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        hash ^ (hash >> 31)
    })
}
