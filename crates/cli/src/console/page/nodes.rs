//! The Nodes page: how many nodes each region has, and which are gone.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use antiphon_admin::nodes::NodeCounts;
use antiphon_core::RegionId;
use maud::{Html, html};

use super::{Page, command, table::table, warnings};
use crate::{
    console::{
        fabric::Fabric,
        poller::{Now, Poller},
    },
    output::{
        CommandLine, human,
        table::{Cell, Column, Table},
    },
    resource::{
        Total,
        nodes::{self, Shown},
    },
    source::nodes::FabricNodes,
};

/// Interval at which the names are queried.
const FRESH: Duration = Duration::from_secs(10);
/// Most nodes that are listed. `antiphon nodes` lists all.
const SHOWN_MAX: usize = 500;

pub(super) async fn page(poller: &Arc<Poller>, now: &Now) -> Page {
    let this = Arc::clone(poller);
    let fresh = now.view.period(FRESH);
    let found =
        poller.absent_nodes.get(fresh, async move { this.source.absent_nodes().await }).await;
    // The lists may be older than the loss of a region, which the other pages already show.
    let mut found = found.as_deref().cloned();
    if let (Some(Ok(found)), Some(own)) = (&mut found, now.view.reports.first()) {
        found.note_losses(&own.core, None);
    }
    let names = match &found {
        None => html! { p class="none" { "Waiting for the gateways …" } },
        Some(Err(why)) => html! { p class="none" { (why) } },
        Some(Ok(found)) => gone(found, &now.fabric),
    };
    let missing = CommandLine::new("antiphon nodes --missing");
    let names = html! {
        section aria-label="Gone" {
            div class="bar" { h2 { "Gone within the last day" } }
            (names)
            @if poller.source.is_live() {
                p class="hint" { "This command also pings all nodes, and lists those that are connected but do not answer:" }
                (command(&now.commands.asking(missing)))
            }
        }
    };
    let counts = match &found {
        Some(Ok(found)) => html! { (warnings(&nodes::gaps(found))) (counts(now, found)) },
        Some(Err(_)) if !poller.source.is_live() => counts(now, &FabricNodes::default()),
        // Only the lists show whether the numbers in the reports are current.
        None | Some(Err(_)) => html! {},
    };
    Page::new("Nodes", vec![("counts", counts), ("gone", names)])
}

/// Returns the number of nodes in each region. It is unknown where the list is missing or out of date.
fn counts(now: &Now, found: &FabricNodes) -> Html {
    let outdated = found.regions.iter().filter(|list| !list.problem.is_empty());
    let missing = found.unknown.iter().filter(|list| !list.away).map(|list| &list.region);
    let unknown: BTreeSet<&RegionId> = outdated.map(|list| &list.region).chain(missing).collect();
    let silent: BTreeSet<_> = now.view.silent.iter().map(|silent| &silent.gateway).collect();
    let reports = now.view.reports().filter(|report| {
        !silent.contains(&report.core.gateway) && !unknown.contains(&report.core.region)
    });
    let known = reports.filter_map(|report| Some((&report.core.region, report.daemon.nodes?)));
    let regions: BTreeMap<&RegionId, NodeCounts> =
        known.map(|(region, counts)| (region, at_present(counts))).collect();
    let columns = vec![
        Column::words("REGION"),
        Column::numbers("CONNECTED"),
        Column::numbers("SILENT"),
        Column::numbers("LEFT"),
    ];
    let mut shown = Table::new(columns).or_say(
        "No gateway knows its nodes. [broker] monitors must name its broker's monitoring ports.",
    );
    let is_listed =
        |nodes: &NodeCounts| !now.fabric.is_large() || nodes.silent > 0 || nodes.left > 0;
    let (listed, complete): (Vec<_>, Vec<_>) =
        regions.into_iter().partition(|(_, nodes)| is_listed(nodes));
    let row = |name: &str, nodes: [u64; 3]| -> Vec<Cell> {
        std::iter::once(name.into()).chain(nodes.map(Cell::from)).collect()
    };
    let listed = listed.iter();
    shown.rows = listed
        .map(|(region, nodes)| row(region.as_str(), [nodes.connected, nodes.silent, nodes.left]))
        .collect();
    for region in unknown {
        shown.rows.push([region.as_str(), "unknown", "unknown", "unknown"].map(Cell::from).into());
    }
    if !complete.is_empty() {
        let name = format!("{} with all nodes", human::count(complete.len() as u64, "region"));
        shown
            .rows
            .push(row(&name, [complete.iter().map(|(_, nodes)| nodes.connected).total(), 0, 0]));
    }
    html! {
        section aria-label="Regions" { div class="bar" { h2 { "Nodes" } p class="hint" { "those that are gone are counted for 30 days" } } (table(&shown)) }
    }
}

/// Counts the nodes whose connection has just ended as left, as the lists of names do.
fn at_present(counts: NodeCounts) -> NodeCounts {
    NodeCounts {
        connected: counts.connected.saturating_sub(counts.disconnected),
        left: counts.left.saturating_add(counts.disconnected),
        ..counts
    }
}

fn gone(found: &FabricNodes, fabric: &Fabric) -> Html {
    let mut shown = nodes::rows(found, Shown::Missing, fabric.at);
    let more = shown.rows.len().saturating_sub(SHOWN_MAX);
    shown.rows.truncate(SHOWN_MAX);
    html! {
        (table(&shown))
        @if more > 0 { p class="hint" { "and " (human::count(more as u64, "more node")) } }
    }
}
