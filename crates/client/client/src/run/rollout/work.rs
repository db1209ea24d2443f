//! The interface behind which each kind of work has its own rules.

use std::fmt::Debug;
use std::time::Duration;

use antiphon_playbook::ActionRules;
use serde_json::{Map, Value};

use super::result::{MESSAGE, NodeResults, RESULT, ResultKind, WorkResult};
use super::settings::{RunLimits, Settings};
use super::watch::Watch;
use crate::job::Acceptance;
use crate::replies::results::RpcReply;
use crate::replies::show_if::Condition;
use crate::request::ddl::{Action, Output};

/// The outputs that the results of all kinds of work have, each with its heading.
const COMMON_OUTPUTS: [(&str, &str); 2] = [(RESULT, "Result"), (MESSAGE, "Message")];

/// A kind of work that can be followed to its end: what to send, what the reply means, and how to show the
/// results. If the work continues after the reply, a [`Watch`] decides what to poll next.
pub(crate) trait FollowedWork: Debug + Sync {
    /// Returns the entry of the work's action in the table of special actions.
    fn rules(&self) -> &'static ActionRules;

    /// Changes the inputs of a request that goes to only some nodes at a time.
    fn adapt_to_batch(&self, _inputs: &mut Map<String, Value>) {}

    /// Returns true if the work may begin some time after its reply, so that `--start-timeout` applies.
    fn has_start_limit(&self) -> bool {
        false
    }

    /// Returns true if a rollout waits for the time limits of nodes that fill its window, and that polls cannot
    /// follow. Otherwise it ends, so that a person or a later run decides.
    fn waits_for_time_limit(&self) -> bool {
        false
    }

    /// Returns how long a node may be at work if it has not replied to the request.
    fn time_limit(&self, settings: &Settings) -> Duration;

    /// Reads the reply to the request that starts the work.
    fn read_start_reply(&self, reply: &RpcReply, settings: &Settings) -> StartOutcome;

    /// Returns the watch for work that was requested at `sent_at`, or `None` if polls cannot find it.
    fn watch(&self, _sent_at: Duration, _acceptance: Acceptance) -> Option<Box<dyn Watch>> {
        None
    }

    /// Returns the kinds of result besides those that all work can have.
    fn result_kinds(&self) -> &'static [ResultKind];

    /// Changes the description of the action, so that it has the outputs of the results.
    fn describe_results(&self, _action: &mut Action) {}

    /// Returns the columns of the table that shows the results by default. Without any, they are shown as
    /// replies. `conditions` are those of `--show-if`.
    fn columns(&self, _results: &NodeResults<'_>, _conditions: &[Condition]) -> Vec<&'static str> {
        Vec::new()
    }

    /// Returns the warnings that follow the results. A brief one fits in two rows of a terminal.
    fn warnings(&self, _results: &NodeResults<'_>, _is_brief: bool) -> Vec<String> {
        Vec::new()
    }

    /// Returns advice on the inputs for a user at a terminal, with or without `--wait`.
    fn advice_on_inputs(&self, _inputs: &Map<String, Value>) -> Option<String> {
        None
    }

    /// Returns the notes that belong below the table. Unlike warnings, they go to standard output. A note may
    /// have several lines.
    fn table_notes(&self, _results: &NodeResults<'_>, _settings: &Settings) -> Vec<String> {
        Vec::new()
    }

    /// Returns the note for a user at a terminal who has started the work without `--wait`.
    fn note_without_wait(&self) -> Option<&'static str> {
        None
    }
}

/// The meaning of the reply to the request that starts the work.
#[derive(Debug, PartialEq)]
pub(crate) enum StartOutcome {
    /// The work continues, and polls can find it.
    Accepted(Acceptance),
    /// The work may continue, but polls cannot find it, for this reason.
    Untraceable(&'static str),
    /// The node is busy with other work, and may get the request again.
    Busy,
    /// The work has not begun.
    Refused(WorkResult),
    Ended(WorkResult),
}

impl dyn FollowedWork {
    /// Returns true if a node replies at once, so that polls fetch the result, even in a later command.
    pub(crate) fn runs_in_background(&self) -> bool {
        self.rules().runs_in_background()
    }

    /// Returns how long a node may need for a reply. `declared` is the timeout in the agent's DDL.
    pub(crate) fn reply_time(
        &self,
        declared: Duration,
        inputs: &Map<String, Value>,
        limits: RunLimits,
    ) -> Duration {
        self.rules().reply_time(declared, inputs, limits.end)
    }

    /// Returns the values that the output [`RESULT`] can have.
    pub(crate) fn results(&self) -> Vec<&'static str> {
        let common =
            [ResultKind::Failed, ResultKind::NotRun, ResultKind::Unknown, ResultKind::Running];
        self.result_kinds().iter().copied().chain(common).map(ResultKind::word).collect()
    }

    /// Returns the description of an action with the outputs of its results, instead of those of its replies.
    pub(crate) fn with_result_outputs(&self, mut action: Action) -> Action {
        self.describe_results(&mut action);
        add_outputs(&mut action, &COMMON_OUTPUTS);
        action
    }
}

/// Adds outputs to the description of an action. Each is a name and its heading.
pub(super) fn add_outputs(action: &mut Action, outputs: &[(&str, &str)]) {
    for (name, heading) in outputs {
        let output = Output { display_as: (*heading).to_owned(), default: None };
        action.output.insert((*name).to_owned(), output);
    }
}
