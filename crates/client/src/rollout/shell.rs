//! Commands that Choria's `shell` agent runs.

mod exit;
mod output;
pub(super) mod run;
pub(super) mod start;
mod watch;
