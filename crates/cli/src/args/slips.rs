//! Advice for words that users bring along from Choria's client, or from other commands.

use clap::error::{ContextKind, ContextValue, Error};

/// A word that some commands do not accept, and what to do instead.
struct Slip {
    /// The subcommands of `antiphon` after which the word is typed. Empty if it is the first word.
    commands: &'static [&'static str],
    words: &'static [&'static str],
    cure: &'static str,
}

/// The advice for an option that only Choria's client has.
const USE_CHORIA: &str = "only Choria's client has this option; with /usr/lib/antiphon/bin first \
                          on the PATH, 'choria' also stops if a region is missing";

/// All slips. A word may have several cures.
const SLIPS: [Slip; 10] = [
    Slip { commands: &[], words: &["demo"], cure: "the demo is 'antiphon lab demo'" },
    Slip {
        commands: &[],
        words: &["install"],
        cure: "to install a gateway, run 'antiphon config new --install --region NAME'",
    },
    Slip { commands: &[], words: &["discover"], cure: "Choria's 'discover' is 'antiphon find'" },
    Slip { commands: &[], words: &["rpc"], cure: "Choria's 'rpc' is 'antiphon req'" },
    Slip {
        commands: &[],
        words: &["inventory"],
        cure: "for the inventory of a node, run 'antiphon req rpcutil inventory -I NODE'",
    },
    Slip {
        commands: &["jobs", "regions", "gateways", "nodes", "links", "collectives"],
        words: &["list"],
        cure: "leave out 'list': the command alone prints the list",
    },
    Slip {
        commands: &["req", "facts"],
        words: &["--table"],
        cure: "use '--group' for a table of the replies, and '--group-by' to choose its columns",
    },
    Slip {
        commands: &["req"],
        words: &["--filter-replies"],
        cure: "use '--show-if OUTPUT=VALUE' to select replies by value, or '--display failed'",
    },
    Slip {
        commands: &["req", "facts"],
        words: &["--jsonl"],
        cure: "use '-o json', and format the result with a program such as jq",
    },
    Slip { commands: &["req", "facts"], words: &["--jsonl"], cure: USE_CHORIA },
];

/// Adds the cure to the error, if it is about a known slip. `command` is the first word after
/// `antiphon`.
pub(super) fn advise(mut error: Error, command: &str) -> Error {
    let word = error.get(ContextKind::InvalidSubcommand).or(error.get(ContextKind::InvalidArg));
    let Some(word) = word.map(ToString::to_string) else { return error };
    let applies = |slip: &&Slip| {
        let is_in_place = if slip.commands.is_empty() {
            word == command
        } else {
            slip.commands.contains(&command)
        };
        is_in_place && slip.words.contains(&word.as_str())
    };
    let cures: Vec<_> = SLIPS.iter().filter(applies).map(|slip| slip.cure.into()).collect();
    if !cures.is_empty() {
        // Clap guesses by spelling, as `--batch-sleep` for `--table`, and puts that into the usage.
        for guess in
            [ContextKind::SuggestedArg, ContextKind::SuggestedSubcommand, ContextKind::Usage]
        {
            error.remove(guess);
        }
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(cures));
    }
    error
}
