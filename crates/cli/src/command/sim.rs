//! `antiphon sim`: simulates a fabric.

pub mod export;
mod files;
pub mod playbook;
mod pool;
mod progress;
mod range;
pub mod replay;
pub mod run;
pub mod swarm;

use std::{num::NonZeroUsize, process::ExitCode};

use crate::Failure;

/// The subcommands of `antiphon sim`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Run scenarios, and show the results
    Run(run::Args),
    /// Simulate a random fabric for each seed, and check all invariants
    Swarm(swarm::Args),
    /// Run a playbook on simulated nodes, to see whether it stops where it should
    Playbook(Box<playbook::Args>),
    /// Print the topology of a running fabric as a scenario
    Export(export::Args),
}

/// Runs the subcommand.
pub fn run(command: Command) -> Result<ExitCode, Failure> {
    match command {
        Command::Run(args) => run::run(&args).map(Into::into),
        Command::Swarm(args) => swarm::run(&args).map(Into::into),
        Command::Export(args) => export::run(&args).map(Into::into),
        Command::Playbook(args) => playbook::run(*args),
    }
}

/// The number of worlds that are simulated at the same time.
#[derive(Clone, Debug, clap::Args)]
pub struct Jobs {
    /// The number of simulations to run in parallel [default: one for each core]
    #[arg(long, short, value_name = "N")]
    jobs: Option<NonZeroUsize>,
}

impl Jobs {
    fn count(&self) -> usize {
        let processors = || std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
        self.jobs.map_or_else(processors, NonZeroUsize::get)
    }
}
