//! Follows one command that `shell start` has started, from poll to poll. Pure.
//!
//! The obvious ways to read the agent's replies are wrong:
//!
//! - **Exit code 0 does not show success.** Choria's agent reports 0 for a command that a signal has ended.
//!   Only `list` shows the signal.
//! - **`status` must not ask for the output.** Choria loses a reply with too much output, and fails on one that
//!   is not UTF-8, and the exit code would be lost with it. Offsets beyond the end return only the state.
//! - **The state `failed` does not show failure.** It means that the process that supervises the command has
//!   died. The command itself may continue, and succeed.
//! - **`list` cannot replace a lost handle,** because two runs of one command look alike.
//!
//! So the client polls `status` until it has an exit code, asks `list` if that is 0, and only then fetches the
//! [`output`](super::output), which never changes the result.

use std::time::Duration;

use serde_json::{Map, Value, json};

use super::exit::{self, Exit};
use super::output::{BEYOND_THE_END, OutputSearch};
use crate::job::Acceptance;
use crate::replies::puppet_run::without_node;
use crate::replies::results::RpcReply;
use crate::run::rollout::result::{ResultKind, WorkResult};
use crate::run::rollout::settings::Settings;
use crate::run::rollout::watch::{ATTEMPTS, PAUSE_MIN, Poll, PollOutcome, Watch, pause_after};

/// The longest pause between two polls. They cost a node much less than those of Puppet.
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// The time after which a request for output counts as lost, which is how Choria reports too much of it.
const OUTPUT_TIMEOUT: Duration = Duration::from_secs(10);

/// The message for the state `failed`.
const UNSUPERVISED: &str = "the agent has lost track of the command, which may have continued";

/// The knowledge about one command.
#[derive(Debug)]
pub(super) struct CommandWatch {
    /// The time of the request, on the client's clock.
    sent_at: Duration,
    handle: String,
    stage: Stage,
    /// True if the latest reply has shown the command running beyond its time limit.
    is_overdue: bool,
    failed_polls: u8,
    failed_lists: u8,
}

/// The question that the next poll answers.
#[derive(Debug)]
enum Stage {
    /// Has the command ended?
    Status,
    /// Has a signal ended it, although its exit code is 0?
    List,
    /// What has it printed? `verdict` is the way it has ended, or the reason why that is unknown.
    Output { code: i64, verdict: Result<Exit, String>, search: OutputSearch },
}

impl CommandWatch {
    pub(super) fn new(sent_at: Duration, handle: String) -> Self {
        Self {
            sent_at,
            handle,
            stage: Stage::Status,
            is_overdue: false,
            failed_polls: 0,
            failed_lists: 0,
        }
    }

    fn on_status(
        &mut self,
        reply: &RpcReply,
        polled_at: Duration,
        settings: &Settings,
    ) -> PollOutcome {
        if !reply.status.is_ok() {
            // Both kinds of node quote a handle that they do not know. Choria's forgets them in a reboot.
            if reply.reason().contains(&self.handle) {
                return PollOutcome::Ended(
                    self.unknown("the node no longer knows the command, so it may have rebooted"),
                );
            }
            let reason = without_node(reply.reason(), &reply.sender);
            let outcome = self.on_failure(&format!("was refused: {reason}"), polled_at, settings);
            // Unlike silence, repeated refusals do not end by themselves.
            let PollOutcome::Lost(result) = outcome else { return outcome };
            return PollOutcome::Untraceable(result);
        }
        let state = reply.data.get("status").and_then(Value::as_str);
        let code = reply.data.get("exitcode").and_then(Value::as_i64);
        let outcome = match (state, code) {
            (Some("stopped"), Some(0)) => {
                self.stage = Stage::List;
                PollOutcome::PollAgain
            }
            (Some("stopped"), Some(code)) => self.fetch_output(code, Ok(Exit::Code(code))),
            (Some("failed"), _) if polled_at < self.deadline(settings) => {
                PollOutcome::Untraceable(self.unknown(UNSUPERVISED))
            }
            (Some("failed"), _) => PollOutcome::Ended(self.unknown(UNSUPERVISED)),
            // A command that ends during a poll is `stopped` without a code.
            (Some("starting" | "running" | "stopped"), _)
                if polled_at < self.deadline(settings) =>
            {
                PollOutcome::Running
            }
            (Some("starting" | "running" | "stopped"), _) => {
                let limit = humantime::format_duration(settings.limits.end);
                PollOutcome::Overdue(self.unknown(&format!("still running after {limit}")))
            }
            _ => return self.on_failure("got an invalid reply", polled_at, settings),
        };
        self.failed_polls = 0;
        self.is_overdue = matches!(outcome, PollOutcome::Overdue(_));
        outcome
    }

    fn on_list(&mut self, reply: &RpcReply) -> PollOutcome {
        let signal = || reply.data.get("jobs")?.get(&self.handle)?.get("signal")?.as_i64();
        let verdict = match signal() {
            _ if !reply.status.is_ok() => Err(unproven(&format!(
                "was refused: {}",
                without_node(reply.reason(), &reply.sender)
            ))),
            Some(0) => Ok(Exit::Code(0)),
            Some(signal) => Ok(Exit::Signal(signal)),
            None => Err(unproven("does not show how the command has ended")),
        };
        self.fetch_output(0, verdict)
    }

    fn fetch_output(&mut self, code: i64, verdict: Result<Exit, String>) -> PollOutcome {
        self.stage = Stage::Output { code, verdict, search: OutputSearch::new() };
        PollOutcome::PollAgain
    }

    /// Handles the reply to a request for output, or its loss.
    fn on_output(&mut self, reply: Option<&RpcReply>) -> PollOutcome {
        let mut outputs = self.outputs();
        let Stage::Output { code, verdict, search } = &mut self.stage else {
            return PollOutcome::Inconclusive;
        };
        let Some(printed) = search.advance(reply) else { return PollOutcome::PollAgain };
        outputs.extend(printed);
        outputs.insert("exitcode".to_owned(), (*code).into());
        PollOutcome::Ended(match verdict {
            Ok(exit) => exit::judge(*exit, outputs),
            Err(reason) => {
                WorkResult { outputs, ..WorkResult::new(ResultKind::Unknown, reason.as_str()) }
            }
        })
    }

    fn status_poll(&self, [stdout_offset, stderr_offset]: [u64; 2]) -> Poll {
        let inputs = json!({"handle": self.handle, "stdout_offset": stdout_offset, "stderr_offset": stderr_offset});
        Poll { action: "status", inputs }
    }

    fn outputs(&self) -> Map<String, Value> {
        Map::from_iter([("handle".to_owned(), self.handle.as_str().into())])
    }

    fn unknown(&self, message: &str) -> WorkResult {
        self.result(ResultKind::Unknown, message)
    }
}

impl Watch for CommandWatch {
    fn acceptance(&self) -> Acceptance {
        Acceptance::Command { handle: self.handle.clone() }
    }

    fn next_poll(&self) -> Poll {
        match &self.stage {
            Stage::Status => self.status_poll([BEYOND_THE_END; 2]),
            Stage::List => Poll { action: "list", inputs: json!({}) },
            Stage::Output { search, .. } => self.status_poll(search.offsets()),
        }
    }

    fn next_poll_at(&self, now: Duration, settings: &Settings) -> Duration {
        let is_urgent = (1..ATTEMPTS).contains(&self.failed_polls);
        let pause = if is_urgent {
            PAUSE_MIN
        } else {
            pause_after(now.saturating_sub(self.sent_at)).min(PAUSE_MAX)
        };
        let deadline = self.deadline(settings);
        if now < deadline { deadline.clamp(now + PAUSE_MIN, now + pause) } else { now + pause }
    }

    fn deadline(&self, settings: &Settings) -> Duration {
        self.sent_at.saturating_add(settings.limits.end)
    }

    /// Returns true even after the time limit, because that ends no command.
    fn may_be_at_work(&self, _: Duration, _: &Settings) -> bool {
        true
    }

    fn poll_timeout(&self, usual: Duration) -> Duration {
        match self.stage {
            Stage::Status | Stage::List => usual,
            Stage::Output { .. } => usual.min(OUTPUT_TIMEOUT),
        }
    }

    fn on_reply(
        &mut self,
        reply: &RpcReply,
        polled_at: Duration,
        settings: &Settings,
    ) -> PollOutcome {
        match self.stage {
            Stage::Status => self.on_status(reply, polled_at, settings),
            Stage::List => self.on_list(reply),
            Stage::Output { .. } => self.on_output(Some(reply)),
        }
    }

    fn on_failure(
        &mut self,
        what_happened: &str,
        polled_at: Duration,
        settings: &Settings,
    ) -> PollOutcome {
        let message = format!("shell {} {what_happened}", self.next_poll().action);
        match self.stage {
            Stage::Status => {}
            // A list of thousands of commands is lost each time, while `status` keeps working. Trying the two in
            // turn distinguishes that case from a node that is cut off.
            Stage::List => {
                self.failed_lists += 1;
                if self.failed_lists >= ATTEMPTS {
                    return self.fetch_output(0, Err(unproven(what_happened)));
                }
                self.stage = Stage::Status;
            }
            Stage::Output { .. } => return self.on_output(None),
        }
        self.failed_polls = self.failed_polls.saturating_add(1);
        if self.failed_polls < ATTEMPTS {
            PollOutcome::Inconclusive
        } else if self.is_overdue {
            PollOutcome::Overdue(self.unknown(&message))
        } else if polled_at < self.deadline(settings) {
            PollOutcome::Lost(self.unknown(&message))
        } else {
            PollOutcome::Ended(self.unknown(&message))
        }
    }

    fn result(&self, kind: ResultKind, message: &str) -> WorkResult {
        WorkResult { outputs: self.outputs(), ..WorkResult::new(kind, message) }
    }
}

/// Returns the reason why exit code 0 is not a success. `what_happened` follows the name of the action.
fn unproven(what_happened: &str) -> String {
    format!("exit code 0, but a signal cannot be ruled out, because shell list {what_happened}")
}
