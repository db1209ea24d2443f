//! Chooses the steps that help after a command, in order. Pure. [`wording`] has their sentences.
//!
//! People paste the first step, so it never spreads a failure, and never gives up on a node. It restores what was
//! left midway, retries what has failed, or reruns later, and it never repeats the action on a silent node. The
//! steps that give up come after it. A terminal shows the first step, and other output shows more.

mod wording;

use std::path::Path;

use antiphon_output::quoted;
use antiphon_wire::Identity;

use super::{Ending, JobRun, JobUse, Leftovers, Offer};
use crate::job::{Gap, Job, JobKind, NotUndone, Progress, Remark, Scope, State, name_of_stored};
use crate::shortfall::MissedChange;
use crate::shortfall::missed::UNKNOWN_REGION;

/// The maximum number of regions that get a step of their own, because a hub may have a thousand sites.
const REGIONS_MAX: usize = 5;
/// The same for runs of a playbook, and for tasks.
const RUNS_MAX: usize = 10;

/// One thing that a person can do.
#[derive(Clone, Debug)]
pub(crate) enum Step<'a> {
    Undo(&'a NotUndone),
    EndHold,
    Resume(&'a str),
    /// Runs a playbook without a job again.
    RepeatPlaybook,
    Retry,
    RetryDisabled,
    RerunLater,
    FetchResults,
    RaiseLimit,
    /// Continues the job from another command line, with this option.
    Continue(String),
    /// Reruns a command without `--job`, with this option.
    RerunWith(String),
    /// Does the same after a retry.
    RerunAfterRetry(String),
    CheckSilent,
    ShowTask(&'a str, Vec<&'a Identity>),
    FixCachedCatalog,
    AvoidDaemon,
    OmitStrict(&'a str),
    /// Reports missing regions, or accepts them with this value of `--allow-missing-regions`.
    ReportRegions(String),
    CheckMissed,
    SelectWithPuppetDb,
    RetrySilent,
    /// Gives up on some nodes. Has the cost, and the arguments of `antiphon jobs dismiss`.
    Dismiss(&'static str, &'static str),
    DismissLeftovers(Leftovers),
    DismissRegion(&'a str, Gap),
    DismissCheck(&'a str),
    /// Continues despite the automatic stop, by the job's file if it has one.
    GoOn(&'a Job),
    /// Retires a node of this region, or of one of several.
    Retire(Option<&'a str>),
}

/// The steps that a screen has room for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Detail {
    /// Only the steps without which the job cannot finish.
    Required,
    /// Also the steps that give up on nodes and regions that a later run may still reach.
    All,
}

/// Returns the steps after a command.
pub(super) fn of_command<'a>(ending: &'a Ending<'_>) -> Vec<Step<'a>> {
    let JobUse::Run(run) = &ending.job else { return for_shortfall(ending) };
    let job = run.job;
    let mut steps = if ending.reports_named_job() {
        of_job(job.progress(), next_run(job), Detail::Required, ending.leftovers())
    } else {
        for_unnamed_job(run, ending)
    };
    if job.is_stopped_by_majority() {
        steps.push(Step::GoOn(job));
    }
    if !job.is_named_by_job_option() {
        steps.extend(for_shortfall(ending));
    } else if ending.leftovers().is_some_and(Leftovers::may_not_match)
        && !job.is_playbook()
        && !job.has_origin()
    {
        steps.push(Step::SelectWithPuppetDb);
    }
    steps
}

/// Returns the steps for a job with a name. `next_run` reaches the nodes and regions that it waits for.
pub(crate) fn of_job<'a>(
    progress: &'a Progress,
    next_run: Option<Step<'a>>,
    detail: Detail,
    leftovers: Option<Leftovers>,
) -> Vec<Step<'a>> {
    if progress.is_finished() {
        return undos(progress);
    }
    let mut steps = restorations(progress);
    // The other steps would be refused for the nodes that an interrupted run has reserved.
    if !progress.runs.is_empty() {
        return steps;
    }
    steps.extend(repairs(progress));
    if progress.hold.is_none() {
        if can_retry(progress) {
            steps.push(Step::Retry);
        }
        // A run that fetches results may still hear from the silent nodes.
        if progress.has(State::Silent) && !progress.has_results_to_fetch() {
            steps.push(Step::CheckSilent);
        }
        if can_wait(progress) {
            steps.extend(next_run);
        }
        if has_only_disabled_failures(progress) {
            steps.push(Step::RetryDisabled);
        }
    }
    let tasks = progress.tasks.group(progress.in_state(State::Failed)).into_iter();
    steps.extend(tasks.filter_map(|(id, nodes)| Some(Step::ShowTask(id?, nodes))).take(RUNS_MAX));
    match leftovers {
        Some(leftovers) => steps.push(Step::DismissLeftovers(leftovers)),
        None => steps.extend(ways_to_give_up(progress, detail)),
    }
    steps
}

/// Returns the steps for what earlier runs of a playbook have left midway.
fn restorations(progress: &Progress) -> Vec<Step<'_>> {
    let mut steps = undos(progress);
    if progress.hold.is_some() {
        // No failed node would show whether the cause is gone before the playbook reaches further ones.
        if progress.has(State::Silent) && !progress.has(State::Failed) {
            steps.push(Step::CheckSilent);
        }
        steps.push(Step::EndHold);
    }
    steps.extend(progress.runs.first().map(|run| Step::Resume(run)));
    steps
}

/// Returns a step for each run that has steps left to undo, the latest first.
pub(crate) fn undos(progress: &Progress) -> Vec<Step<'_>> {
    progress.undos.open.iter().rev().take(RUNS_MAX).map(Step::Undo).collect()
}

/// Returns the step for the nodes and regions that a named job has not reached yet, if a run can help.
fn next_run(job: &Job) -> Option<Step<'static>> {
    let progress = job.progress();
    let retried = progress.retried().count();
    let waits_for_new_nodes = progress.count(State::is_waiting) > retried;
    if progress.has_results_to_fetch() {
        Some(Step::FetchResults)
    } else if job.excess_failures().is_some() && progress.counts().running + retried == 0 {
        None
    } else if job.is_at_limit() && (waits_for_new_nodes || !progress.scope.is_empty()) {
        Some(Step::RaiseLimit)
    } else {
        Some(Step::RerunLater)
    }
}

fn for_unnamed_job<'a>(run: &JobRun<'a>, ending: &Ending<'_>) -> Vec<Step<'a>> {
    let (job, progress) = (run.job, run.job.progress());
    let mut steps = restorations(progress);
    if !progress.runs.is_empty() {
        return steps;
    }
    if run.run.has_midway_nodes && job.path().is_none() {
        steps.push(Step::RepeatPlaybook);
    }
    // `antiphon jobs` cannot find a copy of a file.
    let is_amendable = job.path().and_then(name_of_stored).is_some();
    // Without a terminal, any further message would make cron send mail.
    let offers_retry = job.is_stopped_by_majority()
        || (ending.options.is_at_terminal && run.run.offer != Offer::Never && !run.run.is_playbook);
    let has_retry = is_amendable && can_retry(progress);
    let is_stopped_by_silence = is_amendable
        && ending.is_stopped()
        && progress.has(State::Silent)
        && !progress.has_results_to_fetch();
    let mut file = file_to_offer(run, ending);
    if offers_retry && (has_retry || is_stopped_by_silence) {
        file = job.path();
    }
    let Some(option) = file.and_then(|file| rerun_option(job, file)) else { return steps };
    steps.extend(repairs(progress));
    if has_retry {
        steps.extend([Step::Retry, Step::RerunAfterRetry(option)]);
    } else if is_stopped_by_silence {
        steps.push(Step::CheckSilent);
    } else if !job.is_stopped_by_majority() {
        steps.push(Step::RerunWith(option));
    }
    if is_stopped_by_silence {
        steps.push(Step::RetrySilent);
    }
    steps
}

/// Returns the steps for the regions and nodes that a command without `--job` has missed.
fn for_shortfall<'a>(ending: &'a Ending<'_>) -> Vec<Step<'a>> {
    let shortfall = ending.shortfall;
    let mut steps = Vec::from_iter(shortfall.regions_to_allow().map(Step::ReportRegions));
    let is_strict = shortfall.is_strict && !shortfall.missed.nodes.is_empty();
    if is_strict {
        steps.push(Step::CheckMissed);
    }
    if is_strict && !shortfall.is_for_all {
        steps.push(Step::SelectWithPuppetDb);
    }
    if is_strict || (shortfall.missed_change != MissedChange::None && ending.shows_missed_nodes()) {
        steps.extend(retirement(shortfall.missed.nodes.keys()));
    }
    steps
}

/// Returns the step that retires a missed node of these regions.
pub(super) fn retirement<'a>(regions: impl Iterator<Item = &'a String>) -> Option<Step<'a>> {
    let regions: Vec<_> = regions.filter(|region| *region != UNKNOWN_REGION).collect();
    match regions.as_slice() {
        [] => None,
        [only] => Some(Step::Retire(Some(only))),
        [_, _, ..] => Some(Step::Retire(None)),
    }
}

/// Returns the steps for failures that a plain retry would only repeat.
fn repairs(progress: &Progress) -> Vec<Step<'_>> {
    let mut steps = Vec::new();
    if progress.cached() > 0 {
        steps.push(Step::FixCachedCatalog);
    }
    if progress.nodes_with(Remark::RefusedByDaemon).next().is_some() {
        steps.push(Step::AvoidDaemon);
    }
    steps
}

/// Returns the steps that repeat the action on silent nodes, or finish a job without some of its work.
fn ways_to_give_up(progress: &Progress, detail: Detail) -> Vec<Step<'_>> {
    let has = |state| progress.has(state);
    let (has_disabled, has_others) =
        (progress.disabled_nodes().next().is_some(), !has_only_disabled_failures(progress));
    let gives_up_waiting = detail == Detail::All && progress.count(State::is_waiting) > 0;
    let mut steps = Vec::new();
    if has(State::Silent) {
        steps.push(Step::RetrySilent);
    }
    let dismissals = [
        (has_disabled, "To continue without the disabled nodes", "--disabled"),
        (has(State::Failed) && has_others, "To continue without the failed nodes", "--failed"),
        (
            has(State::Undone),
            "To leave out the undone nodes, so that they never complete the playbook",
            "--undone",
        ),
        (
            progress.done_but_not_undone() > 0,
            "To leave out a node without undoing its steps",
            "NODE",
        ),
        (has(State::Passed), "To leave the nodes that were left midway as they are", "--passed"),
        (has(State::Silent), "To continue without the silent nodes", "--silent"),
        (
            progress.has_running_task(),
            "To continue without the results of the running nodes",
            "--running",
        ),
        (gives_up_waiting, "To continue without a missed node", "NODE"),
        (
            gives_up_waiting && has(State::Absent),
            "To continue without the missed nodes that may not match",
            "--may-not-match",
        ),
        (gives_up_waiting, "To continue without all missed nodes", "--missed"),
    ];
    let dismissals = dismissals.into_iter().filter(|(applies, ..)| *applies);
    steps.extend(dismissals.map(|(_, cost, arguments)| Step::Dismiss(cost, arguments)));
    steps.extend(for_regions(progress, detail));
    if detail == Detail::All {
        steps.extend(progress.owed_checks().into_iter().take(REGIONS_MAX).map(Step::DismissCheck));
    }
    steps
}

fn for_regions(progress: &Progress, detail: Detail) -> Vec<Step<'_>> {
    let Scope::Regions(open) = &progress.scope else { return Vec::new() };
    // Regions for which waiting does not help come first, so that the limit hides none of them.
    let (gone, others): (Vec<_>, Vec<_>) =
        open.iter().partition(|(_, gap)| **gap == Gap::Unexpected);
    let others =
        others.into_iter().filter(|(_, gap)| detail == Detail::All || **gap == Gap::Unlisted);
    let regions = gone.into_iter().chain(others).take(REGIONS_MAX);
    regions
        .map(|(region, gap)| match gap {
            Gap::Unlisted => Step::OmitStrict(region),
            Gap::Unexpected | Gap::Unreached | Gap::Unnamed(_) => Step::DismissRegion(region, *gap),
        })
        .collect()
}

/// Returns the file with which `--except` finishes a job without a name, if the command should offer that.
pub(super) fn file_to_offer<'a>(
    JobRun { job, run, .. }: &JobRun<'a>,
    ending: &Ending<'_>,
) -> Option<&'a Path> {
    let progress = job.progress();
    let is_watched = ending.options.is_at_terminal || ending.options.is_interrupted;
    let is_wanted = match run.offer {
        Offer::Never => false,
        Offer::Always => true,
        Offer::IfWatched => {
            is_watched && (progress.needs_search() || progress.has_results_to_fetch())
        }
    };
    // If no node was asked, the same command finishes the job without any option.
    if is_wanted && progress.excludes_any() && progress.runs.is_empty() { job.path() } else { None }
}

/// Returns the option with which the original command continues the job in a file.
fn rerun_option(job: &Job, file: &Path) -> Option<String> {
    let has_limit = job.definition().is_some_and(|stored| stored.selection.limit.is_some());
    // With `--except`, the limit would choose further nodes.
    if has_limit && job.kind() == JobKind::Unnamed {
        return Some(format!("--job {}", name_of_stored(file)?));
    }
    Some(format!("--except {}", quoted(&file.to_string_lossy())))
}

/// Returns true if a node has failed, was undone or was left midway, and repairing it is up to the user.
fn can_retry(progress: &Progress) -> bool {
    let lasting = [Remark::RefusedByDaemon, Remark::AlreadySo, Remark::NotApplicable];
    let refused = lasting.into_iter().flat_map(|remark| progress.nodes_with(remark));
    progress.counts().failed > refused.chain(progress.disabled_nodes()).count()
        || progress.has(State::Passed)
}

fn has_only_disabled_failures(progress: &Progress) -> bool {
    let disabled = progress.disabled_nodes().count();
    disabled > 0 && disabled == progress.counts().failed && !progress.has(State::Passed)
}

/// Returns true if a later run may get further without a person's help.
fn can_wait(progress: &Progress) -> bool {
    let may_return = match &progress.scope {
        Scope::Everywhere => true,
        Scope::Regions(open) => open.values().any(|gap| *gap != Gap::Unexpected),
    };
    let has_task = progress.in_state(State::Running).any(|node| progress.tasks.of(node).is_some());
    may_return
        || has_task
        || progress.has_debts()
        || progress.has_results_to_fetch()
        || progress.count(State::is_waiting) > 0
}
