//! What the tests of several crates share. Every function panics if it fails, which fails the test.
//!
//! The launcher of `nats-server` and the relay are those of the lab. The in-memory broker belongs
//! to the adapter, because both must match subjects and refuse messages in the same way.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test fails by panicking")]

pub mod adapter;
pub mod cluster;
pub mod manual;
pub mod nats;
pub mod pki;
pub mod puppet;
pub mod relay;

pub use antiphon_broker::MemoryBroker;
