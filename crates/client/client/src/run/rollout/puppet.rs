//! A Puppet run: `puppet runonce`, whose reply only shows that the node has accepted the request.

mod table;
mod verdict;
pub(super) mod watch;

use std::time::Duration;

use antiphon_playbook::ActionRules;
use serde_json::{Map, Value};

use self::watch::RunWatch;
use super::result::{NodeResults, ResultKind, WorkResult};
use super::settings::Settings;
use super::watch::Watch;
use super::work::{FollowedWork, StartOutcome, add_outputs};
use crate::job::{Acceptance, AcceptedRun};
use crate::replies::puppet_run;
use crate::replies::puppet_run::Refusal;
use crate::replies::results::RpcReply;
use crate::replies::show_if::Condition;
use crate::request::ddl::{Action, Display};

/// The splay of Choria's agent, unless the node's configuration sets another.
const SPLAY_DEFAULT_SECONDS: u64 = 30;
/// The inputs of `runonce` with which a user decides about the splay.
const SPLAY_INPUTS: [&str; 3] = ["force", "splay", "splaylimit"];
/// Limit on the splay that a node reports, unless the request asks for more. Otherwise one node could keep
/// the command from ever ending.
const SPLAY_SECONDS_MAX: u64 = 3600;

/// The work that `puppet runonce` starts.
#[derive(Debug)]
pub(super) struct PuppetRun;

impl FollowedWork for PuppetRun {
    fn rules(&self) -> &'static ActionRules {
        ActionRules::of("puppet", "runonce")
    }

    /// Turns off the splay, unless the user has decided about it. A batch protects the Puppet Server
    /// already, and a node would hold its slot while it sleeps.
    fn adapt_to_batch(&self, inputs: &mut Map<String, Value>) {
        if !SPLAY_INPUTS.iter().any(|name| inputs.contains_key(*name)) {
            inputs.insert("force".to_owned(), true.into());
        }
    }

    fn has_start_limit(&self) -> bool {
        true
    }

    fn waits_for_time_limit(&self) -> bool {
        true
    }

    fn time_limit(&self, settings: &Settings) -> Duration {
        let splay = Duration::from_secs(requested_splay_seconds(&settings.inputs));
        settings.limits.end.saturating_add(splay)
    }

    fn read_start_reply(&self, reply: &RpcReply, settings: &Settings) -> StartOutcome {
        if !reply.status.is_ok() {
            return match Refusal::read(reply) {
                Refusal::Busy => StartOutcome::Busy,
                Refusal::Disabled(lock) => StartOutcome::Refused(WorkResult::disabled(&lock)),
                Refusal::Other(reason) => {
                    StartOutcome::Refused(WorkResult::new(ResultKind::NotRun, reason))
                }
            };
        }
        let Some(initiated_at) = puppet_run::initiated_at(&reply.data) else {
            return StartOutcome::Untraceable("the agent does not report initiated_at");
        };
        let requested = requested_splay_seconds(&settings.inputs);
        let reported = puppet_run::splay_seconds(&reply.data);
        let splay_seconds = reported.unwrap_or(requested).min(requested.max(SPLAY_SECONDS_MAX));
        let run =
            AcceptedRun { initiated_at, splay_seconds, has_appeared: false, future_lastrun: None };
        StartOutcome::Accepted(Acceptance::PuppetRun(run))
    }

    fn watch(&self, sent_at: Duration, acceptance: Acceptance) -> Option<Box<dyn Watch>> {
        let Acceptance::PuppetRun(run) = acceptance else { return None };
        Some(Box::new(RunWatch::new(sent_at, run)))
    }

    fn result_kinds(&self) -> &'static [ResultKind] {
        &[ResultKind::Changed, ResultKind::Unchanged, ResultKind::Pending]
    }

    fn describe_results(&self, action: &mut Action) {
        action.output.clear();
        action.aggregate.clear();
        action.display = Display::Always;
        add_outputs(action, &table::OUTPUTS);
    }

    fn columns(&self, results: &NodeResults<'_>, conditions: &[Condition]) -> Vec<&'static str> {
        table::columns(results, conditions)
    }

    fn warnings(&self, results: &NodeResults<'_>, is_brief: bool) -> Vec<String> {
        table::warnings(results, is_brief)
    }

    fn table_notes(&self, results: &NodeResults<'_>, settings: &Settings) -> Vec<String> {
        table::notes(results, settings)
    }

    fn note_without_wait(&self) -> Option<&'static str> {
        Some("Puppet was only started. With --wait, you would see where it fails")
    }
}

/// Returns the longest splay that the inputs of `runonce` lead to on a node with the default settings.
fn requested_splay_seconds(inputs: &Map<String, Value>) -> u64 {
    let flag = |name: &str| inputs.get(name).and_then(Value::as_bool);
    if flag("force") == Some(true) || flag("splay") == Some(false) {
        return 0;
    }
    inputs.get("splaylimit").and_then(Value::as_u64).unwrap_or(SPLAY_DEFAULT_SECONDS)
}
