//! Keeps a rollout from passing a region in which it has changed nothing.
//!
//! A node that is offline before its first step is missed, and does not count as failed. If that happens to a
//! whole region that `regions` names, the later waves would get a change that the author wanted to see
//! there first. The region's `check` does not prevent that, because it has no node to fail on.

use std::collections::BTreeSet;

use crate::{Fleet, Name, Rollout, Setup, Wanted, Wave};

/// A region that the waves after it depend on.
#[derive(Debug)]
pub(super) struct Canary {
    region: Name,
    /// Its nodes in the rollout. There may be none, if all were offline when the run started.
    nodes: Vec<Name>,
    /// The index of the first wave after it.
    next_wave: usize,
}

/// Returns the required regions among those that a rollout names. `nodes` includes those that have left the run.
pub(super) fn canaries(
    rollout: &Rollout,
    setup: &Setup,
    nodes: &[Name],
    waves: &[Wave],
) -> Vec<Canary> {
    let required = setup.required_regions.iter().filter(|region| rollout.names_region(region));
    let canary = |region: &Name| {
        let is_earlier = |wave: &&Wave| {
            wave.regions.iter().all(|other| turn(rollout, other) <= turn(rollout, region))
        };
        // The region has no wave if an earlier step has missed its nodes.
        let own_end = waves.iter().rposition(|wave| wave.regions.contains(region)).map(|it| it + 1);
        Canary {
            region: region.clone(),
            nodes: nodes_in(region, &setup.fleet, nodes),
            next_wave: own_end.unwrap_or_else(|| waves.iter().take_while(is_earlier).count()),
        }
    };
    required.map(canary).collect()
}

/// Returns a region before this wave whose nodes were all missed.
pub(super) fn lost_before<'c>(
    wave: usize,
    canaries: &'c [Canary],
    missed: &BTreeSet<Name>,
) -> Option<&'c Name> {
    let is_lost = |canary: &&Canary| {
        canary.next_wave <= wave && canary.nodes.iter().all(|node| missed.contains(node))
    };
    canaries.iter().find(is_lost).map(|canary| &canary.region)
}

/// Returns the position of a region in `regions`.
fn turn(rollout: &Rollout, region: &Name) -> Option<usize> {
    let names =
        |wanted: &Wanted| matches!(wanted, Wanted::Regions(names) if names.contains(region));
    let rest = || rollout.regions.iter().position(|wanted| *wanted == Wanted::Rest);
    rollout.regions.iter().position(names).or_else(rest)
}

fn nodes_in(region: &Name, fleet: &Fleet, nodes: &[Name]) -> Vec<Name> {
    nodes.iter().filter(|node| fleet.region(node) == Some(region)).cloned().collect()
}
