//! Failed attempts to connect to other gateways, counted since the last success.

use std::time::Duration;

use antiphon_admin::{DialFacts, Report};
use antiphon_core::{GatewayId, RegionId};
use schemars::JsonSchema;
use serde::Serialize;

use super::super::document::Timestamp;
use crate::output::{
    human,
    table::{Cell, Tone},
};

/// Returns the failed attempts to reach seeds, and gateways that the report lists no link with. The
/// other failures appear in the notes of their links.
pub(super) fn without_link(report: &Report) -> impl Iterator<Item = &DialFacts> {
    let dials = report.daemon.troubles.dials.iter();
    dials.filter(|dial| dial.gateway.as_ref().is_none_or(|gateway| !is_linked(report, gateway)))
}

fn is_linked(report: &Report, gateway: &GatewayId) -> bool {
    report.core.links.iter().any(|link| link.gateway == *gateway)
}

/// Returns the failed attempts to reach this gateway.
pub(super) fn of<'a>(report: &'a Report, gateway: &GatewayId) -> Option<&'a DialFacts> {
    let mut dials = report.daemon.troubles.dials.iter();
    dials.find(|dial| dial.gateway.as_ref() == Some(gateway))
}

/// Returns the region of the dialled gateway, or `None` for a seed.
pub(super) fn region<'a>(report: &'a Report, dial: &DialFacts) -> Option<&'a RegionId> {
    let gateway = dial.gateway.as_ref()?;
    let mut members = report.core.gateways.iter();
    members.find(|member| member.gateway == *gateway).map(|member| &member.region)
}

/// Returns the kind of failure.
pub(super) fn state(dial: &DialFacts) -> Cell {
    Cell::from(if dial.refused { "refused" } else { "no answer" }).tone(Tone::Problem)
}

/// Returns a note for the link that could not be opened again.
pub(super) fn why(dial: &DialFacts) -> String {
    format!("{}: {}", human::count(dial.count, "failed attempt"), human::reason(&dial.reason))
}

/// Returns a note with the number of attempts, the time of the last one and the reason.
pub(super) fn note(dial: &DialFacts, at: Duration) -> String {
    let seed = match dial.gateway {
        Some(_) => String::new(),
        None => format!("seed {}: ", dial.endpoint),
    };
    let ago = human::span(at.saturating_sub(dial.last));
    let reason = human::reason(&dial.reason);
    format!("{seed}{}, last {ago} ago: {reason}", human::count(dial.count, "failed attempt"))
}

/// The failed attempts to reach one gateway.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct Dial<'a> {
    /// The name; null for a seed of which only the address is known.
    gateway: Option<&'a GatewayId>,
    /// The region, if it is known.
    region: Option<&'a RegionId>,
    /// The address, host:port.
    endpoint: &'a str,
    /// True if something answered, but refused this gateway or does not belong to the fabric.
    refused: bool,
    /// The error of the last attempt, for people.
    reason: &'a str,
    /// The number of failures in a row.
    #[schemars(range(min = 1))]
    failures: u64,
    /// The time of the last attempt, RFC 3339 in UTC.
    last: Timestamp,
}

/// Returns the attempts for programs.
pub(super) fn entry<'a>(report: &'a Report, dial: &'a DialFacts) -> Dial<'a> {
    Dial {
        gateway: dial.gateway.as_ref(),
        region: region(report, dial),
        endpoint: &dial.endpoint,
        refused: dial.refused,
        reason: &dial.reason,
        failures: dial.count,
        last: dial.last.into(),
    }
}
