//! Compares the ways in which clients on one broker can reach nodes on another: a single broker,
//! NATS gateways, a leaf node, Choria Federation, and the fabric, with one CA and with one for each
//! region. Run it with `make bench-fabric`.
//!
//! All ways get the same load: a client and emulated nodes over raw NATS connections, in this
//! process. TLS is on everywhere. Runs are interleaved, so that other work on the machine affects
//! all ways alike. The program prints medians, their spread and ratios; the JSON file holds every
//! run.

#![allow(clippy::print_stdout, reason = "the program prints its results")]
#![allow(clippy::indexing_slicing, reason = "a measurement fails by panicking")]
#![allow(clippy::cast_possible_truncation, reason = "counts and milliseconds are small")]

mod arguments;
mod chart;
mod load;
mod medians;
mod message;
mod nodes;
mod pair;
mod place;
mod process;
mod report;
mod rest;
mod silence;
mod verdict;
mod work;

use std::{collections::BTreeMap, sync::Arc};

use antiphon_lab::progress::{Progress, Terminal};
use antiphon_tests::program;
use futures_util::future::join_all;

use self::{
    arguments::Arguments,
    load::Load,
    place::{Kind, Line, Place},
    report::Report,
    work::Work,
};

/// The allocator of the `antiphon` command, because a pair of gateways runs in this process.
#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// The running brokers and gateways of each compared way.
type Places = BTreeMap<Kind, Place>;

#[tokio::main(flavor = "multi_thread")]
async fn main() {
    if let Some(text) = alone().await {
        return println!("{text}");
    }
    let arguments = Arguments::read();
    if arguments.choria.is_none() && arguments.way.includes(Kind::Federation.label()) {
        eprintln!("Choria Federation is skipped: CHORIA is not set. Building it needs Go.");
    }
    let progress: Arc<dyn Progress> = Arc::new(Terminal::default());
    let mut report = Report::new(&arguments);
    let direct = bring_up(Line::Direct, &arguments, &*progress).await;
    compare(Line::Direct, &direct, &mut report, &arguments, &*progress).await;
    drop(direct);
    let places = bring_up(Line::Relayed, &arguments, &*progress).await;
    compare(Line::Relayed, &places, &mut report, &arguments, &*progress).await;
    // Writes these results now, so that they are kept if a measurement below fails.
    report.write(&arguments);
    if arguments.silence {
        progress.begin("Waiting until silent links are detected", places.len());
        let waiting = places.iter().map(|(kind, place)| async {
            let noticed = silence::noticed(place).await;
            (*kind, noticed)
        });
        for (kind, noticed) in join_all(waiting).await {
            report.silence(kind, noticed);
        }
    }
    drop(places);
    if arguments.members > 0 {
        compare_at_rest(&mut report, &arguments, &*progress).await;
    }
    if arguments.pair > 0 {
        progress.begin("Measuring a pair of gateways at full speed", 1);
        report.pair(pair::measure(arguments.pair));
    }
    progress.end();
    report.print();
    report.write(&arguments);
}

/// Starts the selected ways, if there is work for them.
async fn bring_up(line: Line, arguments: &Arguments, progress: &dyn Progress) -> Places {
    let mut places = Places::new();
    if works(line, arguments).is_empty() && !(line == Line::Relayed && arguments.silence) {
        return places;
    }
    let wanted =
        |kind: &Kind| arguments.way.includes(kind.label()) && kind.is_compared(line, arguments);
    let kinds: Vec<Kind> = Kind::ALL.into_iter().filter(wanted).collect();
    progress.begin("Starting brokers and gateways", kinds.len());
    for (index, kind) in kinds.into_iter().enumerate() {
        let place = Place::up(kind, line, arguments).await;
        place.set_delay(arguments.delay);
        places.insert(kind, place);
        progress.done(index + 1);
    }
    places
}

/// Returns the work to measure over this line.
fn works(line: Line, arguments: &Arguments) -> Vec<Work> {
    let all = Work::all(arguments).into_iter();
    all.filter(|work| work.line(arguments.delay) == line).collect()
}

/// Measures all work on all ways, in turn.
async fn compare(
    line: Line,
    places: &Places,
    report: &mut Report,
    arguments: &Arguments,
    progress: &dyn Progress,
) {
    let works = works(line, arguments);
    progress.begin("Measuring", arguments.rounds * works.len() * places.len());
    let mut done = 0;
    for round in 0..arguments.rounds {
        for work in &works {
            for (kind, place) in places {
                place.set_delay(work.delay(arguments.delay));
                let mut load = Load::connect(place).await;
                let measured = work.run(place, &mut load).await;
                place.set_delay(arguments.delay);
                report.add(round, *kind, work, measured);
                done += 1;
                progress.done(done);
            }
        }
    }
}

/// Measures idle gateways: once, or in each round if there is a previous program to compare with.
async fn compare_at_rest(report: &mut Report, arguments: &Arguments, progress: &dyn Progress) {
    let rounds = if arguments.previous.is_some() { arguments.rounds } else { 1 };
    progress.begin("Measuring idle gateways", rounds);
    for round in 0..rounds {
        report.rest(Kind::Fabric, rest::measure(&program(), arguments.members).await);
        if let Some(previous) = &arguments.previous {
            report.rest(Kind::Previous, rest::measure(previous, arguments.members).await);
        }
        progress.done(round + 1);
    }
}

/// Returns the output of the modes that compare nothing: `--pair-alone` and `--table`.
async fn alone() -> Option<String> {
    let mut words = std::env::args().skip(1);
    let (word, value) = (words.next()?, words.next()?);
    match word.as_str() {
        "--pair-alone" => Some(pair::run(value.parse().expect("seconds")).await.to_string()),
        "--table" => {
            let text = std::fs::read_to_string(&value).expect("a file of bench-fabric");
            Some(report::tables(&serde_json::from_str(&text).expect("JSON")))
        }
        _ => None,
    }
}
