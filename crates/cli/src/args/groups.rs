//! The start page of the help, with the commands grouped by purpose.

use clap::{Command, builder::StyledStr};

/// The commands that most users need, as they are typed.
const FIRST: [&str; 6] = ["lab demo", "config new", "check", "ping", "req", "jobs"];

/// The other visible commands by group.
const GROUPS: [(&str, &[&str]); 8] = [
    ("More commands for nodes", &["find", "facts", "tasks", "playbook"]),
    (
        "Inspect",
        &[
            "status",
            "regions",
            "gateways",
            "nodes",
            "links",
            "routes",
            "collectives",
            "topology",
            "top",
            "console",
        ],
    ),
    ("Diagnose", &["explain", "trace", "requests", "audit", "events", "drops", "archive"]),
    ("Change", &["drain", "undrain", "halt", "resume", "link", "observe", "policy", "log-level"]),
    ("Run", &["gateway", "node", "config check"]),
    ("Trust", &["region", "identity"]),
    ("Try and simulate", &["lab up", "sim", "replay"]),
    ("Other commands", &["context", "version", "completion", "man"]),
];

/// The first task of a new user.
const JOIN: &str = "  Run this as root on each broker in eu. In us, swap the two names:
  antiphon config new --install --region eu --peer us=broker.us.example.net";

/// The options of `antiphon` itself. Clap's list would be in the short help too.
const OPTIONS: &str = "  -h, --help     Print help; -h prints a summary
  -V, --version  Print version";

/// The width to which the names of the other commands are wrapped in the short help.
const LINE_MAX: usize = 80;

/// Puts the commands at the beginning of the help. The short help describes only the first ones.
pub(super) fn lead(command: Command) -> Command {
    let header = *command.get_styles().get_header();
    let section = |title: &str, text: &str| format!("{header}{title}:{header:#}\n{text}");
    let first = section("Start here", &described(&command, &FIRST));
    let short = [first.clone(), section("More commands (--help describes them)", &other_names())];
    let mut long = vec![first, section("Join two data centres", JOIN)];
    long.extend(GROUPS.map(|(title, names)| section(title, &described(&command, names))));
    long.push(section("Options", OPTIONS));
    // The template leaves out `{after-help}`, which would follow after three empty lines.
    let short = format!("{}\n\n{}", short.join("\n\n"), ansi(command.get_after_help()));
    let long = format!("{}\n\n{}", long.join("\n\n"), ansi(command.get_after_long_help()));
    let template = "{about-with-newline}\n{usage-heading} {usage}\n\n{before-help}";
    command.before_help(short).before_long_help(long).help_template(template)
}

fn ansi(text: Option<&StyledStr>) -> String {
    text.map(|text| text.ansi().to_string()).unwrap_or_default()
}

/// Returns the names of all commands but the first ones.
fn others() -> impl Iterator<Item = &'static str> {
    GROUPS.into_iter().flat_map(|(_, names)| names).copied()
}

/// Returns a line with a description for each of these commands.
fn described(command: &Command, names: &[&str]) -> String {
    let literal = *command.get_styles().get_literal();
    let width = others().chain(FIRST).map(str::len).max().unwrap_or_default();
    let line = |name: &&str| {
        let about = ansi(find(command, name).and_then(Command::get_about));
        format!("  {literal}{name:<width$}{literal:#}  {about}")
    };
    names.iter().map(line).collect::<Vec<_>>().join("\n")
}

/// Returns the names of the other commands, in as few lines as possible.
fn other_names() -> String {
    let mut lines: Vec<String> = Vec::new();
    for name in others() {
        match lines.last_mut().filter(|line| line.len() + name.len() + ", ,".len() <= LINE_MAX) {
            Some(line) => line.extend([", ", name]),
            None => lines.push(format!("  {name}")),
        }
    }
    lines.join(",\n")
}

fn find<'a>(command: &'a Command, typed: &str) -> Option<&'a Command> {
    typed.split(' ').try_fold(command, |command, name| command.find_subcommand(name))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::CommandFactory;

    use super::*;
    use crate::args::Cli;

    /// The width that is left for a description on a terminal of 80 columns.
    const ABOUT_MAX: usize = 64;

    #[test]
    fn help_shows_a_valid_command_that_joins_data_centres() {
        let help = lead(Cli::command()).render_long_help().to_string();
        let line = help.lines().find(|line| line.contains("--peer")).unwrap();
        Cli::command().try_get_matches_from(line.split_whitespace()).unwrap();
    }

    #[test]
    fn every_command_is_in_a_group_and_every_name_is_a_command() {
        let command = Cli::command();
        let named: BTreeSet<&str> = others().chain(FIRST).collect();
        for name in &named {
            assert!(find(&command, name).is_some(), "{name} is not a command");
        }
        let first: BTreeSet<&str> =
            named.iter().filter_map(|name| name.split(' ').next()).collect();
        let shown = command.get_subcommands().filter(|subcommand| !subcommand.is_hide_set());
        for about in named.iter().filter_map(|name| find(&command, name)?.get_about()) {
            assert!(about.to_string().len() <= ABOUT_MAX, "too wide for 80 columns: {about}");
        }
        let missing: Vec<&str> =
            shown.map(Command::get_name).filter(|name| !first.contains(name)).collect();
        assert_eq!(missing, Vec::<&str>::new(), "put them into a group of the first page of help");
    }
}
