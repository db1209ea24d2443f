//! `antiphon jobs`: shows and changes the stored jobs of this user on this host.

mod document;
mod text;

use std::process::ExitCode;
use std::time::Duration;

use antiphon_output::human;
use clap::{Args, Subcommand};

use document::ListedJob;
pub use document::{JobDocument, JobsDocument};

use super::playbook::holds_nodes;
use super::{CommandError, FormatArgs, Verdict, conclude};
use crate::console::Console;
use crate::environment::Environment;
use crate::job::{Folder, Job, JobName, State, now_ms};
use crate::one_line;

/// Options of `antiphon jobs`.
#[derive(Clone, Debug, Default, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct JobsArgs {
    /// The command for one job. Without one, the jobs are listed.
    #[command(subcommand)]
    pub command: Option<JobsCommand>,
    /// The output options.
    #[command(flatten)]
    pub format: FormatArgs,
}

/// The commands for one job.
#[derive(Clone, Debug, Subcommand)]
#[non_exhaustive]
pub enum JobsCommand {
    /// Show the nodes of a job by their state
    Show(JobArgs),
    /// Let the next run of a job ask its failed or silent nodes once more
    Retry(RetryArgs),
    /// Remove a job, so that its command line would begin it again
    Forget(JobArgs),
}

/// Options of a command for one job.
#[derive(Clone, Debug, Default, Args)]
pub struct JobArgs {
    /// The name of the job
    pub name: String,
    /// The output options.
    #[command(flatten)]
    pub format: FormatArgs,
}

/// Options of `antiphon jobs retry`.
#[derive(Clone, Debug, Default, Args)]
pub struct RetryArgs {
    /// The job, and the output options.
    #[command(flatten)]
    pub job: JobArgs,
    /// The nodes that have failed [default, without --silent]
    #[arg(long)]
    pub failed: bool,
    /// The nodes whose result is not known; they may have acted already
    #[arg(long)]
    pub silent: bool,
}

impl JobsArgs {
    /// Runs the command.
    pub fn run(self, console: &mut Console, environment: &Environment) -> ExitCode {
        let result = self.jobs(console, environment);
        conclude(result.map(Verdict::exit), console)
    }

    /// Runs the command, and returns its result.
    ///
    /// # Errors
    /// Returns an error if the job does not exist, is in use, or cannot be changed in this way.
    pub fn jobs(
        &self,
        console: &mut Console,
        environment: &Environment,
    ) -> Result<Verdict, CommandError> {
        let folder = Folder::of(environment)?;
        match &self.command {
            None => return list(&folder, self.format, console),
            Some(JobsCommand::Show(args)) => args.show(&folder, console)?,
            Some(JobsCommand::Retry(args)) => args.retry(&folder, console, environment)?,
            Some(JobsCommand::Forget(args)) => args.forget(&folder, console)?,
        }
        Ok(Verdict::Good)
    }
}

/// Prints all jobs, the latest first. The result is partial if one cannot be read.
fn list(
    folder: &Folder,
    format: FormatArgs,
    console: &mut Console,
) -> Result<Verdict, CommandError> {
    let mut verdict = Verdict::Good;
    let mut jobs = Vec::new();
    for name in folder.names()? {
        match folder.read(&name) {
            Ok(content) => jobs.push(ListedJob::new(&folder.path(&name), &content)),
            // Another command has just evicted it.
            Err(crate::JobError::Unknown { .. }) => {}
            Err(error) => {
                console.warn(&one_line(&error));
                verdict = Verdict::Partial;
            }
        }
    }
    jobs.sort_by_cached_key(|job| (job.age_ms.is_none(), job.age_ms, job.summary.name.clone()));
    if format.is_document() {
        console.print(&format.write(&JobsDocument { jobs }, 2))?;
    } else {
        console.print(&text::table(&jobs, console.style))?;
    }
    Ok(verdict)
}

impl JobArgs {
    fn show(&self, folder: &Folder, console: &mut Console) -> Result<(), CommandError> {
        let name: JobName = self.name.parse()?;
        let content = folder.read(&name)?;
        let document = JobDocument::new(&folder.path(&name), &content);
        if self.format.is_document() {
            Ok(console.print(&self.format.write(&document, 2))?)
        } else {
            Ok(console.print(&text::details(&document, console.style))?)
        }
    }

    fn forget(&self, folder: &Folder, console: &mut Console) -> Result<(), CommandError> {
        let name: JobName = self.name.parse()?;
        // A damaged job can be removed too.
        let content = folder.read(&name).ok();
        folder.forget(&name)?;
        let effect =
            if name.is_generated() { "" } else { "; its command line would now act again" };
        console.say(&format!("Job {name} is forgotten{effect}"));
        if self.format.is_document() {
            let jobs = content.iter().map(|content| ListedJob::new(&folder.path(&name), content));
            console.print(&self.format.write(&JobsDocument { jobs: jobs.collect() }, 2))?;
        }
        Ok(())
    }
}

impl RetryArgs {
    fn retry(
        &self,
        folder: &Folder,
        console: &mut Console,
        environment: &Environment,
    ) -> Result<(), CommandError> {
        let name: JobName = self.job.name.parse()?;
        let mut job = Job::load_by_name(folder, &name)?;
        if !name.is_generated() {
            job.check_lifetime(&name)?;
        }
        let mut released = 0;
        if self.silent {
            check_silence_is_final(&job, environment)?;
            released += job.release(State::Silent)? + job.release(State::Running)?;
        }
        if self.failed || !self.silent {
            released += job.release(State::Failed)?;
        }
        let nodes = human::count(released as u64, "node");
        console.say(&format!("The next run of job {name} asks {nodes} once more"));
        if self.job.format.is_document() {
            self.job.show(folder, console)?;
        }
        Ok(())
    }
}

/// Checks that no request can still make the silent nodes of a job act.
fn check_silence_is_final(job: &Job, environment: &Environment) -> Result<(), CommandError> {
    let progress = job.progress();
    let counts = progress.counts();
    let wait = Duration::from_millis(progress.requests_expire_ms.saturating_sub(now_ms()));
    let problem = if let Some(run) = progress.runs.iter().find(|run| holds_nodes(run, environment))
    {
        format!("the nodes belong to an interrupted run: antiphon playbook resume {run}")
    } else if counts.silent + counts.running > 0 && !wait.is_zero() {
        format!("a request may still be on its way; try again in {}", human::span(wait))
    } else {
        return Ok(());
    };
    Err(CommandError::Option { option: "--silent", problem })
}
