//! The lists of nodes to spare that later runs of a job need again.
//!
//! A job stores the entries of a list, but not its other cells. These may name a node that only a later
//! run finds, so that run must search the list again.

use antiphon_wire::Identity;

use super::{EXCEPT, OpenJob};
use crate::cli::CommandError;
use crate::discovery::OwnList;
use crate::job::NeededList;

/// The number of entries by which a list is recognised.
const MARKS_MAX: usize = 5;

/// Checks that a named job has the lists that it needs, and notes those that later runs will need.
pub(super) fn require_lists(
    OpenJob { job, entries, .. }: &mut OpenJob,
) -> Result<(), CommandError> {
    let given = entries.lists();
    let progress = job.progress();
    let mut lists = progress.needed_lists.clone();
    lists.retain(|needed| !given.iter().any(|list| is_same(needed, list)));
    let is_needed = |list: &&NeededList| {
        !progress.scope.is_empty() || (!list.covers_missed && progress.needs_search())
    };
    if let Some(list) = lists.iter().find(is_needed).filter(|_| job.is_named_by_job_option()) {
        let problem = format!(
            "the job is still looking for nodes, and other columns of {} may exclude them; pass that list again",
            describe(list)
        );
        return Err(CommandError::Option { option: EXCEPT, problem });
    }
    lists.extend(given.iter().filter_map(|list| {
        Some(NeededList {
            further_host: list.further_host()?,
            path: path_of(list),
            marks: list.nodes().take(MARKS_MAX).cloned().collect(),
            covers_missed: job.is_named_by_job_option(),
        })
    }));
    Ok(job.record_needed_exclusion_lists(lists)?)
}

/// Returns true if a list is the needed one, which the user may have corrected or moved.
fn is_same(needed: &NeededList, list: &OwnList) -> bool {
    // Two lists of virtual machines can have the same hypervisors as their entries.
    let has_other_hosts = || list.further_host().is_some() && !list.mentions(&needed.further_host);
    let has_marks =
        needed.marks.iter().all(|mark| list.nodes().any(|node| node == mark)) && !has_other_hosts();
    match needed.path {
        Some(_) => needed.path == path_of(list) || (has_marks && !needed.marks.is_empty()),
        None => has_marks,
    }
}

fn describe(list: &NeededList) -> String {
    let marks: Vec<_> = list.marks.iter().map(Identity::as_str).collect();
    match &list.path {
        Some(path) => format!("the list {path}"),
        None => format!("the piped list [{}]", marks.join(", ")),
    }
}

fn path_of(list: &OwnList) -> Option<String> {
    let path = std::path::absolute(&list.path).ok().filter(|path| path.is_file())?;
    Some(path.to_string_lossy().into_owned())
}
