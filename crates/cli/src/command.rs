//! The implementation of each command.

pub(crate) mod caller_id;
pub mod change;
pub mod choria;
mod client_source;
pub mod completion;
pub mod config;
pub mod context;
pub mod gateway;
pub mod identity;
pub mod lab;
pub mod man;
pub mod node;
mod pings;
pub mod read;
pub mod region;
pub mod sim;
pub mod version;

use std::process::ExitCode;

use antiphon_host::log::{self, FlushOnDrop};
use tracing_subscriber::EnvFilter;

pub(crate) use crate::runtime::runtime;
use crate::{Exit, Failure};

/// The environment variable that sets the log filter.
const LOG_FILTER_VARIABLE: &str = "ANTIPHON_LOG";

/// Runs an asynchronous command to its end.
pub(crate) fn block_on(
    command: impl Future<Output = Result<Exit, Failure>>,
) -> Result<ExitCode, Failure> {
    runtime()?.block_on(command).map(Into::into)
}

/// Sends the logs of a long-running command to standard error. The filter comes from
/// `ANTIPHON_LOG`; the default is INFO and above.
fn log_to_stderr() -> FlushOnDrop {
    let filter = EnvFilter::try_from_env(LOG_FILTER_VARIABLE)
        .unwrap_or_else(|_| EnvFilter::new(antiphon_gateway::config::LOG_FILTER_DEFAULT));
    tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(log::writer)
        .with_ansi(false)
        .init();
    FlushOnDrop
}
