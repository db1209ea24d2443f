//! A cluster of brokers with a slow route, from the tests of the broker adapter.

#![allow(dead_code, unreachable_pub, reason = "these tests use some of it")]

#[path = "../../../broker/tests/broker/support/client.rs"]
mod client;
#[path = "../../../broker/tests/broker/support/cluster.rs"]
mod cluster;
#[path = "../../../broker/tests/broker/support/nats.rs"]
mod nats;
#[path = "../../../broker/tests/broker/support/relay.rs"]
mod relay;

pub(crate) use client::{Client, config};
pub(crate) use cluster::SlowCluster;
pub(crate) use nats::NatsServer;
pub(crate) use relay::Relay;
