//! The Nodes page: how many nodes each region has, and which are gone.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use antiphon_admin::nodes::NodeCounts;
use antiphon_core::RegionId;
use maud::{Markup, html};

use super::{Page, command, table::table};
use crate::{
    console::{
        fabric::Fabric,
        poller::{Now, Poller},
    },
    output::{
        CommandLine, human, summary,
        table::{Cell, Column, Table},
    },
    resource::{
        Total,
        nodes::{self, Shown},
    },
    source::nodes::{FabricNodes, UnknownNodes},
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
    let names = match found.as_deref() {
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
                (command(&poller.commands.asking(missing)))
            }
        }
    };
    Page::new("Nodes", vec![("counts", counts(now)), ("gone", names)])
}

/// Returns the number of nodes in each region whose gateways know it.
fn counts(now: &Now) -> Markup {
    let reports = now.view.reports();
    let known = reports.filter_map(|report| Some((&report.core.region, report.daemon.nodes?)));
    let regions: BTreeMap<&RegionId, NodeCounts> = known.collect();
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

fn gone(found: &FabricNodes, fabric: &Fabric) -> Markup {
    let mut shown = nodes::rows(found, Shown::Missing, fabric.at);
    let more = shown.rows.len().saturating_sub(SHOWN_MAX);
    shown.rows.truncate(SHOWN_MAX);
    let (away, unknown): (Vec<_>, Vec<_>) = found.unknown.iter().cloned().partition(|it| it.away);
    html! {
        (table(&shown))
        @if more > 0 { p class="hint" { "and " (human::count(more as u64, "more node")) } }
        @if let Some(line) = antiphon_client::away_line(away.iter().map(|site| &site.region)) { p class="hint" { (line) } }
        @if fabric.is_large() {
            @for (reason, regions) in by_reason(&unknown) {
                p class="hint" { (summary::names(regions).unwrap_or_default()) ": " (reason) }
            }
        } @else {
            @for unknown in &unknown {
                p class="hint" { "Region " (unknown.region) ": " (unknown.reason) }
            }
        }
    }
}

/// Returns the regions whose nodes are unknown, by the reason without the gateway's name before it.
fn by_reason(unknown: &[UnknownNodes]) -> BTreeMap<&str, Vec<&RegionId>> {
    let mut regions: BTreeMap<&str, Vec<&RegionId>> = BTreeMap::new();
    for UnknownNodes { region, reason, .. } in unknown {
        let reason = reason.split_once(": ").map_or(reason.as_str(), |(_, reason)| reason);
        regions.entry(reason).or_default().push(region);
    }
    regions
}
