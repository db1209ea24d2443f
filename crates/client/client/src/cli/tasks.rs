//! `antiphon tasks`: runs Puppet tasks on nodes.

mod follow;
mod list;
mod run;
mod show;
mod source;
mod status;

use std::process::ExitCode;

use clap::Subcommand;

pub(crate) use list::ListArgs;
pub use list::TasksDocument;
pub(crate) use run::RunArgs;
pub(crate) use show::ShowArgs;
pub use show::TaskDocument;
pub(crate) use source::TaskSourceArgs;
pub(crate) use status::StatusArgs;

use crate::cli::console::Console;
use crate::environment::Environment;
use crate::environment::options::Options;

/// The commands of `antiphon tasks`.
#[derive(Clone, Debug, Subcommand)]
pub enum TasksCommand {
    /// List the available tasks
    List(ListArgs),
    /// Show a task's description, inputs and files
    Show(ShowArgs),
    /// Run a task on nodes, and wait for it to finish
    Run(Box<RunArgs>),
    /// Show the state of a task on its nodes
    Status(Box<StatusArgs>),
}

impl TasksCommand {
    /// Returns the options for discovery and jobs.
    pub fn options(&self) -> Options {
        match self {
            Self::Run(args) => args.job.options(),
            Self::Status(args) => args.reach.options(),
            Self::List(_) | Self::Show(_) => Options::default(),
        }
    }

    /// Runs the command.
    pub async fn run(self, console: &mut Console, environment: &Environment) -> ExitCode {
        let environment = &environment.with_options(self.options());
        match self {
            Self::List(args) => Box::pin(args.run(console, environment)).await,
            Self::Show(args) => Box::pin(args.run(console, environment)).await,
            Self::Run(args) => Box::pin(args.run(console, environment)).await,
            Self::Status(args) => Box::pin(args.run(console, environment)).await,
        }
    }
}
