//! A Choria node server.
//!
//! It accepts requests from Choria's clients (protocols v1 and v2), checks and filters them in the
//! same way as Choria's own nodes, runs agents and replies.
//!
//! - [`config`]: the configuration of a node, in our TOML format or as Choria's `server.conf`.
//! - [`processor`]: the checks of a received message, in order and without I/O. They use [`filter`],
//!   [`security`] and [`inventory`].
//! - [`Server`]: running nodes. Each broker connection has a task, and so has each message.
//! - [`rpc`], [`ddl`], `agent`: the actions that clients can call.
//! - [`cli`]: `antiphon node run`.

mod agent;
mod audit;
mod backend;
mod check;
pub mod cli;
mod clock;
pub mod config;
mod connection;
mod copies;
pub mod ddl;
pub mod inventory;
mod lifecycle;
mod node;
mod policy;
pub mod processor;
mod refusal;
mod registration;
pub mod reply;
mod routine;
pub mod rpc;
pub mod security;
mod server;
mod stats;
mod status;

pub use antiphon_filter as filter;
pub use check::{Findings, check};
pub use clock::Clock;
pub use config::NodeConfig;
pub use copies::Fingerprint;
pub use node::Node;
pub use refusal::RefusalReason;
pub use server::{Emulation, Server, StartError, UnexpectedStop};
pub use stats::{Counts, Stats};
pub use status::Status;

/// The version that nodes report.
pub(crate) const VERSION: &str = env!("CARGO_PKG_VERSION");
