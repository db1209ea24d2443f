//! The result of the work on one node, and how it counts.

use std::borrow::Cow;
use std::time::SystemTime;

use antiphon_wire::Identity;
use serde_json::{Map, Value};

use crate::replies::results::{RpcReply, Status};

/// The output with the kind of result.
pub(crate) const RESULT: &str = "result";
/// The output with the reason for any result but a success.
pub(super) const MESSAGE: &str = "message";
/// The output with anything else that a person should know about a result.
pub(crate) const NOTE: &str = "note";

/// The output with the reason why the log of a Puppet run could not be fetched.
pub(super) const LOG_ERROR: &str = "log_error";

/// The status of an action that has failed.
const ABORTED: Status = Status(1);

/// The results of a rollout, each with its node.
pub(crate) type NodeResults<'a> = [(&'a Identity, Cow<'a, WorkResult>)];

/// The result of the work on one node.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct WorkResult {
    pub(crate) kind: ResultKind,
    /// The reason for any result but a success. It has no name of the node.
    pub(crate) message: String,
    /// The outputs besides the kind and the message.
    pub(crate) outputs: Map<String, Value>,
    /// True if the node has not replied to the request that starts the work.
    pub(super) is_unanswered: bool,
}

/// The kinds of result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ResultKind {
    Changed,
    Unchanged,
    Pending,
    /// A shell command has exited with 0.
    Succeeded,
    Failed,
    /// Puppet has applied its cached catalog without asking for a new one, and the user has not requested that.
    CachedCatalog,
    /// Puppet has not run, because it is disabled.
    Disabled,
    /// The work has not begun, for any other reason.
    NotRun,
    /// The work may have been done, may have failed, or may still be in progress.
    Unknown,
    /// The client has ended while the work was still in progress.
    Running,
}

impl ResultKind {
    /// Returns the value of the output [`RESULT`].
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Changed => "changed",
            Self::Unchanged => "unchanged",
            Self::Pending => "pending",
            Self::Succeeded => "succeeded",
            Self::Failed | Self::CachedCatalog => "failed",
            Self::Disabled | Self::NotRun => "not run",
            Self::Unknown => "unknown",
            Self::Running => "running",
        }
    }

    /// Returns true if a reply that was made from a result has this kind's word.
    pub(crate) fn is_result_in(self, reply: &RpcReply) -> bool {
        reply.data.get(RESULT).is_some_and(|word| word == self.word())
    }

    pub(crate) fn is_done(self) -> bool {
        matches!(self, Self::Changed | Self::Unchanged | Self::Pending | Self::Succeeded)
    }

    /// Returns true if it is not known how the work has ended, or will end.
    pub(crate) fn is_open(self) -> bool {
        matches!(self, Self::Unknown | Self::Running)
    }

    /// Returns true if the result counts towards `--stop-at`. A node that is disabled or keeps its cached
    /// catalog does not, because many fleets have a few, and they show nothing about the change that is rolled out.
    pub(crate) fn counts_towards_stop(self) -> bool {
        matches!(self, Self::Failed | Self::NotRun | Self::Unknown)
    }
}

impl WorkResult {
    pub(super) fn new(kind: ResultKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into(), outputs: Map::new(), is_unanswered: false }
    }

    pub(super) fn unanswered() -> Self {
        Self { is_unanswered: true, ..Self::new(ResultKind::Unknown, "no reply to the request") }
    }

    pub(super) fn disabled(lock: &str) -> Self {
        let message =
            if lock.is_empty() { "disabled".to_owned() } else { format!("disabled ({lock})") };
        Self::new(ResultKind::Disabled, message)
    }

    /// Returns the remark on a result, such as `unconfirmed`. It may be empty.
    pub(crate) fn note(&self) -> &str {
        self.outputs.get(NOTE).and_then(Value::as_str).unwrap_or_default()
    }

    /// Returns true if only the counters of a Puppet run show its success.
    pub(crate) fn is_unconfirmed(&self) -> bool {
        self.outputs.get("unconfirmed").is_some_and(|is_unconfirmed| *is_unconfirmed == true)
    }

    /// Returns all outputs, including the kind and the message.
    pub(crate) fn data(&self) -> Map<String, Value> {
        let mut data = self.outputs.clone();
        data.insert(RESULT.to_owned(), self.kind.word().into());
        data.insert(MESSAGE.to_owned(), self.message.as_str().into());
        data
    }

    /// Returns the status code, which is 0 only if the node is done.
    pub(crate) fn status(&self) -> Status {
        if self.kind.is_done() {
            Status::OK
        } else if self.kind.is_open() {
            Status::UNKNOWN
        } else {
            ABORTED
        }
    }

    /// Returns the result in the form of a node's reply.
    pub(crate) fn to_reply(&self, node: &str, action: &str, time: SystemTime) -> RpcReply {
        RpcReply {
            sender: node.to_owned(),
            action: action.to_owned(),
            status: self.status(),
            message: if self.kind.is_done() { "OK".to_owned() } else { self.message.clone() },
            data: self.data(),
            time,
        }
    }
}
