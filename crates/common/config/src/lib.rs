//! Reads the TOML files of gateways, nodes and clients.
//!
//! A program asks a [`Table`] for each of its keys. That one expression declares the key, with its
//! type, its check and its default:
//!
//! ```text
//! let grace = drain.duration("grace").check(|grace| *grace <= HOUR, "is too long").or(DEFAULT);
//! ```
//!
//! A mistake does not stop the reading. The [`File`] collects all of them, and reports each key that
//! the program did not ask for as unknown. So a function must ask for all keys of its table before
//! it returns early.

mod broker;
mod field;
mod file;
mod lines;
mod mistake;
mod problem;
mod size;
mod table;

pub use broker::{BrokerSection, TlsFiles};
pub use field::Field;
pub use file::{File, Findings, read_text};
pub use mistake::Program;
pub use problem::{Problem, Problems};
pub use table::Table;
