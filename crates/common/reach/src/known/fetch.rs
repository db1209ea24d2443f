//! The questions for the names in one list, page by page.

use std::collections::BTreeMap;
use std::time::Duration;

use antiphon_wire::Identity;
use antiphon_wire::reach::{NamesPage, NamesQuery, SenderHash};

use crate::Absence;

/// The time without an answer after which a question is repeated. A busy gateway ignores questions.
const RETRY: Duration = Duration::from_millis(750);

/// The state of the questions, and the names so far.
#[derive(Debug)]
pub(super) struct Fetch {
    query: NamesQuery,
    /// The time that each page may take.
    patience: Duration,
    state: State,
    names: Names,
}

#[derive(Debug)]
enum State {
    Open(OpenPage),
    Done,
    Refused,
    /// A page did not arrive in time.
    Expired,
}

#[derive(Debug)]
struct OpenPage {
    /// The number of its questions. Repetitions keep it, because the first answer may only be slow.
    number: Option<u32>,
    questions: usize,
    began: Duration,
    next_question: Duration,
}

/// The content of one question.
#[derive(Debug)]
pub(super) struct Turn {
    pub(super) number: u32,
    /// The number of earlier questions for the same page.
    pub(super) retries: usize,
    pub(super) query: NamesQuery,
}

/// The nodes in all pages.
#[derive(Debug, Default)]
pub(super) struct Names {
    pub(super) absent: Vec<(Name, Absence)>,
    pub(super) servers: BTreeMap<String, Server>,
}

/// See [`antiphon_wire::reach::ServerNodes`].
#[derive(Debug, Default)]
pub(super) struct Server {
    pub(super) connected: u64,
    pub(super) names: Vec<Name>,
}

#[derive(Debug)]
pub(super) struct Name {
    pub(super) text: String,
    pub(super) hash: SenderHash,
}

impl Fetch {
    pub(super) fn new(query: NamesQuery, patience: Duration, now: Duration) -> Self {
        Self { query, patience, state: State::open(now), names: Names::default() }
    }

    /// Returns the names once they are complete.
    pub(super) fn names(&self) -> Option<&Names> {
        matches!(self.state, State::Done).then_some(&self.names)
    }

    pub(super) fn has_expired(&self) -> bool {
        matches!(self.state, State::Expired)
    }

    /// Returns the time of the next question, unless the fetch has ended.
    pub(super) fn due(&self) -> Option<Duration> {
        match &self.state {
            State::Open(page) => Some(page.next_question),
            State::Done | State::Refused | State::Expired => None,
        }
    }

    pub(super) fn expire(&mut self, now: Duration) {
        if matches!(&self.state, State::Open(page) if page.began + self.patience <= now) {
            self.state = State::Expired;
        }
    }

    /// Returns the next question, if it is due.
    pub(super) fn ask(&mut self, unused_number: u32, now: Duration) -> Option<Turn> {
        let State::Open(page) = &mut self.state else { return None };
        if now < page.next_question {
            return None;
        }
        let number = *page.number.get_or_insert(unused_number);
        let turn = Turn { number, retries: page.questions, query: self.query.clone() };
        page.questions += 1;
        page.next_question = now + RETRY;
        Some(turn)
    }

    pub(super) fn awaits(&self, number: u32) -> bool {
        matches!(&self.state, State::Open(page) if page.number == Some(number))
    }

    /// Takes a page, or its refusal. Returns the number of entries that it has added.
    pub(super) fn on_page(&mut self, page: Option<NamesPage>, now: Duration) -> usize {
        // A region that repeats a page would keep the client asking.
        let advances = |page: &NamesPage| {
            page.continues_after.is_none() || page.continues_after > self.query.after
        };
        let Some(mut page) = page.filter(advances) else {
            self.state = State::Refused;
            return 0;
        };
        self.query.after = page.continues_after.take();
        self.state = if self.query.after.is_some() { State::open(now) } else { State::Done };
        self.names.add(page)
    }
}

impl State {
    fn open(now: Duration) -> Self {
        Self::Open(OpenPage { number: None, questions: 0, began: now, next_question: now })
    }
}

impl Names {
    pub(super) fn connected(&self) -> impl Iterator<Item = &Name> {
        self.servers.values().flat_map(|server| &server.names)
    }

    fn add(&mut self, page: NamesPage) -> usize {
        let mut entries = page.disconnected.len() + page.stopped.len() + page.servers.len();
        self.absent.extend(valid(page.disconnected).map(|node| (node, Absence::Disconnected)));
        self.absent.extend(valid(page.stopped).map(|node| (node, Absence::Stopped)));
        for (name, nodes) in page.servers {
            entries += nodes.names.len();
            let server = self.servers.entry(name).or_default();
            server.connected = nodes.connected;
            server.names.extend(valid(nodes.names));
        }
        entries
    }
}

/// Leaves out the names that no node can have.
fn valid(names: Vec<String>) -> impl Iterator<Item = Name> {
    let names = names.into_iter().filter(|name| Identity::is_legal(name));
    names.map(|text| Name { hash: SenderHash::of(&text), text })
}
