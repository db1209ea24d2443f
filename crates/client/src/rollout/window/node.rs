//! The state of one node in the window, and the sum over all nodes.

use std::time::Duration;

use crate::rollout::result::{ResultKind, WorkResult};
use crate::rollout::watch::Watch;

/// The state of one node.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) phase: Phase,
    /// The result so far. Before [`Phase::Over`], it can only be unknown.
    pub(super) result: Option<WorkResult>,
    pub(super) holds_slot: bool,
    /// True if an earlier command has started the node, and this one has not learned its state yet.
    pub(super) is_unchecked: bool,
    /// The time of its first reply that another run is in progress.
    pub(super) busy_since: Option<Duration>,
    /// The time at which its current wait ends. Each phase describes what happens then.
    pub(super) timer: Option<Duration>,
}

/// The progress of the work on one node.
#[derive(Debug)]
pub(super) enum Phase {
    /// The node waits for a slot. If it was busy, it first waits for its timer.
    Waiting,
    /// The request is on its way. The timer is its timeout.
    Sent { sent_at: Duration },
    /// The request has timed out. The timer frees the slot.
    Unanswered { sent_at: Duration },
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
    /// The nodes that count towards `--stop-at`.
    pub(super) failures: usize,
    /// The nodes that hold a slot.
    pub(super) slots: usize,
    /// The nodes of earlier commands that do not count as failures, but may have failed since.
    pub(super) unchecked: usize,
    /// The nodes whose reply to the request itself is still due.
    pub(in crate::rollout) unacknowledged: usize,
}

impl Node {
    pub(super) fn new(phase: Phase) -> Self {
        Self {
            phase,
            result: None,
            holds_slot: false,
            is_unchecked: false,
            busy_since: None,
            timer: None,
        }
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
        let is_sent = matches!(node.phase, Phase::Sent { .. });
        let is_followed = matches!(node.phase, Phase::Followed { .. });
        let is_running = is_sent || (is_followed && (kind.is_none() || node.is_unchecked));
        let counters = [
            (&mut self.waiting, matches!(node.phase, Phase::Waiting)),
            (&mut self.running, is_running),
            (&mut self.done, kind.is_some_and(ResultKind::is_done)),
            (&mut self.failed, kind.is_some_and(|kind| !kind.is_done() && !kind.is_open())),
            (&mut self.unknown, kind.is_some_and(ResultKind::is_open) && !is_running),
            (&mut self.failures, kind.is_some_and(ResultKind::counts_towards_stop)),
            (&mut self.slots, node.holds_slot),
            (&mut self.unchecked, node.is_unchecked && kind.is_none()),
            (&mut self.unacknowledged, is_sent),
        ];
        counters.into_iter().filter_map(|(counter, is_included)| is_included.then_some(counter))
    }
}
