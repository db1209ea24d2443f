//! `antiphon jobs retry`: lets the next run of a job ask nodes once more.

use std::time::Duration;

use antiphon_output::{human, quoted};
use antiphon_wire::Identity;
use clap::Args;

use super::{
    JobArgs, end_interrupted_runs, named_nodes, open, report_hold, report_successor, report_undos,
    some_names,
};
use crate::cli::CommandError;
use crate::cli::console::Console;
use crate::environment::Environment;
use crate::job::{Folder, Job, JobName, State, now_ms};

/// Options of `antiphon jobs retry`.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct RetryArgs {
    /// The job, and the output options.
    #[command(flatten)]
    pub(crate) job: JobArgs,
    /// The nodes that have failed, and those whose steps were undone [default: these, and those that a playbook left midway]
    #[arg(long)]
    pub(crate) failed: bool,
    /// The silent nodes and those with a running task; they may have run the action already
    #[arg(long)]
    pub(crate) silent: bool,
    /// The nodes that repeat the action; they must have been sent the request before, and must not be done
    #[arg(value_name = "NODE", conflicts_with_all = ["failed", "silent"])]
    pub(crate) nodes: Vec<String>,
}

impl RetryArgs {
    /// Retries the nodes that are named, or else those in the chosen states.
    pub(super) fn retry(
        &self,
        folder: &Folder,
        console: &mut Console,
        environment: &Environment,
    ) -> Result<(), CommandError> {
        let name: JobName = self.job.name.parse()?;
        let mut job = open(folder, &name, environment)?;
        let (nodes, option) = if self.nodes.is_empty() {
            (self.by_state(&job), "--silent")
        } else {
            let refusal = |node: &Identity| {
                let state = job.progress().state(node);
                if state == Some(State::Done) {
                    Some("is done")
                } else {
                    // A node on which Puppet is disabled has failed, but does not count as asked.
                    let was_sent = state == Some(State::Failed) || job.progress().was_asked(node);
                    (!was_sent).then_some("has not been sent the request yet")
                }
            };
            (named_nodes(&self.nodes, &job, "jobs retry", refusal)?, "jobs retry")
        };
        if !nodes.is_empty() {
            check_may_reopen(&mut job, &name, folder)?;
        }
        if self.silent || nodes.iter().any(|node| job.progress().is_unanswered(node)) {
            end_interrupted_runs(&mut job, option, environment)?;
            check_silence_is_final(&job, &nodes, option)?;
        }
        let was_held = job.progress().hold.is_some();
        job.retry(nodes.clone())?;
        if self.nodes.is_empty() {
            job.end_hold()?;
        }
        report_successor(&job, &name, folder, console);
        if nodes.is_empty() {
            console.say(&format!("Job {name} has no node to retry in that state"));
        } else {
            let (count, names) = (human::count(nodes.len() as u64, "node"), some_names(&nodes));
            let effect = if job.is_playbook() {
                "repeats all steps of the playbook on"
            } else {
                "sends the request again to"
            };
            console.say(&format!("The next run of job {name} {effect} {count}: {names}"));
        }
        report_hold(&job, was_held, console);
        report_undos(&job, console);
        advice_on_next_run(&job, &name).iter().for_each(|line| console.say(line));
        drop(job);
        if self.job.format.is_document() {
            self.job.show(folder, console, environment)?;
        }
        Ok(())
    }

    fn by_state(&self, job: &Job) -> Vec<Identity> {
        let is_chosen = |state| match state {
            State::Failed | State::Undone => self.failed || !self.silent,
            State::Silent | State::Running => self.silent,
            State::Passed => !self.failed && !self.silent,
            State::Done | State::Missed | State::Absent | State::LeftOut(_) => false,
        };
        // The next run fetches the result of a Puppet run in progress, which must also keep its slot.
        let progress = job.progress();
        let is_in_progress = |node: &Identity| {
            progress.state(node) == Some(State::Running) && progress.is_followable(node)
        };
        progress.in_states(is_chosen).filter(|node| !is_in_progress(node)).cloned().collect()
    }
}

/// Returns the option for the next run, if the job's original command would not continue it.
fn advice_on_next_run(job: &Job, name: &JobName) -> Option<String> {
    let with_file = format!("--except {} --strict", quoted(&job.path()?.to_string_lossy()));
    // A file of 0.5.0 has no selection to compare with that of `--job`.
    let needs_file = job.definition().is_none_or(|definition| definition.is_expired(now_ms()));
    match (name.is_generated(), needs_file) {
        (false, false) => None,
        (false, true) => Some(format!(
            "The job has expired, so in that run replace --job and any --expires with: {with_file}"
        )),
        (true, false) => {
            Some(format!("To start that run, repeat the job's command with: --job {name}"))
        }
        (true, true) => {
            Some(format!("To start that run, repeat the job's command with: {with_file}"))
        }
    }
}

/// Checks that the job is not final, because its cron entry would change nodes that no later job reverses.
fn check_may_reopen(job: &mut Job, name: &JobName, folder: &Folder) -> Result<(), CommandError> {
    job.seal_if_succeeded(name, folder)?;
    if !job.progress().is_final() {
        return Ok(());
    }
    let problem = format!(
        "job {name} stays finished, because a later job has taken its nodes and may have reversed it; to repeat the action on a node, send a new request with -I NODE"
    );
    Err(CommandError::Option { option: "jobs retry", problem })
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
