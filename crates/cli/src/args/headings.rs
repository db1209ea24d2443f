//! The order and the headings of the options in the help of the client's commands.
//!
//! `-h` shows the common options, and those that only one command has. `--help` adds the others,
//! under headings.

use clap::{Arg, Command};

/// The client's commands. Their subcommands are included.
const COMMANDS: [&str; 7] = ["ping", "find", "req", "facts", "tasks", "playbook", "jobs"];

/// The common options by their long names, each with a help text that fits one line.
const COMMON: [(&str, &str); 8] = [
    ("job", "Run once per node; rerun until it exits with 0"),
    ("wc", "Only nodes with this class"),
    ("wf", "Only nodes with this fact: name=value"),
    ("wi", "Only nodes with this name; can be a /regex/"),
    ("federations", "Only these regions"),
    ("batch", "Send the request to this many nodes at a time"),
    ("group", "Group the replies by value and by region"),
    ("json", "Print JSON"),
];

/// The other shared options by their long names, under their headings.
const HEADINGS: [(&str, &[&str]); 8] = [
    ("Selecting nodes", &["wa", "with", "select", "target", "nodes", "from-job", "except"]),
    ("Missed nodes and regions", &["strict", "allow-missing-regions", "expires"]),
    (
        "Running",
        &[
            "wait",
            "limit",
            "limit-seed",
            "batch-sleep",
            "stop-at",
            "timeout",
            "start-timeout",
            "run-timeout",
            "background",
            "run-as",
            "reply-to",
        ],
    ),
    ("Output", &["group-by", "show-if", "output", "display", "senders", "sort", "verbose", "np"]),
    ("Where tasks come from", &["server", "modules", "environment"]),
    ("Discovery", &["dm", "do", "query", "discovery-timeout", "discovery-window", "region-fact"]),
    ("Configuration", &["config"]),
    ("Labs", &["lab", "region", "protocol"]),
];

/// Arranges the options of a subcommand of `antiphon`, if it is one of the client's.
pub(super) fn arrange(command: Command) -> Command {
    if COMMANDS.contains(&command.get_name()) { within(command) } else { command }
}

fn within(command: Command) -> Command {
    // The options that only this command has follow the common ones.
    let mut command = command.mut_subcommands(within).mut_args(|option| {
        let place = COMMON.len().saturating_add(option.get_display_order());
        option.display_order(place)
    });
    for (place, (name, short_help)) in COMMON.into_iter().enumerate() {
        command = change(command, name, |option| {
            let long_help = option.get_help().cloned().unwrap_or_default();
            option.display_order(place).help(short_help).long_help(long_help)
        });
    }
    // A changed option moves to the end, and headings appear in the order of their first options.
    for (heading, names) in HEADINGS {
        for (place, name) in names.iter().enumerate() {
            command = change(command, name, |option| {
                option.help_heading(heading).display_order(place).hide_short_help(true)
            });
        }
    }
    command
}

/// Changes the option with this long name, if the command has it.
fn change(command: Command, name: &str, change: impl FnOnce(Arg) -> Arg) -> Command {
    let option = command.get_arguments().find(|option| option.get_long() == Some(name));
    match option.map(|option| option.get_id().clone()) {
        Some(id) => command.mut_arg(id, change),
        None => command,
    }
}
