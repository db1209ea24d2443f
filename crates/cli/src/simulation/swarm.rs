//! The results of many random simulations: tables, and the document `antiphon.swarm.v1`.

use std::time::Duration;

use antiphon_sim::{Outcome, ViolationReport};
use schemars::JsonSchema;
use serde::Serialize;

use super::document::{Violation, violation};
use crate::{
    output::{
        CommandLine, human,
        table::{Cell, Column, Table, Tone},
    },
    resource::{micros, millis},
};

/// The result of one seed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seed {
    /// The seed.
    pub seed: u64,
    /// The real time that the simulation took.
    pub wall: Duration,
    /// The simulated time.
    pub simulated: Duration,
    /// The number of events that the gateways handled.
    pub events: u64,
    /// The number of requests that the clients made.
    pub requests: u64,
    /// The trace as one number.
    pub trace: u64,
    /// The violations of invariants.
    pub violations: Vec<ViolationReport>,
}

/// The results of all seeds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Swarm {
    /// The number of gateways in each world, as the user typed it.
    pub shape: Option<String>,
    /// The real time that all simulations took.
    pub wall: Duration,
    /// The results in the order of the seeds. There is at least one.
    pub seeds: Vec<Seed>,
}

/// The results of many random simulations.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.swarm.v1")]
pub struct Document<'a> {
    /// The release of the program that simulated them.
    version: &'static str,
    /// True if no simulation broke a rule.
    good: bool,
    /// The number of seeds.
    seeds: usize,
    /// The first seed.
    first_seed: Option<u64>,
    /// The last seed.
    last_seed: Option<u64>,
    /// The number of gateways in each simulation, or a range from..to; null for the default, 3..8.
    gateways: Option<&'a str>,
    /// The simulations that broke a rule.
    failed: Vec<Failed<'a>>,
    /// The simulated time of all together.
    simulated_ms: u64,
    /// The real time that they took.
    wall_ms: u64,
    /// The seed of the slowest simulation.
    slowest_seed: Option<u64>,
    /// The real time that it took.
    slowest_us: Option<u64>,
    /// The number of requests that clients sent.
    requests: u64,
    /// The number of events that gateways handled.
    events: u64,
    /// A hash of all events, hexadecimal. It is the same on every machine, with any number of
    /// threads.
    trace: String,
}

/// A simulation that broke a rule.
#[derive(Debug, Serialize, JsonSchema)]
struct Failed<'a> {
    /// The seed.
    seed: u64,
    /// The command that repeats it exactly.
    again: String,
    /// Broken rules and expectations, at most 100.
    violations: Vec<Violation<'a>>,
}

impl Seed {
    /// Creates the result from an outcome.
    pub fn new(outcome: &Outcome, wall: Duration) -> Self {
        Self {
            seed: outcome.seed,
            wall,
            simulated: outcome.simulated,
            events: outcome.events,
            requests: outcome.requests,
            trace: outcome.trace,
            violations: outcome.violations.clone(),
        }
    }

    /// Returns true if no invariant was violated.
    pub fn is_good(&self) -> bool {
        self.violations.is_empty()
    }
}

impl Swarm {
    /// Returns the seeds that violated an invariant.
    pub fn failed(&self) -> impl Iterator<Item = &Seed> {
        self.seeds.iter().filter(|seed| !seed.is_good())
    }

    /// Returns the tables for people, with at most `told_max` failures.
    pub fn tables(&self, told_max: usize) -> Vec<Table> {
        let mut tables = vec![self.summary()];
        if self.failed().next().is_some() {
            tables.push(self.failures(told_max));
        }
        tables
    }

    fn summary(&self) -> Table {
        let (failed, count) = (self.failed().count() as u64, self.seeds.len() as u64);
        let verdict = match failed {
            0 => Cell::from("all good").tone(Tone::Good),
            _ => Cell::from(format!("{failed} failed")).tone(Tone::Problem),
        };
        let simulated: Duration = self.seeds.iter().map(|seed| seed.simulated).sum();
        let seconds = self.wall.as_secs_f64().max(1e-9);
        #[allow(clippy::cast_precision_loss, reason = "for people")]
        let rate = format!(
            "{} ({:.1} seeds per second, {:.0} simulated seconds per second)",
            human::span(self.wall),
            count as f64 / seconds,
            simulated.as_secs_f64() / seconds
        );
        let slowest =
            self.slowest().map(|seed| format!("{} ({})", seed.seed, human::round_trip(seed.wall)));
        Table::pairs(vec![
            ("Seeds", count.into()),
            ("Gateways", Cell::from(self.shape.as_deref().unwrap_or("3..8"))),
            ("Verdict", verdict),
            ("Simulated", human::span(simulated).into()),
            ("Requests", self.sum(|seed| seed.requests).into()),
            ("Events", self.sum(|seed| seed.events).into()),
            ("Took", rate.into()),
            ("Slowest seed", Cell::optional(slowest)),
            ("Trace", format!("{:016x}", self.trace()).into()),
        ])
    }

    fn failures(&self, told_max: usize) -> Table {
        let mut table = Table::new(vec![
            Column::numbers("SEED"),
            Column::numbers("AT"),
            Column::words("BREAKS"),
            Column::words("WHAT HAPPENED"),
        ]);
        for seed in self.failed().take(told_max) {
            let Some(first) = seed.violations.first() else { continue };
            let at = format!("{:.3}s", first.at.as_secs_f64());
            let broken = Cell::from(first.invariant).tone(Tone::Problem);
            table.rows.push(vec![seed.seed.into(), at.into(), broken, first.what.as_str().into()]);
        }
        table
    }

    /// Returns the document for programs. `again` returns the command line that repeats a seed.
    pub fn document(&self, again: impl Fn(u64) -> CommandLine) -> Document<'_> {
        let failed = self.failed().map(|seed| Failed {
            seed: seed.seed,
            again: again(seed.seed).as_str().to_owned(),
            violations: seed.violations.iter().map(violation).collect(),
        });
        let slowest = self.slowest();
        Document {
            version: env!("CARGO_PKG_VERSION"),
            good: self.failed().next().is_none(),
            seeds: self.seeds.len(),
            first_seed: self.seeds.first().map(|seed| seed.seed),
            last_seed: self.seeds.last().map(|seed| seed.seed),
            gateways: self.shape.as_deref(),
            failed: failed.collect(),
            simulated_ms: millis(self.seeds.iter().map(|seed| seed.simulated).sum()),
            wall_ms: millis(self.wall),
            slowest_seed: slowest.map(|seed| seed.seed),
            slowest_us: slowest.map(|seed| micros(seed.wall)),
            requests: self.sum(|seed| seed.requests),
            events: self.sum(|seed| seed.events),
            trace: format!("{:016x}", self.trace()),
        }
    }

    fn slowest(&self) -> Option<&Seed> {
        self.seeds.iter().max_by_key(|seed| seed.wall)
    }

    fn sum(&self, of: impl Fn(&Seed) -> u64) -> u64 {
        self.seeds.iter().map(of).sum()
    }

    /// Combines the traces of all seeds into one number. It does not depend on the machine or on
    /// the number of threads.
    fn trace(&self) -> u64 {
        const PRIME: u64 = 0x0000_0100_0000_01b3;
        let mix = |sum: u64, seed: &Seed| (sum ^ seed.trace).wrapping_mul(PRIME).rotate_left(17);
        self.seeds.iter().fold(0xcbf2_9ce4_8422_2325, mix)
    }
}
