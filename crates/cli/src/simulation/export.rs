//! The export of a running fabric's topology as a scenario.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
    time::Duration,
};

use antiphon_admin::Report;
use antiphon_core::{RegionId, RegionView, Snapshot};
use antiphon_sim::{Between, ExpectSpec, LinkSpec, PlaceSpec, RegionSpec, Scenario, Span};
use toml::Spanned;

use super::routes::{are_linked, carries};
use crate::{
    drawing::{Bundle, Topology},
    output::human,
};

/// The simulated time of an exported scenario.
const RUN_FOR: Duration = Duration::from_secs(120);
/// The time by which all regions must reach each other in the scenario.
const REACHABLE_BY: Duration = Duration::from_secs(110);

/// Returns the scenario as TOML: regions, gateways, transit, spokes, and links whose latency is
/// half the measured round trip. Values that gateways do not know keep their defaults: nodes, loss
/// and bandwidth. Comments list the collectives that each region exports.
pub fn export<'a>(reports: impl Iterator<Item = &'a Report>) -> String {
    let reports: Vec<&Report> = reports.collect();
    let snapshots: Vec<&Snapshot> = reports.iter().map(|report| &report.core).collect();
    let Some(first) = snapshots.first() else { return String::new() };
    let mut text = String::new();
    for region in &first.regions {
        let collectives = human::list(&region.collectives);
        let _written = writeln!(text, "# region {} exports: {collectives}", region.region);
    }
    let at = reports.first().map(|report| human::moment(report.at)).unwrap_or_default();
    let about = format!("Fabric {}, as {} saw it at {at}.", first.fabric, first.gateway);
    text + &scenario(&snapshots, about).to_toml()
}

fn scenario(snapshots: &[&Snapshot], about: String) -> Scenario {
    let topology = Topology::new(snapshots.iter().copied());
    let bundles: Vec<Bundle> = topology
        .bundles()
        .into_iter()
        .filter(|bundle| bundle.regions[0] != bundle.regions[1])
        .collect();
    let round_trips = round_trips(snapshots);
    let views: BTreeMap<&RegionId, &RegionView> = snapshots
        .first()
        .map(|first| first.regions.iter().map(|view| (&view.region, view)).collect())
        .unwrap_or_default();
    let mut scenario =
        Scenario { about, seeds: vec![1, 2, 3], run_for: Span(RUN_FOR), ..Scenario::default() };
    let regions = topology.regions.iter().map(|region| &region.name);
    let is_spoke = |region: &&RegionId| snapshots.iter().any(|seen| seen.spokes.contains(region));
    let spokes: BTreeSet<String> = regions.filter(is_spoke).map(ToString::to_string).collect();
    for region in &topology.regions {
        let names = region.gateways.iter().map(|gateway| gateway.name.to_string());
        let gateways = gateways(&mut scenario, &region.name, names.collect());
        let linked = linked(&bundles, &region.name);
        let meshed = linked.len() + 1 >= topology.regions.len();
        let is_hub = !spokes.contains(region.name.as_str()) && !linked.is_disjoint(&spokes);
        let spec = RegionSpec {
            spokes: spokes.iter().filter(|_| is_hub).filter_map(|name| name.parse().ok()).collect(),
            gateways: Some(gateways),
            transit: Some(views.get(&region.name).is_some_and(|view| view.transit)),
            peers: (!meshed).then(|| linked.into_iter().collect()),
            ..RegionSpec::default()
        };
        scenario.regions.insert(region.name.to_string(), unspanned(spec));
    }
    scenario.links = bundles.iter().map(|bundle| link(bundle, &round_trips)).collect();
    scenario.expect.extend(reachable(&scenario, &spokes));
    scenario
}

/// Returns the number of gateways that have the default names of a scenario, such as `eu-1`. Adds
/// the others to the scenario as places.
fn gateways(scenario: &mut Scenario, region: &RegionId, names: BTreeSet<String>) -> usize {
    let usual = (1..).take_while(|number| names.contains(&format!("{region}-{number}"))).count();
    let is_usual = |name: &String| (1..=usual).any(|number| *name == format!("{region}-{number}"));
    for name in names.iter().filter(|name| !is_usual(name)) {
        let place = PlaceSpec {
            region: region.to_string(),
            gateway: None,
            seeds: Vec::new(),
            observe: None,
            running: None,
        };
        scenario.places.insert(name.clone(), unspanned(place));
    }
    usual
}

/// Returns the regions that have links to this one.
fn linked(bundles: &[Bundle], region: &RegionId) -> BTreeSet<String> {
    let ends = bundles.iter().filter(|bundle| bundle.regions.contains(region));
    let ends = ends.flat_map(|bundle| &bundle.regions).filter(|end| *end != region);
    ends.map(ToString::to_string).collect()
}

/// Returns the shortest measured round trip between each two regions.
fn round_trips(snapshots: &[&Snapshot]) -> BTreeMap<[RegionId; 2], Duration> {
    let mut found: BTreeMap<[RegionId; 2], Duration> = BTreeMap::new();
    for snapshot in snapshots {
        for link in &snapshot.links {
            let Some(rtt) = link.rtt else { continue };
            let mut ends = [snapshot.region.clone(), link.region.clone()];
            ends.sort();
            let least = found.entry(ends).or_insert(rtt);
            *least = rtt.min(*least);
        }
    }
    found
}

/// Returns the link between two regions. Without a measured round trip, the advertised cost is
/// used, because it is the round trip in milliseconds unless it is configured.
fn link(bundle: &Bundle, round_trips: &BTreeMap<[RegionId; 2], Duration>) -> Spanned<LinkSpec> {
    let cost = || bundle.cost.map(|cost| Duration::from_millis(u64::from(cost)));
    let round_trip = round_trips.get(&bundle.regions).copied().or_else(cost);
    let latency = round_trip.map(|round_trip| {
        let micros = u64::try_from(round_trip.as_micros() / 2).unwrap_or(u64::MAX);
        let one_way = Duration::from_micros(micros);
        Between { min: one_way, max: one_way }
    });
    let between = bundle.regions.iter().map(ToString::to_string).collect();
    unspanned(LinkSpec { between, latency, ..LinkSpec::default() })
}

/// Returns the expectation that all regions reach each other, with one spoke for all. Returns `None`
/// if two regions are neither linked with each other nor connected by a third one that allows
/// transit.
fn reachable(scenario: &Scenario, spokes: &BTreeSet<String>) -> Option<Spanned<ExpectSpec>> {
    let is_expected = |name: &&String| !spokes.contains(*name) || spokes.first() == Some(name);
    let names: Vec<&String> = scenario.regions.keys().filter(is_expected).collect();
    let linked = |region: &str, other: &str| are_linked(scenario, region, other);
    let reached = |region: &str, other: &str| {
        let by_third = |third: &&&String| {
            carries(scenario, third) && linked(region, third) && linked(third, other)
        };
        region == other || linked(region, other) || names.iter().any(|third| by_third(&third))
    };
    let all = names.iter().all(|name| names.iter().all(|other| reached(name, other)));
    all.then(|| {
        let reachable = Some(names.iter().map(|name| (*name).clone()).collect());
        unspanned(ExpectSpec { by: Some(Span(REACHABLE_BY)), reachable, ..ExpectSpec::default() })
    })
}

fn unspanned<T>(value: T) -> Spanned<T> {
    Spanned::new(0..0, value)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report() -> Report {
        let text = include_str!("../../tests/golden/report.json");
        serde_json::from_str(text).expect("a report")
    }

    #[test]
    fn an_exported_fabric_is_a_scenario_that_says_what_is_known() {
        let text = export([&report()].into_iter());
        let scenario = Scenario::parse("exported", &text).unwrap();
        scenario.plan("exported", &text).unwrap();
        // Regions that have advertised something, and regions of gateways that only gossip knows.
        let core = report().core;
        let members = core.gateways.into_iter().map(|view| view.region.to_string());
        let regions = core.regions.into_iter().map(|view| view.region.to_string());
        let known: BTreeSet<String> = regions.chain(members).collect();
        assert_eq!(scenario.regions.keys().cloned().collect::<BTreeSet<_>>(), known);
        assert!(!scenario.links.is_empty(), "{text}");
        assert!(text.starts_with("# region "), "{text}");
    }

    #[test]
    fn spokes_are_exported_and_not_expected_to_reach_each_other() {
        let mut report = report();
        let hub = report.core.region.clone();
        report.core.spokes.regions.insert("*".parse().unwrap());
        report.core.spokes = report.core.spokes.around(&hub);
        let text = export([&report].into_iter());
        let scenario = Scenario::parse("exported", &text).unwrap();
        scenario.plan("exported", &text).unwrap();
        let spokes = &scenario.regions[hub.as_str()].get_ref().spokes;
        assert_eq!(spokes.len(), scenario.regions.len() - 1, "{text}");
        let mut expected = scenario.expect.iter().filter_map(|it| it.get_ref().reachable.as_ref());
        assert!(expected.all(|regions| regions.len() == 2), "{text}");
    }
}
