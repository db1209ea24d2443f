//! The state of one node in the window, and what the window derives from all of them.

use std::collections::BTreeSet;
use std::time::Duration;

use antiphon_wire::Identity;

use crate::run::rollout::result::{ResultKind, WorkResult};
use crate::run::rollout::watch::Watch;

/// The state of one node.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) phase: Phase,
    /// Its place in the queue. A node that was busy keeps it, because it has waited longest.
    pub(super) turn: u64,
    /// The time of its request, once that was sent.
    pub(super) sent_at: Duration,
    /// The result so far. Before [`Phase::Over`], it can only be unknown.
    pub(super) result: Option<WorkResult>,
    pub(super) holds_slot: bool,
    /// True if its work has outlasted its time limit. It is still polled, but the command does not wait for it.
    pub(super) is_overdue: bool,
    /// True if the command waits for its state, because an earlier command has started it, or it was overdue.
    pub(super) is_unchecked: bool,
    /// True if it has failed in an earlier command.
    pub(super) is_retry: bool,
    /// True if it has not replied to its latest ping that has timed out, nor to any since.
    pub(super) has_ignored_ping: bool,
    /// The time of its latest reply about the work.
    pub(super) last_reply: Option<Duration>,
    /// The time until which the command waits for it, if it has fallen silent.
    pub(super) awaited_until: Option<Duration>,
    /// The time of its first reply that another run is in progress.
    pub(super) busy_since: Option<Duration>,
    /// The time at which its current wait ends. Each phase describes what happens then.
    pub(super) timer: Option<Duration>,
}

/// The progress of the work on one node.
#[derive(Debug)]
pub(super) enum Phase {
    /// The node waits for its ping. If it was busy or absent, it first waits for its timer.
    Waiting,
    /// The node was pinged at this time. The timer makes the reply late.
    Pinged { at: Duration, is_late: bool },
    /// The node starts as soon as a slot is free. After the timer, it needs another ping.
    Ready,
    /// The node has ignored two pings.
    Missed,
    /// The request is on its way. The timer is its timeout.
    Sent,
    /// The node may be at work, but polls cannot show that. The timer frees the slot.
    Untraceable,
    /// The node has accepted the request. The timer is the timeout of the poll that was sent at `polled_at`,
    /// or else makes the next poll due.
    Followed { watch: Box<dyn Watch>, polled_at: Option<Duration> },
    /// The node has its final result, or was withdrawn without one.
    Over,
}

/// The number of nodes in each state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    pub(crate) waiting: usize,
    /// The nodes whose results the command waits for.
    pub(crate) running: usize,
    pub(crate) done: usize,
    /// The nodes that have failed, or were not run.
    pub(crate) failed: usize,
    pub(crate) unknown: usize,
    pub(crate) missed: usize,
    /// The nodes that count towards `--stop-at`.
    pub(super) failures: usize,
    /// The retried nodes that have no new result.
    pub(super) open_retries: usize,
    /// Those among them that have not started.
    pub(super) waiting_retries: usize,
    /// The nodes that hold a slot.
    pub(super) slots: usize,
    /// Those among them that are in [`Phase::Untraceable`].
    pub(super) untraceable: usize,
    pub(super) overdue: usize,
    /// The nodes whose reply to a ping is expected at any moment.
    pub(super) pinged: usize,
    /// The nodes whose reply to a ping is late, but has not timed out.
    pub(super) late: usize,
    /// The nodes of earlier commands that do not count as failures, but may have failed since.
    pub(super) unchecked: usize,
    /// The nodes whose reply to the request itself is still due.
    pub(in crate::run::rollout) unacknowledged: usize,
}

/// The nodes in the orders in which the window needs them.
#[derive(Debug, Default)]
pub(super) struct Indexes {
    /// The nodes that wait for their ping, by their turns.
    pub(super) queue: BTreeSet<(u64, Identity)>,
    /// The nodes that wait only for a slot, by their turns.
    pub(super) ready: BTreeSet<(u64, Identity)>,
    /// The time at which each node next needs attention.
    pub(super) timers: BTreeSet<(Duration, Identity)>,
    /// The time until which the command waits for each silent node.
    pub(super) awaited: BTreeSet<(Duration, Identity)>,
}

impl Node {
    pub(super) fn new(phase: Phase) -> Self {
        Self {
            phase,
            turn: 0,
            sent_at: Duration::ZERO,
            result: None,
            holds_slot: false,
            is_overdue: false,
            is_unchecked: false,
            is_retry: false,
            has_ignored_ping: false,
            last_reply: None,
            awaited_until: None,
            busy_since: None,
            timer: None,
        }
    }

    /// Returns true if the node has not started, and may still do so.
    pub(super) fn is_waiting(&self) -> bool {
        matches!(self.phase, Phase::Waiting | Phase::Pinged { .. } | Phase::Ready)
    }

    /// Enters a phase, and ends all waits of the present one.
    pub(super) fn leave_for(&mut self, phase: Phase) {
        (self.phase, self.timer, self.awaited_until) = (phase, None, None);
    }
}

impl Indexes {
    pub(super) fn add(&mut self, name: &Identity, node: &Node) {
        self.by_turn(node).map(|index| index.insert((node.turn, name.clone())));
        self.timers.extend(node.timer.map(|at| (at, name.clone())));
        self.awaited.extend(node.awaited_until.map(|at| (at, name.clone())));
    }

    pub(super) fn remove(&mut self, name: &Identity, node: &Node) {
        self.by_turn(node).map(|index| index.remove(&(node.turn, name.clone())));
        node.timer.map(|at| self.timers.remove(&(at, name.clone())));
        node.awaited_until.map(|at| self.awaited.remove(&(at, name.clone())));
    }

    fn by_turn(&mut self, node: &Node) -> Option<&mut BTreeSet<(u64, Identity)>> {
        if matches!(node.phase, Phase::Ready) {
            return Some(&mut self.ready);
        }
        (matches!(node.phase, Phase::Waiting) && node.timer.is_none()).then_some(&mut self.queue)
    }
}

impl Tally {
    pub(super) fn add(&mut self, node: &Node) {
        self.counters_of(node).for_each(|counter| *counter += 1);
    }

    pub(super) fn remove(&mut self, node: &Node) {
        self.counters_of(node).for_each(|counter| *counter -= 1);
    }

    /// Returns the counters that include a node.
    fn counters_of(&mut self, node: &Node) -> impl Iterator<Item = &mut usize> {
        let kind = node.result.as_ref().map(|result| result.kind);
        let is_sent = matches!(node.phase, Phase::Sent);
        let is_followed = matches!(node.phase, Phase::Followed { .. });
        let is_running = is_sent || (is_followed && (kind.is_none() || node.is_unchecked));
        let counters = [
            (&mut self.waiting, node.is_waiting()),
            (&mut self.running, is_running),
            (&mut self.done, kind.is_some_and(ResultKind::is_done)),
            (&mut self.failed, kind.is_some_and(|kind| !kind.is_done() && !kind.is_open())),
            (&mut self.unknown, kind.is_some_and(ResultKind::is_open) && !is_running),
            (&mut self.failures, kind.is_some_and(ResultKind::counts_towards_stop)),
            (
                &mut self.open_retries,
                node.is_retry && kind.is_none_or(|it| it == ResultKind::Running),
            ),
            (&mut self.waiting_retries, node.is_retry && node.is_waiting()),
            (&mut self.missed, matches!(node.phase, Phase::Missed)),
            (&mut self.slots, node.holds_slot),
            (&mut self.untraceable, node.holds_slot && matches!(node.phase, Phase::Untraceable)),
            (&mut self.overdue, is_followed && node.is_overdue),
            (&mut self.pinged, matches!(node.phase, Phase::Pinged { is_late: false, .. })),
            (&mut self.late, matches!(node.phase, Phase::Pinged { is_late: true, .. })),
            (&mut self.unchecked, node.is_unchecked && kind.is_none()),
            (&mut self.unacknowledged, is_sent),
        ];
        counters.into_iter().filter_map(|(counter, is_included)| is_included.then_some(counter))
    }
}
