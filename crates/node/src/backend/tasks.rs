//! Puppet's tasks: their files, their runs, and the results.
//!
//! The layout of the spool and the way to run tasks are those of Choria's Ruby agent
//! (`choria-io/mcorpc-ruby-support` `util/tasks_support.rb`).

mod accepted;
mod cache;
mod catalog;
mod connector;
mod machine;
mod report;
mod script;
mod spool;
mod sweep;

use std::sync::Arc;
use std::time::Duration;

use antiphon_puppet::{TaskFile, TaskName};
use serde_json::{Map, Value};

use super::job::Running;
use crate::config::TasksConfig;
pub(crate) use cache::{Cache, CacheError};
pub(crate) use catalog::{Catalog, CatalogError, Offer};
use connector::Connector;
pub(crate) use report::{OUTPUT_BYTES_MAX, Report};
pub(crate) use spool::{Spool, SpoolError};
use sweep::Sweep;

/// The reason why blocking work always has a result.
const NOT_CANCELLED: &str =
    "reading files does not panic, and is not cancelled while the node runs";

/// The tasks of a node.
#[derive(Debug)]
pub(crate) struct Tasks {
    pub(crate) catalog: Catalog,
    pub(crate) cache: Arc<Cache>,
    pub(crate) spool: Spool,
    sweep: Sweep,
}

/// A request to run a task.
#[derive(Clone, Debug)]
pub(crate) struct TaskRequest {
    /// The id of the run, which is that of the request.
    pub(crate) id: String,
    pub(crate) task: TaskName,
    pub(crate) caller: String,
    /// The program, followed by the files that it needs.
    pub(crate) files: Vec<TaskFile>,
    pub(crate) input: Map<String, Value>,
    pub(crate) method: InputMethod,
    /// The user who runs the task, if it is not the node's own user.
    pub(crate) run_as: Option<String>,
    /// The time of the request, since 1970-01-01 UTC.
    pub(crate) now: Duration,
}

/// The way in which a task receives its inputs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InputMethod {
    /// On standard input, as a JSON object.
    Stdin,
    /// In environment variables named `PT_<name>`.
    Environment,
    /// In both ways.
    Both,
}

impl Tasks {
    pub(crate) fn new(config: &TasksConfig) -> Self {
        let connector = Arc::new(Connector::new(&config.files));
        Self {
            catalog: Catalog::new(config, Arc::clone(&connector)),
            cache: Arc::new(Cache::new(config.cache.clone(), config.files.clone(), connector)),
            spool: Spool::new(&config.spool),
            sweep: Sweep::default(),
        }
    }

    /// Starts a task, unless there is already a run with its id.
    pub(crate) async fn start(
        self: &Arc<Self>,
        request: TaskRequest,
    ) -> Result<Running, SpoolError> {
        let tasks = self.clone();
        let prepared = tokio::task::spawn_blocking(move || {
            tasks.sweep.when_due(&tasks.spool, &tasks.cache);
            tasks.spool.prepare(&request, &tasks.cache)
        });
        let job = prepared.await.map_err(|error| SpoolError::Panic(error.to_string()))??;
        let path = job.folder.clone();
        job.start().map_err(|source| SpoolError::Write { path, source })
    }
}
