//! Notes about a run that works, but perhaps not as the user expects. They are printed only at a terminal,
//! so that a working cron job sends no mail.

use antiphon_output::human;

use crate::cli::BatchArgs;
use crate::cli::console::Console;
use crate::cli::session::Session;
use crate::job::{Job, State, name_of_stored};

/// Notes that the batches which the configuration sets for `mco` do not apply.
pub(super) fn ignored_batch_size(batch: &BatchArgs, session: &mut Session<'_>) {
    if let Some(size) = session.client.ignored_batch_size
        && batch.batch.is_none()
        && session.console.progress
    {
        session.note(&format!(
            "default_batch_size applies only to mco, so all nodes get this request at once; to use batches, add --batch {size}"
        ));
    }
}

/// Returns the note that output for a program lacks the nodes that earlier runs have finished.
pub(super) fn earlier_nodes(job: &Job, console: &Console) -> Option<String> {
    let count = job.other_nodes_in_state(State::Done).count();
    if count == 0 || !console.progress {
        return None;
    }
    let name = name_of_stored(job.path()?)?;
    Some(format!(
        "the output leaves out {} done in earlier runs; once the job has ended, --from-job {name} selects all done nodes, including those that were piped before",
        human::count(count as u64, "node")
    ))
}
