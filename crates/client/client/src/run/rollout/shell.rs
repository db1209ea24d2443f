//! Commands that Choria's `shell` agent runs.

mod exit;
pub(super) mod output;
pub(super) mod run;
pub(super) mod start;
mod watch;
