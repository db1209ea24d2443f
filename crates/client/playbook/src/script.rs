//! The parts of requests that a shell executes.
//!
//! A placeholder is replaced by its value as it is, without quoting. In a script, that value becomes code.
//! `${error}` quotes what a node has printed, and nodes choose the names in `${failed}`. With `echo "${error}"` in
//! a hook, one node that prints `$(…)` would run a command on every other node, or on this host. So the parser
//! refuses these two in scripts. For inputs and regions, the value decides.

use std::sync::Arc;

use crate::{
    ActionRules, Fleet, Name, Playbook, Request, Step, Work,
    template::{ERROR, FAILED, REGION, as_text, uses},
};

/// The programs that execute their first operand if they have the option `-c`.
const INTERPRETERS: [&str; 12] =
    ["sh", "ash", "bash", "csh", "dash", "fish", "ksh", "mksh", "tcsh", "zsh", "python", "python3"];
/// The programs that pass the value of `-c` to a shell, wherever that option is among their operands.
const SHELL_STARTERS: [&str; 3] = ["su", "runuser", "flock"];
/// The clients that send an action to nodes, with its inputs as `name=value`.
const CLIENTS: [&str; 3] = ["antiphon", "choria", "mco"];

/// The options of `ssh` that have a value.
const SSH_VALUE_OPTIONS: &str = "BbcDEeFIiJLlmOoPpQRSWw";

/// A text that a shell executes.
pub(crate) struct Script {
    pub(crate) text: String,
    pub(crate) shell: Shell,
}

/// The way in which a script reaches its shell.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shell {
    /// A shell on this host gets it, and the step's `env`.
    Local,
    /// A shell on another machine gets it.
    Remote,
    /// It is one of several words that `ssh` joins, so it is not a whole command.
    RemoteWord,
}

impl Request {
    /// Returns the name of a placeholder with text from nodes, if the request has one in a script.
    pub fn unsafe_placeholder(&self) -> Option<&'static str> {
        [ERROR, FAILED].into_iter().find(|name| self.has_in_script(name))
    }

    /// Returns true if a shell would execute the value of the placeholder with this name.
    fn has_in_script(&self, name: &str) -> bool {
        self.scripts().iter().any(|script| uses(&script.text, name))
    }

    pub(crate) fn scripts(&self) -> Vec<Script> {
        match self {
            Self::Action { inputs, .. } => inputs
                .iter()
                .filter(|(input, _)| self.rules().is_script(input))
                .map(|(_, value)| Script { text: as_text(value), shell: Shell::Remote })
                .collect(),
            Self::Command { program, .. } => scripts(program),
            Self::Task { .. } | Self::Webhook { .. } => Vec::new(),
        }
    }
}

impl Step {
    /// Returns the request of the step and the one that undoes it, if it has them.
    pub fn requests(&self) -> impl Iterator<Item = &Request> {
        let request = if let Work::Request(request) = &self.work { Some(request) } else { None };
        request.into_iter().chain(&self.undo)
    }
}

impl Playbook {
    /// Returns the steps whose request or undo has an [unsafe placeholder](Request::unsafe_placeholder). Only
    /// the playbooks of runs from 0.10.0 and earlier can have any.
    pub fn unsafe_steps(&self) -> Vec<Arc<Step>> {
        let mut steps = self.all_steps();
        steps.retain(|step| step.requests().any(|request| request.unsafe_placeholder().is_some()));
        steps
    }

    /// Returns a step that has `${region}` in a script, with a region whose name a shell could take for code.
    /// With `--region-fact`, nodes choose these names.
    pub fn unsafe_region<'f>(&self, fleet: &'f Fleet) -> Option<(Arc<Step>, &'f Name)> {
        let region = fleet.regions.values().find(|region| !is_plain(region))?;
        let mut steps = self.all_steps().into_iter();
        let step =
            steps.find(|step| step.requests().any(|request| request.has_in_script(REGION)))?;
        Some((step, region))
    }
}

/// Returns true if a shell leaves every character of a text as it is, within either kind of quotes or outside
/// them. Outside quotes, it still splits the text at its blanks.
pub(crate) fn is_plain(text: &str) -> bool {
    let before = std::iter::once(' ').chain(text.chars());
    before.zip(text.chars()).all(|(before, letter)| match letter {
        ' ' | '.' | ',' | ':' | '/' | '+' | '-' | '_' | '@' | '=' | '%' => true,
        // These have a meaning only at the start of a word, or of a path in an assignment.
        '~' | '#' => before.is_alphanumeric(),
        _ if letter.is_ascii() => letter.is_ascii_alphanumeric(),
        _ => !letter.is_control() && !letter.is_whitespace(),
    })
}

/// Returns the scripts among the arguments of a local command. Any word may name the program that executes
/// them, because `sudo`, `env` or `timeout` may come first.
pub(crate) fn scripts(program: &[String]) -> Vec<Script> {
    let mut scripts = Vec::new();
    let mut rest = program;
    let script = |text: &str, shell| Script { text: text.to_owned(), shell };
    while let Some((word, arguments)) = rest.split_first() {
        let name = word.rsplit('/').next().unwrap_or_default();
        if INTERPRETERS.contains(&name) {
            scripts.extend(script_operand(arguments).map(|text| script(text, Shell::Local)));
        } else if SHELL_STARTERS.contains(&name) {
            let mut from_option = arguments.iter().skip_while(|word| !is_script_option(word));
            scripts.extend(from_option.nth(1).map(|text| script(text, Shell::Local)));
        } else if name == "ssh" {
            // It joins its arguments, and passes them to the shell of the other host.
            let whole = whole_remote_command(arguments);
            scripts.extend(arguments.iter().enumerate().map(|(index, text)| {
                script(text, if whole == Some(index) { Shell::Remote } else { Shell::RemoteWord })
            }));
        } else if CLIENTS.contains(&name) {
            let from_agent = arguments.iter().skip_while(|word| *word != "shell");
            let commands = from_agent.filter_map(|word| script_input(word));
            scripts.extend(commands.map(|text| script(text, Shell::Remote)));
        }
        rest = arguments;
    }
    scripts
}

/// Returns the position of the command among the arguments of `ssh`, if that command is a single argument.
fn whole_remote_command(arguments: &[String]) -> Option<usize> {
    let mut words = arguments.iter().enumerate();
    let mut has_host = false;
    while let Some((index, word)) = words.next() {
        if let Some(options) = word.strip_prefix('-') {
            let with_value = options.find(|option| SSH_VALUE_OPTIONS.contains(option));
            // Otherwise the rest of this word is the value.
            if with_value.is_some_and(|at| at + 1 == options.len()) {
                words.next();
            }
        } else if has_host {
            return if words.next().is_none() { Some(index) } else { None };
        } else {
            has_host = true;
        }
    }
    None
}

/// Returns the script among the arguments of a shell. The operands after it are only data, in `$0`, `$1` and so on.
fn script_operand(arguments: &[String]) -> Option<&String> {
    let mut has_script = false;
    let mut arguments = arguments.iter();
    while let Some(word) = arguments.next() {
        if !word.starts_with(['-', '+']) {
            return has_script.then_some(word);
        }
        has_script |= is_script_option(word);
        // This option has a value, as in `-euo pipefail`.
        if !word.starts_with("--") && word.contains(['o', 'O']) {
            arguments.next();
        }
    }
    None
}

/// Returns the value in an argument of a client, if it is for the input that the shell agent executes.
fn script_input(word: &str) -> Option<&str> {
    let (input, value) = word.split_once('=')?;
    if ActionRules::of("shell", "run").is_script(input) { Some(value) } else { None }
}

/// Returns true for `-c`, also in a group such as `-ec`, and for its long form.
fn is_script_option(word: &str) -> bool {
    match word.strip_prefix("--") {
        Some(long) => long == "command",
        None => word.starts_with('-') && word.contains('c'),
    }
}
