//! The client and the console of one command.

use std::collections::{BTreeMap, BTreeSet};

use crate::cli::console::Console;
use crate::connection::client::Client;
use crate::job::Progress;
use crate::report::outcome::Failure;
use crate::report::render::{Layout, wording_of_message};
use crate::text::clean_line;

/// The means by which a command asks nodes, and talks to its user.
pub struct Session<'a> {
    pub(super) client: &'a mut Client,
    pub(super) console: &'a mut Console,
    /// The regions that may be missing, because a person has dismissed them from the command's job.
    pub(super) dismissed_regions: BTreeSet<String>,
    /// True if the user has asked for a table of all nodes, with `--group` or `--wait`.
    pub(super) prints_table: bool,
    /// The reason for each node that has failed in this run, for the closing lines. Empty without a terminal.
    pub(super) failures: BTreeMap<String, String>,
    /// The nodes that have ignored the command's pings, which the closing lines name.
    pub(super) offline: BTreeSet<String>,
    /// The notes that were printed. Limit: a few for each region.
    notes: BTreeSet<String>,
}

impl<'a> Session<'a> {
    /// Begins a command.
    pub fn new(client: &'a mut Client, console: &'a mut Console) -> Self {
        Self {
            client,
            console,
            dismissed_regions: BTreeSet::new(),
            prints_table: false,
            failures: BTreeMap::new(),
            offline: BTreeSet::new(),
            notes: BTreeSet::new(),
        }
    }

    /// Prints the commonest failure of a command without a job, because it may have scrolled away.
    pub(super) fn end(&mut self) {
        if let Some(failure) = self.take_commonest_failure(&Progress::default()) {
            self.console.say(&failure.line());
        }
    }

    /// Returns the commonest failure of this run and of a job. Returns `None` without a terminal.
    pub(super) fn take_commonest_failure(&mut self, job: &Progress) -> Option<Failure> {
        let failures = std::mem::take(&mut self.failures);
        self.console.progress.then(|| Failure::commonest(job, &failures, wording_of_message))?
    }

    /// Returns the layout of standard output.
    pub(super) fn layout(&self) -> Layout {
        Layout { style: self.console.style, terminal: self.client.terminal }
    }

    /// Prints a note only once, although a playbook looks for nodes several times.
    pub(super) fn note(&mut self, note: &str) {
        if self.notes.insert(note.to_owned()) {
            self.console.say(&format!("note: {}", clean_line(note)));
        }
    }
}
