//! Random scenarios, one for each seed, which are checked against all invariants.
//!
//! The seed determines the topology, the paths, the requests of clients, and the faults. All faults
//! end some time before the end of the run. After that, all regions must reach each other, also over
//! the distant, lossy or congested lines that every fifth scenario has. The spokes of a hub must
//! reach all regions but each other.

mod draw;
mod features;
mod minimise;

use std::ops::RangeInclusive;

use crate::{
    machine::Make,
    run::{Outcome, run},
    scenario::{Plan, Scenario},
};

use self::features::{Features, Searches};
pub use self::minimise::{minimise, reductions};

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
    draw::scenario(seed, shape, Features::of(seed))
}

/// Returns the scenario for a seed with halts, lifts, and gateways that start with old files.
pub fn scenario_with_halts(seed: u64, shape: &Shape) -> Scenario {
    draw::scenario(seed, shape, Features { halts: true, ..Features::of(seed) })
}

/// Returns the scenario for a seed with a signed list of regions, which changes during the faults.
pub fn scenario_with_list(seed: u64, shape: &Shape) -> Scenario {
    draw::scenario(seed, shape, Features { list: true, ..Features::of(seed) })
}

/// Returns the scenario for a seed with regions that name each other, and clients that search.
pub fn scenario_with_searches(seed: u64, shape: &Shape) -> Scenario {
    let features = Features { list: false, searches: Searches::Named, ..Features::of(seed) };
    draw::scenario(seed, shape, features)
}

/// Returns the scenario for a seed with sites that leave and return while clients search.
pub fn scenario_with_shops(seed: u64, shape: &Shape) -> Scenario {
    let features = Features { list: false, halts: false, spokes: true, searches: Searches::Shops };
    draw::scenario(seed, shape, features)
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
