//! The effect of a node's replies, and of its silence, on the window.

use std::time::Duration;

use antiphon_wire::Identity;

use super::node::{Node, Phase};
use super::{Change, Settings, Window};
use crate::job::Acceptance;
use crate::replies::results::RpcReply;
use crate::run::rollout::result::{ResultKind, WorkResult};
use crate::run::rollout::watch::{PollOutcome, Watch, pause_after};
use crate::run::rollout::work::StartOutcome;

/// The shortest pause before a busy node gets the request again.
const BUSY_PAUSE_MIN: Duration = Duration::from_secs(5);
/// The time after a node's last reply for which a command waits for it. It is enough for a reboot.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(10 * 60);

impl Window {
    /// Handles the reply to the request itself, which may come after its timeout.
    pub(in crate::run::rollout) fn on_start_reply(
        &mut self,
        name: &Identity,
        reply: &RpcReply,
        now: Duration,
    ) {
        let Some(&Node {
            phase: Phase::Sent | Phase::Untraceable, sent_at, last_reply: None, ..
        }) = self.nodes.get(name)
        else {
            return;
        };
        self.update(name, |node| node.last_reply = Some(now));
        match self.settings.work.read_start_reply(reply, &self.settings) {
            StartOutcome::Accepted(acceptance) => self.on_accepted(name, acceptance, sent_at, now),
            StartOutcome::Untraceable(reason) => {
                self.on_untraceable(name, WorkResult::new(ResultKind::Unknown, reason));
            }
            StartOutcome::Busy => self.on_busy(name, now),
            StartOutcome::Refused(result) => self.on_refused(name, result, now),
            StartOutcome::Ended(result) => {
                if result.kind.is_open() {
                    self.changes.push((name.clone(), Change::LastReply(now)));
                }
                self.finish(name, result, now);
            }
        }
    }

    fn on_accepted(
        &mut self,
        name: &Identity,
        acceptance: Acceptance,
        sent_at: Duration,
        now: Duration,
    ) {
        let watch = self.settings.work.watch(sent_at, acceptance);
        let watch = watch.expect("work can follow what it has accepted");
        self.changes.push((name.clone(), Change::Running(watch.acceptance())));
        let timer = Some(watch.next_poll_at(now, &self.settings));
        let followed = Node::new(Phase::Followed { watch, polled_at: None });
        let last_reply = Some(now);
        self.update(name, |node| {
            *node = Node { holds_slot: true, sent_at, last_reply, timer, ..followed }
        });
    }

    /// Handles a further reply to the request itself, which shows that two machines share a name.
    pub(in crate::run::rollout) fn on_repeated_reply(&mut self, name: &Identity, reply: &RpcReply) {
        match self.settings.work.read_start_reply(reply, &self.settings) {
            StartOutcome::Ended(result) if result.kind.is_done() => {}
            StartOutcome::Ended(result) if !self.settings.work.runs_in_background() => {
                self.set_result(name, result)
            }
            // Polls could not tell the two machines apart.
            StartOutcome::Accepted(_)
            | StartOutcome::Untraceable(_)
            | StartOutcome::Busy
            | StartOutcome::Refused(_)
            | StartOutcome::Ended(_) => {
                let message = "several machines have replied with this name";
                self.on_untraceable(name, WorkResult::new(ResultKind::Unknown, message));
            }
        }
    }

    /// Handles the reply to the poll that was sent at `sent_at`.
    pub(in crate::run::rollout) fn on_poll_reply(
        &mut self,
        name: &Identity,
        reply: &RpcReply,
        sent_at: Duration,
        now: Duration,
    ) {
        if let Some(outcome) =
            self.end_poll(name, sent_at, |watch, settings| watch.on_reply(reply, sent_at, settings))
        {
            self.update(name, |node| node.last_reply = Some(now));
            self.on_poll_outcome(name, outcome, now);
        }
    }

    /// Handles a poll whose reply is unusable. `what_happened` follows the name of its action in a message.
    pub(in crate::run::rollout) fn on_poll_failure(
        &mut self,
        name: &Identity,
        what_happened: &str,
        sent_at: Duration,
        now: Duration,
    ) {
        if let Some(outcome) = self.end_poll(name, sent_at, |watch, settings| {
            watch.on_failure(what_happened, sent_at, settings)
        }) {
            self.on_poll_outcome(name, outcome, now);
        }
    }

    /// Handles a poll without any reply. Unlike a node that refuses its polls, this one may be rebooting, so
    /// the command waits for it.
    pub(in crate::run::rollout) fn on_lost_poll(
        &mut self,
        name: &Identity,
        what_happened: &str,
        sent_at: Duration,
        now: Duration,
    ) {
        let Some(outcome) = self.end_poll(name, sent_at, |watch, settings| {
            watch.on_failure(what_happened, sent_at, settings)
        }) else {
            return;
        };
        if matches!(outcome, PollOutcome::Lost(_)) {
            self.begin_awaiting(name, now);
        }
        self.on_poll_outcome(name, outcome, now);
    }

    fn begin_awaiting(&mut self, name: &Identity, now: Duration) {
        let Some(Node {
            phase: Phase::Followed { watch, .. },
            last_reply: Some(last_reply),
            result,
            awaited_until,
            ..
        }) = self.nodes.get(name)
        else {
            return;
        };
        let until = last_reply.saturating_add(SILENCE_MAX).min(watch.deadline(&self.settings));
        let until = Some(until).filter(|until| now < *until);
        if result.is_none() || until != *awaited_until {
            self.changes.push((name.clone(), Change::LastReply(*last_reply)));
        }
        self.update(name, |node| node.awaited_until = until);
    }

    /// Returns true if the command waits for a node that has fallen silent.
    pub(in crate::run::rollout) fn is_awaited(&self, name: &Identity) -> bool {
        self.nodes.get(name).is_some_and(|node| node.awaited_until.is_some())
    }

    /// Gives up on a followed node, because a gateway keeps its polls from it.
    pub(in crate::run::rollout) fn on_denied_poll(&mut self, name: &Identity, message: &str) {
        if let Some(Node { phase: Phase::Followed { watch, .. }, .. }) = self.nodes.get(name) {
            self.on_untraceable(name, watch.result(ResultKind::Unknown, message));
        }
    }

    /// Gives up on a node whose work cannot be followed. It keeps its slot until its time limit.
    pub(super) fn on_untraceable(&mut self, name: &Identity, result: WorkResult) {
        let Some(deadline) = self.nodes.get(name).map(|node| self.slot_deadline(node.sent_at))
        else {
            return;
        };
        self.update(name, |node| {
            node.leave_for(Phase::Untraceable);
            node.timer = Some(deadline);
        });
        self.set_result(name, result);
    }

    fn on_busy(&mut self, name: &Identity, now: Duration) {
        let Some(&Node { turn, busy_since, .. }) = self.nodes.get(name) else { return };
        let busy_since = busy_since.unwrap_or(now);
        let limit = self.settings.limits.end;
        let busy_for = now.saturating_sub(busy_since);
        if busy_for >= limit {
            let message =
                format!("busy with another run for {}", humantime::format_duration(limit));
            return self.on_refused(name, WorkResult::new(ResultKind::NotRun, message), now);
        }
        let pause = pause_after(busy_for).max(BUSY_PAUSE_MIN).min(limit - busy_for);
        let waiting = Node { turn, busy_since: Some(busy_since), ..Node::new(Phase::Waiting) };
        self.update(name, |node| *node = Node { timer: Some(now + pause), ..waiting });
        self.changes.push((name.clone(), Change::Busy));
    }

    /// Gives a node that has not got the request, or must not get it, the result that it was not run.
    pub(in crate::run::rollout) fn skip(&mut self, name: &Identity, reason: &str, now: Duration) {
        self.on_refused(name, WorkResult::new(ResultKind::NotRun, reason), now);
    }

    fn on_refused(&mut self, name: &Identity, result: WorkResult, now: Duration) {
        // The node has done no work, so its slot needs no pause.
        self.update(name, |node| node.holds_slot = false);
        self.finish(name, result, now);
    }

    /// Ends the poll that was sent at `sent_at`, and returns its outcome, unless it has timed out already.
    fn end_poll(
        &mut self,
        name: &Identity,
        sent_at: Duration,
        conclude: impl FnOnce(&mut dyn Watch, &Settings) -> PollOutcome,
    ) -> Option<PollOutcome> {
        let Node { phase: Phase::Followed { watch, polled_at }, result, .. } =
            self.nodes.get_mut(name)?
        else {
            return None;
        };
        polled_at.take_if(|polled_at| *polled_at == sent_at)?;
        let before = watch.acceptance();
        let outcome = conclude(watch.as_mut(), &self.settings);
        if outcome == PollOutcome::Running && (result.is_some() || watch.acceptance() != before) {
            self.changes.push((name.clone(), Change::Running(watch.acceptance())));
        }
        Some(outcome)
    }

    fn on_poll_outcome(&mut self, name: &Identity, outcome: PollOutcome, now: Duration) {
        let Some(Node { phase: Phase::Followed { watch, .. }, .. }) = self.nodes.get(name) else {
            return;
        };
        let next_poll_at = watch.next_poll_at(now, &self.settings);
        match outcome {
            PollOutcome::Ended(result) => self.finish(name, result, now),
            // These polls go first, because each frees a slot.
            PollOutcome::PollAgain => {
                self.update(name, |node| {
                    node.is_unchecked |= std::mem::take(&mut node.is_overdue);
                    node.timer = None;
                });
                self.due.push_front(name.clone());
            }
            PollOutcome::Inconclusive => self.update(name, |node| node.timer = Some(next_poll_at)),
            PollOutcome::Running => self.update(name, |node| {
                (node.result, node.awaited_until) = (None, None);
                node.is_unchecked = false;
                node.timer = Some(next_poll_at);
            }),
            PollOutcome::Lost(result) => {
                self.update(name, |node| node.timer = Some(next_poll_at));
                self.set_result(name, result);
            }
            PollOutcome::Untraceable(result) => self.on_untraceable(name, result),
            PollOutcome::Overdue(result) => {
                self.update(name, |node| {
                    (node.is_overdue, node.awaited_until) = (true, None);
                    node.timer = Some(next_poll_at);
                });
                self.set_result(name, result);
            }
        }
    }
}
