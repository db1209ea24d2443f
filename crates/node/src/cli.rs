//! `antiphon node run`: runs nodes until a signal stops them.

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::process::ExitCode;

use antiphon_errors::{Exit, with_sources};
use antiphon_host::signals::StopSignals;
use tracing::{error, info};

use crate::clock::Clock;
use crate::config::{ConfigError, NodeConfig, Problem};
use crate::server::{Emulation, Server, StartError, UnexpectedStop};

/// The options for running nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Options {
    /// The number of nodes to emulate. Their names are derived from that of the configured node.
    /// Requires exactly one configuration.
    pub emulate: Option<NonZeroUsize>,
    /// The number of connections that emulated nodes share. `None` means one for every 50 nodes.
    pub connections: Option<NonZeroUsize>,
}

/// Runs a node for each configuration file, until SIGTERM or SIGINT. A second signal stops the
/// process immediately.
///
/// Exit codes: 0 after a signal, 2 if nodes cannot run or after a second signal, 64 for an invalid
/// configuration. All problems of a configuration are logged.
pub async fn run(configs: Vec<PathBuf>, options: Options) -> ExitCode {
    let configs = match load(&configs, &options) {
        Ok(configs) => configs,
        Err(ConfigError(problems)) => {
            problems.iter().for_each(|problem| error!("{problem}"));
            // The supervisor has to try again, because the clock may still be set, or a file renewed.
            let may_pass = problems.iter().all(|problem| problem.is_temporary);
            return if may_pass { Exit::Problem.into() } else { Exit::Usage.into() };
        }
    };
    match serve(configs, &options).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(problem) => {
            error!("{}", with_sources(&problem));
            Exit::Problem.into()
        }
    }
}

/// Loads all configurations. If any of them is invalid, returns the problems of all.
fn load(paths: &[PathBuf], options: &Options) -> Result<Vec<NodeConfig>, ConfigError> {
    let mut configs = Vec::new();
    let mut problems = Vec::new();
    if paths.is_empty() || (options.emulate.is_some() && paths.len() > 1) {
        let file = paths.first().cloned().unwrap_or_default();
        let reason = "requires a file, and only one with --emulate";
        problems.push(Problem::new(&file, "--config", reason));
    }
    for path in paths {
        match NodeConfig::load(path) {
            Ok(config) => configs.push(config),
            Err(ConfigError(more)) => problems.extend(more),
        }
    }
    if problems.is_empty() { Ok(configs) } else { Err(ConfigError(problems)) }
}

async fn serve(configs: Vec<NodeConfig>, options: &Options) -> Result<(), RunError> {
    let mut signals = StopSignals::listen()?;
    let connections = options.connections;
    let emulation = options.emulate.map(|nodes| Emulation { nodes, connections });
    let server = match (emulation, configs.first()) {
        (Some(emulation), Some(config)) => {
            Server::emulate(config, emulation, Clock::system()).await?
        }
        (Some(_) | None, _) => Server::start(configs, Clock::system()).await?,
    };
    let stop = server.stop_token();
    // Running actions may finish after the first signal, but not after the second.
    let watch = tokio::spawn(async move {
        signals.next().await;
        stop.cancel();
        signals.repeated().await;
        antiphon_host::log::flush();
        std::process::exit(Exit::Problem.code().into());
    });
    let stopped = server.join().await;
    watch.abort();
    info!("stopped");
    Ok(stopped?)
}

/// The reason why nodes could not run.
#[derive(Debug, thiserror::Error)]
enum RunError {
    #[error("cannot receive signals")]
    Signals(#[from] std::io::Error),
    #[error(transparent)]
    Start(#[from] StartError),
    #[error(transparent)]
    Stopped(#[from] UnexpectedStop),
}
