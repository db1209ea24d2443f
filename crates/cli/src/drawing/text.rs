//! Output for a terminal, with one row for each region.

use std::collections::BTreeMap;

use antiphon_core::RegionId;

use super::{
    Bundle, Mark, Region, Topology,
    roles::{Role, roles},
};
use crate::output::{
    human,
    summary::names,
    table::{Cell, Column, Table, Tone},
};

/// Returns the topology as a table. Each row has a region, its gateways, and the regions that it
/// has links to.
pub fn tables(topology: &Topology) -> Vec<Table> {
    let bundles = topology.bundles();
    vec![table(topology.regions.iter().map(|region| row(region, &bundles)).collect())]
}

/// Returns the table for a large fabric: a row for each hub and each region with a fault, and one
/// for all others.
pub fn summary(topology: &Topology) -> Table {
    let (regions, bundles) = (&topology.regions, topology.bundles());
    let index = |name: &RegionId| regions.binary_search_by(|region| region.name.cmp(name)).ok();
    let lines = bundles.iter().filter_map(|bundle| {
        let [from, to] = &bundle.regions;
        Some(([index(from)?, index(to)?], bundle.mark()))
    });
    let marks: Vec<Mark> = regions.iter().map(worst).collect();
    let roles = roles(&marks, &lines.collect::<Vec<_>>());
    let with = |role: Role| {
        let all = regions.iter().zip(&roles);
        all.filter(move |(_, known)| **known == role).map(|(region, _)| region)
    };
    let listed = with(Role::Hub).chain(with(Role::Faulty));
    let mut rows: Vec<_> = listed.map(|region| brief_row(region, &bundles)).collect();
    let healthy: Vec<&Region> = with(Role::Healthy).collect();
    rows.extend((!healthy.is_empty()).then(|| healthy_row(&healthy, &bundles)));
    table(rows)
}

fn table(rows: Vec<Vec<Cell>>) -> Table {
    let columns =
        vec![Column::words("REGION"), Column::words("GATEWAYS"), Column::words("LINKS TO (COST)")];
    Table { rows, ..Table::new(columns).or_say("no regions are known") }
}

/// Returns a region's row with only its first links, the broken ones first.
fn brief_row(region: &Region, bundles: &[Bundle]) -> Vec<Cell> {
    let mut touching: Vec<&Bundle> =
        bundles.iter().filter(|bundle| bundle.regions.contains(&region.name)).collect();
    touching.sort_by_key(|bundle| std::cmp::Reverse(bundle.mark()));
    let mut row = row(region, bundles);
    if let Some(links) = row.last_mut()
        && let Some(first) = names(touching.into_iter().map(|bundle| far(bundle, region)))
    {
        links.text = first;
    }
    row
}

/// Returns the row of the healthy regions, with the number of them that each neighbour has a link
/// with.
fn healthy_row(healthy: &[&Region], bundles: &[Bundle]) -> Vec<Cell> {
    let is_healthy =
        |name: &RegionId| healthy.binary_search_by(|region| region.name.cmp(name)).is_ok();
    let mut neighbours: BTreeMap<&str, u64> = BTreeMap::new();
    for bundle in bundles.iter().filter(|bundle| bundle.up > 0) {
        let [from, to] = &bundle.regions;
        let neighbour = match (is_healthy(from), is_healthy(to)) {
            (true, true) if from != to => "each other",
            (true, false) => to.as_str(),
            (false, true) => from.as_str(),
            (true, true) | (false, false) => continue,
        };
        *neighbours.entry(neighbour).or_default() += 1;
    }
    let neighbours = neighbours.iter();
    let neighbours =
        neighbours.map(|(name, pairs)| format!("{name} ({} up)", human::count(*pairs, "pair")));
    let gateways: usize = healthy.iter().map(|region| region.gateways.len()).sum();
    vec![
        human::count(healthy.len() as u64, "healthy region").into(),
        human::count(gateways as u64, "gateway").into(),
        Cell::optional(names(neighbours)),
    ]
}

fn worst(region: &Region) -> Mark {
    region.gateways.iter().map(|gateway| gateway.mark).max().unwrap_or(Mark::Good)
}

fn row(region: &Region, bundles: &[Bundle]) -> Vec<Cell> {
    let gateways = region.gateways.iter().map(|gateway| match gateway.mark {
        Mark::Good => gateway.name.to_string(),
        Mark::Warning | Mark::Problem => format!("{} ({})", gateway.name, gateway.state),
    });
    let touching: Vec<&Bundle> =
        bundles.iter().filter(|bundle| bundle.regions.contains(&region.name)).collect();
    let broken = touching.iter().map(|bundle| bundle.mark()).max().unwrap_or(Mark::Good);
    vec![
        Cell::from(region.name.as_str()).tone(tone(region.mark)),
        Cell::from(human::list(gateways)).tone(tone(worst(region))),
        Cell::from(human::list(touching.into_iter().map(|bundle| far(bundle, region))))
            .tone(tone(broken)),
    ]
}

/// Returns the name of the other region with the cost and state of the links, such as `us 85`,
/// `us 85 (3 of 4 up)`, `us (held down)` or `itself 1`.
fn far(bundle: &Bundle, region: &Region) -> String {
    let other = bundle.regions.iter().find(|end| **end != region.name);
    let name = other.map_or("itself", |other| other.as_str());
    let cost = bundle.cost_from(&region.name).map(|cost| format!(" {cost}")).unwrap_or_default();
    match bundle.mark() {
        Mark::Good => format!("{name}{cost}"),
        Mark::Warning if bundle.is_held() => format!("{name} (held down)"),
        Mark::Warning => format!("{name}{cost} ({} of {} up)", bundle.up, bundle.known),
        Mark::Problem => format!("{name} (down)"),
    }
}

const fn tone(mark: Mark) -> Tone {
    match mark {
        Mark::Good => Tone::Plain,
        Mark::Warning => Tone::Warning,
        Mark::Problem => Tone::Problem,
    }
}
