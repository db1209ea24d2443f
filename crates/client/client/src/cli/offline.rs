//! Names the offline nodes that a change with a filter may have missed.

use super::FormatArgs;
use crate::cli::console::Console;
use crate::job::Job;
use crate::report::outcome::unreported_nodes;
use crate::shortfall::Shortfall;
use crate::text::{message_line, some_nodes};

/// The maximum number of nodes to name before the first batch.
const NAMED: usize = 10;

/// The reader of standard output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reader {
    Person,
    /// A program, which would take any further line for a part of the result.
    Program,
}

impl Reader {
    pub(super) fn of(format: FormatArgs) -> Self {
        if format.is_document() { Self::Program } else { Self::Person }
    }
}

/// Prints the nodes, unless the closing lines will. Cron jobs usually discard standard output and mail
/// standard error, so the lines go to standard output if possible.
pub(super) fn name_nodes(shortfall: &Shortfall, reader: Reader, console: &mut Console) {
    if console.progress {
        return;
    }
    for line in unreported_nodes(shortfall) {
        match reader {
            // A reader that has closed the pipe does not change the result.
            Reader::Person => {
                console.print(&format!("{}\n", message_line(&line))).unwrap_or_default()
            }
            Reader::Program => console.say(&line),
        }
    }
}

/// Names the offline nodes before the first batch, while the user can still decide that the others must stay up.
pub(super) fn name_before_batches(shortfall: &Shortfall, job: &Job, console: &mut Console) {
    // In these cases, the command writes to standard error anyway, so cron sends no further mail.
    let is_read = console.progress || shortfall.must_report() || job.is_named_by_job_option();
    let nodes = some_nodes(shortfall.missed.names(), NAMED);
    if is_read && !nodes.is_empty() {
        console.warn(&format!("these nodes are offline, and are in no batch: {nodes}"));
    }
}
