//! `antiphon jobs retry`: lets the next run of a job ask nodes once more.

use std::time::Duration;

use antiphon_output::human;
use antiphon_wire::Identity;
use clap::Args;

use super::{JobArgs, end_interrupted_runs, named_nodes, some_names};
use crate::cli::CommandError;
use crate::console::Console;
use crate::environment::Environment;
use crate::job::{Folder, Job, JobName, State, now_ms};

/// The options of `antiphon jobs retry` that select nodes by their state.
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

/// Options of `antiphon jobs retry`.
#[derive(Clone, Debug, Default, Args)]
#[non_exhaustive]
pub struct RetryNodesArgs {
    /// The job, and the states of its nodes.
    #[command(flatten)]
    pub retry: RetryArgs,
    /// The nodes to ask once more; the job must have asked them, and they must not be done
    #[arg(value_name = "NODE", conflicts_with_all = ["failed", "silent"])]
    pub nodes: Vec<String>,
}

impl RetryArgs {
    /// Retries the nodes with these names, or else those in the chosen states.
    pub(super) fn retry(
        &self,
        names: &[String],
        folder: &Folder,
        console: &mut Console,
        environment: &Environment,
    ) -> Result<(), CommandError> {
        let name: JobName = self.job.name.parse()?;
        let mut job = Job::load_by_name(folder, &name)?;
        let (nodes, option) = if names.is_empty() {
            (self.by_state(&job), "--silent")
        } else {
            let refusal =
                |node: &Identity| (!job.progress().was_asked(node)).then_some("has not been asked");
            (named_nodes(names, &job, "jobs retry", refusal)?, "jobs retry")
        };
        if self.silent || nodes.iter().any(|node| job.progress().is_unanswered(node)) {
            end_interrupted_runs(&mut job, option, environment)?;
            check_silence_is_final(&job, &nodes, option)?;
        }
        let was_held = job.progress().hold.is_some();
        job.retry(nodes.clone())?;
        if names.is_empty() {
            job.end_hold()?;
        }
        if nodes.is_empty() {
            console.say(&format!("Job {name} has no node to retry in that state"));
        } else {
            let (count, names) = (human::count(nodes.len() as u64, "node"), some_names(&nodes));
            console.say(&format!("The next run of job {name} asks {count} once more: {names}"));
        }
        super::report_hold(&job, was_held, console);
        if !name.is_generated() && job.definition().is_some_and(|it| it.is_expired(now_ms())) {
            console.say("The job has expired, so that run needs --except with its file");
        }
        if self.job.format.is_document() {
            self.job.show(folder, console)?;
        }
        Ok(())
    }

    fn by_state(&self, job: &Job) -> Vec<Identity> {
        let is_chosen = |state| match state {
            State::Failed => self.failed || !self.silent,
            State::Silent | State::Running => self.silent,
            State::Done | State::Passed | State::Missed | State::Absent | State::LeftOut(_) => {
                false
            }
        };
        job.progress().in_states(is_chosen).cloned().collect()
    }
}

/// Checks that no request can still make the nodes act that have not answered it.
fn check_silence_is_final(
    job: &Job,
    nodes: &[Identity],
    option: &'static str,
) -> Result<(), CommandError> {
    let progress = job.progress();
    let wait = Duration::from_millis(progress.requests_expire_ms.saturating_sub(now_ms()));
    if wait.is_zero() || !nodes.iter().any(|node| progress.is_unanswered(node)) {
        return Ok(());
    }
    let problem = format!("a request may still be on its way; try again in {}", human::span(wait));
    Err(CommandError::Option { option, problem })
}
