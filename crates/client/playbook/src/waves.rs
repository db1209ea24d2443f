//! The division of a rollout into waves.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Fleet, Grouping, Name, OwedWave, Rollout, Wanted};

/// Regions that are changed together, or a group of nodes in one region.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wave {
    /// The regions.
    pub regions: Vec<Name>,
    /// The group, if the rollout divides regions by a fact.
    pub group: Option<Group>,
    /// The nodes, in the order in which they are asked.
    pub nodes: Vec<Name>,
}

/// The nodes of a region with the same value of a fact, such as the nodes of a rack.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Group {
    /// The name of the fact.
    pub fact: Name,
    /// The value. `None` for the nodes that do not have the fact.
    pub value: Option<Name>,
}

impl fmt::Display for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.value {
            Some(value) => write!(f, "{}={value}", self.fact),
            None => write!(f, "without {}", self.fact),
        }
    }
}

/// Describes what a wave changes: `eu and us`, or `eu, rack=r7`.
pub fn place(regions: &[Name], group: Option<&Group>) -> String {
    let regions = regions.join(" and ");
    group.map_or_else(|| regions.clone(), |group| format!("{regions}, {group}"))
}

impl Wave {
    /// Describes what the wave changes: `eu and us`, or `eu, rack=r7`.
    pub fn place(&self) -> String {
        place(&self.regions, self.group.as_ref())
    }

    /// Returns true if the nodes do not have the fact by which the rollout divides regions.
    pub fn lacks_fact(&self) -> bool {
        self.group.as_ref().is_some_and(|group| group.value.is_none())
    }

    /// Returns how many of the `remaining` nodes are changed at the same time. Nodes without the
    /// fact are changed one at a time, because each may belong to another group.
    pub fn batch(&self, rollout: &Rollout, remaining: usize) -> usize {
        if self.lacks_fact() { 1 } else { rollout.batch.of_at_least_one(remaining) }
    }
}

/// Divides nodes into the waves of a rollout.
///
/// Returns a message if a named region has none of the nodes, if some of the nodes are in no wave,
/// or if no node has the fact that divides the regions.
pub fn waves(rollout: &Rollout, fleet: &Fleet, nodes: &[Name]) -> Result<Vec<Wave>, String> {
    let here = by_region(fleet, nodes);
    let there_are = || here.keys().map(|name| &**name).collect::<Vec<_>>().join(", ");
    for region in named(rollout) {
        if !here.contains_key(region) {
            return Err(format!(
                "region {region:?} has none of the nodes; the regions with nodes are {}",
                there_are()
            ));
        }
    }
    check_regions_have_waves(rollout, fleet, nodes)?;
    if let Some(by) = &rollout.by {
        let fact = &by.fact;
        let values: BTreeSet<_> = nodes.iter().filter_map(|node| fleet.fact(fact, node)).collect();
        let missing = match by.named().find(|value| !values.contains(value)) {
            _ if values.is_empty() => Some("a text, number or boolean"),
            Some(value) => Some(&**value),
            None => None,
        };
        if let Some(missing) = missing {
            return Err(format!(
                "none of the nodes has {missing} as fact {fact}; antiphon facts FACT shows the values"
            ));
        }
    }
    Ok(remaining_waves(rollout, fleet, nodes))
}

/// Checks that each of the nodes is in some wave.
pub fn check_regions_have_waves(
    rollout: &Rollout,
    fleet: &Fleet,
    nodes: &[Name],
) -> Result<(), String> {
    let here = by_region(fleet, nodes);
    if !rollout.regions.contains(&Wanted::Rest) {
        let reached: BTreeSet<_> = named(rollout).collect();
        let missed: Vec<_> = here.keys().filter(|region| !reached.contains(region)).collect();
        if let Some(missed) = missed.first() {
            return Err(format!(
                "region {missed:?} has nodes, but is in no wave: add it or rest to regions"
            ));
        }
    }
    Ok(())
}

/// Returns the waves for the remaining nodes. Regions without remaining nodes are left out.
pub fn remaining_waves(rollout: &Rollout, fleet: &Fleet, nodes: &[Name]) -> Vec<Wave> {
    waves_with_debts(rollout, fleet, nodes, &[])
}

/// Does the same, but keeps a wave for each debt, even if it has no node to change.
pub(crate) fn waves_with_debts(
    rollout: &Rollout,
    fleet: &Fleet,
    nodes: &[Name],
    debts: &[&OwedWave],
) -> Vec<Wave> {
    let mut here = by_region(fleet, nodes);
    for owed in debts {
        here.entry(owed.region.clone()).or_default();
    }
    let mut waves = by_wanted(rollout, here);
    if fleet.is_in_listed_order(nodes) {
        let places: BTreeMap<_, _> = nodes.iter().zip(0_usize..).collect();
        for wave in &mut waves {
            wave.nodes.sort_by_cached_key(|node| places.get(node).copied());
        }
    }
    match &rollout.by {
        Some(by) => waves.iter().flat_map(|wave| by_group(by, fleet, wave, debts)).collect(),
        None => waves,
    }
}

impl Rollout {
    /// Returns true if a wave has this region by name.
    pub fn names_region(&self, region: &str) -> bool {
        named(self).any(|name| &**name == region)
    }
}

fn named(rollout: &Rollout) -> impl Iterator<Item = &Name> {
    rollout.regions.iter().flat_map(|wanted| match wanted {
        Wanted::Regions(names) => names.as_slice(),
        Wanted::Rest => &[],
    })
}

fn by_region(fleet: &Fleet, nodes: &[Name]) -> BTreeMap<Name, Vec<Name>> {
    let mut here: BTreeMap<Name, Vec<Name>> = BTreeMap::new();
    for node in nodes {
        if let Some(region) = fleet.region(node) {
            here.entry(region.clone()).or_default().push(node.clone());
        }
    }
    here.values_mut().for_each(|nodes| nodes.sort());
    here
}

fn by_wanted(rollout: &Rollout, mut here: BTreeMap<Name, Vec<Name>>) -> Vec<Wave> {
    let named: BTreeSet<Name> = named(rollout).cloned().collect();
    let rest: Vec<Name> = here.keys().filter(|name| !named.contains(*name)).cloned().collect();
    let mut waves = Vec::new();
    for wanted in &rollout.regions {
        match wanted {
            Wanted::Regions(names) => waves.extend(wave(names, &mut here)),
            Wanted::Rest => waves
                .extend(rest.iter().filter_map(|name| wave(std::slice::from_ref(name), &mut here))),
        }
    }
    waves
}

fn wave(names: &[Name], here: &mut BTreeMap<Name, Vec<Name>>) -> Option<Wave> {
    let mut regions = Vec::new();
    let mut parts = Vec::new();
    for name in names {
        if let Some(nodes) = here.remove(name) {
            regions.push(name.clone());
            parts.push(nodes);
        }
    }
    (!regions.is_empty()).then(|| Wave { regions, group: None, nodes: mix(parts) })
}

/// Divides a wave into one wave for each group of each region, so that two groups are never changed
/// at the same time. The nodes without the fact are the last of their region.
fn by_group(by: &Grouping, fleet: &Fleet, wave: &Wave, debts: &[&OwedWave]) -> Vec<Wave> {
    let mut waves = Vec::new();
    for region in &wave.regions {
        let mut groups: BTreeMap<Option<Name>, Vec<Name>> = BTreeMap::new();
        for node in wave.nodes.iter().filter(|node| fleet.region(node) == Some(region)) {
            groups.entry(fleet.fact(&by.fact, node).cloned()).or_default().push(node.clone());
        }
        for owed in debts.iter().filter(|owed| owed.region == *region) {
            groups.entry(owed.group_value().cloned()).or_default();
        }
        let mut groups: Vec<_> = groups.into_iter().collect();
        groups.sort_by(|(value, _), (other, _)| match (value, other) {
            (Some(value), Some(other)) => by.compare(value, other),
            _ => value.is_none().cmp(&other.is_none()),
        });
        waves.extend(groups.into_iter().map(|(value, nodes)| Wave {
            regions: vec![region.clone()],
            group: Some(Group { fact: by.fact.clone(), value }),
            nodes,
        }));
    }
    waves
}

/// Merges the nodes of several regions, so that each batch contains the same share of every region.
/// Nodes are sorted by their relative position in their region.
fn mix(parts: Vec<Vec<Name>>) -> Vec<Name> {
    const WHOLE: usize = 1 << 20;
    let mut nodes = Vec::new();
    for (number, part) in parts.into_iter().enumerate() {
        let size = part.len().max(1);
        let place = |index: usize| (2 * index + 1).saturating_mul(WHOLE) / (2 * size);
        nodes.extend(part.into_iter().enumerate().map(|(at, node)| ((place(at), number), node)));
    }
    nodes.sort_by_key(|(place, _)| *place);
    nodes.into_iter().map(|(_, node)| node).collect()
}
