//! `antiphon sim export`.

use crate::{
    Exit, Failure,
    command::{read::print_unanswered, runtime},
    output::screen::print,
    simulation::export,
    source::{Extra, SourceArgs},
};

/// The arguments of `antiphon sim export`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    source: SourceArgs,
}

/// Prints the topology of a running fabric as a scenario that can be run without changes.
pub fn run(args: &Args) -> Result<Exit, Failure> {
    let view = runtime()?.block_on(args.source.view(Extra::None))?;
    print(&export::export(view.asked_first()))?;
    Ok(if print_unanswered(&view) { Exit::Problem } else { Exit::Good })
}
