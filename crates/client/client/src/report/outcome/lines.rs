//! The last lines of a command: what it has missed, what is left of its job, and the next steps.
//!
//! At a terminal, [`brief`](super::brief) replaces them if the command has failed or is unfinished.

use std::collections::BTreeSet;

use antiphon_output::human;
use antiphon_wire::Identity;

use super::steps;
use super::{Ending, JobRun, JobUse};
use crate::job::{Job, JobKind, Progress, State, format_rfc3339};
use crate::replies::puppet_run::missing_logs_warning;
use crate::shortfall::{MissedChange, Shortfall};
use crate::text::some_nodes;

/// The maximum number of nodes to name in a line.
const NAMED: usize = 100;
/// The same for a line with a message.
const NAMED_WITH_MESSAGE: usize = 10;
/// The maximum number of messages for one state. `antiphon jobs show` has all.
const MESSAGES_SHOWN: usize = 10;

/// The note for a job that has met no gateway. A list is advised only for future jobs, because this one
/// refuses another selection.
pub(crate) const WITHOUT_GATEWAY: &str = "note: no gateway lists the offline nodes, so the job can finish without them; to include them in future jobs, use --nodes or --dm puppetdb";

/// Returns the closing lines of a command.
pub(super) fn closing(ending: &Ending<'_>) -> Vec<String> {
    let mut lines = Vec::new();
    if let JobUse::Run(run) = &ending.job {
        lines.extend(storage_warnings(run));
        lines.extend(nothing_sent(run));
    }
    lines.extend(ending.job().and_then(silent_nodes));
    if let JobUse::Run(JobRun { job, .. }) = &ending.job {
        lines.extend(open_nodes(job, ending));
        lines.extend(unconfirmed_nodes(job, false));
    }
    if ending.shows_missed_nodes() || ending.job().is_some_and(Job::is_named_by_job_option) {
        lines.extend(missed_nodes(ending.shortfall));
    }
    lines.extend(lack_of_lists(ending));
    let steps = steps::of_command(ending);
    let steps = steps.iter().flat_map(|step| ending.lines_of(step));
    match &ending.job {
        JobUse::Run(JobRun { job, .. }) if ending.reports_named_job() => {
            lines.extend(standing(job, steps.collect(), ending));
        }
        JobUse::Run(JobRun { job, .. }) if ending.is_stopped() => {
            lines.extend(reason_to_stop(job).into_iter().chain(steps));
        }
        JobUse::None | JobUse::Exceptions(_) | JobUse::Run(_) => lines.extend(steps),
    }
    lines
}

/// Returns the lines for a command without a terminal whose closing lines do not name the offline nodes.
pub(crate) fn unreported_nodes(shortfall: &Shortfall) -> Vec<String> {
    if shortfall.missed_change == MissedChange::None || shortfall.must_report() {
        return Vec::new();
    }
    let mut lines = missed_nodes(shortfall);
    let retirement = steps::retirement(shortfall.missed.nodes.keys());
    lines.extend(retirement.map(|step| step.text("", &Progress::default())));
    lines
}

fn missed_nodes(shortfall: &Shortfall) -> Vec<String> {
    let mut lines = shortfall.missed.lines();
    if shortfall.missed_change == MissedChange::Possible && !shortfall.is_strict {
        lines.push("These nodes may not match the filter.".to_owned());
    }
    lines
}

/// Returns the warnings about a job's file that could not be written.
pub(super) fn storage_warnings(run: &JobRun<'_>) -> impl Iterator<Item = String> {
    let unsaved = run.save_error.iter().map(|error| {
        format!("warning: {error}; later commands may report nodes as silent, so keep this output")
    });
    let unstored = run.store_error.iter().map(|error| {
        format!(
            "warning: cannot record which nodes got the request, so --except cannot finish this job: {error}; set XDG_STATE_HOME to a writable directory"
        )
    });
    unsaved.chain(unstored)
}

/// Returns the line for a run that has started no node, because its exit code may still be 0.
pub(super) fn nothing_sent(JobRun { job, run, .. }: &JobRun<'_>) -> Option<String> {
    // The command has reported this when it opened the job.
    let was_finished =
        job.is_named_by_job_option() && job.progress().is_finished() && !job.has_just_finished();
    // A playbook without a job may have only steps for this host, or be resumed without its file.
    let is_unknown = run.is_playbook && job.kind() == JobKind::Unnamed;
    (!job.has_started_nodes() && !was_finished && !is_unknown)
        .then(|| "Nothing was sent: this run has not started the action on any node.".to_owned())
}

/// Returns the warning for a strict command without `--job` that cannot know all nodes.
pub(super) fn lack_of_lists(ending: &Ending<'_>) -> Option<String> {
    let applies =
        ending.shortfall.is_strict && !ending.job().is_some_and(Job::is_named_by_job_option);
    let cause = ending.shortfall.lack_of_lists(|_| true).filter(|_| applies)?;
    Some(format!(
        "warning: {cause}, so missed nodes may go unnoticed; name the nodes with --nodes, or omit --strict"
    ))
}

/// Names the nodes that stayed silent in earlier commands.
fn silent_nodes(job: &Job) -> Option<String> {
    // A paused or interrupted run has reserved its nodes as silent. A later line names that run.
    if !job.progress().runs.is_empty() {
        return None;
    }
    let nodes = names(job.other_nodes_in_state(State::Silent))?;
    Some(format!(
        "warning: check these nodes, which never replied and will not get the request again, because they may have run it: {nodes}"
    ))
}

/// Names the nodes whose success earlier commands could not confirm.
pub(super) fn unconfirmed_nodes(job: &Job, is_brief: bool) -> Option<String> {
    // The warning about the command's own nodes has the explanation already.
    if job.has_new_unconfirmed_nodes() {
        let nodes = names(job.earlier_unconfirmed_nodes())?;
        return Some(format!("warning: earlier runs are unconfirmed too: {nodes}"));
    }
    let nodes: Vec<_> = job.earlier_unconfirmed_nodes().map(|node| (node.as_str(), None)).collect();
    Some(format!("warning: {}", missing_logs_warning(&nodes, is_brief)?))
}

/// Names the other nodes that earlier commands have left open.
fn open_nodes(job: &Job, ending: &Ending<'_>) -> Vec<String> {
    let mut lines = Vec::new();
    // The resumed run decides about its nodes, and a later line names that run.
    if !job.progress().runs.is_empty() {
        return lines;
    }
    for (state, text) in [
        (State::Failed, "have failed and will not get the request again"),
        (State::Passed, "completed only part of the playbook and will not run it again"),
        (State::Running, "started their work but have not reported a result"),
    ] {
        let Some(nodes) = names(job.other_nodes_in_state(state)) else { continue };
        lines.push(format!("warning: check these nodes, which {text}: {nodes}"));
        lines.extend(messages(job, state));
    }
    lines.extend(names(job.other_nodes_in_state(State::Undone)).map(|nodes| {
        format!("These nodes have not failed, but the playbook ended early and undid some of their steps: {nodes}")
    }));
    lines.extend(messages(job, State::Undone));
    let is_shown = job.is_named_by_job_option() || ending.shows_missed_nodes();
    let shown: BTreeSet<_> = ending.shortfall.missed.names().filter(|_| is_shown).collect();
    let waiting = |state| job.progress().in_state(state);
    // The result of a first run shows these nodes already.
    let missed = waiting(State::Missed)
        .filter(|node| job.has_earlier_runs() && !shown.contains(node.as_str()));
    let (offline, not_asked): (Vec<_>, Vec<_>) =
        missed.partition(|node| !ending.is_cut_short() || ending.offline.contains(node.as_str()));
    lines.extend(
        names(offline.into_iter())
            .map(|nodes| format!("The request has not been sent to these nodes yet: {nodes}")),
    );
    if !not_asked.is_empty() {
        lines.push(format!("Not asked yet: {}", human::count(not_asked.len() as u64, "node")));
    }
    lines.extend(messages(job, State::Missed));
    let absent =
        waiting(State::Absent).filter(|_| job.has_earlier_runs() || job.is_named_by_job_option());
    let (named, others): (Vec<_>, Vec<_>) = absent.partition(|node| shown.contains(node.as_str()));
    if let Some(nodes) = names(others.into_iter()) {
        lines.push(format!(
            "These nodes were offline, and will get the request if they match the filter when they return: {nodes}"
        ));
    } else if !named.is_empty() {
        lines.push(
            "Offline nodes get the request if they match the filter when they return.".to_owned(),
        );
    }
    lines
}

/// Returns a line for each message of the nodes in a state.
fn messages(job: &Job, state: State) -> impl Iterator<Item = String> {
    let groups = job.progress().messages.group(job.other_nodes_in_state(state)).into_iter();
    let lines = groups.filter_map(|(message, nodes)| {
        let nodes = some_nodes(nodes.into_iter().map(Identity::as_str), NAMED_WITH_MESSAGE);
        Some(format!("  {nodes}: {}", message?))
    });
    lines.take(MESSAGES_SHOWN)
}

/// Returns what is left of a named job, followed by the lines of its steps.
fn standing(job: &Job, steps: Vec<String>, ending: &Ending<'_>) -> Vec<String> {
    let Some(summary) = job.summary() else { return Vec::new() };
    let (name, done) = (&summary.name, summary.done());
    let mut lines = Vec::new();
    if summary.without_gateway {
        lines.push(WITHOUT_GATEWAY.to_owned());
    }
    if let Some(at_ms) = job.progress().finished_ms {
        let (at, result) = (format_rfc3339(at_ms), summary.result());
        lines.extend(steps.iter().map(|step| format!("warning: {step}")));
        lines.push(format!("Job {name} was finished at {at}: {result}"));
        return lines;
    }
    lines.push(format!("Job {name} is not finished: {done}; left: {}", summary.left()));
    let headline = ending.leftovers().and_then(|it| it.headline()).map(str::to_owned);
    let mut details =
        format!("To see what is left, and how to finish without it: antiphon jobs show {name}");
    // This does not offer `--allow-missing-regions`, which changes the exit code but finishes no job.
    if job.is_named_by_job_option() && ending.shortfall.regions_to_allow().is_some() {
        details.insert_str(0, "If a region stays unreachable, tell an operator. ");
    }
    let below = reason_to_stop(job).into_iter().chain(headline).chain(steps).chain([details]);
    lines.extend(below.map(|line| format!("  {line}")));
    lines
}

/// Returns the reason why a job asks no further nodes.
fn reason_to_stop(job: &Job) -> Option<String> {
    if let Some(hold) = &job.progress().hold {
        return Some(format!("Run {} has failed or was stopped.", hold.run));
    }
    let failures = job.excess_failures()?;
    if job.majority_rule().is_none() {
        let nodes = human::count(failures as u64, "node");
        return Some(format!(
            "No more requests are sent, because --stop-at does not allow {nodes} to fail or to have no result."
        ));
    }
    if !job.is_stopped_by_majority() {
        return None;
    }
    let all = human::count((failures + job.successes()) as u64, "node");
    Some(format!(
        "No more requests are sent, because most nodes so far have failed or have no result: {failures} of {all}."
    ))
}

fn names<'a>(nodes: impl Iterator<Item = &'a Identity>) -> Option<String> {
    let names = some_nodes(nodes.map(Identity::as_str), NAMED);
    (!names.is_empty()).then_some(names)
}
