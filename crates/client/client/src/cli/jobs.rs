//! `antiphon jobs`: shows and changes the stored jobs of this user on this host.

mod dismiss;
mod document;
mod forget;
mod retry;
mod text;

use std::collections::BTreeSet;
use std::process::ExitCode;

use antiphon_wire::Identity;
use clap::{Args, Subcommand};

pub(crate) use dismiss::DismissArgs;
use document::ListedJob;
pub use document::{JobDocument, JobsDocument};
use forget::ForgetArgs;
pub(crate) use retry::RetryArgs;
use text::Notices;

use super::options::UnusedLabArgs;
use super::playbook::{holds_nodes, review_content, review_job, show_interrupted_runs};
use super::{CommandError, FormatArgs, Verdict, conclude};
use crate::cli::console::Console;
use crate::environment::Environment;
use crate::job::{Folder, Job, JobError, JobName, Locks, Overview, State, Successor};
use crate::one_line;
use crate::report::outcome::{Step, undos};
use crate::report::render::Layout;
use crate::run::playbook::Store;
use crate::text::some_nodes;

/// The maximum number of nodes to name in a message.
const NAMED: usize = 100;

/// Options of `antiphon jobs`.
#[derive(Clone, Debug, Default, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct JobsArgs {
    /// The command for one job. Without one, the jobs are listed.
    #[command(subcommand)]
    pub(crate) command: Option<JobsCommand>,
    /// The output options.
    #[command(flatten)]
    pub(crate) format: FormatArgs,
    #[command(flatten)]
    _lab: UnusedLabArgs,
}

/// The commands for one job.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum JobsCommand {
    /// Show a job's nodes, grouped by state
    Show(JobArgs),
    /// Let the next run repeat the action on failed, silent or named nodes; without names, also release a hold
    Retry(RetryArgs),
    /// Let a job finish without certain nodes, or without a region
    Dismiss(DismissArgs),
    /// Remove jobs; running their commands again would then repeat the action on all nodes
    Forget(ForgetArgs),
}

/// Options of a command for one job.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct JobArgs {
    /// The name of the job
    pub(crate) name: String,
    /// The output options.
    #[command(flatten)]
    pub(crate) format: FormatArgs,
    #[command(flatten)]
    _lab: UnusedLabArgs,
}

impl JobsArgs {
    /// Runs the command.
    pub fn run(self, console: &mut Console, environment: &Environment) -> ExitCode {
        let result = self.jobs(console, environment);
        conclude(result.map(Verdict::exit), console)
    }

    /// Runs the command, and returns its result.
    pub fn jobs(
        &self,
        console: &mut Console,
        environment: &Environment,
    ) -> Result<Verdict, CommandError> {
        let folder = Folder::of(environment)?;
        match &self.command {
            None => return list(&folder, self.format, console, environment),
            Some(JobsCommand::Show(args)) => args.show(&folder, console, environment)?,
            Some(JobsCommand::Retry(args)) => args.retry(&folder, console, environment)?,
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
    environment: &Environment,
) -> Result<Verdict, CommandError> {
    let locks = Locks::read();
    let mut verdict = Verdict::Good;
    let mut jobs = Vec::new();
    let mut successors = Vec::new();
    for name in folder.names()? {
        let file = folder.path(&name);
        match folder.overview(&name, |content| review_content(content, environment)) {
            Ok((header, overview)) => {
                successors.extend(Successor::new(&name, &header, &overview));
                jobs.push(ListedJob::new(&header, overview, locks.holder(&file)));
            }
            // Another command has just evicted it.
            Err(JobError::Unknown { .. }) => {}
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
        console.print(&text::table(&jobs, &successors, layout(console, environment)))?;
    }
    Ok(verdict)
}

/// Opens and locks a job, to change it.
fn open(folder: &Folder, name: &JobName, environment: &Environment) -> Result<Job, JobError> {
    let mut job = Job::load_by_name(folder, name)?;
    review_job(&mut job, environment)?;
    Ok(job)
}

impl JobArgs {
    fn show(
        &self,
        folder: &Folder,
        console: &mut Console,
        environment: &Environment,
    ) -> Result<(), CommandError> {
        let name: JobName = self.name.parse()?;
        let mut content = folder.read(&name)?;
        review_content(&mut content, environment);
        let (file, progress) = (folder.path(&name), &content.progress);
        let overview = Overview::new(&file, progress);
        let job = ListedJob::new(&content.header, overview, Locks::read().holder(&file));
        let text = if self.format.is_document() {
            self.format.write(&JobDocument::new(job, progress), 2)
        } else {
            let store = Store::of(environment).ok();
            let is_running = |run: &&str| store.iter().any(|store| store.folder(run).is_running());
            let running = progress.runs.iter().map(String::as_str).find(is_running);
            let warning = folder.successor_warning(&name).filter(|_| !progress.is_finished());
            text::details(
                &job,
                progress,
                Notices { running, warning },
                layout(console, environment),
            )
        };
        Ok(console.print(&text)?)
    }
}

fn layout(console: &Console, environment: &Environment) -> Layout {
    Layout { style: console.style, terminal: environment.terminal }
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
                "{name} {reason}, so nothing was changed; antiphon jobs show lists the nodes with their full names"
            );
            CommandError::Option { option, problem }
        };
        let node = name.parse().ok().filter(|node| job.progress().state(node).is_some());
        let node = node.ok_or_else(|| refuse("is not a node of the job"))?;
        if job.progress().state(&node) == Some(State::Done) && !job.progress().is_open(&node) {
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
        let problem = format!(
            "these nodes belong to an interrupted run; to continue it: antiphon playbook resume {run}"
        );
        return Err(CommandError::Option { option, problem });
    }
    Ok(runs.into_iter().try_for_each(|run| job.abandon_run(run))?)
}

/// Warns if an unfinished job may have been reversed by a later one.
fn report_successor(job: &Job, name: &JobName, folder: &Folder, console: &mut Console) {
    if !job.progress().is_finished()
        && let Some(warning) = folder.successor_warning(name)
    {
        console.warn(&warning);
    }
}

/// Prints whether the hold of a job has ended.
fn report_hold(job: &Job, was_held: bool, console: &mut Console) {
    let Some(summary) = job.summary().filter(|summary| was_held && !summary.finished) else {
        return;
    };
    console.say(&match summary.held_by {
        Some(_) => Step::EndHold.text(&summary.name, job.progress()),
        None => "The job is no longer held, so its next run continues the playbook".to_owned(),
    });
}

/// Reminds the user of the steps that are left to undo, because no retry or dismissal undoes them.
fn report_undos(job: &Job, console: &mut Console) {
    undos(job.progress()).iter().for_each(|step| console.warn(&step.text("", job.progress())));
}

/// Returns the first names of nodes, for a message.
fn some_names(nodes: &[Identity]) -> String {
    some_nodes(nodes.iter().map(Identity::as_str), NAMED)
}
