//! The Nodes page: how many nodes each region has, and which are gone.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use antiphon_admin::nodes::NodeCounts;
use antiphon_core::RegionId;
use maud::{Markup, html};

use super::{Page, command, table::table};
use crate::{
    console::poller::{Now, Poller},
    output::{
        CommandLine, human,
        table::{Cell, Column, Table},
    },
    resource::nodes::{self, Shown},
    source::nodes::FabricNodes,
};

/// Interval at which the names are queried.
const FRESH: Duration = Duration::from_secs(10);
/// Most nodes that are listed. `antiphon nodes` lists all.
const SHOWN_MAX: usize = 500;

pub(super) async fn page(poller: &Arc<Poller>, now: &Now) -> Page {
    let this = Arc::clone(poller);
    let found =
        poller.absent_nodes.get(FRESH, async move { this.source.absent_nodes().await }).await;
    let names = match found.as_deref() {
        None => html! { p class="none" { "Waiting for the gateways …" } },
        Some(Err(why)) => html! { p class="none" { (why) } },
        Some(Ok(found)) => gone(found, now.fabric.at),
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
    let row = |(region, nodes): (&RegionId, NodeCounts)| -> Vec<Cell> {
        vec![region.as_str().into(), nodes.connected.into(), nodes.silent.into(), nodes.left.into()]
    };
    shown.rows = regions.into_iter().map(row).collect();
    html! {
        section aria-label="Regions" { div class="bar" { h2 { "Nodes" } p class="hint" { "those that are gone are counted for 30 days" } } (table(&shown)) }
    }
}

fn gone(found: &FabricNodes, now: Duration) -> Markup {
    let mut shown = nodes::rows(found, Shown::Missing, now);
    let more = shown.rows.len().saturating_sub(SHOWN_MAX);
    shown.rows.truncate(SHOWN_MAX);
    html! {
        (table(&shown))
        @if more > 0 { p class="hint" { "and " (human::count(more as u64, "more node")) } }
        @for unknown in &found.unknown {
            p class="hint" { "Region " (unknown.region) ": " (unknown.reason) }
        }
    }
}
