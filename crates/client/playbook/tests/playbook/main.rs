//! Tests of playbooks: their format, and runs in a simulated world.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test fails by panicking")]

mod absent;
mod batch;
mod canary;
mod crash;
mod debts;
mod examples;
mod literal_inputs;
mod machine;
mod mistakes;
mod racks;
mod random;
mod rules;
mod scripts;
mod secrets;
mod simulated;
mod stop_anywhere;
mod stopping;
mod world;
