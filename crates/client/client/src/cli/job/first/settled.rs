//! Checks that the job of `--from-job` can no longer make a node act, so that no late `disable` follows
//! an `enable`.

use std::time::Duration;

use antiphon_output::{human, quoted};

use crate::cli::console::Console;
use crate::cli::playbook::holds_nodes;
use crate::environment::Environment;
use crate::job::{Content, JobError, JobName, Progress, Scope, State, format_rfc3339, now_ms};

/// The maximum number of regions that get a step of their own, because a hub may have a thousand sites.
const REGIONS_MAX: usize = 20;

/// Fails if the job may still ask nodes, or if one of its requests may still arrive. Prints the steps
/// that end the job.
pub(super) fn check(
    name: &JobName,
    Content { header, progress }: &Content,
    environment: &Environment,
    console: &mut Console,
) -> Result<(), JobError> {
    let stop = |reason| Err(JobError::StillActing { name: name.to_string(), reason });
    let now_ms = now_ms();
    // `--job` cannot continue a job of 0.5.0, which has no definition.
    let current = header.definition().filter(|definition| !definition.is_expired(now_ms));
    let steps = steps_to_end(name, progress, environment);
    if let Some(definition) = current.filter(|_| !steps.is_empty()) {
        console
            .say(&format!("Job {name} has not ended. To see its nodes: antiphon jobs show {name}"));
        steps.iter().for_each(|step| console.say(&format!("  {step}")));
        let expiry = format_rfc3339(definition.expires_ms());
        return stop(format!("may still run its action on further nodes, until {expiry}"));
    }
    let wait_ms = progress.requests_expire_ms.saturating_sub(now_ms);
    // A node whose task is running has got its request.
    let mut unconfirmed = progress.in_states(|state| state != State::Running);
    if wait_ms > 0 && unconfirmed.any(|node| progress.is_unanswered(node)) {
        let wait = human::span(Duration::from_secs(wait_ms.div_ceil(1000)));
        return stop(format!("has sent a request that may still arrive; try again in {wait}"));
    }
    Ok(())
}

/// Returns the steps after which a job asks no further node. Returns none if it is in that state.
fn steps_to_end(name: &JobName, progress: &Progress, environment: &Environment) -> Vec<String> {
    let dismiss = format!("antiphon jobs dismiss {name}");
    // The end of the run decides which nodes are missed.
    if let Some(run) = progress.runs.iter().find(|run| holds_nodes(run, environment)) {
        return vec![
            format!("To continue its interrupted run: antiphon playbook resume {run}"),
            format!("To undo that run instead: antiphon playbook undo {run}"),
        ];
    }
    let mut steps = Vec::new();
    if progress.count(State::is_waiting) > 0 {
        steps.push(format!("To end it without its missed nodes: {dismiss} --missed"));
    }
    match &progress.scope {
        Scope::Everywhere => steps.push(
            "Its discovery may have missed nodes. Rerun its command, which runs its action on any that it finds."
                .to_owned(),
        ),
        Scope::Regions(open) => steps.extend(open.keys().take(REGIONS_MAX).map(|region| {
            format!("To end it without region {region}: {dismiss} --region {}", quoted(region))
        })),
    }
    steps
}
