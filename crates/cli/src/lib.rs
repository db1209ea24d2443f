//! The `antiphon` command. It runs gateways, nodes and labs, and it is the tool of operators and of
//! Choria's users.
//!
//! Data goes to standard output, messages go to standard error. [`Exit`] lists the exit codes.
//!
//! - [`args`] defines the command line, and [`command`] implements the commands.
//! - [`context`] supplies the fabric if the command line names none. [`source`] reads reports from
//!   gateways or from a file, [`resource`] turns a report into tables and documents, and [`output`]
//!   prints them.
//! - [`check`] contains the checks of `antiphon check`, and [`identity`] inspects certificates.
//! - [`installer`] writes the configuration of a gateway, and installs it.
//! - [`drawing`] draws the topology as text and pictures. [`top`] is the live view in a terminal,
//!   [`console`] the one in a browser.
//! - [`simulation`] and [`replay`] show the results of simulations and of replayed recordings.

pub mod args;
pub mod check;
pub mod command;
pub mod console;
pub mod context;
pub mod drawing;
mod failure;
pub mod identity;
pub mod installer;
pub mod output;
pub mod replay;
pub mod resource;
mod run;
mod runtime;
pub mod simulation;
pub mod source;
mod suggest;
pub mod top;

use std::{ffi::OsString, path::Path, process::ExitCode};

use antiphon_client::cli::{LINK_NAME, answer_choria, run_link};
pub use antiphon_errors::Exit;
use context::Contexts;
pub use failure::Failure;

/// Runs the command line and returns the exit code. `commit` is that of the build, if it is known.
pub fn main(args: impl IntoIterator<Item = OsString>, commit: Option<&str>) -> ExitCode {
    let args: Vec<_> = args.into_iter().collect();
    if let Some((program, arguments)) = args.split_first() {
        if let Some(code) = answer_choria(arguments) {
            return code;
        }
        if Path::new(program).ends_with(LINK_NAME) {
            return run_link(arguments);
        }
    }
    let cli = match args::Cli::read(&args, Contexts::chosen()) {
        Ok(cli) => cli,
        Err(error) => return explain_usage(&error, &args).into(),
    };
    let result = run::run(cli, commit);
    source::admin::ssh::log_out();
    result.unwrap_or_else(|failure| {
        output::screen::message(format_args!("antiphon: {failure}"));
        failure.exit.into()
    })
}

/// Prints the requested help, or the error in the command line.
fn explain_usage(error: &clap::Error, typed: &[OsString]) -> Exit {
    if let Some(result) = args::unparsed::result_for(error, typed) {
        // The exit code already reports a failure.
        output::screen::print(&result).ok();
    }
    let wrong = error.use_stderr();
    if error.print().is_err() || wrong { Exit::Usage } else { Exit::Good }
}
