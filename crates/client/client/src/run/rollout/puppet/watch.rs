//! Follows one Puppet run that a node has accepted, from poll to poll. Pure.
//!
//! The client polls `status` until a run has ended after the node's `initiated_at`, and then fetches
//! `last_run_summary` once. For example, a node accepts the request at second 100 of its clock:
//!
//! | reply to `status` | meaning |
//! |---|---|
//! | not applying, `lastrun` 100 | the previous run has ended in that second; ours has not appeared yet |
//! | applying, `lastrun` 100 | ours is in progress |
//! | applying, `lastrun` 140 | it uploads its report, and the log is still the old one |
//! | not applying, `lastrun` 140 | it has ended, so the summary and the log are fetched |
//!
//! If the node's clock was set back, the previous run's `lastrun` is later than `initiated_at` too. It is
//! recognised by being later than the clock, and is remembered, because the clock may soon pass it.
//!
//! **A time limit decides nothing by itself.** Only the reply to a poll that was sent after the limit shows
//! that no run has appeared, or that it is still in progress. Otherwise a node that had to wait for its turn
//! in a large fleet, or whose client was not running, would lose a result that it has.

use std::time::Duration;

use serde_json::json;

use super::verdict;
use crate::job::{Acceptance, AcceptedRun};
use crate::replies::puppet_run::{AgentStatus, LOG_LOST, RunSummary, node_clock, without_node};
use crate::replies::results::RpcReply;
use crate::run::rollout::result::{LOG_ERROR, ResultKind, WorkResult};
use crate::run::rollout::settings::Settings;
use crate::run::rollout::watch::{ATTEMPTS, PAUSE_MIN, Poll, PollOutcome, Watch, pause_after};

const CLOCK_SET_BACK: &str = "the node's clock was set back, so its last run may be an earlier one";

/// A request that follows a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::run::rollout) enum PuppetPoll {
    Status,
    SummaryWithLog,
    /// The fallback for agents that cannot return the log.
    Summary,
}

/// The knowledge about one run.
#[derive(Debug)]
pub(super) struct RunWatch {
    /// The time of the request, on the client's clock.
    sent_at: Duration,
    acceptance: AcceptedRun,
    next: PuppetPoll,
    /// True if the last poll has shown that Puppet has stopped without a new summary.
    has_stopped_early: bool,
    /// The latest `lastrun` that is known not to be this run's.
    ignored_lastrun: u64,
    failed_polls: u8,
    failed_summaries: u8,
    /// The reason why the log could not be fetched.
    log_error: Option<String>,
}

impl PuppetPoll {
    pub(in crate::run::rollout) fn poll(self) -> Poll {
        let (action, inputs) = match self {
            Self::Status => ("status", json!({})),
            Self::SummaryWithLog => ("last_run_summary", json!({"logs": true})),
            Self::Summary => ("last_run_summary", json!({"logs": false})),
        };
        Poll { action, inputs }
    }
}

impl RunWatch {
    pub(super) fn new(sent_at: Duration, acceptance: AcceptedRun) -> Self {
        Self {
            sent_at,
            acceptance,
            next: PuppetPoll::Status,
            has_stopped_early: false,
            ignored_lastrun: acceptance.initiated_at,
            failed_polls: 0,
            failed_summaries: 0,
            log_error: None,
        }
    }

    /// Returns the time at which a limit passes, on the client's clock.
    fn time_of(&self, limit: Duration) -> Duration {
        let splay = Duration::from_secs(self.acceptance.splay_seconds);
        self.sent_at.saturating_add(limit).saturating_add(splay)
    }

    fn on_status(
        &mut self,
        status: AgentStatus,
        polled_at: Duration,
        settings: &Settings,
    ) -> PollOutcome {
        self.failed_polls = 0;
        self.acceptance.has_appeared |= status.is_applying;
        let is_earlier_run = self.acceptance.future_lastrun == Some(status.last_run);
        if status.has_run_after(self.ignored_lastrun) && !is_earlier_run {
            let may_get_log = self.failed_summaries < ATTEMPTS;
            self.next = if may_get_log { PuppetPoll::SummaryWithLog } else { PuppetPoll::Summary };
            return PollOutcome::PollAgain;
        }
        // The agent reads `lastrun` before it looks at Puppet's lock, so a run can end between the two.
        // Only a second poll shows that there really is no new summary.
        let has_stopped_early = self.acceptance.has_appeared && !status.is_applying;
        if std::mem::replace(&mut self.has_stopped_early, has_stopped_early) && has_stopped_early {
            if is_earlier_run {
                // Either the run was killed, or the clock was set back after its end.
                return PollOutcome::Ended(self.unknown(CLOCK_SET_BACK));
            }
            let message = "Puppet ended without a summary, so it was probably killed";
            return PollOutcome::Ended(self.result(ResultKind::Failed, message));
        }
        if let Some(lock) = status.lock.filter(|_| !self.acceptance.has_appeared) {
            return PollOutcome::Ended(WorkResult::disabled(&lock));
        }
        let limit = self.limit(settings);
        if has_stopped_early || polled_at < self.time_of(limit) {
            return PollOutcome::Running;
        }
        let limit = humantime::format_duration(limit);
        PollOutcome::Ended(self.unknown(if self.acceptance.has_appeared {
            format!("still running after {limit}")
        } else {
            format!("no run appeared within {limit}")
        }))
    }

    fn on_summary(
        &mut self,
        reply: &RpcReply,
        polled_at: Duration,
        settings: &Settings,
    ) -> PollOutcome {
        let summary = RunSummary(&reply.data);
        if self.acceptance.future_lastrun == Some(summary.ended_at()) {
            return PollOutcome::Ended(self.unknown(CLOCK_SET_BACK));
        }
        if summary.ended_at() <= self.ignored_lastrun {
            return PollOutcome::Ended(self.unknown("the summary of the run is missing"));
        }
        if !summary.is_from_agent() {
            // Either our run is still to come or in progress, or `puppet apply` has replaced its summary.
            self.ignored_lastrun = summary.ended_at();
            self.next = PuppetPoll::Status;
            let is_late = polled_at >= self.deadline(settings);
            return if self.acceptance.has_appeared || is_late {
                PollOutcome::Ended(self.unknown("puppet apply has replaced the summary of the run"))
            } else {
                PollOutcome::Running
            };
        }
        let mut result = verdict::judge(reply, self.acceptance, settings);
        if let Some(error) = self.log_error.take().filter(|_| result.is_unconfirmed()) {
            result.outputs.insert(LOG_ERROR.to_owned(), error.into());
        }
        PollOutcome::Ended(result)
    }

    /// Returns the limit that passes next: that for the start, until the run has appeared.
    fn limit(&self, settings: &Settings) -> Duration {
        let limits = settings.limits;
        if self.acceptance.has_appeared { limits.end } else { limits.start.min(limits.end) }
    }

    fn unknown(&self, message: impl Into<String>) -> WorkResult {
        verdict::result(self.acceptance, ResultKind::Unknown, message)
    }
}

impl Watch for RunWatch {
    fn acceptance(&self) -> Acceptance {
        Acceptance::PuppetRun(self.acceptance)
    }

    fn next_poll(&self) -> Poll {
        self.next.poll()
    }

    fn deadline(&self, settings: &Settings) -> Duration {
        self.time_of(settings.limits.end)
    }

    /// Returns the time of the next poll, which comes early if a limit passes before it.
    fn next_poll_at(&self, now: Duration, settings: &Settings) -> Duration {
        let is_urgent = self.has_stopped_early || (1..ATTEMPTS).contains(&self.failed_polls);
        let pause =
            if is_urgent { PAUSE_MIN } else { pause_after(now.saturating_sub(self.sent_at)) };
        let deadline = self.time_of(self.limit(settings));
        (now + pause).min(deadline.max(now + PAUSE_MIN))
    }

    fn on_reply(
        &mut self,
        reply: &RpcReply,
        polled_at: Duration,
        settings: &Settings,
    ) -> PollOutcome {
        if !reply.status.is_ok() {
            let reason = without_node(reply.reason(), &reply.sender);
            // Many agents fail to load the report that contains the log.
            if self.next == PuppetPoll::SummaryWithLog {
                self.next = PuppetPoll::Summary;
                self.log_error = Some(reason);
                return PollOutcome::PollAgain;
            }
            return self.on_failure(&format!("was refused: {reason}"), polled_at, settings);
        }
        let last_run = RunSummary(&reply.data).ended_at();
        if node_clock(reply).is_some_and(|now| last_run > now) {
            self.acceptance.future_lastrun = Some(last_run);
        }
        if self.next != PuppetPoll::Status {
            return self.on_summary(reply, polled_at, settings);
        }
        match AgentStatus::read(&reply.data) {
            Some(status) => self.on_status(status, polled_at, settings),
            None => self.on_failure("got an invalid reply", polled_at, settings),
        }
    }

    fn on_failure(
        &mut self,
        what_happened: &str,
        polled_at: Duration,
        settings: &Settings,
    ) -> PollOutcome {
        let message = format!("puppet {} {what_happened}", self.next.poll().action);
        // A log that exceeds the broker's limit on messages is lost each time, while `status` keeps working.
        // Trying the two in turn distinguishes that case from a node that is cut off.
        if std::mem::replace(&mut self.next, PuppetPoll::Status) != PuppetPoll::Status {
            self.failed_summaries += 1;
            self.log_error.get_or_insert_with(|| LOG_LOST.to_owned());
        }
        self.failed_polls = self.failed_polls.saturating_add(1);
        let is_lost = self.failed_polls >= ATTEMPTS;
        let is_late = polled_at >= self.deadline(settings);
        if self.failed_summaries >= 2 * ATTEMPTS || (is_lost && is_late) {
            PollOutcome::Ended(self.unknown(message))
        } else if is_lost {
            PollOutcome::Lost(self.unknown(message))
        } else {
            PollOutcome::Inconclusive
        }
    }

    fn result(&self, kind: ResultKind, message: &str) -> WorkResult {
        verdict::result(self.acceptance, kind, message)
    }
}
