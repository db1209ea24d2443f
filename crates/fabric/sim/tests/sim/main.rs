//! Simulations that run as tests.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test fails by panicking")]

mod buckets;
mod expected;
mod folding;
mod hostile;
mod losses;
mod node_lists;
mod registrations;
mod scenarios;
mod searches;
mod seeds;
mod slow_region;
mod spokes;
mod swarm;
mod trust;
