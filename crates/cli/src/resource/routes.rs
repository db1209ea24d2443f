//! `antiphon routes [REGION]`: the routes from the gateway to regions and their gateways.

use antiphon_admin::Report;
use antiphon_core::{
    GatewayId, MemberView, PathUse, PeerPath, RegionId, RegionPaths, RegionView, Route, Snapshot,
};
use schemars::JsonSchema;
use serde::Serialize;

use super::{Total, document::Header, gateways, route_cells};
use crate::output::{
    human,
    table::{Cell, Column, Table, Tone},
};
use crate::resource::cost_text;

/// Returns one row for each other region.
pub fn rows(snapshot: &Snapshot) -> Table {
    let columns = vec![
        Column::words("REGION"),
        Column::numbers("COST"),
        Column::words("NEXT HOPS"),
        Column::words("BACKUP"),
        Column::words("LAST GATEWAYS"),
        Column::numbers("WAITING"),
    ];
    let rows = others(snapshot).map(|region| region_row(region, snapshot));
    Table::new(columns).or_say("no other region is known").with_rows(rows)
}

/// Returns one row for each gateway of a region.
pub fn rows_to(snapshot: &Snapshot, region: &RegionId) -> Table {
    let columns = vec![
        Column::words("GATEWAY"),
        Column::words("REGION"),
        Column::words("STATE"),
        Column::words("BROKER"),
        Column::numbers("COST"),
        Column::words("NEXT HOPS"),
        Column::words("BACKUP"),
    ];
    let rows = members(snapshot, region).map(member_row);
    Table::new(columns).or_say("no other gateway of the region is known").with_rows(rows)
}

/// Returns one row for each possible next hop to a region, used or not.
pub fn rows_all(report: &Report, only: Option<&RegionId>) -> Table {
    let columns = vec![
        Column::words("REGION"),
        Column::words("VIA"),
        Column::numbers("COST"),
        Column::numbers("LINK + REST"),
        Column::words("USE"),
        Column::words("WHY"),
    ];
    let wanted = ways(report, only);
    let row = |(region, way): (&RegionId, &PeerPath)| way_row(region, way);
    let rows = wanted.flat_map(|paths| paths.ways.iter().map(|way| (&paths.region, way))).map(row);
    Table::new(columns).or_say("no other region is known").with_rows(rows)
}

fn ways<'a>(report: &'a Report, only: Option<&RegionId>) -> impl Iterator<Item = &'a RegionPaths> {
    report.ways.iter().filter(move |paths| only.is_none_or(|only| *only == paths.region))
}

fn way_row(region: &RegionId, way: &PeerPath) -> Vec<Cell> {
    let (usage, tone, why) = match way.usage {
        PathUse::Best => ("* best", Tone::Good, "lowest cost"),
        PathUse::Backup => ("backup", Tone::Plain, "takes over if the best routes fail"),
        PathUse::Dearer => ("-", Tone::Plain, "costs more, or might lead back here"),
        PathUse::NoWay => ("-", Tone::Plain, "its only route leads back here"),
    };
    let rest = way.rest.map_or("?".to_owned(), cost_text);
    let cost = |cost: u32| Cell::measure(cost_text(cost), cost.into());
    vec![
        region.as_str().into(),
        way.via.as_str().into(),
        way.cost().map_or("-".into(), cost),
        format!("{} + {rest}", cost_text(way.link)).into(),
        Cell::from(usage).tone(tone),
        why.into(),
    ]
}

/// Returns true if there is a route to the region, or `None` if no gateway has advertised the
/// region.
pub fn is_reachable(snapshot: &Snapshot, region: &RegionId) -> Option<bool> {
    let view = snapshot.regions.iter().find(|view| view.region == *region)?;
    Some(view.ours || view.route.is_some())
}

fn others(snapshot: &Snapshot) -> impl Iterator<Item = &RegionView> {
    snapshot.regions.iter().filter(|region| !region.ours)
}

fn members<'a>(snapshot: &'a Snapshot, region: &RegionId) -> impl Iterator<Item = &'a MemberView> {
    let of_region = snapshot.gateways.iter().filter(move |member| member.region == *region);
    of_region.filter(|member| member.gateway != snapshot.gateway)
}

fn region_row(region: &RegionView, snapshot: &Snapshot) -> Vec<Cell> {
    let [cost, next_hops] = super::region_route_cells(region);
    vec![
        region.region.as_str().into(),
        cost,
        next_hops,
        backup(region.route.as_ref()),
        human::list(region.route.iter().flat_map(|route| &route.ends)).into(),
        human::bytes(waiting(snapshot, &region.region)).into(),
    ]
}

fn member_row(member: &MemberView) -> Vec<Cell> {
    let [cost, next_hops] = route_cells(member.route.as_ref());
    vec![
        member.gateway.as_str().into(),
        member.region.as_str().into(),
        gateways::state(member),
        gateways::broker(member.broker),
        cost,
        next_hops,
        backup(member.route.as_ref()),
    ]
}

/// Returns the gateway that takes over if no next hop can be used.
fn backup(route: Option<&Route>) -> Cell {
    Cell::optional(route.and_then(|route| route.backup.as_ref()).map(|backup| &backup.next_hop))
}

fn waiting(snapshot: &Snapshot, region: &RegionId) -> u64 {
    snapshot.queues.iter().filter(|queue| queue.region == *region).map(|queue| queue.bytes).total()
}

/// The routes of a gateway.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.routes.v1")]
pub struct Document<'a> {
    #[serde(flatten)]
    header: Header<'a>,
    /// All other regions, or the one that was asked for.
    regions: Vec<Region<'a>>,
    /// All other gateways, or those of the region that was asked for.
    gateways: Vec<gateways::Member<'a>>,
    /// A number that grows with each change of the routes.
    table_version: u64,
}

/// One region.
#[derive(Debug, Serialize, JsonSchema)]
struct Region<'a> {
    /// The name.
    region: &'a RegionId,
    /// The route; null if there is none, or if none is needed.
    route: Option<&'a Route>,
    /// All routes that were considered, used or not.
    ways: Vec<Way<'a>>,
    /// The size of the messages that wait.
    queued_bytes: u64,
}

/// A route through one other gateway.
#[derive(Debug, Serialize, JsonSchema)]
struct Way<'a> {
    /// The name of the other gateway.
    via: &'a GatewayId,
    /// The cost of the route; null if there is none.
    cost: Option<u32>,
    /// The cost of the link to the other gateway.
    link_cost: u32,
    /// The cost of the other gateway's own route, without this gateway; null if it has none.
    rest_cost: Option<u32>,
    /// best: a next hop. backup: used if no next hop can be used. dearer: costs more, or might lead
    /// back here. no-way: the other gateway has no route without this one.
    r#use: PathUse,
}

/// Returns the routes for programs: all, or those to one region and its gateways.
pub fn document<'a>(report: &'a Report, only: Option<&RegionId>) -> Document<'a> {
    let snapshot = &report.core;
    let wanted = |region: &RegionId| only.is_none_or(|only| only == region);
    let regions = others(snapshot).filter(|region| wanted(&region.region));
    let gateways = snapshot
        .gateways
        .iter()
        .filter(|member| member.gateway != snapshot.gateway && wanted(&member.region));
    Document {
        header: report.into(),
        regions: regions.map(|region| region_entry(region, report)).collect(),
        gateways: gateways.map(Into::into).collect(),
        table_version: snapshot.table_version,
    }
}

fn region_entry<'a>(region: &'a RegionView, report: &'a Report) -> Region<'a> {
    let ways = ways(report, Some(&region.region)).flat_map(|paths| &paths.ways);
    let ways = ways.map(|way| Way {
        via: &way.via,
        cost: way.cost(),
        link_cost: way.link,
        rest_cost: way.rest,
        r#use: way.usage,
    });
    Region {
        region: &region.region,
        route: region.route.as_ref(),
        ways: ways.collect(),
        queued_bytes: waiting(&report.core, &region.region),
    }
}
