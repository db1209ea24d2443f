//! Random scenarios, one for each seed, which are checked against all invariants.
//!
//! The seed determines the topology, the paths, the requests of clients, and the faults. All faults
//! end some time before the end of the run. After that, all regions must reach each other, also over
//! the distant, lossy or congested lines that every fifth scenario has. Every eleventh has a hub
//! with spokes, which must reach all regions but each other. The periods of lines, spokes, list and
//! halts have no common divisor, so all their combinations occur.

mod draw;
mod minimise;

use std::ops::RangeInclusive;

use crate::{
    machine::Make,
    run::{Outcome, run},
    scenario::{Plan, Scenario},
};

use self::draw::Changes;
pub use self::minimise::minimise;

/// The number of successive seeds of which one has a signed list of regions.
const LISTED_EVERY: u64 = 7;
/// The number of successive seeds of which one has halts.
const HALTS_EVERY: u64 = 3;
/// The seed after which both begin. The first seeds are those that reveal planted defects.
const LISTED_FROM: u64 = 200;

/// The properties of random scenarios.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shape {
    /// The total number of gateways. The number of regions depends on it.
    pub gateways: RangeInclusive<usize>,
}

impl Default for Shape {
    fn default() -> Self {
        Self { gateways: 3..=8 }
    }
}

/// Returns the scenario for a seed.
pub fn scenario(seed: u64, shape: &Shape) -> Scenario {
    let changes = Changes {
        list: seed > LISTED_FROM && seed % LISTED_EVERY == 1,
        halts: seed > LISTED_FROM && seed.is_multiple_of(HALTS_EVERY),
    };
    draw::scenario(seed, shape, changes)
}

/// Returns the scenario for a seed with halts, lifts, and gateways that start with old files.
pub fn scenario_with_halts(seed: u64, shape: &Shape) -> Scenario {
    draw::scenario(seed, shape, Changes { list: false, halts: true })
}

/// Returns the scenario for a seed with a signed list of regions, which changes during the faults.
pub fn scenario_with_list(seed: u64, shape: &Shape) -> Scenario {
    draw::scenario(seed, shape, Changes { list: true, halts: false })
}

/// Runs the scenario for a seed.
#[must_use]
pub fn try_seed(seed: u64, shape: &Shape, make: Make) -> Outcome {
    run(&plan_of(&scenario(seed, shape)), seed, make)
}

/// Returns the plan of a generated scenario.
fn plan_of(scenario: &Scenario) -> Plan {
    scenario.plan("swarm", "").expect("generated scenarios use only their own names")
}
