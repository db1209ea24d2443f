//! The client and the console of one command.

use std::collections::BTreeSet;

use crate::client::Client;
use crate::console::Console;
use crate::render::Layout;
use crate::text::{clean_line, cut, height_at_terminal};

const REMINDER_LINES_MAX: usize = 3;

/// The means by which a command asks nodes, and talks to its user.
pub(super) struct Session<'a> {
    pub(super) client: &'a mut Client,
    pub(super) console: &'a mut Console,
    /// The regions that may be missing, because a person has dismissed them from the command's job.
    pub(super) dismissed_regions: BTreeSet<String>,
    /// True if the user has asked for a table of all nodes, with `--group` or `--wait`.
    pub(super) prints_table: bool,
    /// The message that follows the closing lines of the command.
    pub(super) last_line: Option<String>,
    pub(super) reminder: Option<Reminder>,
    /// The missed nodes that a warning after the table will name. Limit: the names in that warning.
    pub(super) named_after_table: Vec<String>,
    /// The notes that were printed. Limit: a few for each region.
    notes: BTreeSet<String>,
}

/// The part of a table that is printed again if the closing lines push it off the screen.
pub(super) struct Reminder {
    pub(super) text: String,
    /// The lines that the terminal has left below the table.
    pub(super) free_lines: usize,
}

impl<'a> Session<'a> {
    pub(super) fn new(client: &'a mut Client, console: &'a mut Console) -> Self {
        Self {
            client,
            console,
            dismissed_regions: BTreeSet::new(),
            prints_table: false,
            last_line: None,
            reminder: None,
            named_after_table: Vec::new(),
            notes: BTreeSet::new(),
        }
    }

    /// Prints the last line of the command, if it has one.
    pub(super) fn end(&mut self) {
        if let Some(line) = self.last_line.take() {
            self.console.say(&line);
        }
    }

    /// Prints the reminder, unless the screen has room for these closing lines.
    pub(super) fn remind_after(&mut self, lines: &[String]) {
        let Some((reminder, terminal)) = self.reminder.take().zip(self.client.terminal) else {
            return;
        };
        let lines = lines.iter().map(String::as_str);
        if height_at_terminal(lines, terminal.columns) > reminder.free_lines {
            self.console.say(&cut(&reminder.text, REMINDER_LINES_MAX * terminal.columns));
        }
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
