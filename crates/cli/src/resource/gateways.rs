//! `antiphon gateways`: all gateways of the fabric, as the gateway that was asked knows them.

use std::collections::BTreeMap;

use antiphon_admin::Report;
use antiphon_core::{AddressSource, GatewayId, GatewayState, MemberView, RegionId, Route, Stamp};
use schemars::JsonSchema;
use serde::Serialize;

use super::{Held, document::Header, millis, route_cells, some};
use crate::output::{
    human,
    table::{Cell, Column, Table, Tone},
};

/// Returns one row for each gateway.
#[must_use]
pub fn rows(report: &Report, held: &Held) -> Table {
    let columns = vec![
        Column::words("GATEWAY"),
        Column::words("REGION"),
        Column::words("STATE"),
        Column::words("BROKER"),
        Column::numbers("COST"),
        Column::words("NEXT HOPS"),
        Column::numbers("LINKS"),
        Column::numbers("SEEN"),
        Column::numbers("OURS").if_wide(),
        Column::numbers("THEIRS").if_wide(),
        Column::words("VERSION").if_wide(),
        Column::words("ENDPOINT").if_wide(),
        Column::words("GOSSIP").if_wide(),
    ];
    let rows = report.core.gateways.iter().map(|member| row(member, report, held));
    Table::new(columns).or_say("no gateways are known").with_rows(rows)
}

fn row(member: &MemberView, report: &Report, held: &Held) -> Vec<Cell> {
    let region = report.core.regions.iter().find(|view| view.region == member.region);
    let absent = region.filter(|view| view.absence.is_some() && member.route.is_none());
    let [cost, next_hops] = match absent {
        _ if is_ours(member, report) => ["-".into(), "here".into()],
        Some(region) => super::region_route_cells(region),
        None => route_cells(member.route.as_ref()),
    };
    let is_away = absent.is_some_and(|view| view.is_away());
    let Place { version, endpoint } = place(member, report);
    vec![
        member.gateway.as_str().into(),
        member.region.as_str().into(),
        if is_away { "away".into() } else { state(member) },
        broker(member.broker.filter(|_| !is_away)),
        cost,
        next_hops,
        (member.adjacencies.len() as u64).into(),
        seen(member, report),
        ours(member, report, held),
        advert(member.advert),
        known(version),
        known(endpoint),
        gossip(member, report),
    ]
}

/// Returns the time since the gateway was last heard.
fn seen(member: &MemberView, report: &Report) -> Cell {
    match member.heard {
        Some(heard) if !is_ours(member, report) => Cell::measure(human::span(heard), millis(heard)),
        Some(_) | None => "-".into(),
    }
}

/// Returns the version of our advert that the gateway holds, as a warning if it is not the newest.
fn ours(member: &MemberView, report: &Report, held: &Held) -> Cell {
    if is_ours(member, report) {
        return "-".into();
    }
    let theirs = held.get(&member.gateway).copied();
    let newest = report.core.gateways.iter().find(|member| is_ours(member, report));
    let behind = theirs < newest.and_then(|member| member.advert);
    advert(theirs).tone(if theirs.is_some() && behind { Tone::Warning } else { Tone::Plain })
}

/// Returns the version of an advert, which counts up during the gateway's incarnation.
fn advert(stamp: Option<Stamp>) -> Cell {
    stamp.map_or_else(|| "-".into(), |stamp| stamp.version.into())
}

fn is_ours(member: &MemberView, report: &Report) -> bool {
    member.gateway == report.core.gateway
}

/// A gateway's release and endpoint, as it announces them.
struct Place<'a> {
    version: &'a str,
    endpoint: &'a str,
}

fn place<'a>(member: &'a MemberView, report: &'a Report) -> Place<'a> {
    match is_ours(member, report) {
        true => Place { version: &report.daemon.version, endpoint: &report.daemon.endpoint },
        false => Place { version: &member.version, endpoint: &member.endpoint },
    }
}

/// Returns the state of a gateway, or `lost` if it has no advert. An active gateway
/// that forwards nothing is `observing`.
pub(super) fn state(member: &MemberView) -> Cell {
    let Some(state) = member.state else { return Cell::from("lost").tone(Tone::Problem) };
    if state == GatewayState::Active && member.observes {
        return Cell::from("observing").tone(Tone::Good);
    }
    Cell::from(state.label()).tone(match state {
        GatewayState::Active => Tone::Good,
        GatewayState::Starting | GatewayState::Draining | GatewayState::Left => Tone::Warning,
    })
}

/// Returns the state of the gateway's broker connection.
pub(super) fn broker(broker: Option<bool>) -> Cell {
    match broker {
        Some(true) => Cell::from("up").tone(Tone::Good),
        Some(false) => Cell::from("away").tone(Tone::Problem),
        None => "-".into(),
    }
}

/// Returns `yes` if the address of a gateway comes from gossip, and `missing` if it should.
fn gossip(member: &MemberView, report: &Report) -> Cell {
    match member.address_source {
        _ if is_ours(member, report) => "-".into(),
        Some(AddressSource::Gossip) => "yes".into(),
        Some(AddressSource::Fallback) => Cell::from("missing").tone(Tone::Warning),
        Some(AddressSource::Advert) | None => "no".into(),
    }
}

fn known(text: &str) -> Cell {
    Cell::optional(some(text))
}

/// All gateways of the fabric that are known to the one that was asked.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.gateways.v1")]
pub struct Document<'a> {
    #[serde(flatten)]
    header: Header<'a>,
    /// Ordered by name.
    gateways: Vec<Gateway<'a>>,
}

/// A gateway, with the route to it.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct Member<'a> {
    /// The name.
    gateway: &'a GatewayId,
    /// The region.
    region: &'a RegionId,
    /// The state; null if only gossip has reported the gateway.
    state: Option<GatewayState>,
    /// True if it is connected to its broker.
    broker: Option<bool>,
    /// The route; null if there is none, or if none is needed.
    route: Option<&'a Route>,
}

/// One gateway.
#[derive(Debug, Serialize, JsonSchema)]
struct Gateway<'a> {
    #[serde(flatten)]
    member: Member<'a>,
    /// True for the gateway that was asked.
    ours: bool,
    /// True if it only observes requests, and forwards none.
    observes: bool,
    /// A number that grows with each start of the gateway.
    incarnation: Option<u64>,
    /// The version of its advert. It starts again with each start of the gateway.
    advert_version: Option<u64>,
    /// The version that this gateway has of the advert of the gateway that was asked; null if it is
    /// not known.
    holds_advert_version: Option<u64>,
    /// The time since the last message on its link, or since its newest advert.
    seen_ms: Option<u64>,
    /// The costs of its links, as it advertises them, by the name of the other gateway.
    links: &'a BTreeMap<GatewayId, u32>,
    /// The release.
    version: Option<&'a str>,
    /// The address for other gateways, host:port.
    endpoint: Option<&'a str>,
    /// True if its address comes from gossip.
    gossip: bool,
}

impl<'a> From<&'a MemberView> for Member<'a> {
    fn from(MemberView { gateway, region, state, broker, route, .. }: &'a MemberView) -> Self {
        Self { gateway, region, state: *state, broker: *broker, route: route.as_ref() }
    }
}

/// Returns the gateways for programs.
#[must_use]
pub fn document<'a>(report: &'a Report, held: &Held) -> Document<'a> {
    let gateways = report.core.gateways.iter().map(|member| {
        let Place { version, endpoint } = place(member, report);
        Gateway {
            member: member.into(),
            ours: is_ours(member, report),
            observes: member.observes,
            incarnation: member.advert.map(|stamp| stamp.incarnation.0),
            advert_version: member.advert.map(|stamp| stamp.version),
            holds_advert_version: held.get(&member.gateway).map(|stamp| stamp.version),
            seen_ms: member.heard.map(millis),
            links: &member.adjacencies,
            version: some(version),
            endpoint: some(endpoint),
            gossip: member.address_source == Some(AddressSource::Gossip),
        }
    });
    Document { header: report.into(), gateways: gateways.collect() }
}
