//! A run of a playbook as part of a job, which later runs may finish.
//!
//! An interrupted run can be resumed at any time, with the same nodes. So a run adds all its nodes to
//! the stored file before its first step, and at its end releases those that it has not asked.

use antiphon_wire::Identity;

use super::PlaybookError;
use super::nodes::{Found, used_sets};
use crate::cli::reach::Disconnected;
use crate::cli::{CommandError, Verdict, job};
use crate::client::Client;
use crate::console::Console;
use crate::job::{Access, Acting, Job};
use crate::one_line;
use crate::playbook::{Fleet, Omitted, Playbook, Report, State};

/// Reads the files of `--except`.
pub(super) fn open(
    playbook: &Playbook,
    access: Access,
    client: &Client,
    console: &mut Console,
) -> Result<Job, CommandError> {
    let action = format!("playbook {}", playbook.name);
    job::open(Some(action), access, client.job_settings.as_ref(), console)
}

/// Returns the nodes and regions without which a run starts.
pub(super) fn omitted(playbook: &Playbook, found: &Found) -> Omitted {
    // A second run would choose further nodes for a limit. With several sets, it would leave out nodes
    // that every batch needs, such as a load balancer.
    let is_repeatable = matches!(used_sets(playbook).as_slice(), [(_, set)] if set.limit.is_none());
    Omitted {
        skipped: found.skipped.clone(),
        missing_regions: found.missing.regions.clone(),
        away_regions: found.missing.away.clone(),
        disconnected: found.disconnected.0.clone(),
        job_file: None,
        can_be_finished: is_repeatable && (found.has_gap || !found.skipped.is_empty()),
    }
}

/// Adds the nodes of a new run to its job.
pub(super) fn reserve(job: &mut Job, fleet: &Fleet) -> Result<(), CommandError> {
    let nodes = identities(fleet);
    job.begin(&nodes, Acting::All);
    Ok(job.add_asked(&nodes)?)
}

/// Returns the job of an interrupted run. The run can go on without the file, which has its nodes
/// already.
pub(super) fn reopen(omitted: &Omitted, fleet: &Fleet, console: &mut Console) -> Job {
    let mut job = Job::default();
    if let Some(path) = &omitted.job_file
        && let Err(error) = job.load(path, Access::Append)
    {
        console.warn(&format!("the answers of this run are not stored: {}", one_line(&error)));
    }
    job.begin(&identities(fleet), Acting::All);
    job
}

/// The end of a run.
pub(super) struct Ended<'a> {
    pub(super) report: &'a Report,
    pub(super) omitted: Omitted,
    pub(super) result: Result<Verdict, PlaybookError>,
}

/// Updates the job after the end of a run, and prints what is left of it.
pub(super) fn conclude(
    mut job: Job,
    Ended { report, omitted, result }: Ended<'_>,
    client: &Client,
    console: &mut Console,
) -> Result<Verdict, PlaybookError> {
    let asked = report.requests.iter().flat_map(|request| &request.nodes);
    // After a crash, the last answers are only in the journal.
    for (node, _) in asked.clone().filter(|(_, answer)| answer.status == Some(0)) {
        job.mark_answered(node);
    }
    if let Err(error) = job.release_all_but(&asked.map(|(node, _)| &**node).collect()) {
        console.warn(&one_line(&error));
    }
    let result = job::settle(&mut job, result, console);
    Disconnected(omitted.disconnected).report(console);
    if omitted.can_be_finished && report.state == State::Good && job.path().is_some() {
        job::offer(&mut job, client, console);
    }
    result
}

fn identities(fleet: &Fleet) -> Vec<Identity> {
    fleet.regions.keys().filter_map(|node| node.parse().ok()).collect()
}
