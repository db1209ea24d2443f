//! The options `--job`, `--expires` and `--stop-at`. Like that of [`super::missing`], they are no fields
//! of the client's arguments.

use std::time::Duration;

use clap::{Arg, ArgMatches, Command};

use super::missing::values;

const NAME: &str = "job_name";
const EXPIRES: &str = "job_expires";
const STOP_AT: &str = "stop_at";

/// Adds the options to a subcommand of `antiphon`, where they apply.
pub(super) fn add(command: Command) -> Command {
    match command.get_name() {
        "req" => command.args(options()).arg(stop_at_option()),
        "tasks" => command.mut_subcommands(|inner| {
            if inner.get_name() == "run" {
                inner.args(options()).arg(stop_at_option())
            } else {
                inner
            }
        }),
        "playbook" => command.mut_subcommands(|inner| {
            if inner.get_name() == "run" { inner.args(options()) } else { inner }
        }),
        _ => command,
    }
}

pub(super) fn name(matches: &ArgMatches) -> Option<String> {
    values(matches, NAME).pop()
}

pub(super) fn expires(matches: &ArgMatches) -> Option<Duration> {
    values(matches, EXPIRES).pop()
}

pub(super) fn stop_at(matches: &ArgMatches) -> Option<String> {
    values(matches, STOP_AT).pop()
}

fn stop_at_option() -> Arg {
    Arg::new(STOP_AT).long("stop-at").value_name("N").help(
        "Send no further batch while more than N nodes are failed or silent: 0, 10 or 5%; needs --batch or --job",
    )
}

fn options() -> [Arg; 2] {
    [
        Arg::new(NAME).long("job").value_name("NAME").help(
            "Create or continue this job: the same command line acts once on each node, and exits with 0 only when the job is finished",
        ),
        Arg::new(EXPIRES)
            .long("expires")
            .value_name("DURATION")
            .value_parser(lifetime)
            .requires(NAME)
            .help("The time after its first run from which the job asks no more nodes, such as 12h [default: 7d]"),
    ]
}

fn lifetime(text: &str) -> Result<Duration, String> {
    let lifetime = humantime::parse_duration(text).ok().filter(|lifetime| lifetime.as_secs() > 0);
    lifetime
        .ok_or_else(|| "expected a duration of at least a second, such as 12h or 30d".to_owned())
}
