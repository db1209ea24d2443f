//! Tests of all conversions: values survive encoding and decoding, relays change nothing, recorded
//! messages remain readable, and no input causes a panic.

#![expect(clippy::unwrap_used, reason = "an error in a helper fails the test")]

mod arbitrary;
mod dialects;
#[path = "../entry_points/mod.rs"]
mod entry_points;
mod garbage;
mod recorded;
mod roundtrip;
mod schema;
mod verbatim;
