//! The end of a copy that has the bucket.

use std::{collections::BTreeMap, time::Duration};

use antiphon_core::{BucketName, Creator, GatewayId, RegionId};

use crate::{
    Heads, Input, Kind, Machine, Output, PAGE_BYTES, PAGE_KEYS_MAX, REFRESH, State, Status, Stored,
    Trouble, Values, Version,
    heads::Share,
    index::{Index, PARTS, is_key, part},
    message::{Head, Message, Page, Pull},
};

/// Interval between the notices to a replica that does not pull.
const NOTICE: Duration = Duration::from_secs(3);
/// The number of notices after which the replica has probably turned to another gateway, and the
/// interval between further ones.
const NOTICES_QUICK: u32 = 20;
const NOTICE_LATE: Duration = Duration::from_secs(30);
/// Interval between the summaries for a gateway. Its replicas pull if they get none for 55 seconds.
const SUMMARY: Duration = Duration::from_secs(50);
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
    share: Share,
}

#[derive(Debug)]
struct Subscriber {
    gateway: Creator,
    pulled: Duration,
    /// The head in the last answer to it.
    head: Option<Head>,
    /// The earliest time of the next notice.
    notice: Duration,
    /// The number of notices since its last pull.
    notices: u32,
    /// The time of the next summary.
    summary: Duration,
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
    pub fn new(bucket: BucketName, heads: &Heads) -> Self {
        Self {
            index: Err(Trouble::Loading),
            readable: Duration::ZERO,
            replicas: BTreeMap::new(),
            reading: None,
            share: heads.of_home(bucket),
        }
    }

    fn subscribers(&self) -> impl Iterator<Item = &Subscriber> + Clone {
        self.replicas.values().flat_map(BTreeMap::values)
    }

    fn loaded(&self) -> Result<&Index, Trouble> {
        let index = self.index.as_ref().map_err(Clone::clone)?;
        if index.is_loaded { Ok(index) } else { Err(Trouble::Loading) }
    }

    fn head(&self) -> Option<Head> {
        let index = self.loaded().ok()?;
        Some(Head {
            created: index.created,
            revision: index.sequence,
            digest: index.digests.total(),
        })
    }

    fn on_pull(&mut self, from: Creator, pull: &Pull, now: Duration) -> Output {
        let head = self.head();
        let region = self.replicas.entry(from.region.clone()).or_default();
        // A pull does not delay the summary, because the gateway's other buckets may depend on it.
        let summary = region.get(&from.gateway).map_or(now + SUMMARY, |known| known.summary);
        let subscriber = Subscriber {
            gateway: from.clone(),
            pulled: now,
            head,
            notice: now,
            notices: 0,
            summary,
        };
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
        let after = if pull.created == index.created { pull.after } else { 0 };
        let changed = index.by_sequence.range(after.saturating_add(1)..).take(PAGE_KEYS_MAX);
        let (revisions, mut keys): (Vec<u64>, Vec<String>) =
            changed.map(|(revision, key)| (*revision, key.clone())).unzip();
        for key in pull.keys.iter().take(PAGE_KEYS_MAX) {
            if is_key(key) && !keys.contains(key) {
                keys.push(key.clone());
            }
        }
        let mut page = Page {
            number: pull.number,
            head,
            through: index.sequence,
            replicas: index.opened.replicas,
            ..Page::default()
        };
        list_differing(index, &pull.parts, &mut page);
        self.reading = Some(Reading { to: from, page, revisions });
        Output::Read(keys)
    }

    fn on_read(&mut self, read: Result<Values, String>, now: Duration) -> Option<Output> {
        let Reading { to, mut page, revisions } = self.reading.take()?;
        (page.entries, page.last) = match read {
            Ok(Values { entries, last }) => (entries, Some(last)),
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

    /// Returns the notices and summaries that are due, and forgets the replicas that no longer pull.
    fn notify(&mut self, now: Duration) -> Vec<Output> {
        self.replicas.retain(|_, region| {
            region.retain(|_, subscriber| now < subscriber.pulled + 2 * REFRESH);
            !region.is_empty()
        });
        let (head, mut messages) = (self.head(), Vec::new());
        self.share.update(head, self.subscribers().map(|subscriber| &subscriber.gateway));
        if self.is_loading() {
            return messages;
        }
        for subscriber in self.replicas.values_mut().flat_map(BTreeMap::values_mut) {
            let to = &subscriber.gateway;
            if subscriber.head != head && subscriber.notice <= now {
                subscriber.notices += 1;
                let pause = if subscriber.notices < NOTICES_QUICK { NOTICE } else { NOTICE_LATE };
                subscriber.notice = now + pause;
                messages.push(Message::Changed(()).send(to));
            }
            if subscriber.summary <= now {
                subscriber.summary = now + SUMMARY;
                messages.extend(self.share.summary(to).map(|sum| Message::Summary(sum).send(to)));
            }
        }
        messages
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
                let created = index.created;
                let version = Version { created, revision: stored.sequence, time: stored.time };
                index.on_stored(Stored { version: Some(version), ..stored });
            }
            (Input::Counted(count), Ok(index)) => {
                index.expire(count.first);
                output = index.is_outdated(count).then_some(Output::Reopen);
            }
            (Input::Message { from, payload }, _) => match Message::read(payload) {
                Some(Message::Pull(pull)) => output = Some(self.on_pull(from, &pull, now)),
                Some(Message::Page(_) | Message::Changed(()) | Message::Summary(_)) | None => {}
            },
            (Input::Read(read), _) => output = self.on_read(read, now),
            (Input::Loaded | Input::Stored(_) | Input::Counted(_), Err(_))
            | (Input::Tick | Input::Source(_) | Input::Written(_) | Input::NotCreated(_), _) => {}
        }
        let mut outputs = self.notify(now);
        outputs.extend(output);
        outputs
    }

    fn next_deadline(&self) -> Option<Duration> {
        let head = self.head();
        let lacking = self.subscribers().filter(|subscriber| subscriber.head != head);
        let notices = lacking.map(|subscriber| subscriber.notice);
        let summaries = self.subscribers().map(|subscriber| subscriber.summary);
        notices.chain(summaries).min().filter(|_| !self.is_loading())
    }

    fn status(&self, now: Duration) -> Status {
        let index = self.loaded();
        let differing = index.as_ref().map_or(0, |index| index.invalid.len() as u64);
        let invalid = index.as_ref().ok().and_then(|index| index.invalid_example.as_ref());
        let difference =
            invalid.map(|key| format!("the key {key:?} has invalid characters, or more than 255"));
        Status {
            state: State::Home,
            keys: index.as_ref().map_or(0, |index| index.values),
            revision: index.as_ref().map_or(0, |index| index.sequence),
            lag: if index.is_ok() { Duration::ZERO } else { now.saturating_sub(self.readable) },
            trouble: index.err().map(|trouble| trouble.to_string()),
            differing,
            difference,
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
            keys.push((key, slot.hash(key, index.created)));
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
