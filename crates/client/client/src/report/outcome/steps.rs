//! The steps that help an unfinished job: to wait, to retry, or to dismiss.
//!
//! A step that makes a node repeat an action, or leaves a node out, says so. `antiphon jobs show` prints
//! these lines on standard output, where scripts may read them.

use std::path::Path;

use antiphon_output::quoted;
use antiphon_playbook::HERE;
use antiphon_wire::Identity;

use crate::job::{Gap, Job, JobKind, Progress, Scope, State, name_of_stored};
use crate::text::some_nodes;

/// The maximum number of regions that get a step of their own, because a hub may have a thousand sites.
const REGIONS_MAX: usize = 5;
/// The same for runs of a playbook, and for tasks.
const RUNS_MAX: usize = 10;
/// The maximum number of nodes to name in a step.
const NAMED: usize = 10;

/// The steps that a screen has room for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Detail {
    /// Only the steps without which the job cannot finish.
    Required,
    /// Also the steps that give up on nodes and regions that a later run may still reach.
    All,
}

/// Returns a line for each step. `wait` is the line for nodes and regions that a later run can reach.
pub(crate) fn steps(
    name: &str,
    progress: &Progress,
    wait: Option<&str>,
    detail: Detail,
) -> Vec<String> {
    let mut lines = undos(progress);
    if progress.is_finished() {
        return lines;
    }
    lines.extend(hold(name, progress));
    // The other steps would be refused for the nodes that such a run has reserved.
    if let Some(step) = resume_step(progress) {
        lines.push(step);
        return lines;
    }
    lines.extend(wait.filter(|_| progress.hold.is_none() && can_wait(progress)).map(str::to_owned));
    lines.extend(for_failed_tasks(progress));
    if progress.cached() > 0 {
        lines.push(format!(
            "Puppet keeps its cached catalog on {} of the failed nodes, which --stop-at ignores. Change their puppet.conf before a retry, or pass use_cached_catalog in a new job.",
            progress.cached()
        ));
    }
    lines.extend(for_failed_nodes(name, progress));
    lines.extend(for_other_asked_nodes(name, progress));
    lines.extend(for_regions(name, progress, detail));
    if detail == Detail::All {
        lines.extend(progress.owed_checks().into_iter().take(REGIONS_MAX).map(|region| {
            format!(
                "To continue without the check of {region}, and without its remaining nodes: antiphon jobs dismiss {name} --region {}",
                quoted(region)
            )
        }));
    }
    if detail == Detail::All && progress.count(State::is_waiting) > 0 {
        lines.push(format!("To continue without a missed node: antiphon jobs dismiss {name} NODE"));
        lines.extend(has(progress, State::Absent).then(|| {
            format!(
                "To continue without the missed nodes that may not match: antiphon jobs dismiss {name} --may-not-match"
            )
        }));
        lines.push(format!(
            "To continue without all missed nodes: antiphon jobs dismiss {name} --missed"
        ));
    }
    lines
}

/// Returns the step for a job with an interrupted run.
pub(super) fn resume_step(progress: &Progress) -> Option<String> {
    let run = progress.runs.first()?;
    Some(format!("A run was interrupted. To continue it: antiphon playbook resume {run}"))
}

/// Returns a line for each run that has steps left to undo, the latest first.
pub(crate) fn undos(progress: &Progress) -> Vec<String> {
    let lines = progress.undos.open.iter().rev().map(|left| {
        let host = left.on_this_host.then_some(HERE).into_iter();
        let nodes = some_nodes(host.chain(left.nodes.iter().map(Identity::as_str)), NAMED);
        format!(
            "Steps were not undone on {nodes}. To undo them: antiphon playbook undo {}",
            left.run
        )
    });
    lines.take(RUNS_MAX).collect()
}

/// Returns the reason why a held job asks no node, and how to end that.
pub(super) fn hold_of(job: &Job) -> Option<String> {
    hold(&job.summary()?.name, job.progress())
}

fn hold(name: &str, progress: &Progress) -> Option<String> {
    let (run, step) = (&progress.hold.as_ref()?.run, end_of_hold(name, progress));
    Some(format!("The job is held, because run {run} has failed or was stopped. {step}"))
}

/// Returns the step that ends the hold of a job.
pub(crate) fn end_of_hold(name: &str, progress: &Progress) -> String {
    let effect = nodes_to_retry(progress)
        .map_or_else(String::new, |nodes| format!(" and repeat all steps on {nodes}"));
    format!("To end the hold{effect}: antiphon jobs retry {name}")
}

/// Describes the nodes that `antiphon jobs retry` takes without options, if there are any.
fn nodes_to_retry(progress: &Progress) -> Option<String> {
    let others = match (has(progress, State::Failed), has(progress, State::Undone)) {
        (true, true) => Some("the failed and the undone nodes"),
        (true, false) => Some("the failed nodes"),
        (false, true) => Some("the undone nodes"),
        (false, false) => None,
    };
    if !has(progress, State::Passed) {
        return others.map(str::to_owned);
    }
    let midway = "the nodes that were left midway";
    Some(others.map_or_else(|| midway.to_owned(), |others| format!("{midway}, and on {others}")))
}

/// Returns true if a playbook has ended early for nodes that have not failed.
fn has_unfinished_nodes(progress: &Progress) -> bool {
    has(progress, State::Undone) || has(progress, State::Passed)
}

/// Returns the commands that show the output of failed tasks, which is still on their nodes.
fn for_failed_tasks(progress: &Progress) -> impl Iterator<Item = String> {
    let groups = progress.tasks.group(progress.in_state(State::Failed)).into_iter();
    let lines = groups.filter_map(|(id, nodes)| {
        let nodes = some_nodes(nodes.into_iter().map(Identity::as_str), NAMED);
        Some(format!("To see the task's output on {nodes}: antiphon tasks status {}", quoted(id?)))
    });
    lines.take(RUNS_MAX)
}

/// Returns the step that lets the next run repeat the action on the failed nodes, if there are any.
pub(super) fn retry_step(name: &str, progress: &Progress) -> Option<String> {
    let retried = nodes_to_retry(progress)?;
    let purpose = if has_unfinished_nodes(progress) {
        format!("To repeat all steps on {retried}")
    } else if are_all_failed_nodes_disabled(progress) {
        "To try the disabled nodes again, once Puppet is enabled there".to_owned()
    } else {
        "To let the next run try the failed nodes again".to_owned()
    };
    Some(format!("{purpose}: antiphon jobs retry {name}"))
}

/// Does the same as [`retry_step`] for the silent nodes.
pub(super) fn retry_silent_step(name: &str, progress: &Progress) -> Option<String> {
    // That option also takes the nodes with a running task.
    let nodes = if has_running_task(progress) { "silent and the running" } else { "silent" };
    has(progress, State::Silent).then(|| {
        format!(
            "To let the next run try the {nodes} nodes again, although they may have run the action: antiphon jobs retry {name} --silent"
        )
    })
}

fn has_running_task(progress: &Progress) -> bool {
    progress.counts().running > progress.followable(State::Running)
}

fn are_all_failed_nodes_disabled(progress: &Progress) -> bool {
    progress.disabled_nodes().count() == progress.count(|state| state == State::Failed)
}

fn dismissals_of_failed_nodes(dismiss: &str, progress: &Progress) -> Vec<String> {
    if progress.disabled_nodes().next().is_none() {
        vec![format!("To continue without them: {dismiss} --failed")]
    } else if are_all_failed_nodes_disabled(progress) {
        vec![format!("To continue without them: {dismiss} --disabled")]
    } else {
        vec![
            format!("To continue without the disabled nodes: {dismiss} --disabled"),
            format!("To continue without the failed and the disabled nodes: {dismiss} --failed"),
        ]
    }
}

fn for_failed_nodes(name: &str, progress: &Progress) -> Vec<String> {
    if nodes_to_retry(progress).is_none() {
        return Vec::new();
    }
    let (retry, dismiss) =
        (format!("antiphon jobs retry {name}"), format!("antiphon jobs dismiss {name}"));
    let mut lines = Vec::from_iter(retry_step(name, progress));
    if !has_unfinished_nodes(progress) {
        lines.extend(dismissals_of_failed_nodes(&dismiss, progress));
        return lines;
    }
    // The line about a hold has this step already.
    if progress.hold.is_some() {
        lines.clear();
    }
    if has(progress, State::Failed) {
        lines.extend([
            format!("To continue without the failed nodes: {dismiss} --failed"),
            format!(
                "  and then, to repeat all steps on the unfinished nodes and any failed ones: {retry}"
            ),
        ]);
    }
    lines.extend(has(progress, State::Undone).then(|| format!(
        "To leave out the undone nodes, so that they never complete the playbook: {dismiss} --undone"
    )));
    lines
}

fn for_other_asked_nodes(name: &str, progress: &Progress) -> Vec<String> {
    let dismiss = format!("antiphon jobs dismiss {name}");
    let mut lines = Vec::new();
    if progress.done_but_not_undone() > 0 {
        lines.push(format!("To leave out a node without undoing its steps: {dismiss} NODE"));
    }
    if has(progress, State::Passed) {
        lines.push(format!(
            "To leave the nodes that were left midway as they are: {dismiss} --passed"
        ));
    }
    if let Some(step) = retry_silent_step(name, progress) {
        lines.push(step);
        let nodes = if has(progress, State::Running) { "the silent nodes" } else { "them" };
        lines.push(format!("To continue without {nodes}: {dismiss} --silent"));
    }
    if has_running_task(progress) {
        lines.push(format!(
            "To continue without the results of the running nodes: {dismiss} --running"
        ));
    }
    lines
}

fn has(progress: &Progress, wanted: State) -> bool {
    progress.count(|state| state == wanted) > 0
}

fn for_regions(name: &str, progress: &Progress, detail: Detail) -> Vec<String> {
    let Scope::Regions(open) = &progress.scope else { return Vec::new() };
    // Regions for which waiting does not help come first, so that the limit hides none of them.
    let (gone, others): (Vec<_>, Vec<_>) =
        open.iter().partition(|(_, gap)| **gap == Gap::Unexpected);
    let others =
        others.into_iter().filter(|(_, gap)| detail == Detail::All || **gap == Gap::Unlisted);
    let step = |(region, gap): (&String, &Gap)| {
        let dismiss = format!("antiphon jobs dismiss {name} --region {}", quoted(region));
        match gap {
            Gap::Unexpected => {
                format!("Region {region} is no longer expected. To continue without it: {dismiss}")
            }
            Gap::Unlisted => {
                format!(
                    "Region {region} has no node list. To finish the job without one, omit --strict."
                )
            }
            Gap::Unreached | Gap::Unnamed(_) => {
                format!("To continue without region {region}: {dismiss}")
            }
        }
    };
    gone.into_iter().chain(others).take(REGIONS_MAX).map(step).collect()
}

/// Returns true if the job has started Puppet runs whose results a later run can fetch.
pub(super) fn has_results_to_fetch(progress: &Progress) -> bool {
    progress.followable(State::Running) + progress.followable(State::Silent) > 0
}

/// Returns the option with which the original command continues the job in a file.
pub(super) fn rerun_option(job: &Job, file: &Path) -> Option<String> {
    let has_limit = job.definition().is_some_and(|stored| stored.selection.limit.is_some());
    // With `--except`, the limit would choose further nodes.
    if has_limit && job.kind() == JobKind::Unnamed {
        return Some(format!("--job {}", name_of_stored(file)?));
    }
    Some(format!("--except {}", quoted(&file.to_string_lossy())))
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
        || has_results_to_fetch(progress)
        || progress.count(State::is_waiting) > 0
}
