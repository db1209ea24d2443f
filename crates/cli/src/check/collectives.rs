//! Checks that nodes are in collectives that clients of other regions can reach.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_core::RegionId;

use super::{Advice, Cure, Evidence, Finding, Outcome, coverage};
use crate::output::human;

/// Returns the number of nodes in each collective, by region. Each node is given as its region,
/// collective and identity.
fn count<'a>(
    nodes: impl Iterator<Item = (&'a str, &'a str, &'a str)>,
) -> BTreeMap<&'a str, BTreeMap<&'a str, u64>> {
    let mut counts: BTreeMap<&str, BTreeMap<&str, u64>> = BTreeMap::new();
    for (region, collective, _) in nodes {
        *counts.entry(region).or_default().entry(collective).or_default() += 1;
    }
    counts
}

/// Returns the collectives that each region exports, or would export if its gateways did not only
/// observe.
fn exports(evidence: &Evidence) -> BTreeMap<&str, BTreeSet<&str>> {
    let mut exports: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    let lost = coverage::lost_regions(evidence);
    let views = evidence.reports().flat_map(|report| &report.core.regions);
    for view in views.filter(|view| !lost.contains(&view.region)) {
        let collectives = view.collectives.iter().chain(&view.observed).map(String::as_str);
        exports.entry(view.region.as_str()).or_default().extend(collectives);
    }
    exports
}

/// Nodes in a collective that other regions export, but theirs does not.
struct Unexported<'a> {
    region: &'a str,
    collective: &'a str,
    nodes: u64,
}

/// Returns the nodes that clients of other regions miss. Regions that export nothing are left out,
/// because POLI-001 reports them.
fn unexported(evidence: &Evidence) -> Vec<Unexported<'_>> {
    let exports = exports(evidence);
    let mut found = Vec::new();
    for (region, collectives) in count(evidence.nodes_of_brokers()) {
        let Some(ours) = exports.get(region).filter(|ours| !ours.is_empty()) else { continue };
        for (collective, nodes) in collectives {
            let is_exported = exports.values().any(|theirs| theirs.contains(collective));
            if is_exported && !ours.contains(collective) {
                found.push(Unexported { region, collective, nodes });
            }
        }
    }
    found
}

/// Reports regions with nodes in a collective that other regions export and they do not.
pub(super) fn exported(evidence: &Evidence) -> Outcome {
    let findings =
        unexported(evidence).into_iter().map(|Unexported { region, collective, nodes }| {
            let nodes = human::count(nodes, "node");
            let text =
                format!("region {region} does not export {collective}, and has {nodes} in it");
            let next = Advice::hint("add ")
                .value(collective)
                .words(" to [export] collectives at the gateways of ")
                .value(region);
            Finding::warning(text)
                .next(evidence.cure_in(region, Cure::Export(collective)).unwrap_or(next))
        });
    // Only the broker knows the nodes in a collective that the gateways do not export.
    let exports = exports(evidence);
    let all: BTreeSet<&str> = exports.values().flatten().copied().collect();
    let unlisted = exports.iter().filter_map(|(region, ours)| {
        let missing = coverage::names(all.difference(ours))?;
        (!ours.is_empty() && !coverage::is_listed(evidence, region))
            .then(|| format!("{region} ({missing})"))
    });
    let unlisted = coverage::regions(unlisted).map(|regions| {
        format!(
            "collectives of other regions are not exported in {regions}, and it is not known \
             whether nodes there are in them: run antiphon check there"
        )
    });
    let outcome = Outcome::of(findings, human::count(exports.len() as u64, "region"));
    outcome.lacking(unlisted).lacking(coverage::unknown_exports(evidence)).independent()
}

/// Reports regions whose nodes are all in other collectives than the tested client.
pub(super) fn shared(evidence: &Evidence) -> Outcome {
    let collective = evidence.client.collective.as_str();
    if collective.is_empty() {
        return Outcome::inapplicable("needs a client's configuration: --client FILE")
            .independent();
    }
    let nodes = count(evidence.nodes());
    let (of_brokers, exports) = (count(evidence.nodes_of_brokers()), exports(evidence));
    // If only gateways list the nodes, those in collectives that are not exported are missing.
    let is_complete = |region: &str| {
        (of_brokers.contains_key(region) && coverage::is_listed(evidence, region))
            || exports.get(region).is_some_and(|ours| ours.contains(collective))
    };
    let others = nodes.iter().filter(|(region, collectives)| {
        !collectives.contains_key(collective) && is_complete(region)
    });
    let findings = others.map(|(region, collectives)| {
        let theirs = human::list(collectives.keys());
        Finding::warning(format!(
            "all nodes of region {region} are in collective {theirs}, and the client asks {collective}"
        ))
    });
    // A region that exports nothing only carries the traffic of others.
    let unseen = evidence.region_names().into_iter().map(RegionId::as_str).filter(|region| {
        let has_nodes = nodes
            .get(region)
            .is_some_and(|ours| ours.contains_key(collective) || is_complete(region));
        !has_nodes && !exports.get(region).is_some_and(BTreeSet::is_empty)
    });
    let unseen = coverage::regions(unseen)
        .map(|names| format!("no node of {names} is known to be in {collective}"));
    Outcome::of(findings, collective).lacking(unseen).independent()
}

/// Returns the regions that only observe a collective.
pub(super) fn observing<'a>(evidence: &'a Evidence, collective: &str) -> BTreeSet<&'a RegionId> {
    let regions = evidence.reports().flat_map(|report| &report.core.regions);
    let observing = regions.filter(|view| view.observed.iter().any(|name| name == collective));
    observing.map(|view| &view.region).collect()
}

/// Returns the regions that exchange no requests in the client's collective: those that only observe
/// it, and those of which a check reports that they do not export it.
pub(super) fn not_forwarding(evidence: &Evidence) -> BTreeSet<&str> {
    let collective = evidence.client.collective.as_str();
    let observing = observing(evidence, collective).into_iter().map(RegionId::as_str);
    let empty = exports(evidence).into_iter().filter(|(_, ours)| ours.is_empty());
    let missing = unexported(evidence).into_iter().filter(|nodes| nodes.collective == collective);
    let unexported = empty.map(|(region, _)| region).chain(missing.map(|nodes| nodes.region));
    observing.chain(unexported).collect()
}
