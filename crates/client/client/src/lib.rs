//! A Choria client: finds nodes, sends them requests, and shows their replies.
//!
//! The client sends requests to one broker, and accepts replies from any node. It needs no gateway.
//! If gateways run on that broker, its commands ask them which regions got each request.

pub mod cli;
pub mod config;
mod connection;
pub mod discovery;
mod environment;
mod gateways;
mod job;
mod replies;
pub mod report;
pub mod request;
pub mod run;
mod shortfall;
mod text;

pub use cli::console::Console;
pub use cli::console::signals::may_ignore_hangup;
pub use connection::Connection;
pub use connection::client::{Client, Targets};
pub use connection::connect::connect;
pub use environment::Environment;
pub use environment::fabric::{Fabric, MissingRegion, ReachFuture, ReachQuery, away_line};
pub use environment::options::Options;
pub(crate) use job::JobSummary;
pub use replies::results::{Results, RpcReply, Stats, Status};
pub use request::signer::{SignError, Signer, SignerError};
pub(crate) use shortfall::missed::Missed;
pub use text::error_line::one_line;
