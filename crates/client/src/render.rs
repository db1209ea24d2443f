//! Formats results as text and JSON. Nothing in this module does I/O.

mod duration;
mod facts;
mod footer;
mod json;
mod ping;
mod pretty;
mod reply;
mod style;
mod tasks;

pub use duration::{short, whole_ms};
pub use facts::{FactCount, facts_json, facts_text, tally};
pub use footer::{footer, verbose_footer};
pub(crate) use json::results_document;
pub use json::results_json;
pub(crate) use ping::ping_document;
pub use ping::{PingAnswer, PingOutcome, ping_json, ping_line, ping_summary};
pub use reply::{Show, replies, senders, summaries};
pub use style::Style;
pub use tasks::{Tally, TaskRun, TaskRunDocument};
