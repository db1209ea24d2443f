//! Help from an agent's DDL: `req AGENT` lists its actions, and `req AGENT ACTION --help` their inputs.
//!
//! Clap stops at `--help` and at a missing action, and keeps none of the words that it has read. So the
//! command line is parsed again, with rules under which neither stops it.

use std::{
    ffi::OsString,
    io::{IsTerminal, stderr},
};

use antiphon_client::{
    Environment,
    cli::{AgentHelp, ConnectArgs},
    one_line,
};
use clap::{Arg, ArgAction, ArgMatches, Command, Error, FromArgMatches, error::ErrorKind};

const REQ: &str = "req";
const SHORT_HELP: &str = "short_help";
const LONG_HELP: &str = "long_help";

/// Returns the error that replaces clap's `error`, if the command line names an agent, and either lacks
/// the action or asks for help. `command` creates the command that has returned the error.
pub(super) fn replace(
    error: &Error,
    command: impl Fn() -> Command,
    typed: &[OsString],
) -> Option<Error> {
    let wants_help = error.kind() == ErrorKind::DisplayHelp;
    let lacks_argument = error.kind() == ErrorKind::MissingRequiredArgument;
    if typed.get(1)? != REQ || !(wants_help || lacks_argument) {
        return None;
    }
    let matches = command().mut_subcommand(REQ, lenient).try_get_matches_from(typed).ok()?;
    let matches = matches.subcommand_matches(REQ)?;
    let agent: &String = matches.get_one("agent")?;
    let action = matches.get_one::<String>("action").map(String::as_str);
    let connect = ConnectArgs::from_arg_matches(matches).ok()?;
    let help = AgentHelp::new(agent, action, &connect, &Environment::of_process());
    if wants_help {
        let text = match help {
            Ok(help) if stderr().is_terminal() => with_warning(help),
            Ok(help) => help.text,
            Err(error) => format!("Cannot describe this agent: {}", one_line(&error)),
        };
        let command = command().mut_subcommand(REQ, |req| with_text(req, &text, matches));
        return command.try_get_matches_from(typed).err();
    }
    let message = match help {
        Ok(help) => format!("the action is missing\n\n{}\n", with_warning(help)),
        Err(error) => format!("{}\n", one_line(&error)),
    };
    action.is_none().then(|| Error::raw(error.kind(), message))
}

/// Makes `req` accept a missing action, and treat `-h` and `--help` as ordinary flags.
fn lenient(req: Command) -> Command {
    let flags = [Arg::new(SHORT_HELP).short('h'), Arg::new(LONG_HELP).long("help")];
    req.disable_help_flag(true)
        .args(flags.map(|flag| flag.action(ArgAction::Count)))
        .mut_args(|arg| arg.required(false))
}

fn with_warning(help: AgentHelp) -> String {
    let warning = help.warning.map(|warning| format!("\n\nwarning: {warning}"));
    help.text + &warning.unwrap_or_default()
}

/// Puts `text` at the end of the long help, where it stays on the screen. It replaces the short help,
/// because both would not fit one screen.
fn with_text(req: Command, text: &str, matches: &ArgMatches) -> Command {
    if matches.get_count(LONG_HELP) == 0 {
        return req.override_help(format!("{text}\n\nTo see the options, run 'antiphon req -h'."));
    }
    let before = req.get_after_long_help().map(|before| format!("{}\n\n", before.ansi()));
    req.after_long_help(before.unwrap_or_default() + text)
}
