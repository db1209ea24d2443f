//! A fleet in virtual time, and a command that stores its changes as a job does.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng as _, SeedableRng as _};

use super::machine::{Kind, Machine};
use super::*;

/// The time of one call. The node handles the request just before it replies.
const CALL: Duration = Duration::from_secs(2);
/// The same for a ping, which needs no agent.
const PING: Duration = Duration::from_millis(200);
/// The length of one step of the driver.
const STEP: Duration = Duration::from_millis(100);

/// The state that a job has for a node that was sent the request.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Stored {
    Open { start: Start, is_silent: bool },
    Ended(ResultKind),
}

pub(super) struct Fleet {
    pub(super) kind: Kind,
    pub(super) machines: BTreeMap<Identity, Machine>,
    pub(super) job: BTreeMap<Identity, Stored>,
    pub(super) now: Duration,
    /// The share of requests, and again of replies, that get lost.
    pub(super) loss_percent: u64,
    /// The most nodes that were at work at the same time.
    pub(super) most_at_work: usize,
    /// The number of times that a command has missed a node.
    pub(super) missed: usize,
    /// The time of each poll.
    pub(super) polls: Vec<Duration>,
    random: ChaCha8Rng,
    /// The requests by the time of their arrival, each with the time at which it was sent.
    requests: BTreeMap<Duration, Vec<(Identity, Request, Duration)>>,
    /// The same for replies.
    replies: BTreeMap<Duration, Vec<Delivered>>,
}

/// A reply with its request.
struct Delivered {
    node: Identity,
    request: Request,
    sent_at: Duration,
    reply: RpcReply,
}

impl Fleet {
    pub(super) fn new(kind: Kind, seed: u64) -> Self {
        Self {
            kind,
            machines: BTreeMap::new(),
            job: BTreeMap::new(),
            now: Duration::ZERO,
            loss_percent: 0,
            most_at_work: 0,
            polls: Vec::new(),
            random: ChaCha8Rng::seed_from_u64(seed),
            requests: BTreeMap::new(),
            replies: BTreeMap::new(),
            missed: 0,
        }
    }

    /// Returns a random number below `end`.
    pub(super) fn below(&mut self, end: u64) -> u64 {
        self.random.next_u64() % end
    }

    pub(super) fn add(&mut self, machine: Machine) {
        self.machines.insert(
            name(&format!("n{:04}", self.machines.len())),
            Machine { kind: self.kind, ..machine },
        );
    }

    /// Returns the number of stored results that count towards `--stop-at`.
    pub(super) fn failures(&self) -> usize {
        let is_failure = |stored: &&Stored| match stored {
            Stored::Open { is_silent, .. } => *is_silent,
            Stored::Ended(kind) => kind.counts_towards_stop(),
        };
        self.job.values().filter(is_failure).count()
    }

    /// Runs one command, which is killed at `crash` unless it has ended by then.
    pub(super) fn run(&mut self, slots: usize, allowed: Option<usize>, crash: Duration) {
        let mut window = self.open(slots, allowed);
        let begun = self.now;
        let mut pings = Vec::new();
        while !window.is_over() {
            assert!(self.now < begun + 100_000 * SECOND, "the command does not end: {window:?}");
            let nodes = window.startable();
            // A node whose reply is still due is stored as silent, but has not failed.
            let failures = || self.failures() - window.tally().unacknowledged;
            assert!(nodes.is_empty() || allowed.is_none_or(|allowed| failures() <= allowed));
            let start = Start::at(self.now.as_millis().try_into().unwrap());
            for node in &nodes {
                self.job
                    .insert(node.clone(), Stored::Open { start: start.clone(), is_silent: true });
            }
            window.on_sent(&nodes, self.now);
            nodes.into_iter().for_each(|node| self.send(node, Request::Start));
            for node in window.take_pings(self.now, |_| true) {
                pings.push((node.clone(), self.now));
                self.send(node, Request::Ping);
            }
            for (poll, nodes) in window.take_polls(self.now, |_| true) {
                nodes.into_iter().for_each(|node| self.send(node, Request::Poll(poll.clone())));
            }
            self.now += STEP;
            for Delivered { node, request, sent_at, reply } in self.deliver() {
                match request {
                    _ if sent_at < begun => {}
                    Request::Ping => window.on_pong(&node, self.now),
                    Request::Start => window.on_start_reply(&node, &reply, self.now),
                    Request::Poll(_) => window.on_poll_reply(&node, &reply, sent_at, self.now),
                }
            }
            for (node, at) in pings.extract_if(.., |(_, at)| *at + 2 * SECOND <= self.now) {
                if window.awaits_pong(&node, at) {
                    window.on_ping_timeout(&node, self.now);
                }
            }
            if self.now >= crash {
                return;
            }
            window.advance(self.now);
            window.take_changes().into_iter().for_each(|(node, change)| self.store(node, change));
        }
    }

    /// Lets time pass without a command. Requests that are on their way still arrive.
    pub(super) fn pause(&mut self, duration: Duration) {
        let end = self.now + duration;
        while self.now < end {
            self.now += STEP;
            self.deliver();
        }
    }

    fn open(&self, slots: usize, allowed: Option<usize>) -> Window {
        let has_failed =
            |it: &&Stored| matches!(it, Stored::Ended(kind) if kind.counts_towards_stop());
        let earlier = self.job.values().filter(has_failed).count();
        let stop_at = allowed.map(|allowed| StopAt { allowed, earlier, earlier_successes: None });
        let waiting = self.machines.keys().filter(|node| !self.job.contains_key(*node));
        let reply_timeout = if self.kind == Kind::ShellRun { 182 * SECOND } else { 22 * SECOND };
        let settings =
            Settings { work: self.kind.work(), stop_at, reply_timeout, ..settings(Some(slots)) };
        let mut window = Window::new(settings, waiting.cloned().collect());
        for (node, stored) in &self.job {
            if let Stored::Open { start, is_silent } = stored.clone() {
                window.resume(EarlierStart { node: node.clone(), start, is_silent }, self.now);
            }
        }
        window
    }

    fn send(&mut self, node: Identity, request: Request) {
        if matches!(request, Request::Poll(_)) {
            self.polls.push(self.now);
        }
        let arrival = self.now + if request == Request::Ping { PING } else { CALL };
        if self.below(100) >= self.loss_percent {
            self.requests.entry(arrival).or_default().push((node, request, self.now));
        }
    }

    /// Lets the nodes handle the requests that arrive now, and returns the replies that do.
    fn deliver(&mut self) -> Vec<Delivered> {
        let now = self.now;
        for (node, request, sent_at) in self.requests.remove(&now).unwrap_or_default() {
            let answer = self.machines.get_mut(&node).unwrap().answer(&node, &request, now);
            if request == Request::Start {
                let at_work = self.machines.values().filter(|it| it.end_of_work() > Some(now));
                self.most_at_work = self.most_at_work.max(at_work.count());
            }
            if let Some((at, reply)) = answer.filter(|_| self.below(100) >= self.loss_percent) {
                self.replies.entry(at).or_default().push(Delivered {
                    node,
                    request,
                    sent_at,
                    reply,
                });
            }
        }
        self.replies.remove(&now).unwrap_or_default()
    }

    fn store(&mut self, node: Identity, change: Change) {
        if change == Change::Missed {
            assert!(!self.job.contains_key(&node), "{node} is missed after its request");
            self.missed += 1;
            return;
        }
        let Some(Stored::Open { start, is_silent }) = self.job.get_mut(&node) else {
            panic!("{node} has changed after its result: {change:?}");
        };
        match change {
            Change::Running(acceptance) => {
                (start.acceptance, start.last_reply_ms, *is_silent) =
                    (Some(acceptance), None, false);
            }
            Change::Result(result) if result.kind.is_open() => *is_silent = true,
            Change::Result(result) => drop(self.job.insert(node, Stored::Ended(result.kind))),
            Change::LastReply(at) => start.last_reply_ms = at.as_millis().try_into().ok(),
            Change::Busy | Change::Missed => drop(self.job.remove(&node)),
        }
    }
}
