//! The end of a command: stores the results, reports what is left of the job, and sets the exit code.

use std::collections::BTreeSet;

use antiphon_output::quoted;
use antiphon_wire::Identity;

use super::EXCEPT;
use crate::cli::discovery::Found;
use crate::cli::{CommandError, Verdict};
use crate::client::Client;
use crate::console::Console;
use crate::job::{Attempt, Job, Standing, State, date};
use crate::limit::Limit;
use crate::missed::Shortfall;
use crate::one_line;
use crate::text::some_nodes;

/// The maximum number of nodes to name in a warning.
const NAMED: usize = 100;

/// The circumstances in which a command ends.
pub(in crate::cli) struct Ending<'a> {
    pub(in crate::cli) attempt: Attempt,
    pub(in crate::cli) shortfall: &'a Shortfall,
    pub(in crate::cli) advice: Advice,
}

/// The need to print the option that finishes a job without a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::cli) enum Advice {
    /// A second run would be another job.
    Never,
    /// The command has missed nodes that it should have reached.
    Always,
    /// Only at a terminal or after a signal, because any message makes cron send mail.
    IfWatched,
}

impl Advice {
    pub(in crate::cli) fn of_command(limit: Option<Limit>, has_gap: bool) -> Self {
        match limit {
            Some(_) => Self::Never,
            None if has_gap => Self::Always,
            None => Self::IfWatched,
        }
    }
}

impl<'a> Ending<'a> {
    pub(in crate::cli) fn of(found: &'a Found, advice: Advice) -> Self {
        let is_complete = found.verdict(Verdict::Good) == Verdict::Good;
        let attempt = if is_complete { Attempt::Complete } else { Attempt::Partial };
        Self { attempt, shortfall: &found.reach.shortfall, advice }
    }
}

/// Saves the job, and prints what is left of it. Returns the result of the command.
pub(in crate::cli) fn conclude<E: From<CommandError>>(
    mut job: Job,
    ending: Ending<'_>,
    result: Result<Verdict, E>,
    client: &Client,
    console: &mut Console,
) -> Result<Verdict, E> {
    let saved = job.close();
    if let Err(error) = &saved {
        console.warn(&format!(
            "{}; later commands may report nodes as silent, so keep this output",
            one_line(error)
        ));
    }
    let result = report_silent(&job, result, console);
    report_earlier(&job, ending.shortfall, console);
    if !job.is_named() {
        let result = ending.shortfall.conclude(result, console);
        let is_watched = console.progress || console.stop.is_cancelled();
        let is_wanted = match ending.advice {
            Advice::Never => false,
            Advice::Always => true,
            Advice::IfWatched => {
                is_watched && job.path().is_some() && job.progress().needs_search()
            }
        };
        if is_wanted {
            offer(&mut job, client, console);
        }
        // The gateways may have forgotten a node that the job still waits for.
        let still_waits = job.is_repeated() && job.earlier(State::Missed).next().is_some();
        if client.is_strict && still_waits && matches!(result, Ok(Verdict::Good)) {
            return Err(CommandError::Unfinished.into());
        }
        return result;
    }
    ending.shortfall.advise_on_regions(console);
    ending.shortfall.name_nodes(console);
    report_standing(&job, console);
    result?;
    let attempt = if console.stop.is_cancelled() { Attempt::Partial } else { ending.attempt };
    match job.progress().standing(attempt) {
        // The next run of the same line would not know that the job is finished.
        Standing::Finished if saved.is_err() => Ok(Verdict::Partial),
        Standing::Finished => Ok(Verdict::Good),
        Standing::Waiting => Err(CommandError::Unfinished.into()),
        Standing::Troubled => Ok(Verdict::Partial),
    }
}

/// Prints what a command that only searches has missed. Returns its result.
pub(in crate::cli) fn conclude_search<E: From<CommandError>>(
    job: &Job,
    mut shortfall: Shortfall,
    result: Result<Verdict, E>,
    console: &mut Console,
) -> Result<Verdict, E> {
    job.narrow(&mut shortfall.missed);
    let result = report_silent(job, result, console);
    shortfall.conclude(result, console)
}

/// Names the nodes that stayed silent in earlier commands. Returns the result of the command, which is
/// partial if there are any.
fn report_silent<E>(
    job: &Job,
    result: Result<Verdict, E>,
    console: &mut Console,
) -> Result<Verdict, E> {
    let Some(silent) = earlier(job, State::Silent) else { return result };
    console.warn(&format!(
        "check these nodes, which never answered, and are not asked again because they may have acted: {silent}"
    ));
    result.map(|verdict| if verdict == Verdict::Good { Verdict::Partial } else { verdict })
}

/// Names the other nodes that earlier commands have left open.
fn report_earlier(job: &Job, shortfall: &Shortfall, console: &mut Console) {
    for (state, text) in [
        (State::Failed, "check these nodes, which have failed, and are not asked again"),
        (State::Running, "check these nodes, which have started the task without a known result"),
    ] {
        if let Some(nodes) = earlier(job, state) {
            console.warn(&format!("{text}: {nodes}"));
        }
    }
    // The result of a first run shows these nodes already.
    if !job.has_history() {
        return;
    }
    let is_shown = job.is_named() || shortfall.is_shown(console);
    let shown: BTreeSet<_> = shortfall.missed.names().filter(|_| is_shown).collect();
    let missed = job.progress().in_state(State::Missed);
    if let Some(nodes) = names(missed.filter(|node| !shown.contains(node.as_str()))) {
        console.say(&format!("These nodes were missed, and have not been asked yet: {nodes}"));
    }
}

fn report_standing(job: &Job, console: &mut Console) {
    let Some(summary) = job.summary() else { return };
    let (name, counts) = (&summary.name, summary.counts);
    if let Some(at_ms) = job.progress().finished_ms {
        let (at, done) = (date(at_ms), counts.done);
        return console.say(&format!("Job {name} was finished at {at}: {done} done"));
    }
    console.say(&format!(
        "Job {name} is not finished: {} done; left: {}",
        counts.done,
        summary.left()
    ));
    if let Some(run) = job.progress().runs.first() {
        console.say(&format!(
            "  A run was interrupted. To continue it: antiphon playbook resume {run}"
        ));
    } else if counts.failed + counts.silent + counts.running > 0 {
        console.say(&format!("  To see the nodes, and how to go on: antiphon jobs show {name}"));
    } else {
        console.say("  Repeat this command later. It asks no node twice.");
    }
}

/// Prints the option that finishes a job. A failure to store it only causes a warning, because the nodes'
/// results are valid without the file.
fn offer(job: &mut Job, client: &Client, console: &mut Console) {
    let Some(settings) = &client.job_settings else { return };
    // If no node was asked, the same command finishes the job without any option.
    if !job.progress().excludes_any() {
        return;
    }
    if client.stores_unnamed_jobs
        && let Err(error) = job.store(settings)
    {
        console.warn(&format!("the asked nodes are not stored for {EXCEPT}: {}; set XDG_STATE_HOME to a writable directory", one_line(&error)));
    }
    if let Some(path) = job.path() {
        console.say(
            "To ask the missed nodes later, and no node twice, repeat the original command with:",
        );
        console.say(&format!("  {EXCEPT} {}", quoted(&path.to_string_lossy())));
    }
}

fn earlier(job: &Job, state: State) -> Option<String> {
    names(job.earlier(state))
}

fn names<'a>(nodes: impl Iterator<Item = &'a Identity>) -> Option<String> {
    let names = some_nodes(nodes.map(Identity::as_str), NAMED);
    (!names.is_empty()).then_some(names)
}
