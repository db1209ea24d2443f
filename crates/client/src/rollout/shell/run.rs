//! A short command: `shell run`. The reply comes at its end, but has status 0 whatever the exit code was.

use std::time::Duration;

use serde_json::{Map, Value};

use super::exit::{self, Exit};
use crate::puppet_run::without_node;
use crate::results::RpcReply;
use crate::rollout::result::{NO_REPLY, NodeResults, ResultKind, WorkResult};
use crate::rollout::settings::{RunLimits, Settings};
use crate::rollout::work::{FollowedWork, NotesWithoutWait, StartOutcome};

/// The longest time that a command can take on Choria's nodes, which drop a reply after 180 s.
const TIME_MAX: Duration = Duration::from_secs(170);
/// The time that an agent needs to end a command after its timeout, and to reply.
const ENDING: Duration = Duration::from_secs(10);
/// The beginning of the status message with which Choria replies instead of invalid UTF-8.
const UNDECODABLE: &str = "Cannot decode output";

/// The work that `shell run` does.
#[derive(Debug)]
pub(in crate::rollout) struct ShellRun;

impl FollowedWork for ShellRun {
    fn runs_in_background(&self) -> bool {
        false
    }

    fn reply_time(
        &self,
        declared: Duration,
        inputs: &Map<String, Value>,
        limits: RunLimits,
    ) -> Duration {
        match timeout(inputs) {
            Some(timeout) => declared.max(timeout.saturating_add(ENDING)),
            None => declared.min(limits.end),
        }
    }

    fn time_limit(&self, settings: &Settings) -> Duration {
        timeout(&settings.inputs).unwrap_or(settings.limits.end)
    }

    fn read_start_reply(&self, reply: &RpcReply, _: &Settings) -> StartOutcome {
        let outputs = reply.data.clone();
        if !reply.status.is_ok() {
            let reason = without_node(reply.reason(), &reply.sender);
            // The command has run, and has printed something that is not UTF-8.
            let kind = if reason.starts_with(UNDECODABLE) {
                ResultKind::Unknown
            } else {
                ResultKind::Failed
            };
            return StartOutcome::Ended(WorkResult { outputs, ..WorkResult::new(kind, reason) });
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

    fn warnings(&self, results: &NodeResults<'_>, _: &Settings) -> Vec<String> {
        let has_timed_out = |result: &WorkResult| {
            result.message == NO_REPLY
                || result.outputs.get("success").is_some_and(|it| *it == false)
        };
        let advice = "shell run suits only short commands. To follow a long one to its end, use shell start --wait, or shell.start in a playbook";
        let is_needed = results.iter().any(|(_, result)| has_timed_out(result));
        Vec::from_iter(is_needed.then(|| advice.to_owned()))
    }

    fn advice_on_inputs(&self, inputs: &Map<String, Value>) -> Option<String> {
        timeout(inputs).filter(|timeout| *timeout > TIME_MAX).map(|_| {
            format!(
                "Choria's nodes cannot report the result of a command that takes more than {} seconds. For such a command, use shell start --wait",
                TIME_MAX.as_secs()
            )
        })
    }

    fn notes_without_wait(&self) -> NotesWithoutWait {
        let note = "without --wait, --stop-at ignores the command's exit code";
        NotesWithoutWait { with_stop_at: Some(note), after_replies: None }
    }
}

/// Returns the time after which the agent ends the command, if the inputs have one.
fn timeout(inputs: &Map<String, Value>) -> Option<Duration> {
    let seconds = inputs.get("timeout")?.as_f64().filter(|seconds| *seconds > 0.0)?;
    Duration::try_from_secs_f64(seconds).ok()
}
