//! The parts of requests that a shell executes.
//!
//! A placeholder is replaced by its value as it is, without quoting. In a script, that value becomes code. This
//! is harmless for inputs, which the user chooses. But `${error}` quotes what a node has printed, and nodes
//! choose the names in `${failed}`. With `echo "${error}"` in a hook, one node that prints `$(…)` would run a
//! command on every other node, or on this host.

use std::sync::Arc;

use crate::{
    ActionRules, Fleet, Name, Playbook, Request, Step, Work,
    template::{ERROR, FAILED, REGION, uses, value_uses},
};

/// The programs that execute their first operand if they have the option `-c`.
const INTERPRETERS: [&str; 12] =
    ["sh", "ash", "bash", "csh", "dash", "fish", "ksh", "mksh", "tcsh", "zsh", "python", "python3"];
/// The programs that pass the value of `-c` to a shell, wherever that option is among their operands.
const SHELL_STARTERS: [&str; 3] = ["su", "runuser", "flock"];
/// The clients that send an action to nodes, with its inputs as `name=value`.
const CLIENTS: [&str; 3] = ["antiphon", "choria", "mco"];

impl Request {
    /// Returns the name of a placeholder with text from nodes, if the request has one in a script.
    pub fn unsafe_placeholder(&self) -> Option<&'static str> {
        [ERROR, FAILED].into_iter().find(|name| self.has_in_script(name))
    }

    /// Returns true if a shell would execute the value of the placeholder with this name.
    fn has_in_script(&self, name: &str) -> bool {
        match self {
            Self::Action { agent, action, inputs, .. } => {
                let rules = ActionRules::of(agent, action);
                inputs
                    .iter()
                    .any(|(input, value)| rules.is_script(input) && value_uses(value, name))
            }
            Self::Command { program, .. } => scripts(program).iter().any(|text| uses(text, name)),
            Self::Task { .. } | Self::Webhook { .. } => false,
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
        let is_plain = |letter: char| letter.is_alphanumeric() || " .,:/+-_".contains(letter);
        let region = fleet.regions.values().find(|region| !region.chars().all(is_plain))?;
        let mut steps = self.all_steps().into_iter();
        let step =
            steps.find(|step| step.requests().any(|request| request.has_in_script(REGION)))?;
        Some((step, region))
    }
}

/// Returns the arguments of a local command that are scripts. Any word may name the program that executes
/// them, because `sudo`, `env` or `timeout` may come first.
fn scripts(program: &[String]) -> Vec<&String> {
    let mut scripts = Vec::new();
    let mut rest = program;
    while let Some((word, arguments)) = rest.split_first() {
        let name = word.rsplit('/').next().unwrap_or_default();
        if INTERPRETERS.contains(&name) {
            scripts.extend(script_operand(arguments));
        } else if SHELL_STARTERS.contains(&name) {
            let mut from_option = arguments.iter().skip_while(|word| !is_script_option(word));
            scripts.extend(from_option.nth(1));
        } else if name == "ssh" {
            // It joins its arguments, and passes them to the shell of the other host.
            scripts.extend(arguments);
        } else if CLIENTS.contains(&name) {
            let from_agent = arguments.iter().skip_while(|word| *word != "shell");
            scripts.extend(from_agent.filter(|word| is_script_input(word)));
        }
        rest = arguments;
    }
    scripts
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

/// Returns true if the argument of a client sets the input that the shell agent executes.
fn is_script_input(word: &str) -> bool {
    word.split_once('=').is_some_and(|(input, _)| ActionRules::of("shell", "run").is_script(input))
}

/// Returns true for `-c`, also in a group such as `-ec`, and for its long form.
fn is_script_option(word: &str) -> bool {
    match word.strip_prefix("--") {
        Some(long) => long == "command",
        None => word.starts_with('-') && word.contains('c'),
    }
}
