//! The effect of a node's replies on the window.

use std::time::Duration;

use antiphon_wire::Identity;

use super::node::{Node, Phase};
use super::{Change, Settings, Window};
use crate::job::Acceptance;
use crate::results::RpcReply;
use crate::rollout::result::{ResultKind, WorkResult};
use crate::rollout::watch::{PollOutcome, Watch, pause_after};
use crate::rollout::work::StartOutcome;

/// The shortest pause before a busy node gets the request again.
const BUSY_PAUSE_MIN: Duration = Duration::from_secs(5);

impl Window {
    /// Handles the reply to the request itself, which may come after its timeout.
    pub(in crate::rollout) fn on_start_reply(
        &mut self,
        name: &Identity,
        reply: &RpcReply,
        now: Duration,
    ) {
        let Some(Phase::Sent { sent_at } | Phase::Unanswered { sent_at }) =
            self.nodes.get(name).map(|node| &node.phase)
        else {
            return;
        };
        let sent_at = *sent_at;
        match self.settings.work.read_start_reply(reply, &self.settings) {
            StartOutcome::Accepted(acceptance) => self.on_accepted(name, acceptance, sent_at, now),
            StartOutcome::Untraceable(reason) => self.on_unanswered(name, sent_at, reason),
            StartOutcome::Busy => self.on_busy(name, now),
            StartOutcome::Refused(result) => self.on_refused(name, result, now),
            StartOutcome::Ended(result) => self.finish(name, result, now),
        }
    }

    fn on_accepted(
        &mut self,
        name: &Identity,
        acceptance: Acceptance,
        sent_at: Duration,
        now: Duration,
    ) {
        let watch = self
            .settings
            .work
            .watch(sent_at, acceptance)
            .expect("work can follow what it has accepted");
        self.changes.push((name.clone(), Change::Running(watch.acceptance())));
        let timer = Some(watch.next_poll_at(now, &self.settings));
        let followed = Node::new(Phase::Followed { watch, polled_at: None });
        self.update(name, |node| *node = Node { holds_slot: true, timer, ..followed });
    }

    /// Handles a further reply to the request itself, which shows that two machines share a name.
    pub(in crate::rollout) fn on_repeated_reply(
        &mut self,
        name: &Identity,
        reply: &RpcReply,
        sent_at: Duration,
    ) {
        match self.settings.work.read_start_reply(reply, &self.settings) {
            StartOutcome::Ended(result) if result.kind.is_done() => {}
            StartOutcome::Ended(result) => self.set_result(name, result),
            // Polls could not tell the two machines apart.
            StartOutcome::Accepted(_)
            | StartOutcome::Untraceable(_)
            | StartOutcome::Busy
            | StartOutcome::Refused(_) => {
                self.queue.retain(|queued| queued != name);
                self.on_unanswered(name, sent_at, "several machines have replied with this name");
            }
        }
    }

    /// Handles the reply to the poll that was sent at `sent_at`.
    pub(in crate::rollout) fn on_poll_reply(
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
    pub(in crate::rollout) fn on_poll_failure(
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

    /// Gives up on a node whose work cannot be followed. It keeps its slot until its time limit.
    pub(super) fn on_unanswered(&mut self, name: &Identity, sent_at: Duration, message: &str) {
        let deadline = self.slot_deadline(sent_at);
        self.update(name, |node| {
            node.phase = Phase::Unanswered { sent_at };
            node.timer = Some(deadline);
        });
        self.set_result(name, WorkResult::new(ResultKind::Unknown, message));
    }

    fn on_busy(&mut self, name: &Identity, now: Duration) {
        let busy_since = self.nodes.get(name).and_then(|node| node.busy_since).unwrap_or(now);
        let limit = self.settings.limits.end;
        let busy_for = now.saturating_sub(busy_since);
        if busy_for >= limit {
            let message =
                format!("busy with another run for {}", humantime::format_duration(limit));
            return self.on_refused(name, WorkResult::new(ResultKind::NotRun, message), now);
        }
        let pause = pause_after(busy_for).max(BUSY_PAUSE_MIN).min(limit - busy_for);
        let waiting = Node { busy_since: Some(busy_since), ..Node::new(Phase::Waiting) };
        self.update(name, |node| *node = Node { timer: Some(now + pause), ..waiting });
        self.changes.push((name.clone(), Change::Busy));
    }

    fn on_refused(&mut self, name: &Identity, result: WorkResult, now: Duration) {
        // The node has done no work, so its slot needs no pause.
        self.update(name, |node| node.holds_slot = false);
        self.finish(name, result, now);
    }

    /// Ends the poll that was sent at `sent_at`, unless it has timed out already.
    fn end_poll(
        &mut self,
        name: &Identity,
        sent_at: Duration,
        now: Duration,
        conclude: impl FnOnce(&mut dyn Watch, &Settings) -> PollOutcome,
    ) {
        let Some(Node { phase: Phase::Followed { watch, polled_at }, result, .. }) =
            self.nodes.get_mut(name)
        else {
            return;
        };
        if polled_at.take_if(|polled_at| *polled_at == sent_at).is_none() {
            return;
        }
        let before = watch.acceptance();
        let outcome = conclude(watch.as_mut(), &self.settings);
        let next_poll_at = watch.next_poll_at(now, &self.settings);
        let is_news = result.is_some() || watch.acceptance() != before;
        let news = is_news.then(|| (name.clone(), Change::Running(watch.acceptance())));
        match outcome {
            PollOutcome::Ended(result) => self.finish(name, result, now),
            // These polls go first, because each frees a slot.
            PollOutcome::PollAgain => {
                self.update(name, |node| node.timer = None);
                self.due.push_front(name.clone());
            }
            PollOutcome::Inconclusive => self.update(name, |node| node.timer = Some(next_poll_at)),
            PollOutcome::Running => {
                self.changes.extend(news);
                self.update(name, |node| {
                    node.result = None;
                    node.is_unchecked = false;
                    node.timer = Some(next_poll_at);
                });
            }
            PollOutcome::Lost(result) => {
                self.update(name, |node| node.timer = Some(next_poll_at));
                self.set_result(name, result);
            }
        }
    }
}
