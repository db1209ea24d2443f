//! A long command: `shell start`, whose reply has a handle by which polls find the command.

use std::time::Duration;

use antiphon_playbook::ActionRules;
use serde_json::Value;

use super::watch::CommandWatch;
use crate::job::Acceptance;
use crate::replies::puppet_run::without_node;
use crate::replies::results::{RpcReply, Status};
use crate::request::ddl::Action;
use crate::run::rollout::result::{NOTE, ResultKind, WorkResult};
use crate::run::rollout::settings::Settings;
use crate::run::rollout::watch::Watch;
use crate::run::rollout::work::{FollowedWork, StartOutcome, add_outputs};

/// The longest handle that the agent's `status` accepts.
const HANDLE_BYTES_MAX: usize = 36;
/// The outputs of a result besides the handle and the common ones, each with its heading.
const OUTPUTS: [(&str, &str); 4] =
    [("stdout", "Output"), ("stderr", "Errors"), ("exitcode", "Exit code"), (NOTE, "Note")];

/// The work that `shell start` starts.
#[derive(Debug)]
pub(in crate::run::rollout) struct ShellStart;

impl FollowedWork for ShellStart {
    fn rules(&self) -> &'static ActionRules {
        ActionRules::of("shell", "start")
    }

    fn time_limit(&self, settings: &Settings) -> Duration {
        settings.limits.end
    }

    fn read_start_reply(&self, reply: &RpcReply, _: &Settings) -> StartOutcome {
        if !reply.status.is_ok() {
            // Choria's agent reports a program that it cannot find as an error of its own.
            let kind = if reply.status == Status::UNKNOWN {
                ResultKind::Failed
            } else {
                ResultKind::NotRun
            };
            return StartOutcome::Refused(WorkResult::new(
                kind,
                without_node(reply.reason(), &reply.sender),
            ));
        }
        let is_valid = |handle: &&str| (1..=HANDLE_BYTES_MAX).contains(&handle.len());
        match reply.data.get("handle").and_then(Value::as_str).filter(is_valid) {
            Some(handle) => {
                StartOutcome::Accepted(Acceptance::Command { handle: handle.to_owned() })
            }
            None => StartOutcome::Untraceable("the agent has returned no handle"),
        }
    }

    fn watch(&self, sent_at: Duration, acceptance: Acceptance) -> Option<Box<dyn Watch>> {
        let Acceptance::Command { handle } = acceptance else { return None };
        Some(Box::new(CommandWatch::new(sent_at, handle)))
    }

    fn result_kinds(&self) -> &'static [ResultKind] {
        &[ResultKind::Succeeded]
    }

    fn describe_results(&self, action: &mut Action) {
        add_outputs(action, &OUTPUTS);
    }

    fn note_without_wait(&self) -> Option<&'static str> {
        Some("the command was only started. With --wait, you would see how it ends")
    }
}
