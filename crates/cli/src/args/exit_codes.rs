//! The meanings of exit codes, for the help of commands and for `docs/reference/commands.md`.

use std::fmt::Write;

use antiphon_errors::Exit::{self, Good, Problem, Unanswered, Usage, Warning};
use clap::Command;

/// The exit codes that some commands share.
#[derive(Debug)]
pub struct ExitCodes {
    /// The commands, as they are typed after `antiphon`.
    pub commands: &'static [&'static str],
    /// The meaning of each code that they use.
    pub meanings: &'static [(Exit, &'static str)],
}

/// The exit codes of all commands that are not in [`SPECIFIC`].
pub const GENERAL: &[(Exit, &str)] = &[
    (Good, "success"),
    (Warning, "a warning, with --strict"),
    (Problem, "a problem, or some gateways or nodes did not answer"),
    (Unanswered, "no gateway or node answered"),
    (Usage, "an option or a file is wrong"),
];

/// The exit code of a search that may have missed nodes.
const MISSED: (Exit, &str) = (Warning, "with --strict, nodes were missed, or may have been");
/// The same for a command that can have a job.
const UNFINISHED: (Exit, &str) = (
    Warning,
    "with --strict or --job, nothing has failed, but nodes were missed, or may have been",
);

/// The commands whose exit codes have a more specific meaning.
pub const SPECIFIC: &[ExitCodes] = &[
    ExitCodes {
        commands: &["req"],
        meanings: &[
            (Good, "no region is missing, and no node has failed; with --job, the job is finished"),
            UNFINISHED,
            (Problem, "a region is missing, nodes failed or did not answer, or no broker answered"),
            (Unanswered, "no node answered"),
            (Usage, "an option or a file is wrong, or the job has expired"),
        ],
    },
    ExitCodes {
        commands: &["ping", "find", "facts"],
        meanings: &[
            (Good, "no region is missing, and no node that was asked has failed"),
            MISSED,
            (Problem, "a region is missing, nodes failed or did not answer, or no broker answered"),
            (Unanswered, "no node answered"),
            (Usage, "an option or a file is wrong"),
        ],
    },
    ExitCodes {
        commands: &["tasks run"],
        meanings: &[
            (Good, "the task succeeded on all nodes; with --job, the job is finished"),
            UNFINISHED,
            (Problem, "it did not, it still runs as with --background, or a region is missing"),
            (Unanswered, "no node answered"),
            (Usage, "the task or its inputs are wrong, or the job has expired"),
        ],
    },
    ExitCodes {
        commands: &["playbook run"],
        meanings: &[
            (Good, "the run had only failures that it allows; with --job, the job is finished"),
            UNFINISHED,
            (Problem, "it stopped, nodes were skipped, too many failed, or a step was not undone"),
            (Unanswered, "no node answered"),
            (
                Usage,
                "the playbook or its inputs are wrong, nodes are too few, or the job has expired",
            ),
        ],
    },
    ExitCodes {
        commands: &["config new"],
        meanings: &[
            (
                Good,
                "with --install, the gateway runs, and each peer is linked or has no gateway yet",
            ),
            (Problem, "a peer is silent or rejects this gateway, or the service or the CA failed"),
            (Unanswered, "a requested certificate is not signed yet"),
            (Usage, "an option or a file is wrong"),
        ],
    },
    ExitCodes {
        commands: &["gateway reload"],
        meanings: &[
            (Good, "the file is in force"),
            (Problem, "a changed key needs a restart"),
            (Unanswered, "a gateway has not confirmed the reload: run the command on its machine"),
            (Usage, "a file has a mistake"),
        ],
    },
    ExitCodes {
        commands: &[
            "region add",
            "region update",
            "region revoke",
            "region reinstate",
            "region remove",
            "region apply",
        ],
        meanings: &[
            (Good, "all gateways have stored the change, except those that it adds or shuts out"),
            (
                Problem,
                "a gateway uses no list or rejects the signatures, and so ignores the change",
            ),
            (
                Unanswered,
                "a gateway has not answered; it applies the change when it has a link again",
            ),
            (Usage, "nothing has changed: wrong input, or a running gateway would be cut off"),
        ],
    },
    ExitCodes {
        commands: &["gateway forget", "region forget"],
        meanings: &[
            (Good, "all gateways have confirmed"),
            (Unanswered, "some have not: repeat the command there"),
            (Usage, "an option is wrong"),
        ],
    },
    ExitCodes {
        commands: &["explain"],
        meanings: &[
            (Good, "all target regions can be reached"),
            (Problem, "the message cannot be delivered"),
            (Unanswered, "the gateway does not answer"),
            (Usage, "an option is wrong, or a name is unknown"),
        ],
    },
    ExitCodes {
        commands: &["trace"],
        meanings: &[
            (Good, "messages reach the broker, and answers come back"),
            (Problem, "they do not, or the pinged node did not answer"),
            (Unanswered, "the gateway does not answer"),
            (Usage, "an option is wrong"),
        ],
    },
    ExitCodes {
        commands: &["node run"],
        meanings: &[
            (Good, "a signal stopped the nodes"),
            (Problem, "a second signal ended them at once, or they cannot run"),
            (Usage, "the configuration is wrong"),
        ],
    },
    ExitCodes {
        commands: &["node check"],
        meanings: &[
            (Good, "the files have no mistakes"),
            (Problem, "something in them cannot be read"),
            (Usage, "a node would not start"),
        ],
    },
    ExitCodes {
        commands: &["sim run", "sim playbook"],
        meanings: &[
            (Good, "everything went as expected"),
            (Problem, "a scenario failed, or a run of the playbook stopped"),
            (Usage, "an option or a file is wrong"),
        ],
    },
];

/// Puts the exit codes into the long help of `antiphon`, and of each command that has its own.
pub(super) fn add(command: Command) -> Command {
    let rest = command.get_after_long_help().map(ToString::to_string).unwrap_or_default();
    let text = format!("{}\n\n{rest}", section(&command, GENERAL));
    within(command.after_long_help(text), "")
}

fn within(command: Command, typed: &str) -> Command {
    command.mut_subcommands(|inner| {
        let typed = format!("{typed}{}", inner.get_name());
        let inner = within(inner, &format!("{typed} "));
        match SPECIFIC.iter().find(|codes| codes.commands.contains(&typed.as_str())) {
            Some(codes) => {
                let text = section(&inner, codes.meanings);
                inner.after_long_help(text)
            }
            None => inner,
        }
    })
}

fn section(command: &Command, meanings: &[(Exit, &str)]) -> String {
    let header = *command.get_styles().get_header();
    let mut text = format!("{header}Exit codes:{header:#}");
    for (exit, meaning) in meanings {
        write!(text, "\n  {:<2}  {meaning}", exit.code())
            .expect("writing to a string does not fail");
    }
    text
}
