//! The output of commands: everything in `antiphon-output`, and filters, sorting and summaries.

pub mod pick;
pub mod summary;
pub(crate) mod version;

pub use antiphon_output::{
    CommandLine, Format, document, human, quoted, render, screen, table, text,
};
