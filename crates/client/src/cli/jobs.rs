//! `antiphon jobs`: shows and changes the stored jobs of this user on this host.

mod dismiss;
mod document;
mod retry;
mod text;

use std::collections::BTreeSet;
use std::process::ExitCode;

use antiphon_wire::Identity;
use clap::{Args, Subcommand};

pub use dismiss::DismissArgs;
use document::ListedJob;
pub use document::{JobDocument, JobsDocument};
pub use retry::{RetryArgs, RetryNodesArgs};

use super::playbook::holds_nodes;
use super::{CommandError, FormatArgs, Verdict, conclude};
use crate::console::Console;
use crate::environment::Environment;
use crate::job::{Folder, Job, JobName, State};
use crate::one_line;
use crate::text::some_nodes;

/// The maximum number of nodes to name in a message.
const NAMED: usize = 100;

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
    /// The same as [`Self::RetryNodes`] without names. The command line gives only that variant.
    #[command(skip)]
    Retry(RetryArgs),
    /// Let the next run ask failed, silent or named nodes once more; without names, also end a hold
    #[command(name = "retry")]
    RetryNodes(RetryNodesArgs),
    /// Let a job finish without some nodes, or without a region
    Dismiss(DismissArgs),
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
            Some(JobsCommand::Retry(args)) => args.retry(&[], &folder, console, environment)?,
            Some(JobsCommand::RetryNodes(RetryNodesArgs { retry, nodes })) => {
                retry.retry(nodes, &folder, console, environment)?;
            }
            Some(JobsCommand::Dismiss(args)) => args.dismiss(&folder, console, environment)?,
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
        let file = folder.path(&name);
        let text = if self.format.is_document() {
            self.format.write(&JobDocument::new(&file, &content), 2)
        } else {
            text::details(&ListedJob::new(&file, &content), &content.progress, console.style)
        };
        Ok(console.print(&text)?)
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

/// Returns the nodes of a job that have these names. `refusal` returns the reason why one may not be
/// named, as the end of a sentence.
fn named_nodes(
    names: &[String],
    job: &Job,
    option: &'static str,
    refusal: impl Fn(&Identity) -> Option<&'static str>,
) -> Result<Vec<Identity>, CommandError> {
    let mut nodes = BTreeSet::new();
    for name in names {
        let refuse = |reason| {
            let problem = format!(
                "{name} {reason}; nothing has changed, and antiphon jobs show lists the full names"
            );
            CommandError::Option { option, problem }
        };
        let node = name.parse().ok().filter(|node| job.progress().state(node).is_some());
        let node = node.ok_or_else(|| refuse("is not a node of the job"))?;
        if job.progress().state(&node) == Some(State::Done) {
            return Err(refuse("is done"));
        }
        refusal(&node).map_or(Ok(()), |reason| Err(refuse(reason)))?;
        nodes.insert(node);
    }
    Ok(nodes.into_iter().collect())
}

/// Checks that no interrupted run of a playbook can still ask the job's silent nodes, and forgets the runs
/// that can no longer be resumed.
fn end_interrupted_runs(
    job: &mut Job,
    option: &'static str,
    environment: &Environment,
) -> Result<(), CommandError> {
    let runs = job.progress().runs.clone();
    if let Some(run) = runs.iter().find(|run| holds_nodes(run, environment)) {
        let problem =
            format!("the nodes belong to an interrupted run: antiphon playbook resume {run}");
        return Err(CommandError::Option { option, problem });
    }
    Ok(runs.into_iter().try_for_each(|run| job.abandon_run(run))?)
}

/// Prints whether the hold of a job has ended.
fn report_hold(job: &Job, was_held: bool, console: &mut Console) {
    let Some(summary) = job.summary().filter(|summary| was_held && !summary.finished) else {
        return;
    };
    let name = &summary.name;
    console.say(&match summary.held_by {
        Some(_) => format!("The job is still held. To end that: antiphon jobs retry {name}"),
        None => "The job is no longer held, so its next run goes on with further nodes".to_owned(),
    });
}

/// Returns the first names of nodes, for a message.
fn some_names(nodes: &[Identity]) -> String {
    some_nodes(nodes.iter().map(Identity::as_str), NAMED)
}
