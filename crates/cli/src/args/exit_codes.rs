//! The meanings of exit codes, for the help of commands and for `docs/reference/commands.md`.

use antiphon_errors::Exit::{self, Good, Problem, Unanswered, Usage, Warning};
use clap::Command;

/// The width to which the meanings are wrapped in the help.
const LINE_MAX: usize = 80;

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
    (
        Warning,
        "a change has missed an offline node; with --strict, there is a warning; with --job, nothing failed but the job is not finished",
    ),
    (Problem, "there is a problem, or some gateways or nodes did not reply"),
    (Unanswered, "no gateway or node replied"),
    (Usage, "an option or a file is invalid"),
];

/// The exit code of a search that may have missed nodes.
const MISSED: (Exit, &str) = (Warning, "with --strict, nodes were missed, or may have been");
/// The same for a command that can have a job.
const UNFINISHED: (Exit, &str) = (
    Warning,
    "nothing failed, but a change has missed an offline node, a Puppet run is unconfirmed, the job is not finished (--job), or nodes may have been missed (--strict)",
);

/// The commands whose exit codes have a more specific meaning.
pub const SPECIFIC: &[ExitCodes] = &[
    ExitCodes {
        commands: &["req"],
        meanings: &[
            (Good, "no region is missing and no node failed; with --job, the job is finished"),
            UNFINISHED,
            (
                Problem,
                "a region is missing, nodes failed or did not reply, or no broker is reachable",
            ),
            (Unanswered, "no node replied"),
            (Usage, "an option or a file is invalid, or the job has expired"),
        ],
    },
    ExitCodes {
        commands: &["ping", "find", "facts"],
        meanings: &[
            (Good, "no region is missing, and no node that was sent the request failed"),
            MISSED,
            (
                Problem,
                "a region is missing, nodes failed or did not reply, or no broker is reachable",
            ),
            (Unanswered, "no node replied"),
            (Usage, "an option or a file is invalid"),
        ],
    },
    ExitCodes {
        commands: &["resume"],
        meanings: &[
            (Good, "the halts are lifted"),
            (Warning, "another region's halt still blocks these requests, unless you give --own"),
            (Problem, "there is no such halt, or this region may not lift it"),
            (Unanswered, "the gateway did not reply"),
            (Usage, "an option is invalid"),
        ],
    },
    ExitCodes {
        commands: &["tasks run"],
        meanings: &[
            (Good, "the task succeeded on all nodes; with --job, the job is finished"),
            UNFINISHED,
            (
                Problem,
                "the task did not succeed everywhere or is still running (--background), or a region is missing",
            ),
            (Unanswered, "no node replied"),
            (Usage, "the task or its inputs are invalid, or the job has expired"),
        ],
    },
    ExitCodes {
        commands: &["playbook run"],
        meanings: &[
            (
                Good,
                "nothing failed beyond what the playbook allows; with --job, the job is finished",
            ),
            UNFINISHED,
            (
                Problem,
                "the run stopped, nodes were skipped, too many failed, or a step was not undone",
            ),
            (Unanswered, "no node replied"),
            (
                Usage,
                "the playbook or its inputs are invalid, there are too few nodes, or the job has expired",
            ),
        ],
    },
    ExitCodes {
        commands: &["config new"],
        meanings: &[
            (
                Good,
                "with --install, the gateway is running and each peer is linked or has no gateway yet",
            ),
            (
                Problem,
                "a peer does not reply or rejects this gateway, or the service or the CA failed",
            ),
            (Unanswered, "a requested certificate has not been signed yet"),
            (Usage, "an option or a file is invalid"),
        ],
    },
    ExitCodes {
        commands: &["gateway reload"],
        meanings: &[
            (Good, "the gateway has applied the file"),
            (Problem, "a changed key needs a restart"),
            (Unanswered, "a gateway has not confirmed the reload: run the command on its machine"),
            (Usage, "a file is invalid"),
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
            (Good, "all gateways have stored the change, except those that it adds or blocks"),
            (
                Problem,
                "a gateway ignores the change, because it does not use the list or rejects the signatures",
            ),
            (
                Unanswered,
                "a gateway has not replied; it applies the change when it is linked again",
            ),
            (
                Usage,
                "nothing was changed: the input is invalid, or a running gateway would be cut off",
            ),
        ],
    },
    ExitCodes {
        commands: &["gateway forget", "region forget"],
        meanings: &[
            (Good, "all gateways have confirmed"),
            (Unanswered, "some gateways have not confirmed: repeat the command on them"),
            (Usage, "an option is invalid"),
        ],
    },
    ExitCodes {
        commands: &["explain"],
        meanings: &[
            (
                Good,
                "all target regions can be reached, or the named node is connected and reachable",
            ),
            (
                Problem,
                "the message cannot be delivered, or the named node is offline or in no list",
            ),
            (Unanswered, "the gateway does not reply"),
            (Usage, "an option is invalid, or a name is unknown"),
        ],
    },
    ExitCodes {
        commands: &["trace"],
        meanings: &[
            (
                Good,
                "messages reach the broker and replies come back; with --deliver, the node replied",
            ),
            (
                Problem,
                "they do not, or a request would not reach the named node, or it did not reply to the ping",
            ),
            (Unanswered, "the gateway does not reply"),
            (Usage, "an option is invalid"),
        ],
    },
    ExitCodes {
        commands: &["node run"],
        meanings: &[
            (Good, "a signal stopped the nodes"),
            (Problem, "a second signal ended them at once, or they cannot run"),
            (Usage, "the configuration is invalid"),
        ],
    },
    ExitCodes {
        commands: &["node check"],
        meanings: &[
            (Good, "the files are valid"),
            (Problem, "part of a file cannot be read"),
            (Usage, "a node would not start"),
        ],
    },
    ExitCodes {
        commands: &["sim run", "sim playbook"],
        meanings: &[
            (Good, "everything went as expected"),
            (Problem, "a scenario failed, or a playbook run stopped"),
            (Usage, "an option or a file is invalid"),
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
        // Clap would start the second line of a long meaning in the column of the codes.
        let mut line = format!("  {:<2} ", exit.code());
        for word in meaning.split(' ') {
            if line.len() + 1 + word.len() > LINE_MAX {
                text.extend(["\n", line.as_str()]);
                line = " ".repeat("  64 ".len());
            }
            line.extend([" ", word]);
        }
        text.extend(["\n", line.as_str()]);
    }
    text
}
