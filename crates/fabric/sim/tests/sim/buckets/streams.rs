//! A simulated JetStream for each region, which checks every write, and the clients that use it.

use std::{collections::BTreeMap, time::Duration};

use antiphon_buckets::{Count, Span, Stored, Version, Write, WriteError};
use antiphon_sim::{Chance, Concern};
use bytes::Bytes;

use super::{HOME, STEP};

/// The buckets of all regions, and the clients that write to them.
pub(super) struct Streams {
    pub(super) buckets: BTreeMap<String, Bucket>,
    pub(super) chance: Chance,
    pub(super) load: Load,
    /// The time of the next change.
    next: Duration,
    /// The last time at which a copy differed from its home.
    pub(super) differed: Duration,
    compared: Duration,
    backup: Option<Bucket>,
    /// For each gateway with a copy that was judged a minute after the last fault, true if it has
    /// reported as equal a copy that was not.
    pub(super) lied: BTreeMap<String, bool>,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Load {
    pub(super) keys: usize,
    /// The interval between changes, and the time of the last one.
    pub(super) every: Duration,
    pub(super) until: Duration,
    /// True if clients also write to the copies, and purge their keys.
    pub(super) is_careless: bool,
    /// The share of messages that are lost. As many are delayed, and as many are misdirected.
    pub(super) mishaps: f64,
    /// The times at which the home is backed up and restored. Without them, its leaders change and
    /// their clocks differ.
    pub(super) restore: Option<[Duration; 2]>,
    /// True for gateways that stall as those of 0.2.0 do.
    pub(super) has_defect: bool,
}

#[derive(Clone, Default)]
pub(super) struct Bucket {
    pub(super) created: u64,
    pub(super) last: u64,
    /// The time that the next message gets, and that of the last one.
    clock: u64,
    last_time: u64,
    pub(super) messages: BTreeMap<String, (Stored, Option<Bytes>)>,
    pub(super) keys: BTreeMap<u64, String>,
    /// The latest version that a gateway has written for each key, and the latest value.
    versions: BTreeMap<String, Version>,
    values: BTreeMap<String, Bytes>,
    /// The values of keys that the home has lost and not changed since.
    lost: BTreeMap<String, Bytes>,
    pub(super) writes: usize,
}

impl Bucket {
    fn store(&mut self, key: &str, value: Option<Bytes>, copied: Option<(Version, Span)>) -> u64 {
        self.purge(key);
        self.last += 1;
        self.clock += 1;
        self.last_time = self.clock;
        let stored = Stored {
            key: key.to_owned(),
            sequence: self.last,
            time: self.clock,
            has_value: value.is_some(),
            version: copied.map(|(version, _)| version),
            doubted: copied.map(|(_, doubted)| doubted).unwrap_or_default(),
        };
        self.messages.insert(key.to_owned(), (stored, value));
        self.keys.insert(self.last, key.to_owned());
        self.last
    }

    fn purge(&mut self, key: &str) {
        if let Some((stored, _)) = self.messages.remove(key) {
            self.keys.remove(&stored.sequence);
        }
    }

    pub(super) fn write(&mut self, write: Write) -> Result<u64, WriteError> {
        let Write { key, value, version, doubted, expected } = write;
        let present = self.messages.get(&key);
        if present.map_or(0, |(stored, _)| stored.sequence) != expected {
            return Err(WriteError::Conflict);
        }
        // Only the correction of a local write or purge may repeat a version.
        let is_correction = present.is_none_or(|(stored, _)| stored.version.is_none());
        if let Some(value) = &value {
            let old = self.values.insert(key.clone(), value.clone());
            let goes_on =
                old.as_ref().is_none_or(|old| old < value || (is_correction && old == value));
            assert!(goes_on, "{key}: {:?}, then {version:?}", self.versions[&key]);
        } else if let Some((_, Some(old))) = present {
            assert_ne!(self.lost.get(&key), Some(old), "{key} is removed without consent");
        }
        self.versions.insert(key.clone(), version);
        self.writes += 1;
        Ok(self.store(&key, value, Some((version, doubted))))
    }

    pub(super) fn count(&self) -> Count {
        let first = self.keys.keys().next().map_or(self.last + 1, |first| *first);
        Count { first, last: self.last, last_time: self.last_time, keys: self.keys.len() as u64 }
    }

    pub(super) fn values(&self) -> impl Iterator<Item = (&String, &Bytes)> {
        self.messages.iter().filter_map(|(key, (_, value))| Some((key, value.as_ref()?)))
    }
}

impl Streams {
    pub(super) fn new(seed: u64, load: Load) -> Self {
        let mut buckets: BTreeMap<String, Bucket> =
            [HOME, "us", "ap"].map(|region| (region.to_owned(), Bucket::default())).into();
        // A home that is restored starts with half of its keys, so that it can lose others.
        for key in 0..load.keys / if load.restore.is_some() { 2 } else { 1 } {
            buckets.get_mut(HOME).unwrap().store(&format!("key.{key}"), Some(value(0)), None);
        }
        Self {
            buckets,
            chance: Chance::new(seed, Concern::Nodes),
            load,
            next: load.every,
            differed: Duration::ZERO,
            compared: Duration::ZERO,
            backup: None,
            lied: BTreeMap::new(),
        }
    }

    pub(super) fn advance(&mut self, now: Duration) {
        while self.next <= now.min(self.load.until) {
            self.restore_if_due();
            self.set_clocks();
            self.next += self.load.every;
            self.change();
        }
        if now >= self.load.until && now >= self.compared + 10 * STEP {
            self.compared = now;
            if !self.buckets.keys().all(|region| self.is_equal(region)) {
                self.differed = now;
            }
        }
    }

    pub(super) fn is_equal(&self, region: &str) -> bool {
        self.buckets[region].values().eq(self.buckets[HOME].values())
    }

    fn set_clocks(&mut self) {
        let now = u64::try_from(self.next.as_nanos()).unwrap();
        self.buckets.values_mut().for_each(|bucket| bucket.clock = now.max(bucket.clock));
        // Three leaders take turns. Each has its own clock and creation time.
        if self.load.restore.is_none() {
            let (home, leader) =
                (self.buckets.get_mut(HOME).unwrap(), self.next.as_secs() / 17 % 3);
            (home.clock, home.created) = (now + (2 - leader) * 3_000_000_000, leader);
        }
    }

    fn change(&mut self) {
        let key = format!("key.{}", self.chance.below(self.load.keys));
        let (what, value) = (self.chance.below(100), value(self.next.as_millis()));
        let is_local = self.load.is_careless && self.chance.happens(0.05);
        self.buckets.values_mut().for_each(|bucket| drop(bucket.lost.remove(&key)));
        let bucket = self.buckets.get_mut(if is_local { "us" } else { HOME }).unwrap();
        match what {
            0..2 => bucket.purge(&key),
            2..10 => drop(bucket.store(&key, None, None)),
            _ => drop(bucket.store(&key, Some(value), None)),
        }
    }

    fn restore_if_due(&mut self) {
        let Some(times) = self.load.restore else { return };
        let [backs_up, restores] = times.map(|at| (at..at + self.load.every).contains(&self.next));
        if backs_up {
            self.backup = Some(self.buckets[HOME].clone());
        }
        let Some(mut home) = self.backup.take_if(|_| restores) else { return };
        let before = &self.buckets[HOME];
        let lost = before.values().filter(|(key, _)| !home.messages.contains_key(*key));
        let lost: BTreeMap<_, _> = lost.map(|(key, value)| (key.clone(), value.clone())).collect();
        if self.chance.happens(0.5) {
            home.created = before.clock + 1;
        }
        self.buckets.insert(HOME.to_owned(), home);
        self.buckets.values_mut().for_each(|bucket| bucket.lost.clone_from(&lost));
    }
}

/// Returns a value that is greater than those with lower numbers.
fn value(number: u128) -> Bytes {
    format!("{number:0100}").into()
}
