//! A Choria client: finds nodes, sends them requests, and shows their replies.
//!
//! The client sends requests to one broker, and accepts replies from any node. It needs no gateway.
//! If gateways run on that broker, its commands ask them which regions got each request.

mod aggregate;
pub mod cli;
mod client;
pub mod config;
mod connect;
mod connection;
mod console;
pub mod ddl;
pub mod discovery;
mod environment;
mod error;
mod fabric;
mod filter;
mod grouping;
mod groups;
mod job;
mod last_lines;
mod limit;
mod memory;
mod missed;
mod openbolt;
mod options;
mod outcome;
mod outputs;
pub mod playbook;
mod program;
mod puppet_run;
mod reach;
mod regions;
pub mod render;
mod request;
mod results;
mod rollout;
mod rpc;
mod rpcutil;
mod shortfall;
mod show_if;
mod signer;
pub mod tasks;
mod text;

pub use client::{Client, Targets};
pub use connect::connect;
pub use connection::Connection;
pub use console::Console;
pub use console::signals::may_ignore_hangup;
pub use environment::Environment;
pub use error::one_line;
pub use fabric::{Fabric, MissingRegion, ReachFuture, ReachQuery, away_line};
pub(crate) use job::JobSummary;
pub(crate) use missed::Missed;
pub use options::Options;
pub use results::{Results, RpcReply, Stats, Status};
pub use signer::{SignError, Signer, SignerError};
