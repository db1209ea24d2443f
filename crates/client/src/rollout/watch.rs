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
//! **A time limit decides nothing by itself.** Only the reply to a poll that was sent after the limit shows
//! that no run has appeared, or that it is still in progress. Otherwise a node that had to wait for its turn
//! in a large fleet, or whose client was not running, would lose a result that it has.

use std::time::Duration;

use serde_json::{Map, Value, json};

use super::result::{NOTE, ResultKind, WorkResult};
use super::window::Settings;
use crate::job::Acceptance;
use crate::puppet_run::{AgentStatus, ExpectedRun, RunResult, RunSummary, without_node};
use crate::results::RpcReply;

/// The number of polls in a row that may fail before the result counts as unknown. Polls get lost, and a
/// run may restart Choria's server.
const ATTEMPTS: u8 = 3;
/// The shortest pause between two polls.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// The longest pause between two polls.
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// A request that follows a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Poll {
    Status,
    SummaryWithLog,
    /// The fallback for agents that cannot return the log.
    Summary,
}

/// The conclusion from one poll.
#[derive(Debug, PartialEq)]
pub(super) enum PollOutcome {
    /// The run is in progress, or may still appear.
    Running,
    /// The run has ended, and its summary is due.
    NeedsSummary,
    /// The poll has failed, which shows nothing yet.
    Inconclusive,
    /// Several polls in a row have failed. The run may still be in progress.
    Lost(WorkResult),
    Ended(WorkResult),
}

/// The knowledge about one run.
#[derive(Debug)]
pub(super) struct Watch {
    /// The time of the request, on the client's clock.
    sent_at: Duration,
    acceptance: Acceptance,
    next: Poll,
    /// True if the last poll has shown that Puppet has stopped without a new summary.
    has_stopped_early: bool,
    /// The latest `lastrun` that is known not to be this run's.
    ignored_lastrun: u64,
    failed_polls: u8,
    failed_summaries: u8,
}

impl Poll {
    pub(super) fn action(self) -> &'static str {
        match self {
            Self::Status => "status",
            Self::SummaryWithLog | Self::Summary => "last_run_summary",
        }
    }

    pub(super) fn inputs(self) -> Value {
        match self {
            Self::Status => json!({}),
            Self::SummaryWithLog => json!({"logs": true}),
            Self::Summary => json!({"logs": false}),
        }
    }
}

/// Returns the pause before the next request to a node that has been at work for some time.
///
/// A poll costs Choria's Ruby agent about two seconds of CPU time, but a slot stays unused until a poll has
/// shown the end of its run. So the pause grows quickly to about ten seconds, and then slowly.
pub(super) fn pause_after(elapsed: Duration) -> Duration {
    (elapsed / 2).min(Duration::from_secs(10) + elapsed / 30).clamp(PAUSE_MIN, PAUSE_MAX)
}

impl Watch {
    pub(super) fn new(sent_at: Duration, acceptance: Acceptance) -> Self {
        Self {
            sent_at,
            acceptance,
            next: Poll::Status,
            has_stopped_early: false,
            ignored_lastrun: acceptance.initiated_at,
            failed_polls: 0,
            failed_summaries: 0,
        }
    }

    pub(super) fn acceptance(&self) -> Acceptance {
        self.acceptance
    }

    pub(super) fn next_poll(&self) -> Poll {
        self.next
    }

    /// Returns the time at which a limit passes, on the client's clock.
    pub(super) fn deadline(&self, limit: Duration) -> Duration {
        let splay = Duration::from_secs(self.acceptance.splay_seconds);
        self.sent_at.saturating_add(limit).saturating_add(splay)
    }

    /// Returns the time of the next poll, which comes early if a limit passes before it.
    pub(super) fn next_poll_at(&self, now: Duration, settings: &Settings) -> Duration {
        let is_urgent = self.has_stopped_early || (1..ATTEMPTS).contains(&self.failed_polls);
        let pause =
            if is_urgent { PAUSE_MIN } else { pause_after(now.saturating_sub(self.sent_at)) };
        let deadline = self.deadline(self.limit(settings));
        (now + pause).min(deadline.max(now + PAUSE_MIN))
    }

    /// Handles the reply to the poll that was sent at `polled_at`.
    pub(super) fn on_reply(
        &mut self,
        reply: &RpcReply,
        polled_at: Duration,
        settings: &Settings,
    ) -> PollOutcome {
        if !reply.status.is_ok() {
            // Many agents fail to load the report that contains the log.
            if self.next == Poll::SummaryWithLog {
                self.next = Poll::Summary;
                return PollOutcome::NeedsSummary;
            }
            let reason = without_node(reply.reason(), &reply.sender);
            return self.on_failure(&format!("was refused: {reason}"), polled_at, settings);
        }
        if self.next != Poll::Status {
            return self.on_summary(reply, polled_at, settings);
        }
        match AgentStatus::read(&reply.data) {
            Some(status) => self.on_status(status, polled_at, settings),
            None => self.on_failure("got an invalid reply", polled_at, settings),
        }
    }

    /// Handles a poll without a usable reply. `what_happened` follows the name of its action in a message.
    pub(super) fn on_failure(
        &mut self,
        what_happened: &str,
        polled_at: Duration,
        settings: &Settings,
    ) -> PollOutcome {
        let message = format!("puppet {} {what_happened}", self.next.action());
        // A log that exceeds the broker's limit on messages is lost each time, while `status` keeps working.
        // Trying the two in turn distinguishes that case from a node that is cut off.
        if std::mem::replace(&mut self.next, Poll::Status) != Poll::Status {
            self.failed_summaries += 1;
        }
        self.failed_polls = self.failed_polls.saturating_add(1);
        let is_lost = self.failed_polls >= ATTEMPTS;
        let is_late = polled_at >= self.deadline(settings.limits.end);
        if self.failed_summaries >= 2 * ATTEMPTS || (is_lost && is_late) {
            PollOutcome::Ended(self.unknown(message))
        } else if is_lost {
            PollOutcome::Lost(self.unknown(message))
        } else {
            PollOutcome::Inconclusive
        }
    }

    fn on_status(
        &mut self,
        status: AgentStatus,
        polled_at: Duration,
        settings: &Settings,
    ) -> PollOutcome {
        self.failed_polls = 0;
        self.acceptance.has_appeared |= status.is_applying;
        if status.has_run_after(self.ignored_lastrun) {
            let may_get_log = self.failed_summaries < ATTEMPTS;
            self.next = if may_get_log { Poll::SummaryWithLog } else { Poll::Summary };
            return PollOutcome::NeedsSummary;
        }
        // The agent reads `lastrun` before it looks at Puppet's lock, so a run can end between the two.
        // Only a second poll shows that there really is no new summary.
        let has_stopped_early = self.acceptance.has_appeared && !status.is_applying;
        if std::mem::replace(&mut self.has_stopped_early, has_stopped_early) && has_stopped_early {
            let message = "Puppet ended without a summary, so it was probably killed";
            return PollOutcome::Ended(self.result(ResultKind::Failed, message));
        }
        if let Some(lock) = status.lock.filter(|_| !self.acceptance.has_appeared) {
            return PollOutcome::Ended(WorkResult::disabled(&lock));
        }
        let limit = self.limit(settings);
        if has_stopped_early || polled_at < self.deadline(limit) {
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
        if summary.ended_at() <= self.ignored_lastrun {
            return PollOutcome::Ended(self.unknown("the summary of the run is missing"));
        }
        if !summary.is_from_agent() {
            // Either our run is still to come or in progress, or `puppet apply` has replaced its summary.
            self.ignored_lastrun = summary.ended_at();
            self.next = Poll::Status;
            let is_late = polled_at >= self.deadline(settings.limits.end);
            return if self.acceptance.has_appeared || is_late {
                PollOutcome::Ended(self.unknown("puppet apply has replaced the summary of the run"))
            } else {
                PollOutcome::Running
            };
        }
        PollOutcome::Ended(self.judge(summary, &reply.sender, settings))
    }

    fn judge(&self, summary: RunSummary<'_>, node: &str, settings: &Settings) -> WorkResult {
        let is_later = self.is_later_run(summary, settings);
        let environment = settings.inputs.get("environment").and_then(Value::as_str);
        let is_noop_requested = settings.inputs.get("noop").is_some_and(|noop| *noop == true);
        let verdict = summary.judge(ExpectedRun {
            node,
            after: self.acceptance.initiated_at,
            environment: environment.filter(|name| !name.is_empty()),
        });
        let (kind, message) = match verdict.result {
            RunResult::Failed(reason) if is_later => {
                (ResultKind::Failed, format!("in a later run: {reason}"))
            }
            RunResult::Failed(reason) => (ResultKind::Failed, reason),
            _ if verdict.is_unconfirmed && settings.is_strict => (
                ResultKind::Unknown,
                "no log, so a cached catalog may have been applied".to_owned(),
            ),
            // An operator has looked into a failure with `--noop`, which does not make up for the requested run.
            RunResult::Pending if is_later && !is_noop_requested => {
                (ResultKind::Unknown, "a later noop run has replaced the result".to_owned())
            }
            RunResult::Changed => (ResultKind::Changed, String::new()),
            RunResult::Unchanged => (ResultKind::Unchanged, String::new()),
            RunResult::Pending => (ResultKind::Pending, String::new()),
        };
        let notes = [
            verdict.is_unconfirmed.then(|| "unconfirmed".to_owned()),
            is_later.then(|| "from a later run".to_owned()),
            verdict
                .errors
                .first()
                .filter(|_| kind.is_done())
                .map(|error| format!("error: {error}")),
        ];
        let outputs = [
            (NOTE, notes.into_iter().flatten().collect::<Vec<_>>().join("; ").into()),
            ("unconfirmed", verdict.is_unconfirmed.into()),
            ("later_run", is_later.into()),
            ("errors", verdict.errors.into()),
            ("changed_resources", summary.resources("changed").into()),
            ("failed_resources", summary.resources("failed").into()),
            ("config_version", summary.0.get("config_version").cloned().unwrap_or_default()),
            ("lastrun", summary.ended_at().into()),
        ];
        let mut result = self.result(kind, message);
        result.outputs.extend(outputs.map(|(name, value)| (name.to_owned(), value)));
        result
    }

    /// Returns true if a run began so long after the request that it cannot be the requested one.
    fn is_later_run(&self, summary: RunSummary<'_>, settings: &Settings) -> bool {
        let Acceptance { initiated_at, splay_seconds, .. } = self.acceptance;
        let is_beyond = |time: u64, limit: Duration| {
            time.saturating_sub(initiated_at) > limit.as_secs().saturating_add(splay_seconds)
        };
        summary.began_at().map_or_else(
            || is_beyond(summary.ended_at(), settings.limits.end),
            |began_at| is_beyond(began_at, settings.limits.start),
        )
    }

    /// Returns the limit that passes next: that for the start, until the run has appeared.
    fn limit(&self, settings: &Settings) -> Duration {
        let limits = settings.limits;
        if self.acceptance.has_appeared { limits.end } else { limits.start.min(limits.end) }
    }

    fn unknown(&self, message: impl Into<String>) -> WorkResult {
        self.result(ResultKind::Unknown, message)
    }

    pub(super) fn result(&self, kind: ResultKind, message: impl Into<String>) -> WorkResult {
        let initiated_at = ("initiated_at".to_owned(), self.acceptance.initiated_at.into());
        WorkResult { outputs: Map::from_iter([initiated_at]), ..WorkResult::new(kind, message) }
    }
}
