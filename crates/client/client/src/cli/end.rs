//! Ends a command: saves its job, and prints the lines that [`outcome`](crate::report::outcome) decides.

use std::collections::BTreeSet;

use antiphon_errors::Exit;

use super::CommandError;
use super::session::Session;
use crate::cli::console::Console;
use crate::job::Job;
use crate::one_line;
use crate::report::outcome::{Ending, JobRun, JobUse, Offer, Options, Run, Verdict, decide};
use crate::shortfall::Shortfall;

/// Ends a command whose nodes have this result. Returns its exit code.
pub(super) fn with_result(
    nodes: Verdict,
    shortfall: &Shortfall,
    job: JobUse<'_>,
    console: &mut Console,
) -> Exit {
    let (options, offline) = (options(console), BTreeSet::new());
    print_outcome(&Ending { nodes, shortfall, job, options, failure: None, offline }, console)
}

fn options(console: &Console) -> Options {
    Options { is_at_terminal: console.progress, is_interrupted: console.stop.is_cancelled() }
}

fn print_outcome(ending: &Ending<'_>, console: &mut Console) -> Exit {
    let outcome = decide(ending);
    outcome.lines.iter().for_each(|line| console.say(line));
    outcome.exit
}

/// Ends a command that has found nothing. Returns its error, which mentions missing regions.
pub(super) fn without_nodes(
    error: CommandError,
    shortfall: &Shortfall,
    job: JobUse<'_>,
    console: &mut Console,
) -> CommandError {
    if with_result(Verdict::Nobody, shortfall, job, console) == Exit::Problem {
        CommandError::Incomplete(Box::new(error))
    } else {
        error
    }
}

/// Ends a command that has worked on a job. The job is saved and reported even after an error, because
/// nodes may have acted.
pub(super) fn with_job<E>(
    result: Result<Verdict, E>,
    shortfall: &Shortfall,
    mut job: Job,
    run: Run,
    session: &mut Session<'_>,
) -> Result<Exit, E> {
    let client = &*session.client;
    let missed = shortfall.missed.regions_by_node();
    let own = |node: &str| client.gateway_region.as_deref().filter(|_| client.is_local(node));
    let located = job.record_node_regions(|node| {
        client.region(node).or(own(node)).or_else(|| missed.get(node).copied())
    });
    let save_error =
        located.and_then(|()| job.save_and_mark_if_finished()).err().map(|error| one_line(&error));
    // The job may have no file yet, because the first attempt to store it has failed.
    let needs_file = run.offer == Offer::Always && job.progress().excludes_any();
    let settings =
        client.job_settings.as_ref().filter(|_| needs_file && client.stores_unnamed_jobs);
    let store_error =
        settings.and_then(|settings| job.store(settings).err()).map(|error| one_line(&error));
    let job_run = JobRun { job: &job, run, is_strict: client.is_strict, save_error, store_error };
    let nodes = *result.as_ref().unwrap_or(&Verdict::Partial);
    let ending = Ending {
        nodes,
        shortfall,
        job: JobUse::Run(job_run),
        options: options(session.console),
        failure: session.take_commonest_failure(job.progress()),
        offline: std::mem::take(&mut session.offline),
    };
    let exit = print_outcome(&ending, session.console);
    result.map(|_| exit)
}
