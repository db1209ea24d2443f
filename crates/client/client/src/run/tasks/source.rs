//! The sources of tasks.

use std::time::Duration;

use antiphon_puppet::{ModuleError, Modules, Server, ServerError, Task, TaskName};

/// A source that describes tasks.
#[derive(Clone, Debug)]
pub enum Source {
    /// A Puppet Server.
    Server(Server),
    /// A module path on this machine. Nodes get the files from their own servers, or already have
    /// them.
    Modules(Modules),
}

/// The reason why a task is not available.
#[derive(Debug, thiserror::Error)]
pub enum SourceError {
    /// The Puppet Server cannot be used, or does not have the task.
    #[error(transparent)]
    Server(#[from] ServerError),
    /// The module path cannot be used, or does not contain the task.
    #[error(transparent)]
    Modules(#[from] ModuleError),
}

impl Source {
    /// Sets how long a request may wait for a busy Puppet Server: see [`Server::with_patience`].
    #[must_use]
    pub(crate) fn with_patience(self, patience: Duration) -> Self {
        match self {
            Self::Server(server) => Self::Server(server.with_patience(patience)),
            Self::Modules(modules) => Self::Modules(modules),
        }
    }

    /// Returns the names of all tasks that are not private, in order.
    pub async fn tasks(&self, environment: &str) -> Result<Vec<TaskName>, SourceError> {
        match self {
            Self::Server(server) => Ok(server.tasks(environment).await?),
            Self::Modules(modules) => Ok(modules.tasks()?),
        }
    }

    /// Returns a task with its files.
    pub async fn task(&self, name: &TaskName, environment: &str) -> Result<Task, SourceError> {
        match self {
            Self::Server(server) => Ok(server.task(name, environment).await?),
            Self::Modules(modules) => Ok(modules.task(name, environment)?),
        }
    }
}
