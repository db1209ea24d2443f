//! The end of a copy that has the bucket.

use std::{collections::BTreeMap, time::Duration};

use antiphon_core::{Creator, GatewayId, RegionId};

use crate::{
    Entry, Input, Kind, Machine, Output, PAGE_BYTES, PAGE_KEYS_MAX, REFRESH, State, Status, Stored,
    Trouble, Version,
    index::{Index, PARTS, is_key, part},
    message::{Head, Message, Page, Pull},
};

/// Interval between the notices to a replica that does not pull.
const NOTICE: Duration = Duration::from_secs(3);
/// Limit on the gateways of one region that get notices. A further one replaces the least recent.
const REPLICAS_OF_REGION_MAX: usize = 8;

/// The state machine for a bucket that our region sends.
#[derive(Debug)]
pub struct Home {
    index: Result<Index, Trouble>,
    /// When the bucket was last readable.
    readable: Duration,
    /// The gateways that have pulled recently, by their verified region.
    replicas: BTreeMap<RegionId, BTreeMap<GatewayId, Subscriber>>,
    reading: Option<Reading>,
}

#[derive(Debug)]
struct Subscriber {
    gateway: Creator,
    pulled: Duration,
    /// The head in the last answer to it.
    head: Option<Head>,
    /// The earliest time of the next notice.
    notice: Duration,
}

/// An answer that waits for its values.
#[derive(Debug)]
struct Reading {
    to: Creator,
    page: Page,
    /// The revisions of the changed keys, which are read first.
    revisions: Vec<u64>,
}

impl Home {
    /// Returns a machine whose bucket is not open yet.
    #[must_use]
    #[expect(clippy::new_without_default, reason = "a machine is not a default value")]
    pub fn new() -> Self {
        let (index, replicas) = (Err(Trouble::Loading), BTreeMap::new());
        Self { index, readable: Duration::ZERO, replicas, reading: None }
    }

    fn loaded(&self) -> Result<&Index, Trouble> {
        let index = self.index.as_ref().map_err(Clone::clone)?;
        if index.is_loaded { Ok(index) } else { Err(Trouble::Loading) }
    }

    fn head(&self) -> Option<Head> {
        let index = self.loaded().ok()?;
        let (created, digest) = (index.opened.created, index.digests.total());
        Some(Head { created, revision: index.sequence, digest })
    }

    fn on_pull(&mut self, from: Creator, pull: &Pull, now: Duration) -> Output {
        let head = self.head();
        let region = self.replicas.entry(from.region.clone()).or_default();
        let subscriber = Subscriber { gateway: from.clone(), pulled: now, head, notice: now };
        region.insert(from.gateway.clone(), subscriber);
        if region.len() > REPLICAS_OF_REGION_MAX
            && let Some(oldest) = region.values().min_by_key(|subscriber| subscriber.pulled)
        {
            region.remove(&oldest.gateway.gateway.clone());
        }
        let index = match self.loaded() {
            Ok(index) => index,
            Err(trouble) => return refusal(pull.number, &trouble).send(&from),
        };
        let after = if pull.created == index.opened.created { pull.after } else { 0 };
        let changed = index.by_sequence.range(after.saturating_add(1)..).take(PAGE_KEYS_MAX);
        let (revisions, mut keys): (Vec<u64>, Vec<String>) =
            changed.map(|(revision, key)| (*revision, key.clone())).unzip();
        for key in pull.keys.iter().take(PAGE_KEYS_MAX) {
            if is_key(key) && !keys.contains(key) {
                keys.push(key.clone());
            }
        }
        let mut page =
            Page { number: pull.number, head, through: index.sequence, ..Page::default() };
        list_differing(index, &pull.parts, &mut page);
        if keys.is_empty() {
            return Message::Page(page).send(&from);
        }
        self.reading = Some(Reading { to: from, page, revisions });
        Output::Read(keys)
    }

    fn on_read(&mut self, read: Result<Vec<Entry>, String>, now: Duration) -> Option<Output> {
        let Reading { to, mut page, revisions } = self.reading.take()?;
        page.entries = match read {
            Ok(entries) => entries,
            Err(reason) => {
                let subscriber = self.replicas.get_mut(&to.region)?.get_mut(&to.gateway)?;
                (subscriber.head, subscriber.notice) = (None, now + NOTICE);
                return Some(refusal(page.number, &Trouble::Unreadable(reason)).send(&to));
            }
        };
        // The keys were read after this revision, so a later value has a higher one.
        for entry in page.entries.iter_mut().filter(|entry| entry.kind() == Kind::Missing) {
            entry.revision = page.through;
        }
        let read = page.entries.len().min(revisions.len());
        if read < revisions.len() || read == PAGE_KEYS_MAX {
            page.through = *revisions.get(read.checked_sub(1)?)?;
        }
        Some(Message::Page(page).send(&to))
    }

    /// Notifies the replicas that lack changes, and forgets those that no longer pull.
    fn notify(&mut self, now: Duration) -> Vec<Output> {
        let mut notices = Vec::new();
        let head = self.head();
        self.replicas.retain(|_, region| {
            region.retain(|_, subscriber| now < subscriber.pulled + 2 * REFRESH);
            for subscriber in region.values_mut().filter(|subscriber| subscriber.head != head) {
                if subscriber.notice <= now {
                    subscriber.notice = now + NOTICE;
                    notices.push(Message::Changed(()).send(&subscriber.gateway));
                }
            }
            !region.is_empty()
        });
        notices
    }

    /// Returns true while the keys are read. Most often nothing has changed then.
    fn is_loading(&self) -> bool {
        self.loaded().is_err_and(|trouble| trouble == Trouble::Loading)
    }
}

impl Machine for Home {
    fn handle(&mut self, input: Input, now: Duration) -> Vec<Output> {
        if self.loaded().is_ok() {
            self.readable = now;
        }
        let mut output = None;
        match (input, &mut self.index) {
            (Input::Opened(opened), _) => self.index = Ok(Index::new(opened)),
            (Input::Closed(trouble), _) => self.index = Err(trouble),
            (Input::Loaded, Ok(index)) => index.on_loaded(),
            (Input::Stored(stored), Ok(index)) => {
                let created = index.opened.created;
                let version = Version { created, revision: stored.sequence, time: stored.time };
                index.on_stored(Stored { version: Some(version), ..stored });
            }
            (Input::Counted(count), Ok(index)) => {
                index.expire(count.first);
                output = index.is_outdated(count).then_some(Output::Reopen);
            }
            (Input::Message { from, payload }, _) => match Message::read(payload) {
                Some(Message::Pull(pull)) => output = Some(self.on_pull(from, &pull, now)),
                Some(Message::Leave(())) => {
                    self.replicas.get_mut(&from.region).map(|region| region.remove(&from.gateway));
                }
                Some(Message::Page(_) | Message::Changed(())) | None => {}
            },
            (Input::Read(read), _) => output = self.on_read(read, now),
            (Input::Loaded | Input::Stored(_) | Input::Counted(_), Err(_))
            | (Input::Tick | Input::Source(_) | Input::Written(_) | Input::NotCreated(_), _) => {}
        }
        let mut outputs = if self.is_loading() { Vec::new() } else { self.notify(now) };
        outputs.extend(output);
        outputs
    }

    fn next_deadline(&self) -> Option<Duration> {
        let head = self.head();
        let subscribers = self.replicas.values().flat_map(BTreeMap::values);
        let lacking = subscribers.filter(|subscriber| subscriber.head != head);
        lacking.map(|subscriber| subscriber.notice).min().filter(|_| !self.is_loading())
    }

    fn status(&self, now: Duration) -> Status {
        let index = self.loaded();
        let differing = index.as_ref().map_or(0, |index| index.invalid.len() as u64);
        let invalid = "a key has invalid characters, or more than 255";
        Status {
            state: State::Home,
            keys: index.as_ref().map_or(0, |index| index.values),
            revision: index.as_ref().map_or(0, |index| index.sequence),
            lag: if index.is_ok() { Duration::ZERO } else { now.saturating_sub(self.readable) },
            trouble: index.err().map(|trouble| trouble.to_string()),
            differing,
            difference: (differing > 0).then(|| invalid.to_owned()),
            ..Status::default()
        }
    }
}

fn refusal(number: u64, trouble: &Trouble) -> Message {
    Message::Page(Page { number, trouble: trouble.to_string(), ..Page::default() })
}

/// Adds to a page the keys of the first parts whose digests differ from those of the copy.
fn list_differing(index: &Index, theirs: &[u64], page: &mut Page) {
    if theirs.len() != PARTS {
        return;
    }
    let pairs = (0..=u8::MAX).zip(index.digests.0.iter().zip(theirs));
    let differing = pairs.filter(|(_, (ours, theirs))| ours != theirs);
    let mut parts: BTreeMap<u8, Vec<_>> = differing.map(|(part, _)| (part, Vec::new())).collect();
    for (key, slot) in index.keys.iter().filter(|(_, slot)| slot.has_value) {
        if let Some(keys) = parts.get_mut(&part(key)) {
            keys.push((key, slot.hash(key)));
        }
    }
    let mut bytes = 0;
    for (part, keys) in parts {
        if bytes >= PAGE_BYTES {
            return;
        }
        page.parts.push(part);
        // No part has so many keys by chance. The limit keeps the message within its size.
        for (key, hash) in keys.into_iter().take(2 * PAGE_KEYS_MAX) {
            bytes += key.len() + 16;
            page.listed.insert(key.clone(), hash);
        }
    }
}
