//! Turns the end of a command of `shell start` into a result. Pure.

use serde_json::{Map, Value};

use crate::run::rollout::result::{ResultKind, WorkResult};

/// The way in which a command has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Exit {
    Code(i64),
    /// The signal with this number has ended the command.
    Signal(i64),
}

/// Returns the result of a command. `outputs` has what the agent has reported, such as `stderr`.
pub(super) fn judge(exit: Exit, outputs: Map<String, Value>) -> WorkResult {
    let (kind, message) = match exit {
        Exit::Code(0) => (ResultKind::Succeeded, String::new()),
        Exit::Code(code) => (ResultKind::Failed, format!("exit code {code}")),
        Exit::Signal(signal) => (ResultKind::Failed, format!("ended by signal {signal}")),
    };
    WorkResult { outputs, ..WorkResult::new(kind, message) }
}
