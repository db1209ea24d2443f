//! The command-line arguments.

use std::{path::PathBuf, time::Duration};

const HELP: &str =
    "bench-fabric [--quick] [--delay MILLISECONDSms] [--rounds N] [--only WORDS] [--way WORDS] [--nodes N] \
[--previous PROGRAM] [--silence] [--members N] [--pair SECONDS] [--out FOLDER]
bench-fabric --table FILE

Without options, everything is measured, which takes some 15 minutes. Choria Federation is
measured if the variable CHORIA has the path that .ci/choria prints.

--quick    test the benchmark itself: few messages, one round, nothing else
--delay    delay the long-distance link, each way, for all work; default 0, and 40ms for one kind
--rounds   the number of rounds; default 3
--only     measure only work whose name contains one of these words, which commas separate
--way      measure only ways whose name contains one of these words
--nodes    measure only one request that so many nodes answer, 25,000 a second
--previous also measure this antiphon program, as the way fabric-previous; idle gateways then in each round
--silence  with one of these: also measure how soon a silent link is detected
--members  with one of these: also measure an idle gateway with so many others; default 30
--pair     with one of these: also measure a pair of gateways at full speed, for so long; default 300
--out      the folder for fabric.json and fabric.svg; default docs/bench
--table    print the medians of a JSON file, and compare them with the fabric's targets";

/// The command-line arguments, parsed.
#[derive(Clone, Debug)]
pub(crate) struct Arguments {
    pub(crate) quick: bool,
    pub(crate) delay: Duration,
    pub(crate) rounds: usize,
    pub(crate) only: Selection,
    pub(crate) way: Selection,
    /// Another `antiphon` program, which is measured in turn with the usual one.
    pub(crate) previous: Option<PathBuf>,
    /// The program with Choria's commands, from the variable `CHORIA`.
    pub(crate) choria: Option<PathBuf>,
    /// The number of nodes that answer one request, instead of the usual work.
    pub(crate) nodes: Option<usize>,
    pub(crate) silence: bool,
    pub(crate) members: usize,
    pub(crate) pair: u64,
    pub(crate) out: PathBuf,
    /// The arguments as they were given.
    pub(crate) words: Vec<String>,
}

impl Arguments {
    pub(crate) fn read() -> Self {
        let words: Vec<String> = std::env::args().skip(1).collect();
        let quick = words.iter().any(|word| word == "--quick");
        let part = |word: &String| ["--only", "--way", "--nodes"].contains(&word.as_str());
        let whole = !quick && !words.iter().any(part);
        let mut arguments = Self {
            quick,
            delay: Duration::ZERO,
            rounds: if quick { 1 } else { 3 },
            only: Selection::default(),
            way: Selection::default(),
            previous: None,
            choria: std::env::var_os("CHORIA").filter(|path| !path.is_empty()).map(PathBuf::from),
            nodes: None,
            silence: whole,
            members: if whole { 30 } else { 0 },
            pair: if whole { 300 } else { 0 },
            out: PathBuf::from("docs/bench"),
            words: words.clone(),
        };
        let mut rest = words.into_iter();
        while let Some(word) = rest.next() {
            let mut value =
                || rest.next().unwrap_or_else(|| panic!("{word} needs a value\n{HELP}"));
            match word.as_str() {
                "--quick" => {}
                "--silence" => arguments.silence = true,
                "--delay" => arguments.delay = milliseconds(&value()),
                "--rounds" => arguments.rounds = value().parse().expect("a number"),
                "--members" => arguments.members = value().parse().expect("a number"),
                "--pair" => arguments.pair = value().parse().expect("seconds"),
                "--only" => arguments.only = Selection(value()),
                "--way" => arguments.way = Selection(value()),
                "--previous" => {
                    let program = std::fs::canonicalize(value()).expect("the path of a program");
                    arguments.previous = Some(program);
                }
                "--nodes" => arguments.nodes = Some(value().parse().expect("a number")),
                "--out" => arguments.out = value().into(),
                _ => panic!("{HELP}"),
            }
        }
        arguments
    }
}

/// Words with commas between them. An empty selection includes every name.
#[derive(Clone, Debug, Default)]
pub(crate) struct Selection(String);

impl Selection {
    /// Returns true if the name contains one of the words.
    pub(crate) fn includes(&self, name: &str) -> bool {
        self.0.split(',').any(|word| name.contains(word))
    }
}

fn milliseconds(text: &str) -> Duration {
    let number = text.trim_end_matches("ms").parse().expect("milliseconds, such as 40ms");
    Duration::from_millis(number)
}
