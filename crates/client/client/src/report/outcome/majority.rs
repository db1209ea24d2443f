//! The closing lines of a command that has stopped without `--stop-at`, because most of its nodes have failed.

use antiphon_output::{human, quoted};

use super::steps::rerun_option;
use crate::job::{Job, JobKind};

/// Returns true if that has kept the job from some of its nodes.
pub(super) fn has_stopped(job: &Job) -> bool {
    job.majority_rule().is_some()
        && job.excess_failures().is_some()
        && (job.has_pending_nodes() || (job.has_earlier_runs() && job.progress().needs_search()))
}

pub(super) fn reason(job: &Job) -> Option<String> {
    let failures = job.excess_failures().filter(|_| has_stopped(job))?;
    Some(format!(
        "No more requests are sent, because most nodes so far have failed or have no result: {failures} of {}.",
        human::count((failures + job.successes()) as u64, "node")
    ))
}

/// Returns the command that continues the job. Returns nothing if the job has not stopped in this way.
pub(super) fn continuation(job: &Job) -> Vec<String> {
    let Some(rule) = job.majority_rule().filter(|_| has_stopped(job)) else { return Vec::new() };
    let Some(options) = options_to_continue(job) else {
        return vec![
            "The job is not stored. To continue without repeating the action, list the nodes above in a file, and add --except FILE --stop-at 100%".to_owned(),
        ];
    };
    let purpose = "To continue despite failures, without repeating the action on any node";
    if rule.arguments.is_empty() {
        return vec![
            format!("{purpose}, rerun the original command with:"),
            format!("  {options}"),
        ];
    }
    // Options after `--` would be taken for inputs.
    let end = rule.arguments.iter().position(|word| word == "--").unwrap_or(rule.arguments.len());
    let mut words: Vec<_> = rule.arguments.iter().map(|word| quoted(word)).collect();
    words.insert(end, options);
    vec![format!("{purpose}, run:"), format!("  antiphon {}", words.join(" "))]
}

/// Returns the options that the original command lacks, or `None` if the job has no file.
fn options_to_continue(job: &Job) -> Option<String> {
    let path = job.path()?;
    let job_option = match job.kind() {
        JobKind::Named { .. } | JobKind::Continued => String::new(),
        JobKind::Unnamed => format!("{} ", rerun_option(job, path)?),
    };
    Some(format!("{job_option}--stop-at 100%"))
}
