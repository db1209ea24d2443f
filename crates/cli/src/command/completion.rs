//! `antiphon completion SHELL`.

mod agents;

use clap::{Arg, Command, ValueHint};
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
pub fn run(args: &Args, command: Command) -> Result<Exit, Failure> {
    let command = with_hints(command);
    let script = match args.shell {
        Shell::Bash => agents::bash(command),
        Shell::Fish => agents::fish(command),
        Shell::Zsh => agents::zsh(command),
        Shell::Elvish | Shell::PowerShell | _ => generate(args.shell, command),
    };
    screen::print(&script)?;
    Ok(Exit::Good)
}

fn generate(shell: Shell, mut command: Command) -> String {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, "antiphon", &mut script);
    String::from_utf8_lossy(&script).into_owned()
}

/// Marks the values that are not paths, because shells offer files for every value without a hint.
fn with_hints(command: Command) -> Command {
    command.mut_subcommands(with_hints).mut_args(|arg| {
        let lacks_hint =
            arg.get_action().takes_values() && arg.get_value_hint() == ValueHint::Unknown;
        if lacks_hint && !may_be_path(&arg) { arg.value_hint(ValueHint::Other) } else { arg }
    })
}

fn may_be_path(arg: &Arg) -> bool {
    let mut names = arg.get_value_names().unwrap_or_default().iter();
    names.any(|name| name.contains("FILE") || name.contains("DIR"))
}
