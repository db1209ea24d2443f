//! Commands that Choria's `shell` agent runs.

mod exit;
pub(super) mod run;
