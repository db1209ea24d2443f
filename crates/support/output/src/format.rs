//! The output format of a command.

use std::io;

use serde::Serialize;

use crate::{
    document::{json, json_line, sorted, yaml},
    screen::{Screen, print},
    table::Table,
};

/// The output format of a command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    /// Human-readable tables
    #[default]
    Table,
    /// JSON, for scripts
    Json,
    /// The same data as JSON, in YAML
    Yaml,
}

impl Format {
    /// Returns a document as text. JSON is indented by `indent` spaces.
    #[must_use]
    pub fn write(self, document: &impl Serialize, indent: usize) -> String {
        match self {
            Self::Table | Self::Json => json(document, indent),
            Self::Yaml => yaml(document),
        }
    }

    /// Writes a document to standard output, with its keys in alphabetical order.
    ///
    /// Fails if standard output cannot be written. A closed pipe is not an error.
    pub fn show(self, document: &impl Serialize) -> io::Result<()> {
        print(&self.write(&sorted(document), 2))
    }

    /// Prints the tables for people, or the document for programs.
    pub fn show_either(self, tables: &[Table], document: &impl Serialize) -> io::Result<()> {
        match self {
            Self::Table => Screen::detect().show_tables(tables),
            Self::Json | Self::Yaml => self.show(document),
        }
    }

    /// Writes a document as [`show`](Self::show) does, as a part of a stream: JSON on one line, and
    /// YAML after a line with `---`.
    ///
    /// Fails if standard output cannot be written. A closed pipe is not an error.
    pub fn show_next(self, document: &impl Serialize) -> io::Result<()> {
        let document = &sorted(document);
        match self {
            Self::Table | Self::Json => print(&json_line(document)),
            Self::Yaml => print(&format!("---\n{}", yaml(document))),
        }
    }
}
