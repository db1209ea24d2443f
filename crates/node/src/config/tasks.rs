//! The `[tasks]` table: allows callers to run Puppet's tasks, and sets the source of their files.

use std::path::PathBuf;

use antiphon_broker::Srv;
use antiphon_config::Table;
use antiphon_errors::with_sources;
use antiphon_puppet::{ENVIRONMENT, Modules, Server, ServerError, TlsFiles};

/// The default folder for runs of tasks.
const SPOOL: &str = "/var/lib/antiphon-node/tasks";

/// The settings for Puppet's tasks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TasksConfig {
    /// The source of the tasks' files.
    pub files: TaskFiles,
    /// The Puppet environments whose tasks callers may run.
    pub environments: Environments,
    /// The folder with a subfolder for each run of a task.
    pub spool: PathBuf,
    /// The folder with the files of tasks, which are named by their SHA-256 digests.
    pub cache: PathBuf,
}

/// The source of the tasks' files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TaskFiles {
    /// A Puppet Server.
    Server(PuppetServer),
    /// Folders of modules on this machine.
    Modules(Modules),
}

/// The address of a Puppet Server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PuppetServer {
    /// `https://host:port`.
    pub url: String,
    /// The DNS records that name the server. `url` is used if there are none.
    pub srv: Option<Srv>,
    /// The files for mutual TLS. They are read for each download, so that renewed files are used.
    pub tls: TlsFiles,
}

/// The Puppet environments whose tasks callers may run: names, or the beginning of names with `*`
/// after it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Environments(Vec<String>);

/// The reason why a list of environments is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EnvironmentsError {
    /// The list is empty.
    #[error("must name at least one environment")]
    Empty,
    /// An entry is not the name of an environment.
    #[error("{0:?} is not an environment: use letters, digits and _, and * only at the end")]
    Name(String),
}

impl Environments {
    /// Checks a list of environments.
    ///
    /// Returns an error if no caller could run a task with the list, or with one of its entries.
    pub fn new(names: impl IntoIterator<Item = String>) -> Result<Self, EnvironmentsError> {
        let names: Vec<String> = names.into_iter().collect();
        let is_valid = |name: &&String| {
            name.as_str() == "*" || is_name(name.strip_suffix('*').unwrap_or(name))
        };
        match names.iter().find(|name| !is_valid(name)) {
            Some(name) => Err(EnvironmentsError::Name(name.clone())),
            None if names.is_empty() => Err(EnvironmentsError::Empty),
            None => Ok(Self(names)),
        }
    }

    /// Returns true if callers may run the tasks of an environment.
    pub(crate) fn allow(&self, environment: &str) -> bool {
        let allows = |name: &String| match name.strip_suffix('*') {
            Some(start) => environment.starts_with(start),
            None => name == environment,
        };
        is_name(environment) && self.0.iter().any(allows)
    }
}

/// Returns true if the text can be the name of a Puppet environment.
fn is_name(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

impl TasksConfig {
    /// The name of the agent that runs tasks.
    pub(crate) const AGENT: &str = "bolt_tasks";

    /// Returns the reason why the node cannot get any task, as far as its own files show it.
    pub(crate) fn problem(&self) -> Option<String> {
        match &self.files {
            TaskFiles::Server(PuppetServer { url, tls, .. }) => {
                let error = Server::new(url, tls).err()?;
                Some(format!("callers cannot run tasks: {}", with_sources(&error)))
            }
            TaskFiles::Modules(_) => None,
        }
    }

    pub(super) fn new(
        files: TaskFiles,
        environments: Environments,
        spool: Option<PathBuf>,
    ) -> Self {
        let spool = spool.unwrap_or_else(|| PathBuf::from(SPOOL));
        // The ids of runs contain no dots, so no run can use this folder.
        Self { files, environments, cache: spool.join(".cache"), spool }
    }
}

/// Reads the `[tasks]` table.
pub(super) fn read(table: &Table<'_>) -> Option<TasksConfig> {
    let tls = table.table("tls").optional().and_then(|table| tls(&table));
    let environments = table.texts("environments").or([ENVIRONMENT.to_owned()]);
    let environments = table.keep("environments", Environments::new(environments));
    let spool = table.path("spool").optional();
    let files = match (table.text("server").optional(), table.search_path("modules").optional()) {
        (Some(url), None) => {
            if !table.has("tls") {
                table.problem("tls", "is missing: set `certificate`, `key` and `ca`");
            }
            let tls = tls?;
            match Server::new(&url, &tls) {
                Ok(_) => {}
                Err(ServerError::Tls(error)) => {
                    table.temporary_problem("server", with_sources(&error));
                }
                Err(error) => table.problem("server", with_sources(&error)),
            }
            TaskFiles::Server(PuppetServer { url, srv: None, tls })
        }
        (None, Some(folders)) => TaskFiles::Modules(Modules::new(folders)),
        (Some(_), Some(_)) | (None, None) => {
            table.problem("server", "requires either this key or `tasks.modules`");
            return None;
        }
    };
    Some(TasksConfig::new(files, environments?, spool))
}

fn tls(table: &Table<'_>) -> Option<TlsFiles> {
    let [certificate, key, ca] = ["certificate", "key", "ca"].map(|key| table.path(key).required());
    Some(TlsFiles { ca: ca?, own: Some((certificate?, key?)) })
}
