//! The output of commands: tables, documents, readable numbers, and the terminal.
//!
//! A command creates a [`table::Table`] for people and a [`document`] for programs. The user
//! selects one of them with [`Format`].

mod command_line;
pub mod document;
mod format;
pub mod render;
pub mod screen;
pub mod table;

pub use antiphon_text::{human, printable as text};
pub use command_line::{CommandLine, quoted};
pub use format::Format;
