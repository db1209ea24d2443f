//! The descriptions of the agents that a node runs.

use std::time::Duration;

use antiphon_ddl::{Action, AgentDdl, Metadata};
use serde::Deserialize;

/// The limit for timeouts. Longer ones are shortened to it, because clients do not wait that long.
const TIMEOUT_MAX: Duration = Duration::from_secs(3600);

/// The description of an agent.
#[derive(Clone, Debug)]
pub struct Ddl {
    /// The agent's name, version, timeout and so on.
    pub metadata: Metadata,
    /// The parts of the metadata that only nodes need.
    pub origin: Origin,
    /// The agent's actions.
    pub actions: Vec<Action>,
}

/// The origin and purpose of an agent.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Origin {
    /// A description for people.
    pub description: String,
    /// The author.
    pub author: String,
    /// The SPDX identifier of the license.
    pub license: String,
    /// The address of further information.
    pub url: String,
    /// The provider that runs the agent, such as `external`. `None` if the node itself runs it.
    pub provider: Option<String>,
}

/// The reason why a description cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DdlError {
    /// The text is not JSON of the expected form.
    #[error("invalid agent DDL")]
    Syntax(#[from] serde_json::Error),
    /// The timeout is 0. Choria also rejects such agents.
    #[error("timeout must be at least 1 second")]
    Timeout,
}

impl Ddl {
    /// Parses a description.
    pub fn parse(json: &str) -> Result<Self, DdlError> {
        #[derive(Deserialize)]
        struct WithOrigin {
            metadata: Origin,
        }
        let AgentDdl { metadata, actions } = serde_json::from_str(json)?;
        let WithOrigin { metadata: origin } = serde_json::from_str(json)?;
        if metadata.timeout == 0 {
            Err(DdlError::Timeout)
        } else {
            Ok(Self { metadata, origin, actions })
        }
    }

    /// Returns the action of this name.
    pub fn action(&self, name: &str) -> Option<&Action> {
        self.actions.iter().find(|action| action.name == name)
    }

    /// Returns the time that an action may take.
    pub fn timeout(&self) -> Duration {
        Duration::from_secs(self.metadata.timeout).min(TIMEOUT_MAX)
    }
}
