//! The effect of a node's replies on the window.

use std::time::Duration;

use antiphon_wire::Identity;

use super::node::{Node, Phase};
use super::{Change, Settings, Window};
use crate::job::Acceptance;
use crate::puppet_run::{self, Refusal};
use crate::results::RpcReply;
use crate::rollout::result::{ResultKind, WorkResult};
use crate::rollout::watch::{PollOutcome, Watch, pause_after};
use crate::rollout::work::{FollowedWork, requested_splay_seconds};

/// The shortest pause before a busy node gets the request again.
const BUSY_PAUSE_MIN: Duration = Duration::from_secs(5);
/// Limit on the splay that a node reports, unless the request asks for more. Otherwise one node could keep
/// the command from ever ending.
const SPLAY_SECONDS_MAX: u64 = 3600;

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
        if self.settings.work == FollowedWork::ShellCommand {
            return self.finish(name, WorkResult::of_shell_command(reply), now);
        }
        if !reply.status.is_ok() {
            return self.on_refusal(name, Refusal::read(reply), now);
        }
        let Some(initiated_at) = puppet_run::initiated_at(&reply.data) else {
            return self.on_unanswered(name, sent_at, "the agent does not report initiated_at");
        };
        let requested = requested_splay_seconds(&self.settings.inputs);
        let reported = puppet_run::splay_seconds(&reply.data);
        let splay_seconds = reported.unwrap_or(requested).min(requested.max(SPLAY_SECONDS_MAX));
        let watch =
            Watch::new(sent_at, Acceptance { initiated_at, splay_seconds, has_appeared: false });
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
        match self.settings.work {
            FollowedWork::PuppetRun => {
                self.queue.retain(|queued| queued != name);
                self.on_unanswered(name, sent_at, "several machines have replied with this name");
            }
            FollowedWork::ShellCommand => {
                let result = WorkResult::of_shell_command(reply);
                if !result.kind.is_done() {
                    self.set_result(name, result);
                }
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
        conclude: impl FnOnce(&mut Watch, &Settings) -> PollOutcome,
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
        let outcome = conclude(watch, &self.settings);
        let next_poll_at = watch.next_poll_at(now, &self.settings);
        let is_news = result.is_some() || watch.acceptance() != before;
        let news = is_news.then(|| (name.clone(), Change::Running(watch.acceptance())));
        match outcome {
            PollOutcome::Ended(result) => self.finish(name, result, now),
            // Summaries go first, because each frees a slot.
            PollOutcome::NeedsSummary => {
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
