//! The error for an agent or action without a usable description.

use std::path::PathBuf;

/// The reason why an agent or action is not available.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DdlError {
    /// There is no DDL for this agent.
    #[error("unknown agent {agent:?}: no {agent}.json in {searched}")]
    UnknownAgent {
        /// The name of the agent.
        agent: String,
        /// The folders that were searched.
        searched: String,
    },
    /// The agent has no such action.
    #[error("agent {agent} has no action {action:?}; it has {known}")]
    UnknownAction {
        /// The agent.
        agent: String,
        /// The requested action.
        action: String,
        /// The names of the agent's actions.
        known: String,
    },
    /// A DDL cannot be read.
    #[error("cannot read the DDL {}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// A DDL is malformed.
    #[error("the DDL {} is malformed", path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// The position and the cause.
        source: serde_json::Error,
    },
    /// The file for one agent describes another, which would get the request.
    #[error(
        "the DDL {} has the metadata.name {name:?}, so the request would not go to {agent:?}; correct that name, or rename the file",
        path.display()
    )]
    OtherAgent {
        /// The file.
        path: PathBuf,
        /// The agent that was asked for.
        agent: String,
        /// The agent that the file describes.
        name: String,
    },
}
