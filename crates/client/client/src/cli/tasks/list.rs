//! `antiphon tasks list`: lists the available tasks.

use std::process::ExitCode;

use clap::Args;
use schemars::JsonSchema;
use serde::Serialize;

use super::super::{CommandError, ConnectArgs, FormatArgs, Verdict, conclude};
use super::TaskSourceArgs;
use crate::cli::console::Console;
use crate::environment::Environment;
use crate::one_line;
use crate::text::{clean, column};

/// Options of `antiphon tasks list`.
#[derive(Clone, Debug, Default, Args)]
pub struct ListArgs {
    /// The configuration options.
    #[command(flatten)]
    pub connect: ConnectArgs,
    /// The source of tasks.
    #[command(flatten)]
    pub(crate) source: TaskSourceArgs,
    /// Also show the description of each task
    #[arg(long)]
    pub(crate) detail: bool,
    /// The output options.
    #[command(flatten)]
    pub(crate) format: FormatArgs,
}

/// The tasks that can be run.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.tasks.v1")]
pub struct TasksDocument<'a> {
    /// The environment that contains them.
    environment: &'a str,
    /// Ordered by name.
    tasks: Vec<Entry>,
}

/// One task.
#[derive(Debug, Serialize, JsonSchema)]
struct Entry {
    /// The name, module::task; only module for its task init.
    name: String,
    /// The description, for people; null without --detail.
    description: Option<String>,
}

impl ListArgs {
    /// Prints the names of all tasks that are not private.
    pub async fn run(self, console: &mut Console, environment: &Environment) -> ExitCode {
        let listed = console.stop.run_until_cancelled(self.entries(environment)).await;
        let result = listed.unwrap_or(Err(CommandError::Interrupted)).and_then(|entries| {
            console.print(&self.text(entries))?;
            Ok(Verdict::Good)
        });
        conclude(result.map(Verdict::exit), console)
    }

    async fn entries(&self, environment: &Environment) -> Result<Vec<Entry>, CommandError> {
        let source = self.source.open(&self.connect, environment).await?;
        let from = &self.source.environment;
        let mut entries = Vec::new();
        for name in source.tasks(from).await? {
            let mut entry = Entry { name: name.to_string(), description: None };
            if self.detail {
                // A task with invalid metadata must not hide the others.
                entry.description = match source.task(&name, from).await {
                    Ok(task) => Some(task.metadata.description),
                    Err(error) => Some(format!("({})", one_line(&error))),
                };
            }
            entries.push(entry);
        }
        Ok(entries)
    }

    fn text(&self, tasks: Vec<Entry>) -> String {
        if self.format.is_document() {
            let environment = &self.source.environment;
            return self.format.write(&TasksDocument { environment, tasks }, 2);
        }
        let width = column(tasks.iter().map(|entry| &entry.name));
        let line = |entry: &Entry| {
            let description = entry.description.as_deref().unwrap_or_default();
            let description = description.split_whitespace().collect::<Vec<_>>().join(" ");
            format!("{:<width$}  {}", entry.name, clean(&description)).trim_end().to_owned() + "\n"
        };
        tasks.iter().map(line).collect()
    }
}
