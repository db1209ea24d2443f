//! The node's own source of tasks: a Puppet Server, or folders of modules. It decides which files
//! belong to a task, because a caller may be allowed to run one task but not another.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use antiphon_puppet::{ModuleError, OfferError, Program, ServerError, Task, TaskFile, TaskName};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout_at};

use super::accepted::Accepted;
use super::{Connector, machine};
use crate::config::{Environments, TaskFiles, TasksConfig};

/// The time for which a description from the Puppet Server is used again. Callers often ask all nodes
/// to download a task twice, which must not double the requests to the server.
const KEPT: Duration = Duration::from_secs(15 * 60);

/// The limit for these descriptions. Beyond it, a new one replaces the oldest.
const KEPT_MAX: usize = 100;

/// The files that a caller wants this node to run as a task.
#[derive(Clone, Debug)]
pub(crate) struct Offer {
    pub(crate) task: TaskName,
    pub(crate) environment: String,
    pub(crate) files: Vec<TaskFile>,
}

/// The source of tasks, with the descriptions that it returned recently.
#[derive(Debug)]
pub(crate) struct Catalog {
    source: TaskFiles,
    connector: Arc<Connector>,
    environments: Environments,
    known: Mutex<BTreeMap<(TaskName, String), Known>>,
    accepted: Accepted,
}

#[derive(Debug)]
struct Known {
    task: Arc<Task>,
    since: Instant,
}

/// The reason why a task is not accepted.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CatalogError {
    #[error(
        "this node runs no tasks of environment {0:?}: add it to `tasks.environments`, or in a \
         server.conf to plugin.antiphon.tasks.environments"
    )]
    Environment(String),
    #[error(transparent)]
    Server(#[from] ServerError),
    #[error(transparent)]
    Modules(#[from] ModuleError),
    #[error("no description of task {0} from the Puppet Server in time")]
    Late(TaskName),
    #[error(transparent)]
    Offer(#[from] OfferError),
}

impl CatalogError {
    /// Returns true if the source did not answer, so that it may still have the task.
    fn is_silence(&self) -> bool {
        match self {
            Self::Server(ServerError::Refused { status, .. }) => *status >= 500,
            Self::Server(_) | Self::Late(_) => true,
            Self::Environment(_) | Self::Modules(_) | Self::Offer(_) => false,
        }
    }
}

impl Catalog {
    pub(super) fn new(config: &TasksConfig, connector: Arc<Connector>) -> Self {
        Self {
            source: config.files.clone(),
            connector,
            environments: config.environments.clone(),
            known: Mutex::default(),
            accepted: Accepted::new(&config.cache),
        }
    }

    /// Returns the task whose files a caller wants the node to download, and its program for this
    /// node. All files in the result belong to the task. The source decides. Only if it does not
    /// answer, an earlier download does.
    pub(crate) async fn accept(
        &self,
        offer: &Offer,
        deadline: Instant,
    ) -> Result<(Arc<Task>, Program), CatalogError> {
        let accept = |task: &Task| task.accept(&offer.files, machine::features());
        let known = self.known(offer).filter(|task| accept(task).is_ok());
        let task = match known {
            Some(task) => task,
            // The source may have a newer version by now.
            None => match self.ask(offer, deadline).await {
                Ok(task) => task,
                Err(error) if error.is_silence() => {
                    return self.accepted(offer).await.ok_or(error);
                }
                Err(error) => return Err(error),
            },
        };
        let program = accept(&task)?;
        let (accepted, offer, described) = (self.accepted.clone(), offer.clone(), task.clone());
        let add = spawn_blocking(move || accepted.add(&offer, &described));
        add.await.expect(super::NOT_CANCELLED);
        Ok((task, program))
    }

    /// Returns the task that a caller wants to start, and its program for this node. If its files were
    /// accepted for a download in the last day, the source is not asked.
    pub(crate) async fn accept_again(
        &self,
        offer: &Offer,
        deadline: Instant,
    ) -> Result<(Arc<Task>, Program), CatalogError> {
        match self.accepted(offer).await {
            Some(accepted) => Ok(accepted),
            None => self.accept(offer, deadline).await,
        }
    }

    /// Returns the task of an offer, without a check of the offered files.
    pub(crate) async fn describe(
        &self,
        offer: &Offer,
        deadline: Instant,
    ) -> Result<Arc<Task>, CatalogError> {
        if let Some((task, _)) = self.accepted(offer).await {
            return Ok(task);
        }
        match self.known(offer) {
            Some(task) => Ok(task),
            None => self.ask(offer, deadline).await,
        }
    }

    /// Returns the task and program of an offer that was accepted for a download.
    async fn accepted(&self, offer: &Offer) -> Option<(Arc<Task>, Program)> {
        if !self.environments.allow(&offer.environment) {
            return None;
        }
        let (accepted, offer) = (self.accepted.clone(), offer.clone());
        let found = spawn_blocking(move || accepted.find(&offer)).await;
        let (task, program) = found.expect(super::NOT_CANCELLED)?;
        Some((Arc::new(task), program))
    }

    fn known(&self, offer: &Offer) -> Option<Arc<Task>> {
        let known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let found = known.get(&(offer.task.clone(), offer.environment.clone()))?;
        (found.since.elapsed() < KEPT).then(|| found.task.clone())
    }

    async fn ask(&self, offer: &Offer, deadline: Instant) -> Result<Arc<Task>, CatalogError> {
        let Offer { task: name, environment, .. } = offer;
        if !self.environments.allow(environment) {
            return Err(CatalogError::Environment(environment.clone()));
        }
        match &self.source {
            TaskFiles::Server(server) => {
                let answer = timeout_at(deadline, async {
                    let patience = deadline.saturating_duration_since(Instant::now());
                    let server = self.connector.connect(server).await?.with_patience(patience);
                    server.task(name, environment).await
                });
                let answer = answer.await.map_err(|_| CatalogError::Late(name.clone()))?;
                let task = Arc::new(answer?);
                self.keep(offer, &task);
                Ok(task)
            }
            TaskFiles::Modules(modules) => {
                let (modules, offer) = (modules.clone(), offer.clone());
                let read = spawn_blocking(move || modules.task(&offer.task, &offer.environment));
                Ok(Arc::new(read.await.expect(super::NOT_CANCELLED)?))
            }
        }
    }

    fn keep(&self, offer: &Offer, task: &Arc<Task>) {
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (offer.task.clone(), offer.environment.clone());
        if known.len() >= KEPT_MAX && !known.contains_key(&key) {
            let oldest = known.iter().min_by_key(|(_, known)| known.since);
            if let Some(oldest) = oldest.map(|(key, _)| key.clone()) {
                known.remove(&oldest);
            }
        }
        known.insert(key, Known { task: task.clone(), since: Instant::now() });
    }
}
