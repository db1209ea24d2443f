//! Notes about a run that works, but perhaps not as the user expects. They are printed only at a terminal,
//! so that a working cron job sends no mail.

use crate::cli::BatchArgs;
use crate::cli::session::Session;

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
