//! `antiphon playbook`: changes nodes region by region, and stops when too many fail.

mod begin;
mod canaries;
mod duplicates;
mod error;
mod existing_job;
mod facts;
mod finish;
mod intent;
mod nodes;
mod picture;
mod plan;
mod resume;
mod retries;
mod screen;
mod show;
mod simulate;
mod virtual_fleet;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use antiphon_errors::Exit;
use antiphon_text::read_sound_text;
use clap::{Args, Subcommand};

pub(crate) use begin::RunPlaybookArgs;
use error::PlaybookError;
pub(super) use finish::{holds_nodes, review_content, review_job, show_interrupted_runs};
pub use plan::PlanDocument;
pub(crate) use plan::{CheckArgs, PlanArgs};
pub(crate) use resume::{ResumeArgs, StopArgs, UndoArgs};
pub use show::RunsDocument;
pub(crate) use show::{ListRunsArgs, ShowRunArgs};
pub use simulate::{SimulatePlaybookArgs, SimulationDocument};
pub use virtual_fleet::VirtualRegion;

use super::{TaskSourceArgs, Verdict};
use crate::cli::console::Console;
use crate::config::Config;
use crate::environment::Environment;
use crate::environment::options::Options;
use crate::one_line;
use crate::run::playbook::{Playbook, Problem, has_tasks};
use crate::run::tasks::Source;

/// The commands of `antiphon playbook`.
#[derive(Clone, Debug, Subcommand)]
pub enum PlaybookCommand {
    /// Check a playbook for mistakes, without contacting any node
    Check(CheckArgs),
    /// Show which nodes would run which steps, wave by wave, without running the playbook
    Plan(Box<PlanArgs>),
    /// Run a playbook
    Run(Box<RunPlaybookArgs>),
    /// Resume a run that was interrupted
    Resume(Box<ResumeArgs>),
    /// Undo the steps of a run, except those already undone
    Undo(Box<UndoArgs>),
    /// Stop a run after the current step and undo the completed ones, or pause it after the current batch
    Stop(StopArgs),
    /// List your playbook runs on this host
    List(ListRunsArgs),
    /// Show the events of a run, and how to continue it
    Show(ShowRunArgs),
}

impl PlaybookCommand {
    /// Returns the options for discovery and jobs.
    pub fn options(&self) -> Options {
        match self {
            Self::Plan(args) => args.targets.options(),
            Self::Run(args) => args.job.options(),
            Self::Check(_)
            | Self::Resume(_)
            | Self::Undo(_)
            | Self::Stop(_)
            | Self::List(_)
            | Self::Show(_) => Options::default(),
        }
    }

    /// Runs the command.
    pub async fn run(self, console: &mut Console, environment: &Environment) -> ExitCode {
        let environment = &environment.with_options(self.options());
        let result = match self {
            Self::Check(args) => args.check(console, environment).map(Verdict::exit),
            Self::Plan(args) => Box::pin(args.plan(console, environment)).await,
            Self::Run(args) => Box::pin(args.begin(console, environment)).await,
            Self::Resume(args) => Box::pin(args.resume(console, environment)).await,
            Self::Undo(args) => Box::pin(args.undo(console, environment)).await,
            Self::Stop(args) => args.stop(console, environment),
            Self::List(args) => args.list(console, environment).map(Verdict::exit),
            Self::Show(args) => args.show(console, environment).map(Verdict::exit),
        };
        end(result, console)
    }
}

/// Prints the error, if there is one, and returns the exit code.
fn end(result: Result<Exit, PlaybookError>, console: &mut Console) -> ExitCode {
    let code = result.map(Exit::code).unwrap_or_else(|error| {
        if !error.is_quiet() {
            error.lines().iter().for_each(|line| console.say(line));
        }
        error.verdict().code()
    });
    ExitCode::from(code)
}

/// A playbook and its inputs.
#[derive(Clone, Debug, Default, Args)]
pub struct FileArgs {
    /// The playbook file
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// The playbook's inputs, as name=value
    #[arg(value_name = "NAME=VALUE")]
    pub(crate) inputs: Vec<String>,
}

/// The options that choose the source of tasks.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct TasksFromArgs {
    /// The Puppet Server to get the tasks from [default: as configured]
    #[arg(long, value_name = "URL", conflicts_with = "modules")]
    pub(crate) server: Option<String>,
    /// Read the tasks from these module directories instead of a Puppet Server
    #[arg(long, value_name = "DIR[:DIR]", value_delimiter = ':')]
    pub(crate) modules: Vec<PathBuf>,
}

impl TasksFromArgs {
    /// Returns the source of tasks. `None` if the playbook runs no tasks.
    async fn source(
        &self,
        playbook: &Playbook,
        config: &Config,
        environment: &Environment,
    ) -> Result<Option<Source>, PlaybookError> {
        if !has_tasks(playbook) {
            return Ok(None);
        }
        let args = TaskSourceArgs {
            server: self.server.clone(),
            modules: self.modules.clone(),
            ..TaskSourceArgs::default()
        };
        Ok(Some(args.look_up(config, environment).await?))
    }
}

/// Reads and parses a playbook. The error lists every mistake in it.
fn read(path: &Path) -> Result<(String, Playbook), PlaybookError> {
    let text = read_text(path)?;
    let playbook = Playbook::parse(&text).map_err(|problems| wrong(path, problems.0))?;
    Ok((text, playbook))
}

fn read_text(path: &Path) -> Result<String, PlaybookError> {
    read_sound_text(path).map_err(|source| PlaybookError::Read { path: path.to_owned(), source })
}

fn wrong(path: &Path, problems: Vec<Problem>) -> PlaybookError {
    PlaybookError::Wrong { path: path.to_owned(), problems }
}

/// Parses `name=value` arguments.
fn pairs(words: &[String]) -> Result<std::collections::BTreeMap<String, String>, PlaybookError> {
    let pair = |word: &String| {
        let (name, value) = word
            .split_once('=')
            .ok_or_else(|| PlaybookError::Inputs(vec![format!("{word:?} is not name=value")]))?;
        Ok((name.to_owned(), value.to_owned()))
    };
    words.iter().map(pair).collect()
}
