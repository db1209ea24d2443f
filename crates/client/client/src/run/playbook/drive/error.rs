//! Errors that interrupt a run.

use antiphon_playbook::journal::JournalError;

use crate::connection::ConnectionError;
use crate::connection::client::ExchangeError;
use crate::run::playbook::StoreError;
use crate::run::rpc::CallError;
use crate::run::tasks::TaskError;

/// The reason why a run was interrupted. Its journal is still valid, so the run can be resumed.
#[derive(Debug, thiserror::Error)]
pub enum DriveError {
    /// The journal cannot be read or written.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The journal does not match the decisions of this release.
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// The broker connection failed.
    #[error(transparent)]
    Exchange(#[from] ExchangeError),
    /// A task could not be run.
    #[error(transparent)]
    Task(#[from] TaskError),
    /// Nodes may have executed a step before a crash, and the user has not decided whether to
    /// repeat it.
    #[error("{step} may have been sent to {nodes}, and executed, before the run was interrupted")]
    Doubt {
        /// The step.
        step: String,
        /// The nodes.
        nodes: String,
    },
    /// A command has outlasted the timeout of its step. Neither an `undo` nor a further node may begin while it
    /// runs, and only a resumed run can still fetch its result.
    #[error("{step} is still running on {nodes} after its timeout")]
    StillRunning {
        /// The step.
        step: String,
        /// The nodes.
        nodes: String,
    },
    /// The user has asked the run to stop after its batch.
    #[error("the run is paused")]
    Paused,
    /// A step needs confirmation, but no user can be asked.
    #[error("cannot ask without a terminal: {question}?")]
    NobodyToAsk {
        /// The question.
        question: String,
    },
}

impl DriveError {
    pub(super) fn is_lost_broker(&self) -> bool {
        matches!(
            self,
            Self::Exchange(ExchangeError::Connection(error))
            | Self::Task(TaskError::Call(CallError::Exchange(ExchangeError::Connection(error))))
                if error.is_lost_broker()
        )
    }
}

impl From<ConnectionError> for DriveError {
    fn from(error: ConnectionError) -> Self {
        Self::Exchange(error.into())
    }
}
