//! The document `antiphon.simulation.v1`.

use std::collections::BTreeMap;

use antiphon_sim::{Outcome, Percentiles, ViolationReport};
use schemars::JsonSchema;
use serde::Serialize;

use super::{
    forecast::{document::Forecast, forecasts},
    tables::trace,
};
use crate::resource::{micros, millis};

/// The results of simulations.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.simulation.v1")]
pub struct Document<'a> {
    /// The release of the program that simulated them.
    version: &'static str,
    /// True if no run broke a rule or an expectation. Clients may still have missed nodes.
    good: bool,
    /// One run for each scenario and seed.
    runs: Vec<Run<'a>>,
    /// The regions that clients miss, for each scenario. Empty without --what-if.
    #[schemars(extend("$comment" = "since 0.12.0"))]
    forecasts: Vec<Forecast<'a>>,
}

/// One run of a scenario.
#[derive(Debug, Serialize, JsonSchema)]
struct Run<'a> {
    /// The file of the scenario, as typed.
    file: &'a str,
    /// The description of the scenario, for people.
    about: &'a str,
    /// The seed.
    seed: u64,
    /// The additional faults (--what-if), as typed.
    what_if: &'a [String],
    /// True if the run broke no rule and no expectation.
    good: bool,
    /// The command that repeats it exactly.
    again: String,
    /// The simulated time.
    simulated_ms: u64,
    /// The real time that the simulation took.
    wall_us: u64,
    /// The number of events that gateways handled.
    events: u64,
    /// A hash of all events, hexadecimal. It is the same for the same seed on every machine.
    trace: String,
    /// The number of requests that clients sent.
    requests: u64,
    /// Requests that all addressed nodes answered in time: within 2 s for a broadcast, and else 10 s.
    complete: u64,
    /// The number of answers that clients received.
    answers: u64,
    /// The number of those answers that did not come in time.
    #[schemars(extend("$comment" = "since 0.12.0"))]
    answers_late: u64,
    /// The number of answers that clients should receive.
    answers_expected: u64,
    /// Messages in doubt at the end.
    in_doubt: u64,
    /// The time until the last answer to a request, for requests with answers.
    took_us: Took,
    /// Numbers for the clients, nodes and gateways of each region.
    regions: Vec<Region<'a>>,
    /// Dropped messages, by reason.
    drops: &'a BTreeMap<&'static str, u64>,
    /// The number of alarms, by kind.
    alarms: &'a BTreeMap<&'static str, u64>,
    /// Broken rules and expectations, at most 100.
    violations: Vec<Violation<'a>>,
    /// The faults, in order.
    faults: Vec<Fault>,
    /// Numbers for each second, from 0.
    seconds: Vec<Second<'a>>,
}

/// Percentiles of a time, in microseconds.
#[derive(Debug, Serialize, JsonSchema)]
struct Took {
    /// Half of the requests are faster.
    p50: u64,
    /// 90 % of the requests are faster.
    p90: u64,
    /// 99 % of the requests are faster.
    p99: u64,
    /// The slowest request.
    max: u64,
}

/// The numbers of one region.
#[derive(Debug, Serialize, JsonSchema)]
struct Region<'a> {
    /// The region.
    region: &'a str,
    /// The number of requests that its clients sent.
    requests: u64,
    /// Requests that all addressed nodes answered in time.
    complete: u64,
    /// The time until the last answer.
    took_us: Took,
    /// The number of requests that its gateways published.
    requests_published: u64,
    /// The number of replies that its gateways published.
    replies_published: u64,
}

/// A broken rule or expectation.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct Violation<'a> {
    /// The time since the start of the simulation.
    at_ms: u64,
    /// The rule that was broken; a stable label.
    invariant: &'a str,
    /// The violation, for people.
    what: &'a str,
}

/// One fault.
#[derive(Debug, Serialize, JsonSchema)]
struct Fault {
    /// The start time.
    at_ms: u64,
    /// The end time; null if the scenario has none.
    until_ms: Option<u64>,
    /// The fault, for people.
    what: String,
}

/// The numbers of one second.
#[derive(Debug, Serialize, JsonSchema)]
struct Second<'a> {
    /// Requests that clients sent.
    requests: u64,
    /// Answers to these requests, at any time.
    answers: u64,
    /// Answers that reached clients in this second.
    delivered: u64,
    /// Dropped messages, by reason.
    drops: &'a BTreeMap<&'static str, u64>,
}

/// Returns the document for the given runs, with all their measurements.
pub fn document(runs: &[super::Run]) -> Document<'_> {
    Document {
        version: env!("CARGO_PKG_VERSION"),
        good: runs.iter().all(|run| run.outcome.is_good()),
        runs: runs.iter().map(run).collect(),
        forecasts: forecasts(runs).into_iter().map(Forecast::from).collect(),
    }
}

fn run(run: &super::Run) -> Run<'_> {
    let super::Run { subject, outcome, .. } = run;
    let faults = subject.scenario.faults().into_iter().map(|(at, until, what)| Fault {
        at_ms: millis(at),
        until_ms: until.map(millis),
        what,
    });
    let seconds = outcome.seconds.iter().map(|second| Second {
        requests: second.requests,
        answers: second.answers,
        delivered: second.delivered,
        drops: &second.drops,
    });
    Run {
        file: &subject.file,
        about: &subject.scenario.about,
        seed: outcome.seed,
        what_if: &subject.what_if,
        good: outcome.is_good(),
        again: run.again().as_str().to_owned(),
        simulated_ms: millis(outcome.simulated),
        wall_us: micros(run.wall),
        events: outcome.events,
        trace: trace(outcome),
        requests: outcome.requests,
        complete: outcome.complete,
        answers: outcome.answers,
        answers_late: outcome.late,
        answers_expected: outcome.expected,
        in_doubt: outcome.in_doubt,
        took_us: took(outcome.took),
        regions: regions(outcome),
        drops: &outcome.drops,
        alarms: &outcome.alarms,
        violations: outcome.violations.iter().map(violation).collect(),
        faults: faults.collect(),
        seconds: seconds.collect(),
    }
}

fn regions(outcome: &Outcome) -> Vec<Region<'_>> {
    let regions = outcome.regions.iter().map(|(region, clients)| {
        let (requests, replies) = outcome.published.get(region).copied().unwrap_or_default();
        Region {
            region,
            requests: clients.requests,
            complete: clients.complete,
            took_us: took(clients.took),
            requests_published: requests,
            replies_published: replies,
        }
    });
    regions.collect()
}

pub(super) fn violation(seen: &ViolationReport) -> Violation<'_> {
    Violation { at_ms: millis(seen.at), invariant: seen.invariant, what: &seen.what }
}

fn took(Percentiles { p50, p90, p99, max, .. }: Percentiles) -> Took {
    Took { p50: micros(p50), p90: micros(p90), p99: micros(p99), max: micros(max) }
}
