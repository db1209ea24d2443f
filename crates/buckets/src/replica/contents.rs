//! The contents of a copy, and the decision what to write to it.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crate::{
    Entry, KEYS_MAX, Kind, Opened, PAGE_KEYS_MAX, REFRESH, Status, Stored, Version, Write,
    index::{Digests, Index, hash, is_key, part},
    message::{Head, Page, Pull},
    status::consent,
};

/// An open copy. Limit for `suspects` and for `differing`: [`KEYS_MAX`]. Further keys are left out.
#[derive(Debug, Default)]
pub(super) struct Contents {
    pub(super) index: Index,
    /// The version of the home bucket up to which all changes were handled.
    pub(super) position: Version,
    /// The keys that a comparison has found, and that are asked for next.
    suspects: BTreeSet<String>,
    /// The keys that cannot be made equal to those at home.
    differing: BTreeMap<String, Difference>,
    /// The changes to the digests that make these keys count as equal, so that they are not asked
    /// for again and again.
    excused: Digests,
    /// When refused values are asked for again.
    retry: Duration,
}

#[derive(Debug)]
struct Difference {
    reason: Reason,
    /// The XOR of the key's hashes here and at home.
    delta: u64,
}

#[derive(Debug)]
enum Reason {
    TooLarge,
    Refused(String),
    /// The key is from an earlier home bucket, and the present one never had it.
    LeftOver,
    /// The home has an older value. That happens if it was restored from a backup.
    Newer,
    /// The home lacks the key, but has not reached this version of it.
    Ahead(Version),
}

/// The circumstances of a page.
#[derive(Clone, Copy, Debug)]
pub(super) struct Answer {
    pub(super) head: Head,
    /// The last message of the copy that was known when the page was asked for.
    pub(super) seen: u64,
    /// True if the operator lets this home bucket overwrite anything.
    pub(super) may_replace: bool,
}

impl Contents {
    pub(super) fn new(opened: Opened) -> Self {
        Self { index: Index::new(opened), ..Self::default() }
    }

    pub(super) fn on_loaded(&mut self) {
        self.index.on_loaded();
        // Earlier changes may be missing. The digests then differ.
        let versions = self.index.keys.values().filter_map(|slot| slot.version);
        self.position = Version { time: 0, ..versions.max().unwrap_or_default() };
    }

    /// Returns true if a gateway has created the bucket or has written to it, or if it is empty.
    pub(super) fn is_copy(&self) -> bool {
        let Index { opened, values, keys, .. } = &self.index;
        opened.is_marked || *values == 0 || keys.values().any(|slot| slot.version.is_some())
    }

    /// Returns the keys with values that no gateway has written, by ascending sequence number.
    pub(super) fn local_values(&self) -> impl Iterator<Item = (&str, u64)> {
        self.index.by_sequence.iter().filter_map(|(sequence, key)| {
            let slot = self.index.keys.get(key)?;
            (slot.has_value && slot.version.is_none()).then_some((key.as_str(), *sequence))
        })
    }

    pub(super) fn on_stored(&mut self, stored: Stored) {
        let key = stored.key.clone();
        if self.index.on_stored(stored) {
            self.forget_difference(&key);
        }
    }

    pub(super) fn on_written(&mut self, write: Write, sequence: u64) {
        let (has_value, version) = (write.value.is_some(), Some(write.version));
        self.index.insert(Stored { key: write.key, sequence, time: 0, has_value, version });
    }

    pub(super) fn on_refused(&mut self, write: &Write, reason: String) {
        let at_home = write.value.as_ref().map_or(0, |_| hash(&write.key, write.version));
        self.note_difference(&write.key, at_home, Reason::Refused(reason));
    }

    /// Returns true if there are changes or keys to ask for.
    pub(super) fn lacks(&self, head: &Head) -> bool {
        self.position < version(head, head.revision) || !self.suspects.is_empty()
    }

    pub(super) fn differs(&self, head: &Head) -> bool {
        self.index.digests.total() ^ self.excused.total() != head.digest
    }

    /// Returns the next question. With a head, it asks for a comparison if one is needed.
    pub(super) fn pull(&mut self, head: Option<Head>, now: Duration) -> Pull {
        if self.retry <= now {
            self.retry = now + REFRESH;
            self.forget_differences(|reason| matches!(reason, Reason::Refused(_)));
        }
        let digests = self.index.digests.0.iter().zip(&self.excused.0);
        let compares = head.is_some_and(|head| !self.lacks(&head) && self.differs(&head));
        Pull {
            number: 0,
            created: self.position.created,
            after: self.position.revision,
            keys: self.suspects.iter().take(PAGE_KEYS_MAX).cloned().collect(),
            parts: digests.filter(|_| compares).map(|(own, excused)| own ^ excused).collect(),
        }
    }

    /// Returns the writes that follow from a page, and notes the keys to ask for.
    pub(super) fn plan(&mut self, page: Page, answer: Answer) -> Vec<Write> {
        let latest = Version { time: u64::MAX, ..version(&answer.head, answer.head.revision) };
        if latest.created != self.position.created {
            self.forget_differences(|_| true);
        }
        self.forget_differences(|reason| matches!(reason, Reason::Ahead(own) if *own <= latest));
        if !page.parts.is_empty() {
            self.compare(&page);
        }
        let entries = page.entries.into_iter().take(2 * PAGE_KEYS_MAX);
        let entries = entries.filter(|entry| is_key(&entry.key));
        entries.filter_map(|entry| self.decide(entry, answer)).collect()
    }

    /// Notes the keys that differ from the home's list. A list never removes a key by itself,
    /// because the home's watch may be behind its bucket.
    fn compare(&mut self, page: &Page) {
        let is_listed = |key: &&String| page.parts.contains(&part(key)) && is_key(key);
        let keys = self.index.keys.keys().chain(self.differing.keys()).chain(page.listed.keys());
        for key in keys.filter(is_listed) {
            let at_home = page.listed.get(key).copied().unwrap_or_default();
            let delta = self.differing.get(key).map_or(0, |difference| difference.delta);
            if self.index.hash_of(key) ^ delta != at_home && self.suspects.len() < KEYS_MAX {
                self.suspects.insert(key.clone());
            }
        }
    }

    /// Returns the write that makes a key equal to the one at home, if it is needed and allowed.
    fn decide(&mut self, entry: Entry, answer: Answer) -> Option<Write> {
        let version = Version { time: entry.time, ..version(&answer.head, entry.revision) };
        let kind = entry.kind();
        let Entry { key, value, .. } = entry;
        self.suspects.remove(&key);
        self.forget_difference(&key);
        let has_value = matches!(kind, Kind::Value | Kind::Withheld);
        let at_home = if has_value { hash(&key, version) } else { 0 };
        if self.index.hash_of(&key) == at_home {
            return None;
        }
        let slot = self.index.keys.get(&key);
        let expected = slot.map_or(0, |slot| slot.sequence);
        // A message that came after the question may have replaced a value that is newer than the
        // answer: another gateway of our region may write too.
        let is_settled = expected <= answer.seen;
        let reason = match slot.map(|slot| slot.version) {
            _ if kind == Kind::Withheld => Some(Reason::TooLarge),
            None => None,
            Some(None) if is_settled => None,
            Some(Some(_)) if is_settled && answer.may_replace => None,
            Some(Some(own)) if kind == Kind::Missing && own.created < version.created => {
                Some(Reason::LeftOver)
            }
            Some(Some(own)) if own < version => None,
            Some(_) if !is_settled => return None,
            Some(Some(own)) if !has_value => Some(Reason::Ahead(own)),
            Some(_) => Some(Reason::Newer),
        };
        if let Some(reason) = reason {
            self.note_difference(&key, at_home, reason);
            return None;
        }
        Some(Write { key, value: has_value.then_some(value), version, expected })
    }

    fn note_difference(&mut self, key: &str, at_home: u64, reason: Reason) {
        self.forget_difference(key);
        if self.differing.len() < KEYS_MAX {
            let delta = self.index.hash_of(key) ^ at_home;
            self.excused.toggle(key, delta);
            self.differing.insert(key.to_owned(), Difference { reason, delta });
        }
    }

    fn forget_difference(&mut self, key: &str) {
        if let Some(difference) = self.differing.remove(key) {
            self.excused.toggle(key, difference.delta);
        }
    }

    fn forget_differences(&mut self, is_over: impl Fn(&Reason) -> bool) {
        for (key, difference) in self.differing.extract_if(.., |_, it| is_over(&it.reason)) {
            self.excused.toggle(&key, difference.delta);
        }
    }

    /// Adds to a status how far the copy is behind, and the keys that differ.
    pub(super) fn describe(&self, head: &Head, status: &mut Status) {
        if self.position.created == head.created {
            status.behind = head.revision.saturating_sub(self.position.revision);
        }
        status.differing = self.differing.len() as u64;
        status.difference = self.differing.first_key_value().map(|(key, difference)| {
            let consent = consent(head.created);
            match &difference.reason {
                Reason::TooLarge => format!("{key} is larger than 512 KiB"),
                Reason::Refused(reason) => format!("the broker refuses {key}: {reason}"),
                Reason::LeftOver => {
                    format!("{key} is from an earlier home bucket: to remove such keys, {consent}")
                }
                Reason::Newer | Reason::Ahead(_) => {
                    format!("{key} is newer here than at home: to go back, {consent}")
                }
            }
        });
    }
}

pub(super) fn version(head: &Head, revision: u64) -> Version {
    Version { created: head.created, revision, time: 0 }
}
