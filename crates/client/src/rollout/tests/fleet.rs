//! A fleet in virtual time, and a command that stores its changes as a job does.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use rand_core::{RngCore as _, SeedableRng as _};

use super::*;

/// The time of one call. The node handles the request just before it replies.
const CALL: Duration = Duration::from_secs(2);
/// The time from the reply until Puppet applies a catalog.
const PUPPET_START: Duration = Duration::from_secs(3);
/// The length of one step of the driver.
const STEP: Duration = Duration::from_millis(100);

/// One node.
#[derive(Clone, Debug, Default)]
pub(super) struct Machine {
    pub(super) run_time: Duration,
    pub(super) fails: bool,
    pub(super) is_disabled: bool,
    /// The time until which another run is in progress.
    pub(super) busy_until: Duration,
    /// The time for which the node's replies are lost, from the start of its run.
    pub(super) silence: Duration,
    /// The difference of its clock, in seconds.
    pub(super) clock_ahead: u64,
    /// The times at which it has accepted a run.
    pub(super) starts: Vec<Duration>,
}

/// The state that a job has for a node that was sent the request.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Stored {
    Open { start: Start, is_silent: bool },
    Ended(ResultKind),
}

pub(super) struct Fleet {
    pub(super) machines: BTreeMap<Identity, Machine>,
    pub(super) job: BTreeMap<Identity, Stored>,
    pub(super) now: Duration,
    /// The share of requests, and again of replies, that get lost.
    pub(super) loss_percent: u64,
    /// The most nodes that were at work at the same time.
    pub(super) most_at_work: usize,
    /// The time of each poll.
    pub(super) polls: Vec<Duration>,
    random: ChaCha8Rng,
    /// The requests by the time of their arrival.
    requests: BTreeMap<Duration, Vec<(Identity, Option<PuppetPoll>)>>,
}

impl Machine {
    fn end_of_run(&self) -> Option<Duration> {
        Some(*self.starts.last()? + PUPPET_START + self.run_time)
    }

    /// Handles a request. Returns no reply during the node's silence.
    fn answer(
        &mut self,
        node: &Identity,
        poll: Option<PuppetPoll>,
        now: Duration,
    ) -> Option<RpcReply> {
        let clock = |time: Duration| time.as_secs() + 1000 + self.clock_ahead;
        let ended = self.end_of_run().filter(|end| *end <= now);
        let last_run = clock(ended.unwrap_or(self.busy_until.min(now)));
        let has_begun = self.starts.last().is_some_and(|start| *start + PUPPET_START <= now);
        let is_applying = now < self.busy_until || (has_begun && ended.is_none());
        let refuse = |message| Some(reply(node, 1, message, &json!({})));
        let data = match poll {
            None if self.is_disabled => return refuse("Puppet is disabled"),
            None if is_applying => return refuse("Puppet is currently applying a catalog"),
            None => json!({"initiated_at": clock(now)}),
            Some(PuppetPoll::Status) => {
                json!({"applying": is_applying, "enabled": true, "lastrun": last_run})
            }
            Some(PuppetPoll::SummaryWithLog | PuppetPoll::Summary) => {
                let time = json!({"total": self.run_time.as_secs(), "catalog_application": 1});
                let resources = json!({"failed": u8::from(self.fails && ended.is_some())});
                let summary = json!({"time": time, "resources": resources});
                json!({"lastrun": last_run, "summary": summary, "logs": [{"time": last_run}]})
            }
        };
        self.starts.extend(poll.is_none().then_some(now));
        let is_silent = has_begun && now < self.starts[0] + self.silence;
        (!is_silent).then(|| reply(node, 0, "OK", &data))
    }
}

impl Fleet {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            machines: BTreeMap::new(),
            job: BTreeMap::new(),
            now: Duration::ZERO,
            loss_percent: 0,
            most_at_work: 0,
            polls: Vec::new(),
            random: ChaCha8Rng::seed_from_u64(seed),
            requests: BTreeMap::new(),
        }
    }

    /// Returns a random number below `end`.
    pub(super) fn below(&mut self, end: u64) -> u64 {
        self.random.next_u64() % end
    }

    pub(super) fn add(&mut self, machine: Machine) {
        self.machines.insert(name(&format!("n{:04}", self.machines.len())), machine);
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
        while !window.is_over() {
            assert!(self.now < begun + 100_000 * SECOND, "the command does not end: {window:?}");
            let nodes = window.startable();
            // A node whose reply is still due is stored as silent, but has not failed.
            let failures = || self.failures() - window.tally().unacknowledged;
            assert!(nodes.is_empty() || allowed.is_none_or(|allowed| failures() <= allowed));
            let start =
                Start { sent_ms: self.now.as_millis().try_into().unwrap(), acceptance: None };
            for node in &nodes {
                self.job
                    .insert(node.clone(), Stored::Open { start: start.clone(), is_silent: true });
            }
            window.on_sent(&nodes, self.now);
            nodes.into_iter().for_each(|node| self.send(node, None));
            for (poll, nodes) in window.take_polls(self.now) {
                nodes.into_iter().for_each(|node| self.send(node, Some(puppet_poll(&poll))));
            }
            self.now += STEP;
            for (node, poll, reply) in self.deliver() {
                match poll {
                    _ if self.now < begun + CALL => {}
                    None => window.on_start_reply(&node, &reply, self.now),
                    Some(_) => window.on_poll_reply(&node, &reply, self.now - CALL, self.now),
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
        let stop_at = allowed.map(|allowed| StopAt { allowed, earlier });
        let waiting = self.machines.keys().filter(|node| !self.job.contains_key(*node));
        let settings = Settings { stop_at, ..settings(Some(slots)) };
        let mut window = Window::new(settings, waiting.cloned().collect());
        for (node, stored) in &self.job {
            if let Stored::Open { start, is_silent } = stored.clone() {
                window.resume(EarlierStart { node: node.clone(), start, is_silent }, self.now);
            }
        }
        window
    }

    fn send(&mut self, node: Identity, poll: Option<PuppetPoll>) {
        if poll.is_some() {
            self.polls.push(self.now);
        }
        if self.below(100) >= self.loss_percent {
            self.requests.entry(self.now + CALL).or_default().push((node, poll));
        }
    }

    /// Lets the nodes handle the requests that arrive now, and returns the replies that are not lost.
    fn deliver(&mut self) -> Vec<(Identity, Option<PuppetPoll>, RpcReply)> {
        let now = self.now;
        let mut replies = Vec::new();
        for (node, poll) in self.requests.remove(&now).unwrap_or_default() {
            let reply = self.machines.get_mut(&node).unwrap().answer(&node, poll, now);
            if poll.is_none() {
                let at_work = self.machines.values().filter(|it| it.end_of_run() > Some(now));
                self.most_at_work = self.most_at_work.max(at_work.count());
            }
            if self.below(100) >= self.loss_percent {
                replies.extend(reply.map(|reply| (node, poll, reply)));
            }
        }
        replies
    }

    fn store(&mut self, node: Identity, change: Change) {
        let Some(Stored::Open { start, is_silent }) = self.job.get_mut(&node) else {
            panic!("{node} has changed after its result: {change:?}");
        };
        match change {
            Change::Running(acceptance) => {
                (start.acceptance, *is_silent) = (Some(acceptance), false)
            }
            Change::Result(result) if result.kind.is_open() => *is_silent = true,
            Change::Result(result) => drop(self.job.insert(node, Stored::Ended(result.kind))),
            Change::Busy => drop(self.job.remove(&node)),
        }
    }
}
