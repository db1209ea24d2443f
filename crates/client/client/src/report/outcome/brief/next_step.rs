//! Chooses the one step that a command advises at a terminal. `antiphon jobs show` has the others.

use super::rows;
use crate::job::{Job, Progress, State, name_of_stored};
use crate::report::outcome::lines;
use crate::report::outcome::lines::CHECK_MISSED_NODES;
use crate::report::outcome::steps::{
    Detail, end_of_hold, has_results_to_fetch, rerun_option, resume_step, retry_silent_step,
    retry_step, steps, undos,
};
use crate::report::outcome::{Ending, JobRun, JobUse, Offer, Verdict, majority, offline};

/// The text between a step's purpose and its command.
const BEFORE_COMMAND: &str = ": antiphon ";

/// Returns the lines of the step. There are none if nothing is left to do but to read the failure.
pub(super) fn lines(ending: &Ending<'_>) -> Vec<String> {
    let for_job = match &ending.job {
        // Going on would spread the failure, so it is advised only if there is nothing to retry.
        JobUse::Run(run) if majority::has_stopped(run.job) && !can_retry_failures(run.job) => {
            Some(majority::continuation(run.job))
        }
        JobUse::Run(run) if run.job.is_named_by_job_option() || ending.continues_troubled_job() => {
            for_named_job(run.job, ending).map(with_command_apart)
        }
        JobUse::Run(run) => for_unnamed_job(run, ending),
        JobUse::None | JobUse::Exceptions(_) => None,
    };
    let mut lines = for_job.unwrap_or_else(|| {
        let has_missed = ending.shortfall.is_strict && !ending.shortfall.missed.nodes.is_empty();
        let for_nodes = has_missed.then(|| CHECK_MISSED_NODES.to_owned());
        Vec::from_iter(lines::advice_on_regions(ending).or(for_nodes))
    });
    // A node that is gone for good would keep every later change from exiting with 0.
    let has_only_missed = ending.nodes == Verdict::Good && !ending.lacks_region_or_source();
    lines.extend(offline::advice(ending.shortfall).filter(|_| has_only_missed));
    lines
}

/// Returns the name by which `antiphon jobs` finds a job. A copy of its file has none.
pub(super) fn stored_name(job: &Job) -> Option<String> {
    job.path().and_then(name_of_stored).map(|name| name.to_string())
}

fn can_retry_failures(job: &Job) -> bool {
    stored_name(job).is_some() && has_failures(job.progress())
}

fn for_named_job(job: &Job, ending: &Ending<'_>) -> Option<String> {
    let (name, progress) = (&stored_name(job)?, job.progress());
    if progress.hold.is_some() {
        return Some(format!("The job is held. {}", end_of_hold(name, progress)));
    }
    if let Some(leftovers) = lines::leftovers(job, ending) {
        let rerun = if leftovers.has_waiting_nodes() { "Rerun this command later. " } else { "" };
        return Some(format!("{rerun}{}", leftovers.finishing_step(name)));
    }
    // A rerun alone skips the failed nodes. An interrupted run refuses a retry.
    if progress.runs.is_empty() && has_failures(progress) {
        return retry_step(name, progress);
    }
    let steps = steps(name, progress, lines::wait_or_widen(job), Detail::Required);
    // The steps to undo come first, and are among the warnings.
    steps.into_iter().nth(undos(progress).len())
}

fn for_unnamed_job(run: &JobRun<'_>, ending: &Ending<'_>) -> Option<Vec<String>> {
    let progress = run.job.progress();
    if let Some(step) = resume_step(progress) {
        return Some(with_command_apart(step));
    }
    let retry = stored_name(run.job).and_then(|name| {
        if has_failures(progress) && !run.run.is_playbook {
            // The usual text would not fit on one row with a generated name.
            return Some(format!("To retry the failed nodes: antiphon jobs retry {name}"));
        }
        if has_failures(progress) {
            return retry_step(&name, progress);
        }
        retry_silent_step(&name, progress)
            .filter(|_| ending.is_stopped() && !has_results_to_fetch(progress))
    });
    let can_retry = retry.is_some() && run.run.offer != Offer::Never && !run.run.is_playbook;
    let file = lines::file_to_offer(run, ending).or(run.job.path().filter(|_| can_retry))?;
    let option = rerun_option(run.job, file)?;
    Some(match retry {
        Some(retry) => {
            let rerun =
                format!("Then, to skip the nodes that are done, rerun this command with {option}");
            [with_command_apart(retry), vec![rerun]].concat()
        }
        None => vec![
            "To finish later without repeating the action, rerun the original command with:"
                .to_owned(),
            format!("  {option}"),
        ],
    })
}

/// Returns true if a node has failed, was undone or was left midway, apart from those on which Puppet is disabled.
fn has_failures(progress: &Progress) -> bool {
    progress.counts().failed > progress.disabled_nodes().count()
        || progress.count(|state| state == State::Passed) > 0
}

/// Gives the command of a step its own row, if the terminal would otherwise break it and that costs no row.
fn with_command_apart(step: String) -> Vec<String> {
    let apart = step
        .split_once(BEFORE_COMMAND)
        .map(|(purpose, command)| vec![format!("{purpose}:"), format!("  antiphon {command}")]);
    let whole = vec![step];
    apart.filter(|apart| rows(apart) <= rows(&whole)).unwrap_or(whole)
}
