//! Tests of links between gateways, over TLS on loopback and over a simulated network with paused
//! time.

#![expect(clippy::wildcard_enum_match_arm, reason = "a test waits for one event among many")]

mod dial_limit;
mod memory;
mod pki;
mod proxy;
mod raw;
mod refusals;
mod side;
mod tls;
