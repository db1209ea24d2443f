//! The events that a run handles, and the actions that it returns.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{Condition, Group, Name, Request, Values};

/// The name of this host in requests and answers, in place of a node's name.
pub const HERE: &str = "";

/// The number of a request or question in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AskId(pub u64);

/// An event that a run handles.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Event {
    /// The run starts.
    Started,
    /// A node or this host answered a request.
    Answered {
        /// The request.
        ask: AskId,
        /// The name of the node, or [`HERE`].
        node: Name,
        /// The answer.
        answer: Answer,
    },
    /// The user answered a question about a rollout.
    Confirmed {
        /// The question.
        ask: AskId,
        /// True if the rollout continues.
        go_on: bool,
    },
    /// The run must stop. The current request may still receive answers, then the completed steps
    /// are undone.
    Stop {
        /// The reason.
        reason: String,
    },
    /// The run must pause when the current batch has finished its steps and their undos.
    StopAfterBatch,
    /// The driver has not sent a request to a node, because the run has cancelled it.
    Withheld {
        /// The request.
        ask: AskId,
        /// The name of the node.
        node: Name,
    },
    /// The driver has sent a request to a group of its nodes, or has waited for a rate limit to allow that. The
    /// timeout begins again, so that the last group has as much time as the first.
    Sending {
        /// The request.
        ask: AskId,
    },
    /// Time has passed.
    Tick,
    /// The run is resumed after a crash. The events before this one come from its journal.
    Resumed {
        /// True if the last request may have been sent.
        published: bool,
        /// The user's decision about nodes that may have executed the last request. It is used if
        /// the step's `after_crash` is `ask`.
        decision: Option<Decision>,
    },
    /// The run is resumed only to be stopped. This is one event, because a stop may begin an undo, which a
    /// separate [`Event::Resumed`] would take for a request from before the crash.
    ResumedToUndo {
        /// True if the last request may have been sent.
        published: bool,
        /// The user's decision about nodes that may have executed an undo.
        decision: Option<Decision>,
    },
    /// The steps that were not undone when the run ended must be undone now.
    Undo,
}

/// The answer of a node, or of this host.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Answer {
    /// The status code. 0 means success.
    pub status: u8,
    /// The error message.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub message: String,
    /// The returned data.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub data: Value,
    /// The result of the step's conditions, if the secrets in the answer are masked. The conditions
    /// may depend on these secrets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub judged: Option<Judged>,
    /// True if the node has not reported the result of its task, which may still run or may have
    /// succeeded. The node counts as silent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_result: bool,
    /// True if a followed Puppet run has not begun, because Puppet is disabled. The node has failed, but
    /// does not count towards the `stop_at` of a rollout.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_disabled: bool,
    /// True if a followed step has not sent its request, because the node ignored two pings. The node is
    /// missed if no step has touched it. Otherwise it has failed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_absent: bool,
    /// True if a followed Puppet run has succeeded as far as its counters show, but the node has returned no log.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unconfirmed: bool,
}

/// The meaning of an answer for its step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Judged {
    /// The reason why the node has failed. `None` if it has succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
    /// True if the node already had the wanted state.
    pub was_so: bool,
}

/// The user's decision about nodes that may have executed a request before a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Decision {
    /// The nodes are asked again.
    Again,
    /// The run continues without asking them again.
    Skip,
}

/// An action that the driver must execute.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// A request to nodes, or an operation on this host. The driver writes it to the journal before
    /// it sends it.
    Ask(Asked),
    /// A question to the user: does the rollout continue?
    Confirm {
        /// The number of the question.
        ask: AskId,
        /// The question.
        question: String,
    },
    /// A question to the user about nodes that may have executed a request before a crash. The
    /// answer is [`Event::Resumed`] with a decision.
    Doubt {
        /// The step.
        step: String,
        /// The names of the nodes, or [`HERE`].
        nodes: Vec<Name>,
    },
    /// A progress message for the user.
    Tell(News),
    /// The end of the run.
    Done(Outcome),
}

/// A request that is ready to be sent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Asked {
    /// The number of the request.
    pub id: AskId,
    /// The names of the enclosing steps and of the step, separated by ` / `.
    pub step: String,
    /// The purpose.
    pub purpose: Purpose,
    /// The number of the attempt, from 1.
    pub attempt: u32,
    /// The names of the nodes, or only [`HERE`].
    pub nodes: Vec<Name>,
    /// The nodes of the batch for which an operation on this host acts. They share its result.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub on_behalf_of: Vec<Name>,
    /// The request, with all placeholders replaced and all secrets masked.
    pub request: Request,
    /// The request with its secrets, if it has any. It is never stored.
    #[serde(skip)]
    pub plain: Option<Box<Request>>,
    /// The maximum time to wait for answers.
    pub timeout: Duration,
    /// True if the request may have been sent before a crash.
    pub resumed: bool,
}

impl Asked {
    /// Returns the request to send. **It may contain secrets.**
    pub fn to_send(&self) -> &Request {
        self.plain.as_deref().unwrap_or(&self.request)
    }
}

/// The purpose of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Purpose {
    /// The step itself.
    Do,
    /// The undoing of the step.
    Undo,
}

/// A progress message.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum News {
    /// A step was skipped.
    StepSkipped {
        /// The step.
        step: String,
        /// The reason.
        why: String,
    },
    /// A step was executed or undone.
    StepEnded {
        /// The step.
        step: String,
        /// The purpose: execution or undoing.
        purpose: Purpose,
        /// The node of the step's batch, if that has only one.
        batch_node: Option<Name>,
        /// The number of nodes where it succeeded.
        good: usize,
        /// The nodes whose result is unknown.
        unknown: Vec<Name>,
        /// The nodes where it failed, with the reason.
        failed: BTreeMap<Name, String>,
    },
    /// A wave starts.
    Wave {
        /// The step.
        step: String,
        /// The number of the wave, from 1.
        number: usize,
        /// The total number of waves.
        of: usize,
        /// Its regions.
        regions: Vec<Name>,
        /// The group of nodes in its region, if the rollout divides regions by a fact.
        group: Option<Group>,
        /// The number of its nodes.
        nodes: usize,
    },
    /// The run pauses.
    Pause {
        /// The reason.
        what: String,
        /// The duration.
        lasts: Duration,
    },
}

impl News {
    /// Returns the message for the nodes that a step has missed.
    pub(super) fn missed(step: &str, nodes: &BTreeSet<Name>) -> Self {
        let step = format!("{step} on {}", names_or_number(nodes.iter()));
        Self::StepSkipped { step, why: "offline and counted as missed".to_owned() }
    }

    /// Returns the message for a step or a wave whose nodes have all failed before.
    pub(super) fn without_nodes(step: String) -> Self {
        Self::StepSkipped { step, why: "no nodes are left".to_owned() }
    }
}

/// The maximum number of nodes that a progress message names.
pub(super) const NAMED_MAX: usize = 5;

/// Returns the names of a few nodes, or the number of many.
pub(super) fn names_or_number<'n>(nodes: impl ExactSizeIterator<Item = &'n Name>) -> String {
    if nodes.len() > NAMED_MAX {
        return format!("{} nodes", nodes.len());
    }
    nodes.map(|node| &**node).collect::<Vec<_>>().join(", ")
}

/// The outcome of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Outcome {
    /// The verdict.
    pub verdict: Verdict,
    /// The first error.
    pub error: Option<String>,
    /// The nodes that failed, with the reason.
    pub failed: BTreeMap<Name, String>,
    /// The nodes that may have executed steps before a crash and were not asked again, with these
    /// steps.
    #[serde(default)]
    pub unknown: BTreeMap<Name, Vec<String>>,
    /// The steps that were not undone.
    pub left: Vec<Left>,
}

/// The verdict on a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// The run succeeded. Some nodes may have failed, but not more than allowed.
    Good,
    /// The run was stopped, too many nodes failed, or a step was not undone.
    Failed,
    /// No node answered.
    Nobody,
}

/// A step that was not undone.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Left {
    /// The step.
    pub step: String,
    /// The nodes where it was not undone.
    pub nodes: Vec<Name>,
    /// The reason.
    pub why: String,
}

/// The status of an action that failed, or that a node did not run.
const ABORTED: u8 = 1;

impl Answer {
    /// Returns true if an undo counts this refusal as a success, because the node has the wanted state.
    pub fn leaves_nothing_to_undo(&self, request: &Request) -> bool {
        self.reports_already_so(request) || self.is_already_so(request)
    }

    /// Returns true if the message of a refusal shows that the node has the wanted state.
    pub fn reports_already_so(&self, request: &Request) -> bool {
        self.status == ABORTED && request.rules().reports_already_so(&self.message)
    }

    /// Checks whether the answer has a successful status, and meets the conditions.
    pub(super) fn judge(&self, request: &Request, expect: &[Condition], values: &Values) -> Judged {
        let failure = self.check(request, expect, values).err();
        // The driver turns that refusal into a success where it is one.
        let was_refused = self.status == 0 && request.rules().reports_already_so(&self.message);
        Judged { failure, was_so: was_refused || self.is_already_so(request) }
    }

    /// Returns the failure that the outputs of a reply show, although its status is 0.
    pub(super) fn failure_in_outputs(&self, request: &Request) -> Option<String> {
        // For work that is followed, the driver judges the result, and sets the status.
        let rules = request.rules();
        if rules.followed.is_some() && matches!(request, Request::Action { follow: true, .. }) {
            return None;
        }
        rules.failure(self.data.as_object()?)
    }

    fn check(
        &self,
        request: &Request,
        expect: &[Condition],
        values: &Values,
    ) -> Result<(), String> {
        if self.status != 0 && !self.is_already_so(request) {
            return Err(match self.message.as_str() {
                "" => format!("status {}", self.status),
                message => message.to_owned(),
            });
        }
        expect.iter().try_for_each(|condition| condition.check(&self.data, values))
    }

    /// Returns true if a node refused to start what runs, to install what is installed and so on.
    /// Choria's agents report this as an error, although the node has the wanted state.
    fn is_already_so(&self, request: &Request) -> bool {
        let (Request::Action { inputs, .. }, Value::Object(outputs)) = (request, &self.data) else {
            return false;
        };
        self.status == ABORTED && request.rules().is_already_so(inputs, outputs)
    }
}
