//! Tests with recorded messages of Choria, and with generated ones.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test fails by panicking")]

mod common;
mod edit;
mod federation;
mod golden;
mod guards;
mod node_behaviour;
mod renamed;
mod robustness;

// Shared with the fuzz targets.
#[path = "../entry_points/mod.rs"]
mod entry_points;
