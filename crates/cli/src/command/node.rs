//! `antiphon node run` and `antiphon node check`.

use std::{num::NonZeroUsize, path::PathBuf, process::ExitCode};

use antiphon_node::Findings;
use antiphon_node::cli::{Options, run as run_nodes};

use super::{log_to_stderr, runtime};
use crate::{Exit, Failure, output::screen};

/// The subcommands of `antiphon node`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Run Choria nodes until SIGTERM or SIGINT, one for each configuration
    Run {
        /// Configuration files: Antiphon's TOML, or Choria's server.conf
        #[arg(long, short, required = true, num_args = 1.., value_name = "FILE")]
        config: Vec<PathBuf>,
        /// Emulate this many nodes, with names derived from the configured one
        #[arg(long, value_name = "N")]
        emulate: Option<NonZeroUsize>,
        /// The number of connections that the emulated nodes share [default: one for every 50
        /// nodes]
        #[arg(long, value_name = "N", requires = "emulate")]
        connections: Option<NonZeroUsize>,
    },
    /// Check the files of nodes, and report errors and likely mistakes
    Check {
        /// Configuration files, which are checked together with their facts, classes and policies.
        /// You can also name a single facts, classes or policy file
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
    },
}

/// Runs the subcommand. Running nodes log their own errors.
pub fn run(command: Command) -> Result<ExitCode, Failure> {
    match command {
        Command::Run { config, emulate, connections } => {
            let _last_lines = log_to_stderr();
            let options = Options { emulate, connections };
            let runtime = runtime()?;
            let exit = runtime.block_on(run_nodes(config, options));
            // Dropping the runtime would wait for a hung disk without a limit.
            runtime.shutdown_timeout(antiphon_host::disk::EXIT_TIMEOUT);
            Ok(exit)
        }
        Command::Check { files } => check(&files).map(Into::into),
    }
}

fn check(files: &[PathBuf]) -> Result<Exit, Failure> {
    let mut exit = Exit::Good;
    for file in files {
        let Findings { errors, problems, notes } = antiphon_node::check(file);
        if errors.is_empty() && problems.is_empty() {
            screen::print(&format!("{}: valid\n", file.display()))?;
        } else {
            exit = exit.max(if errors.is_empty() { Exit::Problem } else { Exit::Usage });
            screen::print(&format!("{}\n", [errors, problems].concat().join("\n")))?;
        }
        notes.iter().for_each(|note| screen::message(format_args!("note: {note}")));
    }
    Ok(exit)
}
