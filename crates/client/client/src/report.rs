//! Presents the result of a command: its text and JSON, its closing lines, and its exit code. The
//! module `cli` prints them.

pub(crate) mod openbolt;
pub(crate) mod outcome;
pub mod render;
