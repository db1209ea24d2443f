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

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use antiphon_wire::Identity;
use serde_json::{Map, Value};

pub(crate) use self::node::Tally;
use self::node::{Node, Phase};
use super::result::{ResultKind, WorkResult};
use super::watch::{Finding, Poll, Watch, pause_after};
use super::work::{FollowedWork, RunLimits, requested_splay_seconds};
use crate::job::{Acceptance, Start};
use crate::puppet_run::{self, Refusal};
use crate::results::RpcReply;
use crate::rpc::Batches;

/// The shortest time between two rounds of polls.
const ROUND: Duration = Duration::from_millis(200);
/// Limit on the polls of one round, which allows 100 a second. Further ones wait for the next round.
const ROUND_POLLS_MAX: usize = 20;
/// The shortest pause before a busy node gets the request again.
const BUSY_PAUSE_MIN: Duration = Duration::from_secs(5);
/// The message of a node that has not replied to the request itself.
const NO_REPLY: &str = "no reply to the request";

/// The settings of one command.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) work: FollowedWork,
    /// The inputs of the action.
    pub(crate) inputs: Map<String, Value>,
    /// The number of slots, and the pause before a free one is used again. `None` starts all nodes at once.
    pub(crate) batches: Option<Batches>,
    pub(crate) stop_at: Option<StopAt>,
    /// The time to wait for the reply to each request.
    pub(crate) reply_timeout: Duration,
    pub(crate) limits: RunLimits,
    /// True if a Puppet run without a log counts as unknown.
    pub(crate) is_strict: bool,
}

/// The number of failures beyond which no node starts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StopAt {
    pub(crate) allowed: usize,
    /// The failures of earlier commands, apart from the nodes that the window follows again.
    pub(crate) earlier: usize,
}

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
    /// The node replaces a disabled one within `--limit`.
    Added,
    /// The node has refused the request because another run is in progress, and will get it again.
    Busy,
    /// The node has accepted the request, or replies again after it had fallen silent.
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
    /// The nodes beyond `--limit`, in order.
    reserve: VecDeque<Identity>,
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
    /// Creates a window for nodes, which start in this order. Each disabled one is replaced from `reserve`.
    pub(crate) fn new(settings: Settings, nodes: Vec<Identity>, reserve: Vec<Identity>) -> Self {
        let mut window = Self {
            settings,
            nodes: BTreeMap::new(),
            tally: Tally::default(),
            queue: VecDeque::new(),
            reserve: reserve.into(),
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
        let node = match start.acceptance {
            Some(acceptance) => {
                let watch = Watch::new(sent_at, acceptance);
                let unknown = watch.result(ResultKind::Unknown, "no result yet");
                Node {
                    holds_slot: now < watch.deadline(self.settings.limits.end),
                    result: is_silent.then_some(unknown),
                    is_unchecked: true,
                    timer: Some(now),
                    ..Node::new(Phase::Followed { watch, polled_at: None })
                }
            }
            // Without `initiated_at`, no poll could tell this run from the one before it.
            None => Node {
                holds_slot: true,
                result: Some(WorkResult::new(ResultKind::Unknown, NO_REPLY)),
                timer: Some(self.slot_deadline(sent_at)),
                ..Node::new(Phase::Unanswered { sent_at })
            },
        };
        self.insert(name, node);
    }

    pub(super) fn settings(&self) -> &Settings {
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
    pub(crate) fn results(&self) -> impl Iterator<Item = (&Identity, WorkResult)> {
        self.nodes.iter().filter_map(|(name, node)| {
            let so_far = || match &node.phase {
                Phase::Sent { .. } => Some(WorkResult::new(ResultKind::Unknown, NO_REPLY)),
                Phase::Followed { watch, .. } => {
                    Some(watch.result(ResultKind::Running, "still running"))
                }
                Phase::Waiting | Phase::Unanswered { .. } | Phase::Over => None,
            };
            Some((name, node.result.clone().or_else(so_far)?))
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
        for name in names {
            let position = self.queue.iter().position(|queued| queued == name);
            position.and_then(|position| self.queue.remove(position));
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
    pub(super) fn take_polls(&mut self, now: Duration) -> BTreeMap<Poll, Vec<Identity>> {
        let mut polls = BTreeMap::<_, Vec<_>>::new();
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
                    polls.entry(watch.next_poll()).or_default().push(name.clone());
                }
            });
        }
        polls
    }

    /// Handles the reply to the request itself, which may come after its timeout.
    pub(super) fn on_start_reply(&mut self, name: &Identity, reply: &RpcReply, now: Duration) {
        let Some(Phase::Sent { sent_at } | Phase::Unanswered { sent_at }) =
            self.nodes.get(name).map(|node| &node.phase)
        else {
            return;
        };
        let sent_at = *sent_at;
        if self.settings.work == FollowedWork::ShellCommand {
            return self.finish(name, WorkResult::of_shell_command(reply), now);
        }
        if !reply.status.is_ok() {
            return self.on_refusal(name, Refusal::read(reply), now);
        }
        let Some(initiated_at) = puppet_run::initiated_at(&reply.data) else {
            return self.on_unanswered(name, sent_at, "the agent does not report initiated_at");
        };
        let splay_seconds = puppet_run::splay_seconds(&reply.data)
            .unwrap_or_else(|| requested_splay_seconds(&self.settings.inputs));
        let watch = Watch::new(sent_at, Acceptance { initiated_at, splay_seconds });
        self.changes.push((name.clone(), Change::Running(watch.acceptance())));
        let timer = Some(watch.next_poll_at(now, &self.settings));
        let followed = Node::new(Phase::Followed { watch, polled_at: None });
        self.update(name, |node| *node = Node { holds_slot: true, timer, ..followed });
    }

    /// Handles the reply to the poll that was sent at `sent_at`.
    pub(super) fn on_poll_reply(
        &mut self,
        name: &Identity,
        reply: &RpcReply,
        sent_at: Duration,
        now: Duration,
    ) {
        self.end_poll(name, sent_at, now, |watch, settings| {
            watch.on_reply(reply, sent_at, settings)
        });
    }

    /// Handles a poll that has failed. `what_happened` follows the name of its action in a message.
    pub(super) fn on_poll_failure(
        &mut self,
        name: &Identity,
        what_happened: &str,
        sent_at: Duration,
        now: Duration,
    ) {
        self.end_poll(name, sent_at, now, |watch, settings| {
            watch.on_failure(what_happened, sent_at, settings)
        });
    }

    fn on_timer(&mut self, name: &Identity, now: Duration) {
        match self.nodes.get(name).map(|node| &node.phase) {
            // A busy node has waited longer than all others.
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

    /// Gives up on a node whose work cannot be followed. It keeps its slot until its time limit.
    fn on_unanswered(&mut self, name: &Identity, sent_at: Duration, message: &str) {
        let deadline = self.slot_deadline(sent_at);
        self.update(name, |node| {
            node.phase = Phase::Unanswered { sent_at };
            node.timer = Some(deadline);
        });
        self.set_result(name, WorkResult::new(ResultKind::Unknown, message));
    }

    fn on_refusal(&mut self, name: &Identity, refusal: Refusal, now: Duration) {
        // The node has done no work, so its slot needs no pause.
        self.update(name, |node| node.holds_slot = false);
        let busy_since = self.nodes.get(name).and_then(|node| node.busy_since).unwrap_or(now);
        let limit = self.settings.limits.end;
        let busy_for = now.saturating_sub(busy_since);
        let result = match refusal {
            Refusal::Busy if busy_for < limit => {
                let pause = pause_after(busy_for).max(BUSY_PAUSE_MIN).min(limit - busy_for);
                let waiting = Node { busy_since: Some(busy_since), ..Node::new(Phase::Waiting) };
                self.update(name, |node| *node = Node { timer: Some(now + pause), ..waiting });
                return self.changes.push((name.clone(), Change::Busy));
            }
            Refusal::Busy => {
                let limit = humantime::format_duration(limit);
                WorkResult::new(ResultKind::NotRun, format!("busy with another run for {limit}"))
            }
            Refusal::Disabled(lock) => WorkResult::disabled(&lock),
            Refusal::Other(reason) => WorkResult::new(ResultKind::NotRun, reason),
        };
        self.finish(name, result, now);
    }

    /// Ends the poll that was sent at `sent_at`, unless it has timed out already.
    fn end_poll(
        &mut self,
        name: &Identity,
        sent_at: Duration,
        now: Duration,
        conclude: impl FnOnce(&mut Watch, &Settings) -> Finding,
    ) {
        let Some(Node { phase: Phase::Followed { watch, polled_at }, result, .. }) =
            self.nodes.get_mut(name)
        else {
            return;
        };
        if polled_at.take_if(|polled_at| *polled_at == sent_at).is_none() {
            return;
        }
        let finding = conclude(watch, &self.settings);
        let next_poll_at = watch.next_poll_at(now, &self.settings);
        let comeback =
            result.is_some().then(|| (name.clone(), Change::Running(watch.acceptance())));
        match finding {
            Finding::Ended(result) => self.finish(name, result, now),
            // Summaries go first, because each frees a slot.
            Finding::NeedsSummary => {
                self.update(name, |node| node.timer = None);
                self.due.push_front(name.clone());
            }
            Finding::Nothing => self.update(name, |node| node.timer = Some(next_poll_at)),
            Finding::Running => {
                self.changes.extend(comeback);
                self.update(name, |node| {
                    node.result = None;
                    node.is_unchecked = false;
                    node.timer = Some(next_poll_at);
                });
            }
            Finding::Lost(result) => {
                self.update(name, |node| node.timer = Some(next_poll_at));
                self.set_result(name, result);
            }
        }
    }

    /// Gives a node its final result.
    fn finish(&mut self, name: &Identity, result: WorkResult, now: Duration) {
        let is_disabled = result.kind == ResultKind::Disabled;
        self.free_slot(name, now);
        self.update(name, |node| {
            node.phase = Phase::Over;
            node.timer = None;
        });
        self.set_result(name, result);
        if is_disabled && let Some(substitute) = self.reserve.pop_front() {
            self.changes.push((substitute.clone(), Change::Added));
            self.enqueue(substitute);
        }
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
        let Settings { work, limits, reply_timeout, inputs, .. } = &self.settings;
        sent_at.saturating_add(match work {
            FollowedWork::PuppetRun => {
                limits.end.saturating_add(Duration::from_secs(requested_splay_seconds(inputs)))
            }
            FollowedWork::ShellCommand => *reply_timeout,
        })
    }

    fn is_stopped(&self) -> bool {
        let is_exceeded = |stop: StopAt| stop.earlier + self.tally.failures > stop.allowed;
        self.is_closed || self.settings.stop_at.is_some_and(is_exceeded)
    }

    fn enqueue(&mut self, name: Identity) {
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
