//! Adds the result of a command's discovery to its job.

use std::collections::BTreeSet;

use antiphon_output::quoted;
use antiphon_wire::Identity;

use super::{OpenJob, leave_out};
use crate::cli::CommandError;
use crate::cli::answering::alive;
use crate::cli::discovery::Found;
use crate::cli::judgement::{Purpose, Reach};
use crate::cli::session::Session;
use crate::job::{Coverage, Job, Reason, Scope, Search, State};
use crate::shortfall::Shortfall;
use crate::text::some_nodes;

/// The maximum number of nodes to name in a line.
const NAMED: usize = 100;

/// Adds the result of a discovery to the job, and removes the nodes that must not be asked. `absent`
/// contains nodes that were named, and do not answer.
pub(super) async fn select(
    open: &mut OpenJob,
    found: &mut Found,
    absent: &mut Vec<Identity>,
    purpose: Purpose<'_>,
    session: &mut Session<'_>,
) -> Result<(), CommandError> {
    let job = &mut open.job;
    add_retried(job, &mut found.nodes, &mut found.reach, purpose, session).await?;
    add_search(job, found.nodes.iter().chain(&*absent), &mut found.reach, session)?;
    if found.nodes.is_empty()
        && absent.is_empty()
        && (!job.is_named_by_job_option() || discard_if_void(job, &found.reach.shortfall))
    {
        return Err(found.fail(CommandError::NoNodes, session.console));
    }
    leave_out(open, &mut found.nodes, absent)?.report(session);
    Ok(())
}

/// Adds the retried nodes that are alive, although the discovery has not found them. Their failed attempt
/// may have changed the fact by which they were selected. Returns true if there are any.
pub(in crate::cli) async fn add_retried(
    job: &Job,
    nodes: &mut Vec<Identity>,
    reach: &mut Reach,
    purpose: Purpose<'_>,
    session: &mut Session<'_>,
) -> Result<bool, CommandError> {
    if !job.is_rerun_with_same_selection() {
        return Ok(false);
    }
    let found: BTreeSet<_> = nodes.iter().collect();
    let others = job.progress().retried().filter(|node| !found.contains(node));
    let others: Vec<_> =
        others.filter(|it| !reach.unexported.contains(it.as_str())).cloned().collect();
    let mut retried = alive(&others, purpose, session.client).await?;
    reach.leave_out_excluded(&mut retried, purpose, session).await?;
    if session.client.stop.is_cancelled() {
        return Err(CommandError::Interrupted);
    }
    let has_any = !retried.is_empty();
    nodes.append(&mut retried);
    Ok(has_any)
}

/// Adds the result of a discovery to the job, and names the nodes that leave it.
pub(in crate::cli) fn add_search<'a>(
    job: &mut Job,
    nodes: impl Iterator<Item = &'a Identity>,
    reach: &mut Reach,
    session: &mut Session<'_>,
) -> Result<(), CommandError> {
    report_lack_of_lists(job, reach, session);
    job.record_search_result(&Search {
        nodes: nodes.map(|node| (node, session.client.region(node.as_str()))).collect(),
        missed: &reach.shortfall.missed,
        has_conditions: reach.has_conditions,
        is_unchecked: reach.shortfall.is_unchecked,
        coverage: &reach.coverage,
        reached: &reach.reached,
    })?;
    job.leave_out_inapplicable(&reach.unexported, Reason::Unexported)?;
    let unmatched = job.leave_out_inapplicable(&reach.unmatched, Reason::Unmatched)?;
    if !unmatched.is_empty() {
        session.console.say(&format!(
            "These nodes do not match the filter, so the job leaves them out. Check any that were rebuilt, because they may lack their facts: {}",
            some_nodes(unmatched.iter().map(Identity::as_str), NAMED)
        ));
        if let Some(path) = job.path().filter(|_| job.is_named_by_job_option()) {
            let file = path.to_string_lossy();
            session.console.say(&format!(
                "  If one of them matches later, send it the request by replacing --job with: --except {} -I NODE",
                quoted(&file)
            ));
        }
    }
    job.remove_skipped_from_missed(&mut reach.shortfall.missed);
    Ok(())
}

/// Prints a message if an open region of a named job has no list of its nodes.
fn report_lack_of_lists(job: &Job, reach: &Reach, session: &mut Session<'_>) {
    let scope = &job.progress().scope;
    if !job.is_named_by_job_option() || scope.is_empty() {
        return;
    }
    let Some(cause) = reach.shortfall.lack_of_lists(|region| scope.contains(region)) else {
        return;
    };
    // The closing lines of each run have a note for a job that has met no gateway at all.
    let becomes_blind = *scope == Scope::Everywhere && reach.coverage.is_guess();
    if reach.shortfall.is_strict {
        session
            .console
            .warn(&format!("{cause}, so the job stays open; to finish it anyway, omit --strict"));
    } else if reach.coverage != Coverage::Unknown && !becomes_blind {
        session.note(&format!("{cause}, so the job may finish without nodes that are offline"));
    }
}

/// Removes a named job that would be finished although no node has matched. Returns true if it did.
/// A mistake in the filter must neither pass for a finished job, nor take its name.
fn discard_if_void(job: &mut Job, shortfall: &Shortfall) -> bool {
    let progress = job.progress();
    // The entries of the user's lists are in the job even if no search has found them.
    let never_found = progress.unchecked.len() + progress.count(State::has_dropped_out);
    let has_matched_none = !job.has_earlier_runs() || progress.len() == never_found;
    // With --strict, a region without a list stays open, but no node is known there to wait for.
    let lacks_only_lists =
        progress.len() == never_found && !shortfall.has_gap() && progress.scope.lacks_only_lists();
    let is_void = job.is_named_by_job_option()
        && has_matched_none
        && (progress.is_finished() || lacks_only_lists);
    if is_void {
        job.delete_stored_file();
    }
    is_void
}
