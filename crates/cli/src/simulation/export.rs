//! The export of a running fabric as a scenario.
//!
//! The simulated fabric must have the links of the real one, and no others. Simulated gateways dial
//! whatever `peers` and `reach` allow, but they know nothing of firewalls. So every pair without a
//! working link also gets a `partition` from the start. The reports cannot tell a firewall from an
//! outage, so each such step has a comment, and the operator may delete it.

mod fabric;
mod policy;
mod regions;
mod steps;
mod warnings;

use std::{collections::BTreeMap, fmt::Write as _, time::Duration};

use antiphon_core::RegionId;
use antiphon_sim::{Between, ExpectSpec, LinkSpec, Scenario, Span};
use serde::Serialize;
use toml::Spanned;

use self::{fabric::KnownFabric, regions::Layout};
use crate::{
    output::{human, summary::Detail},
    source::view::View,
};

/// The simulated time of an exported scenario.
const RUN_FOR: Duration = Duration::from_secs(120);
/// The time by which the regions must reach each other in the scenario.
const REACHABLE_BY: Duration = Duration::from_secs(110);

/// A fabric as a scenario.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Export {
    /// The scenario as TOML. It begins with the warnings, as comments.
    pub text: String,
    /// The ways in which the scenario differs from the fabric, or may differ.
    pub warnings: Vec<String>,
}

/// Returns the scenario for the reports of a fabric. Values that gateways do not know keep their
/// defaults: nodes, loss and bandwidth.
pub fn export(view: &View) -> Export {
    let Some(fabric) = KnownFabric::of(view) else { return Export::default() };
    let layout = Layout::of(&fabric);
    let warnings = warnings::of(&fabric, &layout);
    let (own, at) = (&fabric.own.core, human::moment(fabric.own.at));
    // The times in the answer to a what-if are ranges over the seeds, which a few seeds make too narrow.
    // But each run of a large fabric takes minutes.
    let seeds = match view.detail() {
        Detail::Whole => 20,
        Detail::Summary => 3,
    };
    let scenario = Scenario {
        about: format!("Fabric {}, as {} saw it at {at}.", own.fabric, own.gateway),
        seeds: (1..=seeds).collect(),
        run_for: Span(RUN_FOR),
        regions: layout
            .regions
            .iter()
            .map(|(name, it)| (name.to_string(), unspanned(it.clone())))
            .collect(),
        places: layout
            .places
            .iter()
            .map(|(name, it)| (name.clone(), unspanned(it.clone())))
            .collect(),
        links: fabric
            .round_trips
            .iter()
            .map(|(ends, time)| unspanned(link(*ends, *time)))
            .collect(),
        ..Scenario::default()
    };
    let mut text: String = warnings.iter().flat_map(|it| ["# Warning: ", it, "\n"]).collect();
    text += &scenario.to_toml();
    for (comment, step) in steps::of(&fabric, &layout) {
        append(&mut text, &comment, "step", &step);
    }
    if let Some(expected) = reachable(&fabric) {
        append(&mut text, "These regions had routes to each other.", "expect", &expected);
    }
    Export { text, warnings }
}

/// Appends a comment, and an entry of the list `key`.
fn append(text: &mut String, comment: &str, key: &str, entry: &impl Serialize) {
    let entry = toml::to_string(&BTreeMap::from([(key, [entry])]));
    let _written = write!(text, "\n# {comment}\n{}", entry.expect("plain tables of plain values"));
}

fn link(ends: [&RegionId; 2], round_trip: Option<Duration>) -> LinkSpec {
    let latency = round_trip.map(|round_trip| {
        let one_way = u64::try_from(round_trip.as_micros() / 2).unwrap_or(u64::MAX);
        let one_way = Duration::from_micros(one_way);
        Between { min: one_way, max: one_way }
    });
    LinkSpec { between: ends.map(ToString::to_string).into(), latency, ..LinkSpec::default() }
}

/// Returns the expectation that the regions which reach each other now also do so in the simulation.
/// If not all do, it covers a group around the queried gateway's region.
fn reachable(fabric: &KnownFabric<'_>) -> Option<ExpectSpec> {
    let mut regions: Vec<&RegionId> = fabric.regions.keys().copied().collect();
    regions.sort_by_key(|region| **region != fabric.own.core.region);
    let mut group: Vec<&RegionId> = Vec::new();
    for region in regions.into_iter().filter(|region| fabric.forwards(region)) {
        let fits = |other: &&RegionId| {
            fabric.are_sites(region, other) || fabric.reach_each_other(region, other)
        };
        if group.iter().all(fits) {
            group.push(region);
        }
    }
    group.sort();
    (group.len() > 1).then(|| ExpectSpec {
        by: Some(Span(REACHABLE_BY)),
        reachable: Some(group.iter().map(ToString::to_string).collect()),
        ..ExpectSpec::default()
    })
}

fn unspanned<T>(value: T) -> Spanned<T> {
    Spanned::new(0..0, value)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use antiphon_admin::Report;

    use super::*;
    use crate::source::view::Scope;

    #[test]
    fn link_between_two_lost_regions_is_unknown() {
        let mut report: Report =
            serde_json::from_slice(include_bytes!("../../tests/golden/report.json")).unwrap();
        report.core.links.clear();
        for member in &mut report.core.gateways {
            member.route = None;
            member.adjacencies.clear();
        }
        let view = View {
            asked: report.core.gateway.clone(),
            reports: vec![Arc::new(report)],
            silent: Vec::new(),
            scope: Scope::All,
            held: BTreeMap::new(),
        };

        let text = export(&view).text;

        assert!(text.contains("# sa and us were both out of reach"), "{text}");
        assert!(text.contains("# eu and us had no working link"), "{text}");
    }
}
