//! `antiphon sim export`.

use crate::{
    Exit, Failure,
    command::{read::print_unanswered, runtime},
    output::screen::{message, print},
    simulation::export,
    source::SourceArgs,
};

/// The arguments of `antiphon sim export`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    source: SourceArgs,
}

/// Prints the topology of a running fabric as a scenario that can be run without changes.
pub fn run(args: &Args) -> Result<Exit, Failure> {
    // Only each gateway itself knows its policy and its settings.
    let view = runtime()?.block_on(args.source.widest_view())?;
    let export = export::export(&view);
    print(&export.text)?;
    let has_unanswered = print_unanswered(&view);
    for warning in &export.warnings {
        message(format_args!("warning: {warning}"));
    }
    Ok(if has_unanswered && args.source.is_for_all() { Exit::Problem } else { Exit::Good })
}
