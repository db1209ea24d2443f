//! `antiphon regions`: all regions that the gateway knows.

use antiphon_admin::{Report, usable_gateways};
use antiphon_core::{RegionId, RegionView, Route, Snapshot, Stop};
use schemars::JsonSchema;
use serde::Serialize;

use super::{document::Header, region_route_cells};
use crate::output::{
    human, summary,
    table::{Cell, Column, Table, Tone},
};
use crate::source::absence::{self, AbsentRegion};

/// Returns one row for each region.
#[must_use]
pub fn rows(snapshot: &Snapshot) -> Table {
    let columns = vec![
        Column::words("REGION"),
        Column::numbers("GATEWAYS"),
        Column::numbers("COST"),
        Column::words("NEXT HOPS"),
        Column::words("COLLECTIVES"),
        Column::words("NOTES"),
    ];
    let known = snapshot.regions.iter().map(|region| row(region, snapshot));
    let new = snapshot.never_joined.iter().map(|it| absent_row(it.as_str(), "never joined"));
    Table::new(columns).or_say("no regions are known").with_rows(known.chain(new))
}

/// Returns the rows of our region and of those with a fault, and one row for all others that are reached.
pub(super) fn brief(snapshot: &Snapshot) -> Table {
    let is_ours = |cell: &Cell| cell.text == snapshot.region.as_str();
    let is_listed = |row: &[Cell]| summary::has_fault(row) || row.first().is_some_and(is_ours);
    let present = snapshot.regions.iter().filter(|region| !region.is_away());
    let mut table = rows(snapshot);
    table.rows = present.map(|region| row(region, snapshot)).collect();
    table = summary::fold(table, "region", is_listed);
    for (count, state) in
        [(snapshot.away().len(), "away"), (snapshot.never_joined.len(), "never joined")]
    {
        let name = human::count(count as u64, "region");
        table.rows.extend((count > 0).then(|| absent_row(&name, state)));
    }
    summary::shorten_cells(table)
}

fn absent_row(name: &str, state: &str) -> Vec<Cell> {
    [name, "-", "-", state, "-", "-"].map(Cell::from).into()
}

fn row(region: &RegionView, snapshot: &Snapshot) -> Vec<Cell> {
    let [cost, next_hops] = reach(region);
    vec![
        region.region.as_str().into(),
        gateways(region, snapshot),
        cost,
        next_hops,
        human::list(&region.collectives).into(),
        notes(region, snapshot),
    ]
}

fn reach(region: &RegionView) -> [Cell; 2] {
    if region.ours { ["-".into(), "here".into()] } else { region_route_cells(region) }
}

fn gateways(region: &RegionView, snapshot: &Snapshot) -> Cell {
    let usable = usable(snapshot, &region.region);
    let tone = match usable {
        _ if region.is_away() => Tone::Plain,
        0 => Tone::Problem,
        usable if usable < region.gateways => Tone::Warning,
        _ => Tone::Plain,
    };
    Cell::from(format!("{usable}/{}", region.gateways)).tone(tone)
}

/// Returns the number of gateways in a region that can publish there and that have a route.
pub(crate) fn usable(snapshot: &Snapshot, region: &RegionId) -> u64 {
    usable_gateways(snapshot).filter(|member| member.region == *region).count() as u64
}

fn notes(region: &RegionView, snapshot: &Snapshot) -> Cell {
    let native = region.native.then_some("natively joined");
    let (halted, held) = ordered(region, snapshot);
    let halted = halted.then_some("halted");
    let held = held.then_some("links held down");
    let transit = region.transit.then_some("transit");
    let observed = &region.observed;
    let observes =
        (!observed.is_empty()).then(|| format!("only observes {}", human::list(observed)));
    let stopped = halted.is_some() || held.is_some();
    let notes = [native, halted, held, transit].into_iter().flatten().map(str::to_owned);
    let notes = human::list(notes.chain(observes));
    Cell::from(notes).tone(match () {
        () if region.native => Tone::Problem,
        () if stopped => Tone::Warning,
        () => Tone::Plain,
    })
}

/// Returns whether operators have halted requests between our region and this one, and whether they
/// hold down links between them.
fn ordered(region: &RegionView, snapshot: &Snapshot) -> (bool, bool) {
    let here = Stop::pair(snapshot.region.clone(), region.region.clone());
    let mut holding = snapshot.orders.iter().filter(|view| view.holds);
    let halted = !region.ours && holding.any(|view| view.order.stop == here);
    let held = snapshot.links.iter().any(|link| link.held_down && link.region == region.region);
    (halted, held)
}

/// All known regions.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.regions.v1")]
pub struct Document<'a> {
    #[serde(flatten)]
    header: Header<'a>,
    /// Ordered by name.
    regions: Vec<Region<'a>>,
    /// The regions that are away, lost or have never joined. Left out if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("$comment" = "since 0.3.0"))]
    absent: Vec<AbsentRegion>,
}

/// One region.
#[derive(Debug, Serialize, JsonSchema)]
struct Region<'a> {
    /// The name.
    region: &'a RegionId,
    /// True for the region of the gateway that was asked.
    ours: bool,
    /// The number of known gateways.
    gateways: u64,
    /// The number of gateways that can be reached, and can publish on their broker.
    usable: u64,
    /// The collectives that it exports.
    collectives: &'a [String],
    /// The collectives whose requests it only observes.
    observed: &'a [String],
    /// The route; null if there is none, or if none is needed.
    route: Option<&'a Route>,
    /// True if its brokers and those of this region are joined by NATS, so that nothing is
    /// forwarded between the two.
    native: bool,
    /// True if it carries traffic between other regions.
    transit: bool,
    /// True if an operator has halted the requests between it and this region.
    halted: bool,
    /// True if an operator keeps messages off the links between it and this region.
    links_held_down: bool,
}

/// Returns the regions for programs.
#[must_use]
pub fn document(report: &Report) -> Document<'_> {
    let regions = report.core.regions.iter().map(|region| {
        let (halted, links_held_down) = ordered(region, &report.core);
        Region {
            region: &region.region,
            ours: region.ours,
            gateways: region.gateways,
            usable: usable(&report.core, &region.region),
            collectives: &region.collectives,
            observed: &region.observed,
            route: region.route.as_ref(),
            native: region.native,
            transit: region.transit,
            halted,
            links_held_down,
        }
    });
    Document {
        header: report.into(),
        regions: regions.collect(),
        absent: absence::absent(&report.core),
    }
}
