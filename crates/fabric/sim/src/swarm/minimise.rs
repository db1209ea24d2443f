//! The reduction of a failing scenario to the parts that cause the failure.

use super::plan_of;
use crate::{machine::Make, run::run, scenario::Scenario};

/// Returns the smallest scenario that violates the same invariant first.
pub fn minimise(scenario: &Scenario, seed: u64, make: Make) -> Scenario {
    reductions(scenario, seed, make).last().unwrap_or_else(|| scenario.clone())
}

/// Returns a failing scenario, and then ever smaller ones that violate the same invariant first.
///
/// Removes one part after the other, as long as the violation remains. From the last scenario, no
/// single part can be removed. Runs the simulation once for each attempt.
pub fn reductions(scenario: &Scenario, seed: u64, make: Make) -> impl Iterator<Item = Scenario> {
    let wanted = first_broken(scenario, seed, make);
    let mut candidates = vec![Scenario { seeds: vec![seed], ..scenario.clone() }];
    std::iter::from_fn(move || {
        let wanted = wanted?;
        let smallest = candidates.drain(..).find(|candidate| {
            let plan = candidate.plan("swarm", "");
            plan.is_ok() && first_broken(candidate, seed, make) == Some(wanted)
        })?;
        candidates = smaller_than(&smallest);
        Some(smallest)
    })
}

/// Returns the first invariant that a run violates.
fn first_broken(scenario: &Scenario, seed: u64, make: Make) -> Option<&'static str> {
    let outcome = run(&plan_of(scenario), seed, make);
    outcome.violations.first().map(|violation| violation.invariant)
}

/// Returns all scenarios that have one part less, those with the largest reduction first.
fn smaller_than(scenario: &Scenario) -> Vec<Scenario> {
    let mut smaller = Vec::new();
    // Without regions, there are no requests. This fails too, but for another reason.
    for name in scenario.regions.keys().filter(|_| scenario.regions.len() > 1) {
        smaller.push(without_region(scenario, name));
    }
    for index in 0..scenario.step.len() {
        let mut candidate = scenario.clone();
        candidate.step.remove(index);
        smaller.push(candidate);
    }
    for index in 0..scenario.traffic.as_ref().map_or(0, Vec::len) {
        let mut candidate = scenario.clone();
        if let Some(traffic) = &mut candidate.traffic {
            traffic.remove(index);
        }
        smaller.push(candidate);
    }
    for index in 0..scenario.links.len() {
        let mut candidate = scenario.clone();
        candidate.links.remove(index);
        smaller.push(candidate);
    }
    smaller
}

/// Returns the scenario without a region, and without the links, requests and expected results that
/// name it.
fn without_region(scenario: &Scenario, name: &str) -> Scenario {
    let mut candidate = scenario.clone();
    candidate.regions.remove(name);
    for vouches in candidate.regions.values_mut().flat_map(|spec| &mut spec.get_mut().vouches) {
        vouches.retain(|region| region != name);
    }
    candidate.links.retain(|link| !link.get_ref().between.iter().any(|end| is_of(end, name)));
    if let Some(traffic) = &mut candidate.traffic {
        traffic.retain(|stream| {
            let stream = stream.get_ref();
            stream.from != name && stream.to.as_deref() != Some(name)
        });
    }
    for expect in &mut candidate.expect {
        if let Some(reachable) = &mut expect.get_mut().reachable {
            reachable.retain(|region| region != name);
        }
    }
    candidate
}

/// Returns true if this is the name of the region or of one of its gateways.
fn is_of(name: &str, region: &str) -> bool {
    name == region || name.rsplit_once('-').is_some_and(|(before, _)| before == region)
}
