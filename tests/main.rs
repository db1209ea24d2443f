//! Tests of the whole workspace. The modules `causes`, `real` and `tasks` start real servers.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test fails by panicking")]

mod architecture;
mod causes;
mod dependencies;
mod real;
mod support;
mod tasks;
mod traces;
