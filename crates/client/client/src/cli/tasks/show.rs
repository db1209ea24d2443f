//! `antiphon tasks show`: describes a task and its inputs.

use std::collections::BTreeMap;
use std::process::ExitCode;

use clap::Args;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

use super::super::{CommandError, ConnectArgs, FormatArgs, Verdict, conclude};
use super::TaskSourceArgs;
use crate::cli::console::Console;
use crate::environment::Environment;
use crate::run::tasks::{Metadata, Parameter, Task, TaskName};
use crate::text::{clean, column};

/// The type of an input that declares none.
const ANY: &str = "Any";

/// Options of `antiphon tasks show`.
#[derive(Clone, Debug, Args)]
pub struct ShowArgs {
    /// The task: module::task, or just module for its init task
    pub(crate) task: TaskName,
    /// The configuration options.
    #[command(flatten)]
    pub connect: ConnectArgs,
    /// The source of tasks.
    #[command(flatten)]
    pub(crate) source: TaskSourceArgs,
    /// The output options.
    #[command(flatten)]
    pub(crate) format: FormatArgs,
}

/// The description, the inputs and the files of a task.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.task.v1")]
pub struct TaskDocument<'a> {
    /// The name, module::task; only module for its task init.
    #[schemars(with = "String")]
    name: &'a TaskName,
    /// The environment that contains it.
    environment: &'a str,
    /// The description, for people.
    description: &'a str,
    /// True if it can run without changing anything.
    supports_noop: bool,
    /// The inputs, by name; null if the task does not list them and accepts any.
    inputs: Option<BTreeMap<&'a str, Input<'a>>>,
    /// The files, programs first.
    files: Vec<File<'a>>,
}

/// One input.
#[derive(Debug, Serialize, JsonSchema)]
struct Input<'a> {
    /// The type, in Puppet's language.
    r#type: &'a str,
    /// The description, for people.
    description: &'a str,
    /// True if its value must not be shown.
    secret: bool,
    /// The default value; null if there is none.
    default: &'a Option<Value>,
}

/// One file.
#[derive(Debug, Serialize, JsonSchema)]
struct File<'a> {
    /// The name. For a file that is not a program, with its module and folder.
    filename: &'a str,
    /// The SHA-256 digest, hexadecimal.
    sha256: &'a str,
    /// The size.
    size_bytes: u64,
}

impl<'a> Input<'a> {
    fn of(parameter: &'a Parameter) -> Self {
        Self {
            r#type: parameter.kind.as_deref().unwrap_or(ANY),
            description: &parameter.description,
            secret: parameter.is_secret(),
            default: &parameter.default,
        }
    }
}

impl ShowArgs {
    /// Prints the description of a task.
    pub async fn run(self, console: &mut Console, environment: &Environment) -> ExitCode {
        let found = console.stop.run_until_cancelled(self.task(environment)).await;
        let result = found.unwrap_or(Err(CommandError::Interrupted)).and_then(|task| {
            console.print(&self.text(&task))?;
            Ok(Verdict::Good)
        });
        conclude(result.map(Verdict::exit), console)
    }

    async fn task(&self, environment: &Environment) -> Result<Task, CommandError> {
        let source = self.source.open(&self.connect, environment).await?;
        Ok(source.task(&self.task, &self.source.environment).await?)
    }

    fn document(&self, Task { name, metadata, files }: &Task) -> String {
        let inputs = metadata.parameters.as_ref().map(|parameters| {
            parameters
                .iter()
                .map(|(name, parameter)| (name.as_str(), Input::of(parameter)))
                .collect()
        });
        let files = files.iter().map(|file| File {
            filename: &file.filename,
            sha256: &file.sha256,
            size_bytes: file.size_bytes,
        });
        let document = TaskDocument {
            name,
            environment: &self.source.environment,
            description: &metadata.description,
            supports_noop: metadata.supports_noop,
            inputs,
            files: files.collect(),
        };
        self.format.write(&document, 2)
    }

    fn text(&self, task: &Task) -> String {
        let Task { name, metadata, files } = task;
        if self.format.is_document() {
            return self.document(task);
        }
        let mut out = format!("{name}\n");
        if !metadata.description.is_empty() {
            out.push_str(&format!("  {}\n", clean(&metadata.description)));
        }
        out.push_str(&inputs(metadata));
        let width = column(files.iter().map(|file| &file.filename));
        out.push_str("\nFiles:\n");
        for file in files {
            out.push_str(&format!("  {:<width$}  {} bytes\n", file.filename, file.size_bytes));
        }
        out.push_str(&format!("\nTo run it: antiphon tasks run {name} [NAME=VALUE]...\n"));
        out
    }
}

fn inputs(metadata: &Metadata) -> String {
    let Some(parameters) = &metadata.parameters else {
        return "\nThe task does not declare its inputs.\n".to_owned();
    };
    if parameters.is_empty() {
        return "\nThe task has no inputs.\n".to_owned();
    }
    let kind = |parameter: &Parameter| parameter.kind.clone().unwrap_or_else(|| ANY.to_owned());
    let width = column(parameters.keys());
    let kinds = column(parameters.values().map(kind));
    let mut out = "\nInputs:\n".to_owned();
    for (name, parameter) in parameters {
        let default = parameter.default.as_ref().map(|default| format!(" [default: {default}]"));
        let secret = if parameter.is_secret() { " (secret)" } else { "" };
        let about = clean(&parameter.description).split_whitespace().collect::<Vec<_>>().join(" ");
        let more = format!("{about}{secret}{}", default.unwrap_or_default());
        let line = format!("  {name:<width$}  {:<kinds$}  {more}", kind(parameter));
        out.push_str(line.trim_end());
        out.push('\n');
    }
    if metadata.supports_noop {
        out.push_str("  --noop: run the task without changing anything\n");
    }
    out
}
