//! Decides what a request to stop ends, and where a request to stop after the batch pauses the run.
//!
//! A stop ends the playbook's own steps, and nothing else. The driver only reports it, and asks
//! [`Run::is_request_cancelled`] before it sends the current request to a further node. Undo requests and hooks
//! are never cancelled, because they clean up after the stop.
//!
//! A stop is not a node's fault. A node that it keeps from a step, or from a further attempt, has therefore
//! not failed. It is left with steps to do, like the nodes that had not reached that step.

use super::{
    Action, Active, AskId, Frame, HERE, News, Phase, Purpose, Run, asking::Asking,
    event::names_or_number,
};
use crate::Revision;

/// The state of a request to stop after the current batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BatchStop {
    Requested,
    /// The run is between two batches, and does nothing until it is resumed.
    Reached,
}

impl Run {
    /// Returns true if the run has got a request to stop.
    pub fn is_stopping(&self) -> bool {
        self.stopping.is_some()
    }

    /// Returns true if the run will pause after its current batch, or has done so.
    pub fn is_pausing(&self) -> bool {
        self.batch_stop.is_some()
    }

    /// Returns true if the run has paused after a batch. Only [`super::Event::Resumed`] continues it.
    pub fn is_paused(&self) -> bool {
        self.batch_stop == Some(BatchStop::Reached)
    }

    /// Returns true if the current request must not be sent to further nodes. The driver reports each such
    /// node with [`super::Event::Withheld`].
    pub fn is_request_cancelled(&self) -> bool {
        self.asking().is_some_and(|asking| self.is_cancelled(asking))
    }

    pub(super) fn is_cancelled(&self, asking: &Asking) -> bool {
        asking.purpose == Purpose::Do && self.is_stopped().is_some()
    }

    /// Returns true if the nodes that a stop keeps from an attempt have not failed. Until 0.10.0 they had, and
    /// the journals of those runs continue accordingly.
    pub(super) fn spares_stopped_nodes(&self) -> bool {
        self.setup.rules.revision >= Revision::V0_11
    }

    /// Returns the reason for a stop request, if it ends the current phase.
    pub(super) fn is_stopped(&self) -> Option<String> {
        self.stopping.clone().filter(|_| self.phase == Phase::Main)
    }

    /// Handles a stop request. The current request may still receive answers. Pauses and questions
    /// end at once.
    pub(super) fn on_stop(&mut self, reason: String) {
        if self.is_done() || self.stopping.is_some() {
            return;
        }
        self.stopping = Some(reason);
        self.batch_stop = None;
        let declines = self.phase != Phase::Main && self.spares_stopped_nodes();
        match &mut self.active {
            // The stop does not end the rollout of a hook, which would therefore continue unconfirmed.
            Some(Active::Confirm { ask, .. }) if declines => {
                let ask = *ask;
                self.on_confirmed(ask, false);
            }
            Some(Active::Pause { .. } | Active::Confirm { .. }) => {
                self.active = None;
                self.note_inconclusive_check();
            }
            Some(Active::Asking(asking)) => asking.stop_retrying(self.now),
            None => {}
        }
    }

    pub(super) fn on_stop_after_batch(&mut self) {
        if !self.is_stopping() {
            self.batch_stop.get_or_insert(BatchStop::Requested);
        }
    }

    /// Pauses the run if that was requested, and a rollout is neither in a batch nor in a check. A rollout
    /// that has failed ends as usual.
    pub(super) fn pause_between_batches(&mut self) {
        let is_between =
            matches!(self.stack.last(), Some(Frame::Rolling(rolling)) if !rolling.has_failed());
        if self.is_pausing() && is_between && self.phase == Phase::Main {
            self.batch_stop = Some(BatchStop::Reached);
        }
    }

    pub(super) fn on_withheld(&mut self, ask: AskId, node: &str) {
        if let Some(Active::Asking(asking)) = &mut self.active
            && asking.awaits(ask, node)
        {
            asking.withhold(node);
        }
    }

    /// Drops a cancelled request that the last process has not sent.
    pub(super) fn withhold_unsent_request(&mut self, published: bool) {
        if self.is_request_cancelled()
            && !published
            && let Some(Active::Asking(asking)) = &mut self.active
        {
            asking.withhold_all();
        }
    }

    /// Ends the current list if a stop has kept nodes from passing a step, even if that was its last one.
    pub(super) fn conclude_stopped_step(&mut self, asking: &Asking, out: &mut Vec<Action>) {
        // A check that is stopped between its attempts has failed all of them so far.
        if self.phase == Phase::Main && !asking.not_retried.is_empty() {
            if !self.is_in_own_steps() {
                self.note_failed_check();
            } else if asking.not_retried.contains(HERE) {
                self.note_failed_step(asking);
            }
        }
        for (nodes, why) in [
            (&asking.withheld, "the run was stopped"),
            (&asking.not_retried, "the run was stopped before the next attempt"),
        ] {
            if nodes.is_empty() {
                continue;
            }
            let step = if nodes.contains(HERE) {
                asking.path.clone()
            } else {
                format!("{} on {}", asking.path, names_or_number(nodes.iter()))
            };
            out.push(Action::Tell(News::StepSkipped { step, why: why.to_owned() }));
            self.cut_step_short(asking, nodes.iter().cloned().collect());
            self.fail_list(self.is_stopped());
        }
    }
}
