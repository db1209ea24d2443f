//! The contents of a copy, and the decision what to write to it.

use std::{collections::BTreeMap, time::Duration};

use super::history;
use crate::{
    Entry, KEYS_MAX, Kind, Opened, PAGE_KEYS_MAX, REFRESH, Span, Status, Stored, Version, Write,
    index::{Digests, Index, Slot, hash, is_key, part},
    message::{Head, Page, Pull},
    status::consent,
};

/// An open copy. Limit for `suspects` and for `differing`: [`KEYS_MAX`]. Further keys are left out.
#[derive(Debug, Default)]
pub(super) struct Contents {
    pub(super) index: Index,
    /// The revision of the home bucket up to which all changes were handled.
    pub(super) position: u64,
    /// The keys that are asked for next.
    suspects: BTreeMap<String, Suspicion>,
    /// The times of the values that the home may have lost: see [`history`].
    doubted: Span,
    /// True from when the operator's consent has matched a message until the copy equals its home.
    has_consent: bool,
    /// The keys that cannot be made equal to those at home.
    differing: BTreeMap<String, Difference>,
    /// The changes to the digests that make these keys count as equal, so that they are not asked
    /// for again and again.
    excused: Digests,
    /// When refused values are asked for again.
    retry: Duration,
}

#[derive(Debug, PartialEq, Eq)]
enum Suspicion {
    /// A comparison has found the key.
    Differs,
    /// The home has answered with a later time, but not with a higher revision.
    PutAgain,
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
    /// The home has lost the key, or never had it. The copy's message has this time.
    LeftOver(u64),
    /// The home has an older message than that of the copy, which has this time.
    Newer(u64),
}

/// The circumstances of a page.
#[derive(Clone, Copy, Debug)]
pub(super) struct Answer {
    pub(super) head: Head,
    /// The last revision of the home bucket after the page was asked for.
    pub(super) last: u64,
    /// The last message of the copy that was known when the page was asked for.
    pub(super) seen: u64,
    /// The time that the operator's consent names.
    pub(super) replace: Option<u64>,
}

impl Answer {
    /// Returns true if the consent names the creation time of the home bucket, which may then
    /// overwrite anything. A `gateway.toml` from 0.2.0 may have that time in whole seconds.
    pub(super) fn names_home(&self) -> bool {
        let created = self.head.created;
        self.replace == Some(created) || self.replace == Some(created - created % 1_000_000_000)
    }
}

impl Reason {
    /// Returns the time of the message that only consent can overwrite, if that is the reason.
    fn held(&self) -> Option<u64> {
        match self {
            Self::LeftOver(time) | Self::Newer(time) => Some(*time),
            Self::TooLarge | Self::Refused(_) => None,
        }
    }
}

impl Contents {
    pub(super) fn new(opened: Opened) -> Self {
        Self { index: Index::new(opened), ..Self::default() }
    }

    pub(super) fn on_loaded(&mut self) {
        self.index.on_loaded();
        // Earlier changes may be missing. The digests then differ.
        let Index { keys, by_sequence, .. } = &self.index;
        let versions = || by_sequence.values().filter_map(|key| keys.get(key)?.version);
        self.position = versions().map(|version| version.revision).max().unwrap_or_default();
        let last = versions().next_back().unwrap_or_default();
        self.index.rehash(last.created);
    }

    /// Returns when the oldest message of the bucket was stored.
    pub(super) fn oldest_time(&self) -> u64 {
        let oldest = self.index.by_sequence.values().find_map(|key| self.index.keys.get(key));
        oldest.map_or(0, |slot| slot.time)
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
        let doubted = stored.version.map(|_| stored.doubted);
        if self.index.on_stored(stored) {
            self.doubted = doubted.unwrap_or(self.doubted);
            self.forget_difference(&key);
        }
    }

    pub(super) fn on_written(&mut self, write: Write, sequence: u64) {
        let Write { key, value, version, doubted, .. } = write;
        let has_value = value.is_some();
        self.index.insert(Stored {
            key,
            sequence,
            time: 0,
            has_value,
            version: Some(version),
            doubted,
        });
    }

    /// Notes that a page is handled. If all keys are compared, only those that differ stay in doubt.
    pub(super) fn advance(&mut self, position: u64, head: &Head) {
        self.position = position;
        if !self.lacks(head) && !self.differs(head) {
            let held = || self.differing.values().filter_map(|difference| difference.reason.held());
            self.doubted =
                Span { first: held().min().unwrap_or(0), last: held().max().unwrap_or(0) };
            self.has_consent = false;
        }
    }

    /// Computes the digests as the home does.
    pub(super) fn follow(&mut self, head: &Head) {
        if self.index.created != head.created {
            self.forget_differences(|_| true);
            self.index.rehash(head.created);
        }
    }

    pub(super) fn on_refused(&mut self, write: &Write, reason: String) {
        let at_home = write.value.as_ref().map_or(0, |_| hash(&write.key, write.version));
        self.note_difference(&write.key, at_home, Reason::Refused(reason));
    }

    /// Returns true if there are changes or keys to ask for.
    pub(super) fn lacks(&self, head: &Head) -> bool {
        self.position < head.revision || !self.suspects.is_empty()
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
            created: self.index.created,
            after: self.position,
            keys: self.suspects.keys().take(PAGE_KEYS_MAX).cloned().collect(),
            parts: digests.filter(|_| compares).map(|(own, excused)| own ^ excused).collect(),
        }
    }

    /// Returns the writes that follow from a page, and notes the keys to ask for.
    pub(super) fn plan(&mut self, mut page: Page, answer: Answer) -> Vec<Write> {
        page.entries.truncate(2 * PAGE_KEYS_MAX);
        page.entries.retain(|entry| is_key(&entry.key));
        if history::has_lost(&self.index, self.doubted, &page.entries, answer) {
            let times = self.index.keys.values().filter_map(Slot::stamp).map(|own| own.time);
            self.doubted = Span { first: 0, last: times.max().unwrap_or_default() };
            self.has_consent = false;
        }
        self.follow(&answer.head);
        if !page.parts.is_empty() {
            self.compare(&page);
        }
        page.entries.into_iter().filter_map(|entry| self.decide(entry, answer)).collect()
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
                self.suspects.entry(key.clone()).or_insert(Suspicion::Differs);
            }
        }
    }

    /// Returns the write that makes a key equal to the one at home, if it is needed and allowed.
    fn decide(&mut self, entry: Entry, answer: Answer) -> Option<Write> {
        let kind = entry.kind();
        let Entry { key, value, revision, time, .. } = entry;
        let mut version = Version { created: answer.head.created, revision, time };
        let suspicion = self.suspects.remove(&key);
        self.forget_difference(&key);
        let has_value = matches!(kind, Kind::Value | Kind::Withheld);
        let at_home = if has_value { hash(&key, version) } else { 0 };
        if self.index.hash_of(&key) == at_home {
            return None;
        }
        let slot = self.index.keys.get(&key).copied();
        let expected = slot.map_or(0, |slot| slot.sequence);
        // A message that came after the question may be newer than the answer, or may have replaced
        // a value that is: another gateway of our region may write too.
        let is_settled = expected <= answer.seen;
        let reason = match slot.and_then(|slot| slot.stamp()) {
            _ if kind == Kind::Withheld => Some(Reason::TooLarge),
            Some(own) if kind != Kind::Missing && revision > own.revision && time > own.time => {
                None
            }
            _ if !is_settled => return None,
            None => None,
            Some(own) if kind == Kind::Missing && self.doubted.contains(own.time) => {
                Some(Reason::LeftOver(own.time))
            }
            Some(own) if kind == Kind::Missing => {
                // The home's watch may not have reached the value that is removed.
                version.revision = revision.max(own.revision);
                None
            }
            // The revisions of a restored home may be higher than those of the history that it replaces.
            Some(own) if time < own.time && self.doubted.contains(own.time) => {
                Some(Reason::Newer(own.time))
            }
            Some(own) if revision > own.revision => None,
            Some(own) if time <= own.time => Some(Reason::Newer(own.time)),
            Some(_) if suspicion == Some(Suspicion::PutAgain) => None,
            // This is a put after a restore, or the answer of a former leader whose clock is ahead.
            Some(_) => {
                if self.suspects.len() < KEYS_MAX {
                    self.suspects.insert(key, Suspicion::PutAgain);
                }
                return None;
            }
        };
        if let Some(reason) = reason
            && !reason.held().is_some_and(|time| self.may_overwrite(time, answer))
        {
            self.note_difference(&key, at_home, reason);
            return None;
        }
        Some(Write {
            key,
            value: has_value.then_some(value),
            version,
            doubted: self.doubted,
            expected,
        })
    }

    /// Returns true if the operator lets the home overwrite the newer message with this time. The
    /// consent for one such message applies to all.
    fn may_overwrite(&mut self, time: u64, answer: Answer) -> bool {
        if answer.replace == Some(time) {
            self.has_consent = true;
            self.forget_differences(|reason| reason.held().is_some());
        }
        self.has_consent || answer.names_home()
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
        status.behind = head.revision.saturating_sub(self.position);
        status.replicas = self.index.opened.replicas;
        status.differing = self.differing.len() as u64;
        let held = self.differing.iter().find(|(_, difference)| difference.reason.held().is_some());
        let example = held.or(self.differing.first_key_value());
        status.difference = example.map(|(key, difference)| match &difference.reason {
            Reason::TooLarge => format!("{key} is larger than 512 KiB"),
            Reason::Refused(reason) => format!("the broker refuses {key}: {reason}"),
            Reason::LeftOver(time) => format!(
                "{key} is missing in a restored or new home bucket: to remove such keys, {}",
                consent(*time)
            ),
            Reason::Newer(time) => {
                format!("{key} is newer here than at home: to go back, {}", consent(*time))
            }
        });
    }
}
