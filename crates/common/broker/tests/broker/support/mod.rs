//! Helpers: a name server, tokens, certificates, and raw access to a server.

mod dns;
mod jwt;
mod monitor;
mod pki;
mod raw;

pub(crate) use antiphon_testkit::{
    adapter::{Client, Seen, config},
    cluster::{SlowCluster, await_cluster},
    nats::NatsServer,
    relay,
};
pub(crate) use dns::NameServer;
pub(crate) use jwt::{Key, Role, credentials, jwt};
pub(crate) use monitor::pending_bytes;
pub(crate) use pki::Pki;
pub(crate) use raw::RawClient;
