//! Tests of the `antiphon` command, without brokers or gateways.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test fails by panicking")]

mod agent_help;
mod answers;
mod check;
mod command_line;
mod completion;
mod config_new;
mod context;
mod drawing;
mod examples;
mod findings;
mod golden;
mod identity;
mod large;
mod link;
mod lost_region;
mod machine;
mod man_pages;
mod manual;
mod project_file;
mod region;
mod schemas;
mod scope;
mod simulation_limits;
mod slow;
mod stored_jobs;
mod top;
