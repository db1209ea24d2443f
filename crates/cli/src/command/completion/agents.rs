//! Completion of the built-in agents and their actions, after `antiphon req`.
//!
//! The actions depend on the agent before them, which clap's generator cannot express. So each
//! shell's script gets a part of our own. It contains the names, and starts no program.

use antiphon_client::request::ddl;
use clap::Command;
use clap_complete::Shell;

use super::generate;

const REQ: &str = "req";
/// The only possible value of the action while the script for zsh is generated.
const PLACEHOLDER: &str = "ACTIONS_OF_AGENT";

pub(super) fn bash(command: Command) -> String {
    let own = include_str!("agents.bash")
        .replace("@OPTIONS@", &options_with_values(&command).join("|"))
        .replace("@AGENTS@", &agents())
        .replace("@ACTIONS@", &cases("        1,@AGENT@) words='@ACTIONS@' ;;", "\n"));
    generate(Shell::Bash, command).replace("-F _antiphon ", "-F _antiphon_with_agents ") + &own
}

pub(super) fn fish(command: Command) -> String {
    let own = include_str!("agents.fish")
        .replace("@OPTIONS@", &options_with_values(&command).join(" "))
        .replace("@AGENTS@", &agents())
        .replace(
            "@ACTIONS@",
            &cases("        case 1,@AGENT@\n            string split ' ' '@ACTIONS@'", "\n"),
        );
    generate(Shell::Fish, command) + &own
}

pub(super) fn zsh(command: Command) -> String {
    let command = command.mut_subcommand(REQ, |req| {
        // `mut_arg` would move an argument to the end, and so change its position.
        req.mut_args(|arg| match arg.get_id().as_str() {
            "agent" => arg.value_parser(ddl::builtin_agents().collect::<Vec<_>>()),
            "action" => arg.value_parser([PLACEHOLDER]),
            _ => arg,
        })
    });
    let actions = cases("(@AGENT@) compadd @ACTIONS@ ;;", " ");
    let script = generate(Shell::Zsh, command)
        .replace(&format!("({PLACEHOLDER})"), &format!("{{case $line[1] in {actions} esac}}"));
    script.split_inclusive('\n').map(allow_options_in_list).collect()
}

/// Lets zsh complete options among the values of a list, such as the inputs after an action.
fn allow_options_in_list(line: &str) -> String {
    // After the two colons with which clap begins a list, zsh completes no option.
    let Some(list) = line.strip_prefix("'*::") else { return line.to_owned() };
    // If the values have no completion of their own, zsh would only list the options, and insert none.
    format!("'*:{}", list.replace(":' \\\n", ":()' \\\n"))
}

fn agents() -> String {
    ddl::builtin_agents().collect::<Vec<_>>().join(" ")
}

/// Fills in a template once for each agent, with its name and its actions.
fn cases(template: &str, separator: &str) -> String {
    let case = |agent| {
        let ddl = ddl::find(agent, &[]).expect("a built-in DDL is valid");
        let actions: Vec<&str> = ddl.actions.iter().map(|action| action.name.as_str()).collect();
        template.replace("@AGENT@", agent).replace("@ACTIONS@", &actions.join(" "))
    };
    ddl::builtin_agents().map(case).collect::<Vec<_>>().join(separator)
}

/// Returns every spelling of the options of `req` whose value is the next word.
fn options_with_values(command: &Command) -> Vec<String> {
    let all = command.find_subcommand(REQ).into_iter().flat_map(Command::get_arguments);
    let spellings = all.filter(|arg| arg.get_action().takes_values()).flat_map(|arg| {
        let long = arg.get_long().into_iter().chain(arg.get_all_aliases().unwrap_or_default());
        long.map(|name| format!("--{name}")).chain(arg.get_short().map(|name| format!("-{name}")))
    });
    spellings.collect()
}
