//! Tests of the node, most of them with a real `nats-server`.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test fails by panicking")]

mod behaviour;
mod copies;
mod emulation;
mod external;
mod harness;
mod lifecycle;
mod machine;
mod moves;
mod openbolt;
mod packages;
mod replies;
mod rpc;
mod rules;
mod server_conf;
mod shell;
mod tasks;
mod unreadable;
mod v2_rules;
