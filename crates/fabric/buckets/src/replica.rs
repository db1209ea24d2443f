//! The end of a copy that writes it: when it pulls, and from which gateway.

mod contents;
mod history;
mod journal;

use std::time::Duration;

use antiphon_core::{BucketName, BucketSource, Creator};

use self::{contents::Contents, journal::Journal};
use crate::{
    Heads, Input, Machine, Opened, Output, REFRESH, State, Status, Trouble, Write, WriteError,
    heads::Share,
    message::{Head, Message, Page, Pull},
};

/// Shortest time between two pulls. With the size of a page, it limits the rate.
const PACE: Duration = Duration::from_millis(100);
/// Shortest time between two comparisons of keys, and the first pause after a failure.
const PAUSE: Duration = Duration::from_secs(1);
/// Shortest and longest time until a pull without an answer is repeated.
const TIMEOUT_MIN: Duration = Duration::from_secs(3);
const TIMEOUT_MAX: Duration = Duration::from_secs(30);
/// The time for which a comparison with the home makes a copy current.
const CURRENT: Duration = Duration::from_secs(60);
/// The age of the last comparison at which the replica pulls, so that the copy stays current.
const RECHECK: Duration = Duration::from_secs(55);
/// Longest text of the home region that is kept, in characters.
const TEXT_MAX: usize = 256;

/// The state machine for a bucket that our region receives.
#[derive(Debug)]
pub struct Replica {
    /// The time that the operator's consent names, in nanoseconds since 1970-01-01 UTC.
    replace: Option<u64>,
    contents: Result<Contents, Trouble>,
    /// The creation time of the last local bucket that was known to be a copy.
    adopted: Option<u64>,
    source: BucketSource,
    /// The gateway of the home region that is asked.
    server: Option<Creator>,
    /// The state of the home bucket in the last answer.
    head: Option<Head>,
    home_replicas: u32,
    /// When the home last confirmed its state, by an answer or a summary.
    confirmed: Duration,
    share: Share,
    number: u64,
    asked: Option<Asked>,
    timeout: Duration,
    /// The times of the last pull, and of the last one that compared keys.
    pulled: Duration,
    compared: Duration,
    /// True if the home bucket may have changed since the last pull.
    is_wanted: bool,
    /// The reason why the last pull failed, and the pause after it.
    failure: Option<(Trouble, Duration)>,
    /// The writes that the driver carries out, and the position of the copy after them.
    writing: Option<(Vec<Write>, u64)>,
    /// When the copy was last known to be current.
    current: Duration,
    journal: Journal,
}

/// A pull that has no answer yet.
#[derive(Debug)]
struct Asked {
    pull: Pull,
    since: Duration,
    /// The last message of the copy that was known then. The answer is newer than that message.
    seen: u64,
}

impl Replica {
    /// Returns a machine whose bucket is not open yet. `number` must differ between machines by more
    /// than the number of their pulls. See the key `replace` in the manual.
    pub fn new(bucket: BucketName, heads: &Heads, replace: Option<u64>, number: u64) -> Self {
        Self {
            replace,
            contents: Err(Trouble::Loading),
            adopted: None,
            source: BucketSource::Standby,
            server: None,
            head: None,
            home_replicas: 0,
            confirmed: Duration::ZERO,
            share: heads.of_copy(bucket),
            number,
            asked: None,
            timeout: TIMEOUT_MIN,
            pulled: Duration::ZERO,
            compared: Duration::ZERO,
            is_wanted: true,
            failure: None,
            writing: None,
            current: Duration::ZERO,
            journal: Journal::default(),
        }
    }

    /// Gives up the open pull, and makes the next one without delay.
    fn start_over(&mut self) {
        (self.asked, self.failure) = (None, None);
        (self.timeout, self.is_wanted) = (TIMEOUT_MIN, true);
    }

    fn gateways(&self) -> &[Creator] {
        if let BucketSource::Gateways(gateways) = &self.source { gateways } else { &[] }
    }

    /// Chooses the next gateway of the home region.
    fn rotate(&mut self) {
        let mut rest =
            self.gateways().iter().skip_while(|gateway| Some(*gateway) != self.server.as_ref());
        self.server = rest.nth(1).or(self.gateways().first()).cloned();
    }

    fn fail(&mut self, trouble: Trouble) {
        let pause = self.failure.as_ref().map_or(PAUSE, |(_, pause)| REFRESH.min(*pause * 2));
        self.failure = Some((trouble, pause));
    }

    fn on_opened(&mut self, opened: Opened) {
        self.contents =
            if opened.expires { Err(Trouble::Expires) } else { Ok(Contents::new(opened)) };
        self.start_over();
    }

    fn on_message(&mut self, from: Creator, message: Message, now: Duration) -> Option<Output> {
        match message {
            Message::Changed(()) => {
                // After a failure, any gateway that has news is the best one to ask.
                if self.failure.is_some() && self.gateways().contains(&from) {
                    self.server = Some(from);
                }
                self.is_wanted = true;
            }
            Message::Summary(sum) => self.share.on_summary(&from, sum),
            Message::Page(page) => {
                let asked = self.asked.take_if(|asked| asked.pull.number == page.number)?;
                // Only a repetition lengthens the timeout. One late answer, as after a pause of the
                // process, must not delay the repetition of the next pull.
                self.timeout =
                    (now.saturating_sub(asked.since) * 2).clamp(TIMEOUT_MIN, self.timeout);
                (self.server, self.confirmed) = (Some(from), asked.since);
                return self.on_page(page, asked.seen);
            }
            Message::Pull(_) => {}
        }
        None
    }

    fn on_page(&mut self, page: Page, seen: u64) -> Option<Output> {
        let Some(head) = page.head else {
            let text = page.trouble.chars().filter(|letter| !letter.is_control()).take(TEXT_MAX);
            self.fail(Trouble::AtHome(text.collect()));
            self.rotate();
            return None;
        };
        (self.head, self.home_replicas) = (Some(head), page.replicas);
        // A copy is created only now, so that there is no empty one of a bucket that does not exist.
        let Ok(contents) = &mut self.contents else {
            return Some(Output::Create { replicas: page.replicas });
        };
        let last = page.last.unwrap_or(head.revision);
        let answer = contents::Answer { head, last, seen, replace: self.replace };
        if self.adopted.is_none() {
            let oldest = contents.oldest_time();
            if !contents.is_copy() && !answer.names_home() && self.replace != Some(oldest) {
                contents.follow(&head);
                contents.position = head.revision;
                self.fail(Trouble::Occupied(oldest));
                return None;
            }
            self.adopted = Some(contents.index.opened.created);
        }
        // A home that reports another creation time starts from its first key. Usually it is the
        // same bucket. If not, the digests differ.
        let position = page.through.max(contents.position.min(head.revision));
        let writes = contents.plan(page, answer);
        if writes.is_empty() {
            self.advance(position);
            return None;
        }
        self.writing = Some((writes.clone(), position));
        Some(Output::Write(writes))
    }

    fn on_written(&mut self, results: Vec<Result<u64, WriteError>>) {
        let Some((writes, position)) = self.writing.take() else { return };
        let Ok(contents) = &mut self.contents else { return };
        let mut failed = None;
        for (write, result) in writes.into_iter().zip(results) {
            match result {
                Ok(sequence) => {
                    self.journal.on_written(&write);
                    contents.on_written(write, sequence);
                }
                // The watch reports the other write. The digests then show whether the key differs.
                Err(WriteError::Conflict) => {}
                Err(WriteError::Refused(reason)) => contents.on_refused(&write, reason),
                Err(WriteError::Failed(reason)) => failed = Some(reason),
            }
        }
        match failed {
            Some(reason) => self.fail(Trouble::Unwritable(reason)),
            None => self.advance(position),
        }
    }

    /// Ends the work on a page.
    fn advance(&mut self, position: u64) {
        self.failure = None;
        if let (Ok(contents), Some(head)) = (&mut self.contents, &self.head) {
            contents.advance(position, head);
        }
    }

    fn on_loaded(&mut self, now: Duration) {
        let Ok(contents) = &mut self.contents else { return };
        contents.on_loaded();
        let created = contents.index.opened.created;
        if self.adopted != Some(created) {
            self.journal.counted = 0;
            self.adopted = contents.is_copy().then_some(created);
        }
        let local = contents.local_values().filter(|_| self.adopted.is_some());
        local.for_each(|(key, sequence)| self.journal.on_local_write(key, sequence, now));
    }

    fn can_pull(&self) -> bool {
        let is_ready = match &self.contents {
            Ok(contents) => contents.index.is_loaded,
            Err(trouble) => *trouble == Trouble::Missing,
        };
        is_ready && !self.gateways().is_empty()
    }

    /// Returns true if the copy has all changes of a recent answer, and the same digest.
    fn is_current(&self, now: Duration) -> bool {
        let (Ok(contents), Some(head)) = (&self.contents, &self.head) else { return false };
        self.can_pull()
            && now < self.confirmed + CURRENT
            && self.failure.is_none()
            && !contents.lacks(head)
            && !contents.differs(head)
    }

    fn pull_due(&self) -> Option<Duration> {
        if !self.can_pull() {
            return None;
        }
        let known = self.contents.as_ref().ok().zip(self.head.as_ref());
        let wait = match (&self.asked, &self.failure, known) {
            (Some(_), ..) => return Some(self.pulled + self.timeout),
            _ if self.is_wanted => PACE,
            (_, Some((_, pause)), _) => *pause,
            (.., Some((contents, head))) if contents.lacks(head) => PACE,
            (.., Some((contents, head))) if contents.differs(head) => {
                return Some((self.pulled + PACE).max(self.compared + PAUSE));
            }
            _ => REFRESH,
        };
        Some((self.confirmed + RECHECK).clamp(self.pulled + PACE, self.pulled + wait))
    }

    /// Sends a pull, or repeats the open one, if that is due.
    fn pull(&mut self, now: Duration) -> Option<Output> {
        self.pull_due().filter(|due| *due <= now)?;
        self.pulled = now;
        if self.asked.is_some() {
            self.timeout = TIMEOUT_MAX.min(self.timeout * 2);
            self.failure.get_or_insert((Trouble::Unanswered, PAUSE));
            self.rotate();
        } else {
            (self.number, self.is_wanted) = (self.number.wrapping_add(1), false);
            let (mut pull, mut seen) = (Pull::default(), 0);
            if let Ok(contents) = &mut self.contents {
                let may_compare = self.adopted.is_some() && self.compared + PAUSE <= now;
                pull = contents.pull(self.head.filter(|_| may_compare), now);
                seen = contents.index.sequence;
            }
            if !pull.parts.is_empty() {
                self.compared = now;
            }
            self.asked =
                Some(Asked { pull: Pull { number: self.number, ..pull }, since: now, seen });
        }
        Some(Message::Pull(self.asked.as_ref()?.pull.clone()).send(self.server.as_ref()?))
    }

    fn trouble(&self) -> Option<Trouble> {
        let failure = || self.failure.as_ref().map(|(trouble, _)| trouble.clone());
        match (&self.source, &self.contents) {
            (_, Err(trouble)) if *trouble != Trouble::Missing => Some(trouble.clone()),
            (BucketSource::Standby, _) => None,
            (BucketSource::Halted, _) => Some(Trouble::Halted),
            (BucketSource::Denied, _) => Some(Trouble::Denied),
            (BucketSource::Unreachable, _) => Some(Trouble::Unreachable),
            (BucketSource::NotSent, _) => Some(Trouble::NotSent),
            (BucketSource::Gateways(_), _) => failure(),
        }
    }
}

impl Machine for Replica {
    fn handle(&mut self, input: Input, now: Duration) -> Vec<Output> {
        // A summary that comes too late may have waited for long, as in a process that was paused.
        if self.share.take_confirmation() && now < self.confirmed + CURRENT {
            self.confirmed = now;
        }
        if self.is_current(now) || self.source == BucketSource::Standby {
            self.current = now;
        }
        let mut output = None;
        match (input, &mut self.contents) {
            (Input::Source(source), _) => {
                if std::mem::replace(&mut self.source, source) != self.source {
                    self.timeout = TIMEOUT_MIN;
                }
                if !self.server.as_ref().is_some_and(|server| self.gateways().contains(server)) {
                    self.server = self.gateways().first().cloned();
                    self.start_over();
                }
            }
            (Input::Opened(opened), _) => self.on_opened(opened),
            (Input::Closed(trouble), Err(before)) if trouble == *before => {}
            (Input::Closed(trouble), _) => {
                self.contents = Err(trouble);
                self.start_over();
            }
            (Input::NotCreated(reason), _) => self.fail(Trouble::Unwritable(reason)),
            (Input::Loaded, _) => self.on_loaded(now),
            (Input::Stored(stored), Ok(contents)) => {
                if stored.version.is_none() && contents.index.is_loaded && self.adopted.is_some() {
                    self.journal.on_local_write(&stored.key, stored.sequence, now);
                }
                contents.on_stored(stored);
            }
            (Input::Counted(count), Ok(contents)) => {
                output = contents.index.is_outdated(count).then_some(Output::Reopen);
            }
            (Input::Message { from, payload }, _) => {
                output = Message::read(payload).and_then(|read| self.on_message(from, read, now));
            }
            (Input::Written(results), _) => self.on_written(results),
            (Input::Stored(_) | Input::Counted(_), Err(_)) | (Input::Tick | Input::Read(_), _) => {}
        }
        let summary = self.journal.summary(now).map(Output::Audit);
        // After a write, a creation or a new reading, the question would be another one.
        let pull = if output.is_some() { None } else { self.pull(now) };
        let is_refused = matches!(self.failure, Some((Trouble::AtHome(_), _)));
        self.share.update(self.head.filter(|_| !is_refused), self.server.iter());
        [summary, pull, output].into_iter().flatten().collect()
    }

    fn next_deadline(&self) -> Option<Duration> {
        self.pull_due().into_iter().chain(self.journal.next_deadline()).min()
    }

    fn status(&self, now: Duration) -> Status {
        let mut status = self.journal.status(now);
        let head = self.head.unwrap_or_default();
        status.trouble = self.trouble().map(|trouble| trouble.to_string());
        status.keys = self.contents.as_ref().map_or(0, |contents| contents.index.values);
        if self.source == BucketSource::Standby {
            return status;
        }
        (status.revision, status.behind) = (head.revision, head.revision);
        if let (Ok(contents), Some(_)) = (&self.contents, self.adopted) {
            contents.describe(&head, &mut status);
            status.home_replicas = self.home_replicas;
        }
        status.state = if self.is_current(now) { State::Current } else { State::Behind };
        if status.state == State::Behind {
            status.lag = now.saturating_sub(self.current);
        }
        status
    }
}
