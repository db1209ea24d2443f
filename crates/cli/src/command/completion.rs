//! `antiphon completion SHELL`.

use clap_complete::Shell;

use crate::{Exit, Failure, output::screen};

/// The arguments of `antiphon completion`.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The shell
    #[arg(value_enum)]
    shell: Shell,
}

/// Prints the script that completes the command in a shell.
pub fn run(args: &Args, mut command: clap::Command) -> Result<Exit, Failure> {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut command, "antiphon", &mut script);
    screen::print(&String::from_utf8_lossy(&script))?;
    Ok(Exit::Good)
}
