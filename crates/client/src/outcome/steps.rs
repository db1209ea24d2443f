//! The steps that help an unfinished job: to wait, to retry, or to dismiss.

use antiphon_output::quoted;

use crate::job::{Gap, Job, Progress, Scope, State};

/// The maximum number of regions that get a step of their own, because a hub may have a thousand sites.
const REGIONS_MAX: usize = 5;

/// Returns a line for each step. `wait` is the line for nodes and regions that a later run can reach.
pub(crate) fn steps(name: &str, progress: &Progress, wait: Option<&str>) -> Vec<String> {
    if progress.is_finished() {
        return Vec::new();
    }
    let mut lines = Vec::from_iter(hold(name, progress));
    // The other steps would be refused for the nodes of such a run, which count as silent.
    if let Some(run) = progress.runs.first() {
        lines
            .push(format!("A run was interrupted. To continue it: antiphon playbook resume {run}"));
        return lines;
    }
    lines.extend(for_asked_nodes(name, progress));
    lines.extend(for_regions(name, progress));
    if progress.count(State::is_waiting) > 0 {
        lines.push(format!("To go on without a missed node: antiphon jobs dismiss {name} NODE"));
    }
    lines.extend(wait.filter(|_| progress.hold.is_none() && can_wait(progress)).map(str::to_owned));
    lines
}

/// Returns the reason why a held job asks no node, and how to end that.
pub(super) fn hold_of(job: &Job) -> Option<String> {
    hold(&job.summary()?.name, job.progress())
}

fn hold(name: &str, progress: &Progress) -> Option<String> {
    let run = &progress.hold.as_ref()?.run;
    Some(format!(
        "The job is held, because run {run} has failed or was stopped. It asks no node until you run: antiphon jobs retry {name}"
    ))
}

fn for_asked_nodes(name: &str, progress: &Progress) -> Vec<String> {
    let has = |wanted| progress.count(|state| state == wanted) > 0;
    let (retry, dismiss) =
        (format!("antiphon jobs retry {name}"), format!("antiphon jobs dismiss {name}"));
    let mut lines = Vec::new();
    if has(State::Failed) {
        lines.push(format!("To ask the failed nodes once more: {retry}"));
        lines.push(format!("To go on without them: {dismiss} --failed"));
    }
    if has(State::Passed) {
        lines.push(format!("To run all steps again on a node that has passed: {retry} NODE"));
        lines.push(format!("To leave those that have passed as they are: {dismiss} --passed"));
    }
    if has(State::Silent) {
        lines.push(format!(
            "To ask the silent nodes once more, although they may have acted: {retry} --silent"
        ));
        lines.push(format!("To go on without them: {dismiss} --silent"));
    }
    if has(State::Running) {
        lines.push(format!("To go on without the results of running tasks: {dismiss} --running"));
    }
    lines
}

fn for_regions(name: &str, progress: &Progress) -> Vec<String> {
    let Scope::Regions(open) = &progress.scope else { return Vec::new() };
    // Regions for which waiting does not help come first, so that the limit hides none of them.
    let (gone, others): (Vec<_>, Vec<_>) =
        open.iter().partition(|(_, gap)| **gap == Gap::Unexpected);
    let step = |(region, gap): (&String, &Gap)| {
        let dismiss = format!("antiphon jobs dismiss {name} --region {}", quoted(region));
        match gap {
            Gap::Unexpected => {
                format!("Region {region} is no longer expected. To go on without it: {dismiss}")
            }
            Gap::Unlisted => {
                format!("Region {region} has no list of its nodes. To accept that, omit --strict.")
            }
            Gap::Unreached | Gap::Unnamed(_) => {
                format!("To go on without region {region}: {dismiss}")
            }
        }
    };
    gone.into_iter().chain(others).take(REGIONS_MAX).map(step).collect()
}

/// Returns true if a later run may get further without a person's help.
fn can_wait(progress: &Progress) -> bool {
    let may_return = match &progress.scope {
        Scope::Everywhere => true,
        Scope::Regions(open) => open.values().any(|gap| *gap != Gap::Unexpected),
    };
    let has_task = progress.in_state(State::Running).any(|node| progress.tasks.of(node).is_some());
    may_return || has_task || progress.count(State::is_waiting) > 0
}
