//! The options of Choria 0.30, for the commands whose discovery the link does.

use self::Kind::{Many, One, Switch};

/// A command of Choria.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::cli::link) enum Verb {
    Request,
    Facts,
    Discover,
    Ping,
}

/// The number of values that an option has in a command line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Switch,
    One,
    Many,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Known {
    pub(super) name: &'static str,
    pub(super) letter: Option<char>,
    pub(super) kind: Kind,
}

const fn long(name: &'static str, kind: Kind) -> Known {
    Known { name, letter: None, kind }
}

const fn short(name: &'static str, letter: char, kind: Kind) -> Known {
    Known { name, letter: Some(letter), kind }
}

/// The options with which the program only describes itself.
pub(super) const HELP: &[Known] = &[
    short("help", 'h', Switch),
    long("help-long", Switch),
    long("help-compact", Switch),
    long("help-llm", Switch),
    long("help-man", Switch),
    long("version", Switch),
];

const GLOBAL: &[Known] = &[long("debug", Switch), long("profile", One)];

const COMMON: &[Known] = &[
    long("config", One),
    short("wf", 'F', Many),
    short("wc", 'C', Many),
    short("wa", 'A', Many),
    short("wi", 'I', Many),
    short("with", 'W', Many),
    short("select", 'S', One),
    short("target", 'T', One),
    long("do", Many),
];

const DISCOVERY: &[Known] = &[
    long("dm", One),
    long("discovery-timeout", One),
    long("discovery-window", Switch),
    long("nodes", One),
    short("json", 'j', Switch),
    short("verbose", 'v', Switch),
];

const REQUEST: &[Known] = &[
    long("federations", One),
    long("limit", One),
    long("limit-seed", One),
    long("batch", One),
    long("batch-sleep", One),
    long("workers", One),
    short("reply-to", 'r', One),
    short("output-file", 'o', One),
    long("display", One),
    long("filter-replies", One),
    long("jsonl", Switch),
    long("table", Switch),
    long("senders", Switch),
    long("sort", Switch),
    long("np", Switch),
];

const FACTS: &[Known] =
    &[short("table", 't', Switch), short("show-nodes", 'n', Switch), short("reverse", 'r', Switch)];

const DISCOVER: &[Known] = &[long("federations", One), long("silent", Switch)];

const PING: &[Known] = &[
    long("federations", One),
    long("expect", One),
    long("timeout", One),
    long("workers", One),
    long("silent", Switch),
    long("no-silent", Switch),
    long("names", Switch),
    long("graph", Switch),
];

/// Returns the options of a command, or those that may precede any command.
pub(super) fn known(verb: Option<Verb>) -> impl Iterator<Item = Known> {
    let own: &[&[Known]] = match verb {
        None => &[],
        Some(Verb::Request) => &[COMMON, DISCOVERY, REQUEST],
        Some(Verb::Facts) => &[COMMON, DISCOVERY, FACTS],
        Some(Verb::Discover) => &[COMMON, DISCOVERY, DISCOVER],
        Some(Verb::Ping) => &[COMMON, PING],
    };
    HELP.iter().chain(GLOBAL).chain(own.iter().copied().flatten()).copied()
}

impl Verb {
    pub(super) fn named(word: &str) -> Option<Self> {
        match word {
            "req" | "rpc" | "request" => Some(Self::Request),
            "facts" => Some(Self::Facts),
            "discover" | "find" => Some(Self::Discover),
            "ping" => Some(Self::Ping),
            _ => None,
        }
    }
}
