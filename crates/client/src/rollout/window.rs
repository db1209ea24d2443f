//! Decides which node starts next, and when to poll which. Pure.
//!
//! Fixed batches wait for their slowest node. The window instead has a number of *slots*, and starts the
//! next node as soon as one is free. With two slots, `a` and `b` start together; when `a` has finished, `c`
//! takes its slot while `b` is still running.
//!
//! Two invariants hold, whichever messages are lost:
//!
//! - **No node is started twice.** The request is repeated only after the node has replied that it is busy.
//!   Silence may mean that only the reply was lost.
//! - **A node that may be at work holds a slot.** That includes a node that has fallen silent, until its
//!   time limit has passed, and the nodes that an earlier command has started. Otherwise a change that cuts
//!   nodes off the network would free a slot with each of them, and spread all the faster.
//!
//! The driver stores each start before it sends the request, so both also hold across a crash.

mod node;
mod replies;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use antiphon_wire::Identity;

pub(crate) use self::node::Tally;
use self::node::{Node, Phase};
use super::result::{ResultKind, WorkResult};
use super::settings::{Settings, StopAt};
use super::watch::Poll;
use crate::job::{Acceptance, Start};

/// The shortest time between two rounds of polls.
const ROUND: Duration = Duration::from_millis(200);
/// Limit on the polls of one round, which allows 100 a second. Further ones wait for the next round.
const ROUND_POLLS_MAX: usize = 20;
/// The message of a node that has not replied to the request itself.
const NO_REPLY: &str = "no reply to the request";

/// A node that an earlier command has started, and whose result is not known.
#[derive(Clone, Debug)]
pub(crate) struct EarlierStart {
    pub(crate) node: Identity,
    pub(crate) start: Start,
    /// True if that command has given up on the node, so that it counts as a failure.
    pub(crate) is_silent: bool,
}

/// A change in the state of a node, which its job must store.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Change {
    /// The node has refused the request because another run is in progress, and will get it again.
    Busy,
    /// The node has accepted the request, has begun its run, or replies again after it had fallen silent.
    Running(Acceptance),
    /// The node has a result. An unknown one may still be replaced.
    Result(WorkResult),
}

/// The nodes of one command. Limit: those of its job. All times are on the client's clock.
#[derive(Debug)]
pub(crate) struct Window {
    settings: Settings,
    nodes: BTreeMap<Identity, Node>,
    /// The sum of all nodes' states, which [`Self::update`] keeps current.
    tally: Tally,
    /// The nodes that wait for a slot, in order.
    queue: VecDeque<Identity>,
    /// The nodes whose next poll is due, in order.
    due: VecDeque<Identity>,
    /// The time at which each node next needs attention.
    timers: BTreeSet<(Duration, Identity)>,
    /// The times at which freed slots may be used again, in order.
    resting_slots: VecDeque<Duration>,
    next_round: Duration,
    /// True if no node starts any more, whatever the results.
    is_closed: bool,
    changes: Vec<(Identity, Change)>,
}

impl Window {
    /// Creates a window for nodes, which start in this order.
    pub(crate) fn new(settings: Settings, nodes: Vec<Identity>) -> Self {
        let mut window = Self {
            settings,
            nodes: BTreeMap::new(),
            tally: Tally::default(),
            queue: VecDeque::new(),
            due: VecDeque::new(),
            timers: BTreeSet::new(),
            resting_slots: VecDeque::new(),
            next_round: Duration::ZERO,
            is_closed: false,
            changes: Vec::new(),
        };
        nodes.into_iter().for_each(|name| window.enqueue(name));
        window
    }

    /// Follows a node that an earlier command has started.
    pub(crate) fn resume(&mut self, earlier: EarlierStart, now: Duration) {
        let EarlierStart { node: name, start, is_silent } = earlier;
        // The clock may have been set back since.
        let sent_at = Duration::from_millis(start.sent_ms).min(now);
        let node = match start.acceptance.and_then(|it| self.settings.work.watch(sent_at, it)) {
            Some(watch) => {
                let unknown = watch.result(ResultKind::Unknown, "not fetched yet");
                Node {
                    holds_slot: now < watch.deadline(&self.settings),
                    result: is_silent.then_some(unknown),
                    is_unchecked: true,
                    timer: Some(now),
                    ..Node::new(Phase::Followed { watch, polled_at: None })
                }
            }
            // Without the node's reply, no poll could tell this work from any other.
            None => Node {
                holds_slot: true,
                result: Some(WorkResult::new(ResultKind::Unknown, NO_REPLY)),
                timer: Some(self.slot_deadline(sent_at)),
                ..Node::new(Phase::Unanswered { sent_at })
            },
        };
        self.insert(name, node);
    }

    pub(crate) fn settings(&self) -> &Settings {
        &self.settings
    }

    pub(crate) fn tally(&self) -> Tally {
        self.tally
    }

    /// Returns the changes since the last call.
    pub(super) fn take_changes(&mut self) -> Vec<(Identity, Change)> {
        std::mem::take(&mut self.changes)
    }

    /// Returns true if the command has nothing left to wait for. It does not wait for a node that has
    /// fallen silent, unless other nodes need its slot.
    pub(crate) fn is_over(&self) -> bool {
        self.tally.running == 0 && (self.tally.waiting == 0 || self.is_stopped())
    }

    /// Returns true if a node may still be at work, even one that has fallen silent.
    pub(crate) fn has_nodes_at_work(&self) -> bool {
        self.tally.slots > 0
    }

    /// Returns true if nodes wait only for the slots of nodes that have fallen silent.
    pub(crate) fn is_stalled(&self) -> bool {
        let is_full = self.settings.batches.is_some_and(|batches| self.tally.slots >= batches.size);
        is_full && self.tally.running == 0 && !self.is_over()
    }

    /// Starts no further node. The nodes at work are still followed.
    pub(crate) fn close(&mut self) {
        self.is_closed = true;
    }

    /// Returns the result of each node that was sent the request, and has not refused it for being busy.
    pub(crate) fn results(&self) -> impl Iterator<Item = (&Identity, Cow<'_, WorkResult>)> {
        self.nodes.iter().filter_map(|(name, node)| {
            let so_far = || match &node.phase {
                Phase::Sent { .. } => Some(WorkResult::new(ResultKind::Unknown, NO_REPLY)),
                Phase::Followed { watch, .. } => {
                    Some(watch.result(ResultKind::Running, "still running"))
                }
                Phase::Waiting | Phase::Unanswered { .. } | Phase::Over => None,
            };
            Some((
                name,
                node.result.as_ref().map(Cow::Borrowed).or_else(|| so_far().map(Cow::Owned))?,
            ))
        })
    }

    /// Returns true if a node has replied to its request, whatever has happened since.
    pub(crate) fn has_replied(&self, name: &Identity) -> bool {
        let phase = self.nodes.get(name).map(|node| &node.phase);
        matches!(phase, Some(Phase::Followed { .. } | Phase::Over))
    }

    /// Returns the nodes that wait for their start.
    pub(crate) fn waiting(&self) -> impl Iterator<Item = &Identity> {
        let waiting = self.nodes.iter().filter(|(_, node)| matches!(node.phase, Phase::Waiting));
        waiting.map(|(name, _)| name)
    }

    /// Handles the timeouts and pauses that have passed.
    pub(super) fn advance(&mut self, now: Duration) {
        while let Some((_, name)) = self.timers.first().filter(|(at, _)| *at <= now).cloned() {
            self.update(&name, |node| node.timer = None);
            self.on_timer(&name, now);
        }
        while self.resting_slots.front().is_some_and(|until| *until <= now) {
            self.resting_slots.pop_front();
        }
    }

    /// Returns the nodes that may start now.
    pub(super) fn startable(&self) -> Vec<Identity> {
        // The nodes of an earlier command may have failed meanwhile, which would stop this one.
        if self.is_stopped() || (self.settings.stop_at.is_some() && self.tally.unchecked > 0) {
            return Vec::new();
        }
        let taken = self.tally.slots + self.resting_slots.len();
        let slots = self.settings.batches.map_or(usize::MAX, |batches| batches.size);
        self.queue.iter().take(slots.saturating_sub(taken)).cloned().collect()
    }

    /// Notes that the request was sent to these startable nodes.
    pub(super) fn on_sent(&mut self, names: &[Identity], now: Duration) {
        let timeout = now.saturating_add(self.settings.reply_timeout);
        let sent = BTreeSet::from_iter(names);
        self.queue.retain(|name| !sent.contains(name));
        for name in names {
            self.update(name, |node| {
                node.phase = Phase::Sent { sent_at: now };
                node.holds_slot = true;
                node.timer = Some(timeout);
            });
        }
    }

    /// Removes the waiting nodes that the request could not reach. They stay open for a later command.
    pub(super) fn withdraw(&mut self, is_unreachable: impl Fn(&Identity) -> bool) {
        let unreachable: Vec<_> = self.waiting().filter(|it| is_unreachable(it)).cloned().collect();
        self.queue.retain(|name| !is_unreachable(name));
        for name in unreachable {
            self.update(&name, |node| *node = Node::new(Phase::Over));
        }
    }

    /// Gives a waiting node the result that it was not run.
    pub(super) fn skip(&mut self, name: &Identity, reason: &str, now: Duration) {
        self.queue.retain(|queued| queued != name);
        self.finish(name, WorkResult::new(ResultKind::NotRun, reason), now);
    }

    /// Returns the polls to send now, and notes that they were sent.
    pub(super) fn take_polls(&mut self, now: Duration) -> Vec<(Poll, Vec<Identity>)> {
        let mut polls: Vec<(Poll, Vec<Identity>)> = Vec::new();
        if now < self.next_round || self.due.is_empty() {
            return polls;
        }
        self.next_round = now + ROUND;
        let timeout = now.saturating_add(self.settings.reply_timeout);
        let count = self.due.len().min(ROUND_POLLS_MAX);
        for name in self.due.drain(..count).collect::<Vec<_>>() {
            self.update(&name, |node| {
                if let Phase::Followed { watch, polled_at } = &mut node.phase {
                    *polled_at = Some(now);
                    node.timer = Some(timeout);
                    let poll = watch.next_poll();
                    match polls.iter_mut().find(|(other, _)| *other == poll) {
                        Some((_, nodes)) => nodes.push(name.clone()),
                        None => polls.push((poll, vec![name.clone()])),
                    }
                }
            });
        }
        polls
    }

    fn on_timer(&mut self, name: &Identity, now: Duration) {
        match self.nodes.get(name).map(|node| &node.phase) {
            // A node that was busy goes to the front of the queue, because it has waited longest.
            Some(Phase::Waiting) => self.queue.push_front(name.clone()),
            Some(&Phase::Sent { sent_at }) => self.on_unanswered(name, sent_at, NO_REPLY),
            Some(Phase::Unanswered { .. }) => self.free_slot(name, now),
            Some(Phase::Followed { polled_at: None, .. }) => self.due.push_back(name.clone()),
            Some(&Phase::Followed { polled_at: Some(polled_at), .. }) => {
                self.on_poll_failure(name, "got no reply", polled_at, now);
            }
            Some(Phase::Over) | None => {}
        }
    }

    /// Gives a node its final result.
    fn finish(&mut self, name: &Identity, result: WorkResult, now: Duration) {
        self.free_slot(name, now);
        self.update(name, |node| {
            node.phase = Phase::Over;
            node.timer = None;
        });
        self.set_result(name, result);
    }

    fn set_result(&mut self, name: &Identity, result: WorkResult) {
        // A silent node is still polled, and each of these polls finds the same again.
        if self.nodes.get(name).is_some_and(|node| node.result.as_ref() != Some(&result)) {
            self.changes.push((name.clone(), Change::Result(result.clone())));
        }
        self.update(name, |node| {
            node.result = Some(result);
            node.is_unchecked = false;
        });
    }

    fn free_slot(&mut self, name: &Identity, now: Duration) {
        let mut held_slot = false;
        self.update(name, |node| held_slot = std::mem::take(&mut node.holds_slot));
        if let Some(batches) = self.settings.batches.filter(|_| held_slot) {
            self.resting_slots.push_back(now.saturating_add(batches.pause));
        }
    }

    /// Returns the time until which a node may be at work, if it has not replied to the request.
    fn slot_deadline(&self, sent_at: Duration) -> Duration {
        sent_at.saturating_add(self.settings.work.time_limit(&self.settings))
    }

    fn is_stopped(&self) -> bool {
        let is_exceeded = |stop: StopAt| stop.earlier + self.tally.failures > stop.allowed;
        self.is_closed || self.settings.stop_at.is_some_and(is_exceeded)
    }

    /// Adds a node at the end of the queue.
    pub(crate) fn enqueue(&mut self, name: Identity) {
        if !self.nodes.contains_key(&name) {
            self.queue.push_back(name.clone());
            self.insert(name, Node::new(Phase::Waiting));
        }
    }

    fn insert(&mut self, name: Identity, node: Node) {
        self.nodes.entry(name.clone()).or_insert_with(|| Node::new(Phase::Over));
        self.update(&name, |entry| *entry = node);
    }

    /// Changes a node, and keeps the tally and the timers in step with it.
    fn update(&mut self, name: &Identity, change: impl FnOnce(&mut Node)) {
        let Some(node) = self.nodes.get_mut(name) else { return };
        self.tally.remove(node);
        node.timer.map(|at| self.timers.remove(&(at, name.clone())));
        change(node);
        self.tally.add(node);
        self.timers.extend(node.timer.map(|at| (at, name.clone())));
    }
}
