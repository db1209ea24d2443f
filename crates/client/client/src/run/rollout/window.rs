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
//!
//! A request to a node that is offline would therefore block a slot, and could never be repeated. So the
//! window first [`pings`] each node. [`replies`] handles the request and the polls, and [`earlier`] takes
//! over the nodes of earlier commands.

mod earlier;
mod node;
mod pings;
mod replies;

use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use antiphon_wire::Identity;

pub(crate) use self::earlier::EarlierStart;
pub(crate) use self::node::Tally;
use self::node::{Indexes, Node, Phase};
pub(crate) use self::replies::SILENCE_MAX;
use super::result::{ResultKind, WorkResult};
use super::settings::Settings;
use super::watch::Poll;
use crate::job::{Acceptance, StopAt};

/// The shortest time between two rounds of polls.
const ROUND: Duration = Duration::from_millis(200);
/// Limit on the polls of one round, which allows 100 a second. Further ones wait for the next round.
const ROUND_POLLS_MAX: usize = 20;

/// A change in the state of a node, which its job must store.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Change {
    /// The node has refused the request because another run is in progress, and will get it again.
    Busy,
    /// The node has ignored two pings, and does not get the request.
    Missed,
    /// The node has accepted the request, has begun its run, or replies again after it had fallen silent.
    Running(Acceptance),
    /// The time of the node's last reply. It precedes an unknown result, if later commands need it.
    LastReply(Duration),
    /// The node has a result. An unknown one may still be replaced.
    Result(WorkResult),
}

/// The nodes of one command. Limit: those of its job. All times are on the client's clock.
#[derive(Debug)]
pub(crate) struct Window {
    settings: Settings,
    nodes: BTreeMap<Identity, Node>,
    /// The sum of all nodes' states, which [`Self::update`] keeps current, like the indexes.
    tally: Tally,
    indexes: Indexes,
    /// The number of places in the queue that were given out.
    turns: u64,
    /// The nodes whose next poll is due, in order.
    due: VecDeque<Identity>,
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
            indexes: Indexes::default(),
            turns: 0,
            due: VecDeque::new(),
            resting_slots: VecDeque::new(),
            next_round: Duration::ZERO,
            is_closed: false,
            changes: Vec::new(),
        };
        nodes.into_iter().for_each(|name| window.enqueue(name));
        window
    }

    /// Notes the waiting nodes that have failed before. They count as failures until they have a new result, and
    /// start even while failures keep the others back.
    pub(crate) fn mark_retries(&mut self, names: &[Identity]) {
        names.iter().for_each(|name| self.update(name, |node| node.is_retry = true));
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

    /// Returns true if the command has nothing left to wait for.
    pub(crate) fn is_over(&self) -> bool {
        self.is_idle() && self.indexes.awaited.is_empty()
    }

    /// Returns true if no node is known to be running, and none can start.
    fn is_idle(&self) -> bool {
        self.tally.running == 0
            && (self.tally.waiting == 0 || self.is_stopped() || self.is_blocked())
    }

    /// Returns the silent nodes that are polled until they return, if nothing else keeps the command from
    /// ending or from starting the next node.
    pub(crate) fn awaited(&self) -> impl Iterator<Item = &Identity> {
        let is_waiting = self.is_idle() || self.is_stalled();
        self.indexes.awaited.iter().take_while(move |_| is_waiting).map(|(_, name)| name)
    }

    /// Returns true if a node may still be at work, even one that has fallen silent.
    pub(crate) fn has_nodes_at_work(&self) -> bool {
        self.tally.slots > 0
    }

    /// Returns true if nodes wait only for the slots of nodes that have fallen silent.
    pub(crate) fn is_stalled(&self) -> bool {
        self.tally.slots >= self.size() && self.tally.running == 0 && !self.is_idle()
    }

    /// Returns true if all slots belong to nodes for which the command does not wait.
    fn is_blocked(&self) -> bool {
        let Tally { overdue, untraceable, .. } = self.tally;
        let untraceable = if self.settings.work.waits_for_time_limit() { 0 } else { untraceable };
        overdue + untraceable >= self.size()
    }

    /// Returns the nodes that fill the window, if only they keep further nodes from starting.
    pub(crate) fn blocking(&self) -> impl Iterator<Item = &Identity> {
        let blocks = self.is_blocked() && self.tally.waiting > 0 && !self.is_stopped();
        self.nodes.iter().filter(move |(_, node)| blocks && node.holds_slot).map(|(name, _)| name)
    }

    /// Returns the nodes that were at work when they were last polled, and whose slots no time limit frees.
    pub(crate) fn outlasting(&self) -> impl Iterator<Item = &Identity> {
        let outlasts = |node: &Node| {
            let Phase::Followed { watch, .. } = &node.phase else { return false };
            (node.result.is_none() || node.is_overdue)
                && watch.may_be_at_work(Duration::MAX, &self.settings)
        };
        self.nodes.iter().filter(move |(_, node)| outlasts(node)).map(|(name, _)| name)
    }

    /// Returns each node that may be at work, after the time of its request.
    pub(super) fn at_work(&self) -> impl Iterator<Item = (Duration, &Identity)> {
        let at_work = self.nodes.iter().filter(|(_, node)| node.holds_slot);
        at_work.map(|(name, node)| (node.sent_at, name))
    }

    /// Starts no further node. The nodes at work are still followed.
    pub(crate) fn close(&mut self) {
        self.is_closed = true;
    }

    /// Returns the result of each node that was sent the request, and has not refused it for being busy.
    pub(crate) fn results(&self) -> impl Iterator<Item = (&Identity, Cow<'_, WorkResult>)> {
        self.nodes.iter().filter_map(|(name, node)| {
            let so_far = || match &node.phase {
                Phase::Sent => Some(WorkResult::new(
                    ResultKind::Unknown,
                    "ended before the reply to the request",
                )),
                Phase::Followed { watch, .. } => {
                    Some(watch.result(ResultKind::Running, "still running"))
                }
                Phase::Waiting
                | Phase::Pinged { .. }
                | Phase::Ready
                | Phase::Missed
                | Phase::Untraceable
                | Phase::Over => None,
            };
            Some((
                name,
                node.result.as_ref().map(Cow::Borrowed).or_else(|| so_far().map(Cow::Owned))?,
            ))
        })
    }

    /// Returns true if a node has replied to its request, whatever has happened since.
    pub(crate) fn has_replied(&self, name: &Identity) -> bool {
        self.nodes.get(name).is_some_and(|node| node.last_reply.is_some())
    }

    /// Returns true if a node has refused the request because it was busy, and is still online.
    pub(crate) fn was_busy(&self, name: &Identity) -> bool {
        self.nodes.get(name).is_some_and(|node| node.busy_since.is_some() && !node.has_ignored_ping)
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &Identity> {
        self.nodes.keys()
    }

    /// Returns the nodes that wait for their start.
    pub(crate) fn waiting(&self) -> impl Iterator<Item = &Identity> {
        self.nodes.iter().filter(|(_, node)| node.is_waiting()).map(|(name, _)| name)
    }

    /// Handles the timeouts and pauses that have passed.
    pub(super) fn advance(&mut self, now: Duration) {
        let is_due = |(at, _): &&(Duration, Identity)| *at <= now;
        while let Some((_, name)) = self.indexes.timers.first().filter(is_due).cloned() {
            self.update(&name, |node| node.timer = None);
            self.on_timer(&name, now);
        }
        while let Some((_, name)) = self.indexes.awaited.first().filter(is_due).cloned() {
            self.update(&name, |node| node.awaited_until = None);
        }
        while self.resting_slots.front().is_some_and(|until| *until <= now) {
            self.resting_slots.pop_front();
        }
    }

    /// Returns the nodes that may start now.
    pub(super) fn startable(&self) -> Vec<Identity> {
        if !self.may_start() || self.is_gathering() {
            return Vec::new();
        }
        let free = self.size().saturating_sub(self.tally.slots + self.resting_slots.len());
        let ready = self.indexes.ready.iter().map(|(_, name)| name);
        ready.filter(|name| self.is_admitted(name)).take(free).cloned().collect()
    }

    /// Notes that the request was sent to these startable nodes.
    pub(super) fn on_sent(&mut self, names: &[Identity], now: Duration) {
        let timeout = now.saturating_add(self.settings.reply_timeout);
        for name in names {
            self.update(name, |node| {
                (node.phase, node.sent_at) = (Phase::Sent, now);
                node.holds_slot = true;
                node.timer = Some(timeout);
            });
        }
    }

    /// Removes the waiting nodes that the request could not reach. They stay open for a later command.
    pub(super) fn withdraw(&mut self, is_unreachable: impl Fn(&Identity) -> bool) {
        let unreachable: Vec<_> = self.waiting().filter(|it| is_unreachable(it)).cloned().collect();
        for name in unreachable {
            self.update(&name, |node| *node = Node::new(Phase::Over));
        }
    }

    /// Returns the polls to send now, and notes that they were sent. Those that `admit` refuses stay due.
    pub(super) fn take_polls(
        &mut self,
        now: Duration,
        mut admit: impl FnMut(&Identity) -> bool,
    ) -> Vec<(Poll, Vec<Identity>)> {
        let mut polls: Vec<(Poll, Vec<Identity>)> = Vec::new();
        if now < self.next_round || self.due.is_empty() {
            return polls;
        }
        self.next_round = now + ROUND;
        let reply_timeout = self.settings.reply_timeout;
        let mut names = Vec::new();
        self.due.retain(|name| {
            let is_taken = names.len() < ROUND_POLLS_MAX && admit(name);
            names.extend(is_taken.then(|| name.clone()));
            !is_taken
        });
        for name in names {
            self.update(&name, |node| {
                if let Phase::Followed { watch, polled_at } = &mut node.phase {
                    *polled_at = Some(now);
                    node.timer = Some(now.saturating_add(watch.poll_timeout(reply_timeout)));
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
            Some(&Phase::Pinged { at, .. }) => {
                self.update(name, |node| node.phase = Phase::Pinged { at, is_late: true });
            }
            Some(Phase::Ready) => self.update(name, |node| node.phase = Phase::Waiting),
            Some(Phase::Sent) => {
                self.on_untraceable(name, WorkResult::unanswered());
            }
            Some(Phase::Untraceable) => self.free_slot(name, now),
            Some(Phase::Followed { polled_at: None, .. }) => self.due.push_back(name.clone()),
            Some(&Phase::Followed { polled_at: Some(polled_at), .. }) => {
                self.on_lost_poll(name, "got no reply", polled_at, now);
            }
            // Without its timer, a waiting node is back in the queue.
            Some(Phase::Waiting | Phase::Missed | Phase::Over) | None => {}
        }
    }

    /// Gives a node its final result.
    fn finish(&mut self, name: &Identity, result: WorkResult, now: Duration) {
        self.free_slot(name, now);
        self.update(name, |node| node.leave_for(Phase::Over));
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

    /// Returns the number of slots.
    fn size(&self) -> usize {
        self.settings.batches.map_or(usize::MAX, |batches| batches.size)
    }

    fn may_start(&self) -> bool {
        // The nodes of an earlier command may have failed meanwhile, which would stop this one.
        !self.is_stopped() && (self.settings.stop_at.is_none() || self.tally.unchecked == 0)
    }

    fn is_stopped(&self) -> bool {
        self.is_closed || (self.has_too_many_failures() && self.tally.waiting_retries == 0)
    }

    /// Returns true unless failures keep this node from starting.
    fn is_admitted(&self, name: &Identity) -> bool {
        !self.has_too_many_failures() || self.nodes.get(name).is_some_and(|node| node.is_retry)
    }

    fn has_too_many_failures(&self) -> bool {
        let Tally { failures, open_retries, done, .. } = self.tally;
        let is_exceeded = |stop: StopAt| stop.is_exceeded(failures + open_retries, done);
        self.settings.stop_at.is_some_and(is_exceeded)
    }

    /// Adds a node at the end of the queue.
    pub(crate) fn enqueue(&mut self, name: Identity) {
        if !self.nodes.contains_key(&name) {
            let turn = self.next_turn();
            self.insert(name, Node { turn, ..Node::new(Phase::Waiting) });
        }
    }

    fn next_turn(&mut self) -> u64 {
        self.turns += 1;
        self.turns
    }

    fn insert(&mut self, name: Identity, node: Node) {
        self.nodes.entry(name.clone()).or_insert_with(|| Node::new(Phase::Over));
        self.update(&name, |entry| *entry = node);
    }

    /// Changes a node, and keeps the tally and the indexes in step with it.
    fn update(&mut self, name: &Identity, change: impl FnOnce(&mut Node)) {
        let Some(node) = self.nodes.get_mut(name) else { return };
        self.tally.remove(node);
        self.indexes.remove(name, node);
        let was_retry = node.is_retry;
        change(node);
        // Some changes replace the whole node.
        node.is_retry |= was_retry;
        self.tally.add(node);
        self.indexes.add(name, node);
    }
}
