//! A driver without a clock or sockets. The test decides how nodes answer, and when the process is
//! killed.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use antiphon_playbook::journal::{self, Record};
use antiphon_playbook::{
    Action, Answer, AskId, Asked, Decision, Event, Fleet, HERE, Name, News, Outcome, Playbook,
    Purpose, Request, Run, Setup,
};
use serde_json::{Value, json};

/// The start of each run, in seconds since 1970.
pub(crate) const EPOCH: u64 = 1_800_000_000;

/// The result of a request on a node.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Fate {
    Good(Value),
    Bad,
    /// The node refuses the request, because it has the wanted state.
    AlreadySo,
    /// The node refuses the request, and returns this data.
    Refused(Value),
    /// The node executes the request, but its answer is lost.
    Silent,
    /// The node ignores its pings, and does not get the request.
    Absent,
    /// The node does not run Puppet, because it is disabled.
    Disabled,
}

/// A request that a node received.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Seen {
    pub(crate) step: String,
    pub(crate) undo: bool,
    pub(crate) attempt: u32,
    pub(crate) node: Name,
}

pub(crate) struct World<F> {
    pub(crate) playbook: Playbook,
    pub(crate) setup: Setup,
    pub(crate) fate: F,
    /// The journal. It survives a crash.
    pub(crate) journal: String,
    /// The requests that nodes executed, in order, with their numbers.
    pub(crate) done: Vec<(Seen, AskId)>,
    pub(crate) news: Vec<News>,
    pub(crate) confirms: Vec<String>,
    pub(crate) go_on: bool,
    /// The numbers of the operations before which the process is killed.
    pub(crate) kills: BTreeSet<usize>,
    pub(crate) operations: usize,
    /// The number of the event before which the run is stopped.
    pub(crate) stop_at: Option<usize>,
    events: usize,
    pub(crate) now: Duration,
}

struct Killed;

impl<F: FnMut(&Seen) -> Fate> World<F> {
    pub(crate) fn new(text: &str, nodes: &[(&str, usize)], fate: F) -> Self {
        let playbook = Playbook::parse(text).unwrap_or_else(|problems| panic!("{problems}"));
        let mut fleet = Fleet::default();
        for (region, count) in nodes {
            for set in playbook.nodes.keys() {
                (0..*count).for_each(|n| fleet.add(set, &format!("{region}{n:02}"), region));
            }
        }
        let inputs = playbook.bind(&BTreeMap::new()).unwrap_or_else(|wrong| panic!("{wrong:?}"));
        let setup =
            Setup { id: "run".into(), caller: "me".into(), inputs, fleet, ..Setup::default() };
        Self {
            playbook,
            setup,
            fate,
            journal: String::new(),
            done: Vec::new(),
            news: Vec::new(),
            confirms: Vec::new(),
            go_on: true,
            kills: BTreeSet::new(),
            operations: 0,
            stop_at: None,
            events: 0,
            now: Duration::ZERO,
        }
    }

    /// Runs the playbook to its end, and resumes it after each crash.
    pub(crate) fn run(&mut self) -> Outcome {
        loop {
            let records = journal::read(&self.journal).expect("a valid journal");
            let replayed = journal::replay(self.playbook.clone(), self.setup.clone(), &records);
            let replayed = replayed.expect("the same machine");
            if let Some(outcome) = replayed.outcome() {
                return outcome;
            }
            let first = match records.is_empty() {
                true => Event::Started,
                false => {
                    Event::Resumed { published: replayed.published, decision: Some(Decision::Skip) }
                }
            };
            if let Ok(outcome) = self.live(replayed.run, first) {
                return outcome;
            }
        }
    }

    fn operation(&mut self) -> Result<(), Killed> {
        self.operations += 1;
        assert!(self.operations < 1_000_000, "it never ends");
        if self.kills.remove(&self.operations) { Err(Killed) } else { Ok(()) }
    }

    fn live(&mut self, mut run: Run, first: Event) -> Result<Outcome, Killed> {
        let mut queue = VecDeque::from([first]);
        loop {
            self.events += 1;
            if self.stop_at == Some(self.events) {
                queue.push_front(Event::Stop { reason: "stopped by a test".into() });
            }
            let event = queue.pop_front().unwrap_or_else(|| {
                let deadline = run.next_deadline().expect("the run waits for something");
                self.now = self.now.max(deadline);
                Event::Tick
            });
            self.operation()?;
            let event = run.without_secrets(event);
            let seconds = EPOCH + self.now.as_secs();
            if run.needs_clock(seconds) {
                self.write(&Record::Clock(seconds));
                run.set_clock(seconds);
            }
            self.write(&Record::Event { at: self.now, event: event.clone() });
            self.operation()?;
            for action in run.handle(event, self.now) {
                match action {
                    Action::Ask(asked) => {
                        self.write(&Record::Asked(asked.clone()));
                        self.operation()?;
                        self.ask(&asked, &mut queue)?;
                    }
                    Action::Confirm { ask, question } => {
                        self.confirms.push(question);
                        queue.push_back(Event::Confirmed { ask, go_on: self.go_on });
                    }
                    Action::Doubt { step, .. } => panic!("{step}: the decision was already given"),
                    Action::Tell(news) => self.news.push(news),
                    Action::Done(outcome) => return Ok(outcome),
                }
            }
        }
    }

    fn write(&mut self, record: &Record) {
        self.journal.push_str(&journal::line(record).expect("a record"));
    }

    fn ask(&mut self, asked: &Asked, queue: &mut VecDeque<Event>) -> Result<(), Killed> {
        for node in &asked.nodes {
            self.operation()?;
            let seen = Seen {
                step: asked.step.clone(),
                undo: asked.purpose == Purpose::Undo,
                attempt: asked.attempt,
                node: node.clone(),
            };
            let fate = (self.fate)(&seen);
            let is_task = matches!(asked.request, Request::Task { .. });
            // A node runs each task id only once.
            let is_repeated = is_task && self.done.contains(&(seen.clone(), asked.id));
            if !is_repeated && fate != Fate::Absent {
                self.done.push((seen, asked.id));
            }
            let answer = match fate {
                Fate::Silent => continue,
                Fate::Good(data) => Answer { data, ..Answer::default() },
                Fate::Disabled => Answer { is_disabled: true, ..failed("disabled", json!({})) },
                Fate::AlreadySo => failed("Already disabled", json!({})),
                Fate::Bad => failed("broken", json!({})),
                Fate::Refused(data) => failed("refused", data),
                Fate::Absent => {
                    Answer { is_absent: true, ..failed("no reply to pings", json!({})) }
                }
            };
            queue.push_back(Event::Answered { ask: asked.id, node: node.clone(), answer });
        }
        Ok(())
    }

    /// Returns the requests of a step or its undo, as users see them.
    pub(crate) fn requests(&self, step: &str) -> Vec<String> {
        let records = journal::read(&self.journal).unwrap().into_iter();
        let request = |record| {
            let Record::Asked(asked) = record else { return None };
            (asked.step == step).then(|| asked.request.to_string())
        };
        records.filter_map(request).collect()
    }

    /// Returns the run as its journal describes it.
    pub(crate) fn replayed(&self) -> Run {
        let records = journal::read(&self.journal).unwrap();
        journal::replay(self.playbook.clone(), self.setup.clone(), &records).unwrap().run
    }

    /// Returns the nodes that executed or undid a step, in order.
    pub(crate) fn who(&self, step: &str, undo: bool) -> Vec<&str> {
        let done = self.done.iter().map(|(seen, _)| seen);
        done.filter(|seen| seen.step == step && seen.undo == undo).map(|seen| &*seen.node).collect()
    }
}

fn failed(message: &str, data: Value) -> Answer {
    Answer { status: 1, message: message.into(), data, ..Answer::default() }
}

/// The name of this host.
pub(crate) const LOCAL: &str = HERE;
