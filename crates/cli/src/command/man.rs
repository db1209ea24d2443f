//! `antiphon man DIR`.

use std::path::PathBuf;

use anyhow::Context;

use crate::{Exit, Failure, output::screen::message};

/// The arguments of `antiphon man`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// The directory to write the pages to, one file for each command
    dir: PathBuf,
}

/// Writes a manual page for the command and each of its subcommands.
pub fn run(args: &Args, command: clap::Command) -> Result<Exit, Failure> {
    let folder = args.dir.display();
    let write = || {
        std::fs::create_dir_all(&args.dir)?;
        clap_mangen::generate_to(command, &args.dir)
    };
    write().with_context(|| format!("cannot write {folder}")).map_err(Failure::usage)?;
    message(format_args!("{folder}: written, read them with man {folder}/antiphon.1"));
    Ok(Exit::Good)
}
