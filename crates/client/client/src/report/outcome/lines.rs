//! The last lines of a command: what it has missed, what is left of its job, and the next steps.
//!
//! At a terminal, [`brief`](super::brief) replaces them if the command has failed or is unfinished.

use std::collections::BTreeSet;
use std::path::Path;

use antiphon_output::{human, quoted};
use antiphon_wire::Identity;

use super::steps::{
    Detail, has_results_to_fetch, hold_of, rerun_option, resume_step, retry_silent_step,
    retry_step, steps, undos,
};
use super::{Ending, JobRun, JobUse, Leftovers, Offer, majority, offline};
use crate::job::{Job, JobKind, Scope, State, format_rfc3339, name_of_stored};
use crate::replies::puppet_run::missing_logs_warning;
use crate::shortfall::Shortfall;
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

/// The step for the nodes that a strict command has missed.
pub(super) const CHECK_MISSED_NODES: &str =
    "Check these nodes. To continue without one, list it in a file and add --except FILE";

/// Returns the closing lines of a command.
pub(super) fn closing(ending: &Ending<'_>) -> Vec<String> {
    let mut lines = Vec::new();
    match &ending.job {
        JobUse::None => lines.extend(gaps(ending)),
        JobUse::Exceptions(job) => {
            lines.extend(silent_nodes(job));
            lines.extend(gaps(ending));
        }
        JobUse::Run(run) => {
            lines.extend(storage_warnings(run));
            lines.extend(nothing_sent(run));
            lines.extend(silent_nodes(run.job));
            lines.extend(open_nodes(run.job, ending));
            lines.extend(unconfirmed_nodes(run.job));
            if run.job.is_named_by_job_option() {
                lines.extend(ending.shortfall.missed.lines());
                lines.extend(standing(run.job, ending));
            } else {
                lines.extend(gaps(ending));
                if ending.continues_troubled_job() {
                    lines.extend(standing(run.job, ending));
                } else {
                    lines.extend(reminders(run.job));
                    lines.extend(reason_to_stop(run.job, ending));
                }
                lines.extend(offer(run, ending));
            }
            lines.extend(majority::continuation(run.job));
        }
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

/// Returns what a command without `--job` has missed.
fn gaps(ending: &Ending<'_>) -> Vec<String> {
    let shortfall = ending.shortfall;
    let mut lines = Vec::from_iter(advice_on_regions(ending));
    if shows_missed_nodes(ending) {
        lines.extend(shortfall.missed.lines());
    }
    if !shortfall.is_strict {
        lines.extend(offline::advice(shortfall).filter(|_| shows_missed_nodes(ending)));
        return lines;
    }
    lines.extend(advice_on_nodes(shortfall));
    lines.extend(lack_of_lists(ending));
    lines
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

/// Returns the steps for the nodes that a strict command has missed.
fn advice_on_nodes(shortfall: &Shortfall) -> Vec<String> {
    if shortfall.missed.nodes.is_empty() {
        return Vec::new();
    }
    let mut lines = vec![format!("  {CHECK_MISSED_NODES}")];
    let Some(retirement) = offline::retirement(&shortfall.missed) else { return lines };
    if !shortfall.is_for_all {
        lines.push(
            "  They may not match your filter. With --dm puppetdb, only nodes that PuppetDB selects can be missed"
                .to_owned(),
        );
    }
    lines.push(format!("  {retirement}"));
    lines
}

fn shows_missed_nodes(ending: &Ending<'_>) -> bool {
    ending.options.is_at_terminal || ending.shortfall.must_report()
}

/// Returns the steps for the warnings about missing regions, if these make the command fail.
pub(super) fn advice_on_regions(ending: &Ending<'_>) -> Option<String> {
    let regions = ending.shortfall.regions_to_allow()?;
    Some(format!(
        "If regions stay missing, send the warning to an operator, or accept it with --allow-missing-regions {}",
        quoted(&regions)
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
pub(super) fn unconfirmed_nodes(job: &Job) -> Option<String> {
    // The warning about the command's own nodes has the explanation already.
    if job.has_new_unconfirmed_nodes() {
        let nodes = names(job.earlier_unconfirmed_nodes())?;
        return Some(format!("warning: earlier runs are unconfirmed too: {nodes}"));
    }
    let nodes: Vec<_> = job.earlier_unconfirmed_nodes().map(|node| (node.as_str(), None)).collect();
    Some(format!("warning: {}", missing_logs_warning(&nodes)?))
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
    let is_shown = job.is_named_by_job_option() || shows_missed_nodes(ending);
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

/// Returns what is left of a named job, and how to continue.
fn standing(job: &Job, ending: &Ending<'_>) -> Vec<String> {
    let Some(summary) = job.summary() else { return Vec::new() };
    let (name, done) = (&summary.name, summary.done());
    let mut lines = Vec::new();
    if summary.without_gateway {
        lines.push(WITHOUT_GATEWAY.to_owned());
    }
    if let Some(at_ms) = job.progress().finished_ms {
        lines.extend(reminders(job));
        lines.push(format!(
            "Job {name} was finished at {}: {}",
            format_rfc3339(at_ms),
            summary.result()
        ));
        return lines;
    }
    lines.push(format!("Job {name} is not finished: {done}; left: {}", summary.left()));
    lines.extend(reason_to_stop_at(job).map(|reason| format!("  {reason}")));
    if let Some(leftovers) = leftovers(job, ending) {
        let steps = steps_for_leftovers(name, job, leftovers);
        lines.extend(steps.iter().map(|step| format!("  {step}")));
        return lines;
    }
    let steps = steps(name, job.progress(), wait_or_widen(job), Detail::Required);
    lines.extend(steps.iter().map(|step| format!("  {step}")));
    lines.push(format!("  {}: antiphon jobs show {name}", purpose_of_details(job, ending)));
    lines
}

/// Returns the nodes that are left, unless something has kept this run from nodes that it could have reached.
pub(super) fn leftovers(job: &Job, ending: &Ending<'_>) -> Option<Leftovers> {
    Leftovers::of(job.progress())
        .filter(|_| !ending.is_cut_short() && !ending.lacks_region_or_source())
}

fn steps_for_leftovers(name: &str, job: &Job, leftovers: Leftovers) -> Vec<String> {
    let progress = job.progress();
    let mut steps = undos(progress);
    steps.extend(leftovers.headline().or_else(|| wait_or_widen(job)).map(str::to_owned));
    steps.extend(retry_step(name, progress));
    steps.push(leftovers.finishing_step(name));
    // Neither a playbook nor `--from-job` accepts that option.
    if leftovers.may_not_match() && !job.is_playbook() && !job.has_origin() {
        steps.push(
            "With --dm puppetdb, future jobs wait only for the offline nodes that match."
                .to_owned(),
        );
    }
    steps.push(format!("To see its nodes: antiphon jobs show {name}"));
    steps
}

/// Returns the reason to run `antiphon jobs show`, which has the steps that a run does not print.
fn purpose_of_details(job: &Job, ending: &Ending<'_>) -> &'static str {
    let progress = job.progress();
    let has_open_region = matches!(&progress.scope, Scope::Regions(open) if !open.is_empty());
    // This does not offer `--allow-missing-regions`, which changes the exit code but finishes no job.
    if job.is_named_by_job_option() && ending.shortfall.regions_to_allow().is_some() {
        "If a region stays unreachable, tell an operator. To see what is left, and how to finish without it"
    } else if progress.count(State::is_waiting) > 0 || has_open_region {
        "To see what is left, and how to finish without it"
    } else {
        "To see its nodes"
    }
}

/// Returns a warning for each run that has steps left to undo.
pub(super) fn reminders(job: &Job) -> impl Iterator<Item = String> {
    undos(job.progress()).into_iter().map(|line| format!("warning: {line}"))
}

/// Returns the step for the nodes and regions that a named job has not reached yet, if a run can help.
pub(super) fn wait_or_widen(job: &Job) -> Option<&'static str> {
    let progress = job.progress();
    let waits_for_new_nodes = progress.count(State::is_waiting) > progress.retried().count();
    if has_results_to_fetch(progress) {
        Some(
            "Rerun this command to ask for the missing results again. It does not repeat those runs.",
        )
    } else if job.excess_failures().is_some() && progress.counts().running == 0 {
        None
    } else if job.is_at_limit() && (waits_for_new_nodes || !progress.scope.is_empty()) {
        Some("The job has reached its --limit. To continue, raise the limit or remove it.")
    } else {
        Some("Rerun this command later. Nodes that have already run the action will not repeat it.")
    }
}

/// Returns the reason why a command without `--job` has not asked all its nodes.
fn reason_to_stop(job: &Job, ending: &Ending<'_>) -> Option<String> {
    if !ending.is_stopped() {
        return None;
    }
    reason_to_stop_at(job).or_else(|| hold_of(job)).or_else(|| resume_step(job.progress()))
}

fn reason_to_stop_at(job: &Job) -> Option<String> {
    if job.majority_rule().is_some() {
        return majority::reason(job);
    }
    let nodes = human::count(job.excess_failures()? as u64, "node");
    Some(format!(
        "No more requests are sent, because --stop-at does not allow {nodes} to fail or to have no result."
    ))
}

/// Returns the file with which `--except` finishes a job without a name, if the command should offer that.
pub(super) fn file_to_offer<'a>(
    JobRun { job, run, .. }: &JobRun<'a>,
    ending: &Ending<'_>,
) -> Option<&'a Path> {
    let is_watched = ending.options.is_at_terminal || ending.options.is_interrupted;
    let is_wanted = match run.offer {
        Offer::Never => false,
        Offer::Always => true,
        Offer::IfWatched => {
            is_watched && (job.progress().needs_search() || has_results_to_fetch(job.progress()))
        }
    };
    // If no node was asked, the same command finishes the job without any option.
    let can_help = job.progress().excludes_any() && job.progress().runs.is_empty();
    if is_wanted && can_help { job.path() } else { None }
}

/// Returns the lines that offer to finish a job without a name.
fn offer(run: &JobRun<'_>, ending: &Ending<'_>) -> Vec<String> {
    let job = run.job;
    // The option alone would not continue such a job.
    if majority::has_stopped(job) {
        return retries_before_rerun(job, ending);
    }
    let Some(option) = file_to_offer(run, ending).and_then(|file| rerun_option(job, file)) else {
        return Vec::new();
    };
    let purpose = if has_results_to_fetch(job.progress()) {
        "To ask for the missing results and reach any remaining nodes, without repeating a run"
    } else if job.progress().has_debts() {
        "To finish the playbook, with the checks and final steps that it still owes"
    } else {
        "To reach the missed nodes later without repeating the action on the others"
    };
    let mut lines = retries_before_rerun(job, ending);
    lines.push(format!("{purpose}, rerun the original command with:"));
    lines.push(format!("  {option}"));
    lines
}

/// Returns the steps without which `--except` would skip the nodes in trouble, such as a failed canary.
fn retries_before_rerun(job: &Job, ending: &Ending<'_>) -> Vec<String> {
    // A named job has printed its steps already, and `jobs retry` cannot find a copy of a file.
    let name = job.path().and_then(name_of_stored).filter(|_| !ending.continues_troubled_job());
    let Some(name) = name.map(|name| name.to_string()) else { return Vec::new() };
    let progress = job.progress();
    let mut lines = Vec::from_iter(retry_step(&name, progress));
    if ending.is_stopped() && !has_results_to_fetch(progress) {
        lines.extend(retry_silent_step(&name, progress));
    }
    if !lines.is_empty() {
        lines.push(
            "  Do that first, or the command below leaves those nodes as they are.".to_owned(),
        );
    }
    lines
}

fn names<'a>(nodes: impl Iterator<Item = &'a Identity>) -> Option<String> {
    let names = some_nodes(nodes.map(Identity::as_str), NAMED);
    (!names.is_empty()).then_some(names)
}
