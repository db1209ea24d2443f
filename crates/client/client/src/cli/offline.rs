//! Names the offline nodes that a change with a filter may have missed.

use super::FormatArgs;
use crate::cli::console::Console;
use crate::report::outcome::unreported_nodes;
use crate::shortfall::Shortfall;
use crate::text::message_line;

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
