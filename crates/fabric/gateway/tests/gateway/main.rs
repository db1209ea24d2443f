//! Tests of links and signatures through the public items of the crate.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test fails by panicking")]

mod link;
mod vouch;
