//! `antiphon gateway`.

use std::{path::PathBuf, process::ExitCode};

use antiphon_gateway::RunPurpose;
use anyhow::anyhow;

use super::change::{forget, reload};
use crate::{Failure, command::block_on, source::admin::ssh::bridge};

/// The subcommands of `antiphon gateway`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Run a gateway until SIGTERM or SIGINT, then drain it
    Run {
        /// The gateway's configuration file
        #[arg(long, short, value_name = "FILE")]
        config: PathBuf,
        /// Forward nothing, and only record what would be forwarded; `antiphon observe` shows the
        /// result
        #[arg(long)]
        observe: bool,
    },
    /// Apply a changed configuration and policy without a restart, and show what changed
    Reload(Box<reload::Args>),
    /// Stop expecting a gateway that is permanently gone, and is not in a signed list
    Forget(Box<forget::Args>),
    /// Connect standard input and output to the admin socket; `--admin ssh://` runs this remotely
    #[command(hide = true)]
    Stdio {
        /// The socket [default: the one in /run/antiphon]
        socket: Option<PathBuf>,
    },
}

/// Runs the subcommand. A running gateway logs its own errors.
pub fn run(command: Command) -> Result<ExitCode, Failure> {
    match command {
        Command::Run { .. } if !cfg!(target_os = "linux") => {
            Err(Failure::usage(anyhow!("gateways run only on Linux")))
        }
        Command::Run { config, observe } => {
            let purpose = if observe { RunPurpose::Observe } else { RunPurpose::Configured };
            Ok(antiphon_gateway::run(&config, purpose))
        }
        Command::Reload(args) => block_on(reload::run(&args)),
        Command::Forget(args) => block_on(forget::run(&args)),
        Command::Stdio { socket } => {
            bridge::serve(socket.as_deref())?;
            Ok(ExitCode::SUCCESS)
        }
    }
}
