//! The option `--except`. Like that of [`super::missing`], it is no field of the client's arguments.

use std::path::PathBuf;

use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};

const ID: &str = "except_nodes";

/// Adds the option to a subcommand of `antiphon`, where it applies.
pub(super) fn add(command: Command) -> Command {
    match command.get_name() {
        "find" | "req" => command.arg(option()),
        "playbook" | "tasks" => command.mut_subcommands(|inner| {
            if matches!(inner.get_name(), "plan" | "run") { inner.arg(option()) } else { inner }
        }),
        _ => command,
    }
}

/// Returns the values of the option.
pub(super) fn read(matches: &ArgMatches) -> Vec<PathBuf> {
    super::missing::values(matches, ID)
}

fn option() -> Arg {
    Arg::new(ID)
        .long("except")
        .value_name("FILE")
        .value_parser(value_parser!(PathBuf))
        .action(ArgAction::Append)
        .help("Leave out the nodes in this file: a list, a result, or the file that an incomplete run has stored; - is standard input")
}
