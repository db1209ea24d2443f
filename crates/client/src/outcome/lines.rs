//! The last lines of a command: what it has missed, what is left of its job, and the next steps.

use std::collections::BTreeSet;

use antiphon_output::quoted;
use antiphon_wire::Identity;

use super::{Ending, JobRun, JobUse, Offer};
use crate::job::{Job, State, date};
use crate::text::some_nodes;

/// The maximum number of nodes to name in a line.
const NAMED: usize = 100;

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
            lines.extend(run.save_error.iter().map(|error| {
                format!(
                    "warning: {error}; later commands may report nodes as silent, so keep this output"
                )
            }));
            lines.extend(silent_nodes(run.job));
            lines.extend(open_nodes(run.job, ending));
            if run.job.is_named() {
                lines.extend(advice_on_regions(ending));
                lines.extend(ending.shortfall.missed.lines());
                lines.extend(standing(run.job));
            } else {
                lines.extend(gaps(ending));
                lines.extend(offer(run, ending));
            }
        }
    }
    lines
}

/// Returns what a command without `--job` has missed.
fn gaps(ending: &Ending<'_>) -> Vec<String> {
    let shortfall = ending.shortfall;
    let mut lines = Vec::from_iter(advice_on_regions(ending));
    if shows_missed_nodes(ending) {
        lines.extend(shortfall.missed.lines());
    }
    if !shortfall.is_strict {
        return lines;
    }
    if !shortfall.missed.nodes.is_empty() {
        lines.push(
            "  Check these nodes. If they are gone for good, ask an operator to dismiss them with \
             antiphon region forget REGION --nodes"
                .to_owned(),
        );
    }
    lines.extend(shortfall.lack_of_lists(|_| true).map(|cause| {
        format!(
            "warning: {cause}, so missed nodes may go unnoticed; name the nodes with --nodes, or omit --strict"
        )
    }));
    lines
}

fn shows_missed_nodes(ending: &Ending<'_>) -> bool {
    ending.options.is_at_terminal || ending.shortfall.must_report()
}

/// Returns the steps for the warnings about missing regions, if these make the command fail.
fn advice_on_regions(ending: &Ending<'_>) -> Option<String> {
    let regions = ending.shortfall.regions_to_allow()?;
    Some(format!(
        "If regions stay missing, send the warning to an operator, or accept it with --allow-missing-regions {}",
        quoted(&regions)
    ))
}

/// Names the nodes that stayed silent in earlier commands.
fn silent_nodes(job: &Job) -> Option<String> {
    let nodes = names(job.earlier(State::Silent))?;
    Some(format!(
        "warning: check these nodes, which never answered, and are not asked again because they may have acted: {nodes}"
    ))
}

/// Names the other nodes that earlier commands have left open.
fn open_nodes(job: &Job, ending: &Ending<'_>) -> Vec<String> {
    let mut lines = Vec::new();
    for (state, text) in [
        (State::Failed, "check these nodes, which have failed, and are not asked again"),
        (State::Running, "check these nodes, which have started the task without a known result"),
    ] {
        lines.extend(names(job.earlier(state)).map(|nodes| format!("warning: {text}: {nodes}")));
    }
    // The result of a first run shows these nodes already.
    if !job.has_history() {
        return lines;
    }
    let is_shown = job.is_named() || shows_missed_nodes(ending);
    let shown: BTreeSet<_> = ending.shortfall.missed.names().filter(|_| is_shown).collect();
    let missed = job.progress().in_state(State::Missed);
    if let Some(nodes) = names(missed.filter(|node| !shown.contains(node.as_str()))) {
        lines.push(format!("These nodes were missed, and have not been asked yet: {nodes}"));
    }
    lines
}

/// Returns what is left of a named job, and how to go on.
fn standing(job: &Job) -> Vec<String> {
    let Some(summary) = job.summary() else { return Vec::new() };
    let (name, counts) = (&summary.name, summary.counts);
    if let Some(at_ms) = job.progress().finished_ms {
        return vec![format!("Job {name} was finished at {}: {} done", date(at_ms), counts.done)];
    }
    let step = if let Some(run) = job.progress().runs.first() {
        format!("  A run was interrupted. To continue it: antiphon playbook resume {run}")
    } else if counts.failed + counts.silent + counts.running > 0 {
        format!("  To see the nodes, and how to go on: antiphon jobs show {name}")
    } else {
        "  Repeat this command later. It asks no node twice.".to_owned()
    };
    vec![
        format!("Job {name} is not finished: {} done; left: {}", counts.done, summary.left()),
        step,
    ]
}

/// Returns the option that finishes a job without a name.
fn offer(JobRun { job, run, store_error, .. }: &JobRun<'_>, ending: &Ending<'_>) -> Vec<String> {
    if let Some(error) = store_error {
        return vec![format!(
            "warning: the asked nodes are not stored for --except: {error}; set XDG_STATE_HOME to a writable directory"
        )];
    }
    let is_watched = ending.options.is_at_terminal || ending.options.is_interrupted;
    let is_wanted = match run.offer {
        Offer::Never => false,
        Offer::Always => true,
        Offer::IfWatched => is_watched && job.progress().needs_search(),
    };
    // If no node was asked, the same command finishes the job without any option.
    let Some(path) = job.path().filter(|_| is_wanted && job.progress().excludes_any()) else {
        return Vec::new();
    };
    vec![
        "To ask the missed nodes later, and no node twice, repeat the original command with:"
            .to_owned(),
        format!("  --except {}", quoted(&path.to_string_lossy())),
    ]
}

fn names<'a>(nodes: impl Iterator<Item = &'a Identity>) -> Option<String> {
    let names = some_nodes(nodes.map(Identity::as_str), NAMED);
    (!names.is_empty()).then_some(names)
}
