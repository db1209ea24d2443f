//! A short command: `shell run`. The reply comes at its end, but has status 0 whatever the exit code was.

use std::time::Duration;

use antiphon_playbook::{ActionRules, timeout_input};
use serde_json::{Map, Value};

use crate::replies::puppet_run::without_node;
use crate::replies::results::RpcReply;
use crate::run::rollout::result::{NodeResults, ResultKind, WorkResult};
use crate::run::rollout::settings::Settings;
use crate::run::rollout::work::{FollowedWork, StartOutcome};

/// The longest time that a command can take on Choria's nodes, which drop a reply after 180 s.
const TIME_MAX: Duration = Duration::from_secs(170);

/// The work that `shell run` does.
#[derive(Debug)]
pub(in crate::run::rollout) struct ShellRun;

impl FollowedWork for ShellRun {
    fn rules(&self) -> &'static ActionRules {
        ActionRules::of("shell", "run")
    }

    fn time_limit(&self, settings: &Settings) -> Duration {
        timeout_input(&settings.inputs).unwrap_or(settings.limits.end)
    }

    fn read_start_reply(&self, reply: &RpcReply, _: &Settings) -> StartOutcome {
        let outputs = reply.data.clone();
        if !reply.status.is_ok() {
            let reason = without_node(reply.reason(), &reply.sender);
            let kind = if self.rules().is_lost_result(reply.reason()) {
                ResultKind::Unknown
            } else {
                ResultKind::Failed
            };
            return StartOutcome::Ended(WorkResult { outputs, ..WorkResult::new(kind, reason) });
        }
        let result = match self.rules().failure(&outputs) {
            Some(reason) => WorkResult::new(ResultKind::Failed, reason),
            None => WorkResult::new(ResultKind::Succeeded, ""),
        };
        StartOutcome::Ended(WorkResult { outputs, ..result })
    }

    fn result_kinds(&self) -> &'static [ResultKind] {
        &[ResultKind::Succeeded]
    }

    fn warnings(&self, results: &NodeResults<'_>, _is_brief: bool) -> Vec<String> {
        let has_timed_out = |result: &WorkResult| {
            result.is_unanswered || result.outputs.get("success").is_some_and(|it| *it == false)
        };
        let advice = "shell run suits only short commands. To follow a long one to its end, use shell start --wait, or shell.start in a playbook";
        let is_needed = results.iter().any(|(_, result)| has_timed_out(result));
        Vec::from_iter(is_needed.then(|| advice.to_owned()))
    }

    fn advice_on_inputs(&self, inputs: &Map<String, Value>) -> Option<String> {
        timeout_input(inputs).filter(|timeout| *timeout > TIME_MAX).map(|_| {
            format!(
                "Choria's nodes cannot report the result of a command that takes more than {} seconds. For such a command, use shell start --wait",
                TIME_MAX.as_secs()
            )
        })
    }
}
