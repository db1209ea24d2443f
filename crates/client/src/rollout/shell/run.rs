//! A short command: `shell run`. The reply comes at its end, but has status 0 whatever the exit code was.

use std::time::Duration;

use serde_json::{Map, Value};

use super::exit::{self, Exit};
use crate::puppet_run::without_node;
use crate::results::RpcReply;
use crate::rollout::result::{ResultKind, WorkResult};
use crate::rollout::settings::{RunLimits, Settings};
use crate::rollout::work::{FollowedWork, NotesWithoutWait, StartOutcome};

/// The work that `shell run` does.
#[derive(Debug)]
pub(in crate::rollout) struct ShellRun;

impl FollowedWork for ShellRun {
    fn runs_in_background(&self) -> bool {
        false
    }

    /// Returns the input `timeout` as the limit, or else the time that the agent allows.
    fn limits(
        &self,
        _: RunLimits,
        inputs: &Map<String, Value>,
        agent_timeout: Duration,
    ) -> RunLimits {
        let seconds =
            inputs.get("timeout").and_then(Value::as_f64).filter(|seconds| *seconds > 0.0);
        let end = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
        RunLimits { end: end.unwrap_or(agent_timeout), ..RunLimits::default() }
    }

    fn time_limit(&self, settings: &Settings) -> Duration {
        settings.limits.end.max(settings.reply_timeout)
    }

    fn read_start_reply(&self, reply: &RpcReply, _: &Settings) -> StartOutcome {
        let outputs = reply.data.clone();
        if !reply.status.is_ok() {
            let reason = without_node(reply.reason(), &reply.sender);
            return StartOutcome::Ended(WorkResult {
                outputs,
                ..WorkResult::new(ResultKind::Failed, reason)
            });
        }
        let output = |name: &str| reply.data.get(name).unwrap_or(&Value::Null);
        let exit = if *output("success") == false {
            Exit::TimedOut
        } else {
            output("exitcode").as_i64().map_or(Exit::Killed, Exit::Code)
        };
        StartOutcome::Ended(exit::judge(exit, outputs))
    }

    fn result_kinds(&self) -> &'static [ResultKind] {
        &[ResultKind::Succeeded]
    }

    fn notes_without_wait(&self) -> NotesWithoutWait {
        let note = "without --wait, --stop-at ignores the command's exit code";
        NotesWithoutWait { with_stop_at: Some(note), after_replies: None }
    }
}
