//! `antiphon trace`: the route of a probe to a region and back, with the times at each gateway.

mod delivery;
mod document;

use std::time::Duration;

use antiphon_core::{GatewayId, ProbeEnd, ProbeHop, Trace};

use super::drops;
use crate::output::{
    human,
    table::{Cell, Column, Table, Tone},
};

pub use delivery::Delivery;
pub use document::{Document, document};

/// Returns the verdict and the hops for each traced region, and the node's answer at the end.
pub fn tables(traces: &[Trace], delivery: Option<&Delivery>) -> Vec<Table> {
    let traces = traces.iter().flat_map(|trace| [head(trace), hops(trace)]);
    traces.chain(delivery.map(Delivery::table)).collect()
}

fn head(trace: &Trace) -> Table {
    let mut pairs = vec![("to", trace.to.as_str().into()), ("verdict", verdict(trace))];
    if let Some(took) = trace.took {
        pairs.push(("round trip", human::round_trip(took).into()));
    }
    if is_unequal(trace) {
        let text = "the route back differs from the route there; clocks cannot be compared";
        pairs.push(("paths", Cell::from(text).tone(Tone::Warning)));
    }
    Table::pairs(pairs)
}

/// Returns how far the probe got, in one line.
pub(crate) fn verdict(trace: &Trace) -> Cell {
    let problem = |text: String| Cell::from(text).tone(Tone::Problem);
    let last = last(trace).map_or("-", GatewayId::as_str);
    let timeout = human::span(trace.timeout);
    match (trace.ended, &trace.silent) {
        (Some(ProbeEnd::Arrived), _) => {
            let broker = trace.hops.iter().find_map(|hop| hop.broker);
            let broker =
                broker.map(|rtt| format!(", which answered in {}", human::round_trip(rtt)));
            let text = format!("reaches the broker of {}{}", trace.to, broker.unwrap_or_default());
            Cell::from(text).tone(Tone::Good)
        }
        (Some(ProbeEnd::Dropped(reason)), _) => {
            problem(format!("dropped at {last} as {reason}: {}", drops::meaning(reason)))
        }
        (Some(ProbeEnd::NoWay), _) => problem(format!("{last} has no route to {}", trace.to)),
        (Some(ProbeEnd::Turned) | None, Some(silent)) => problem(format!(
            "{silent} did not answer within {timeout}; the last gateway that did is {last}"
        )),
        (Some(ProbeEnd::Turned), None) if has_reached_region(trace) => {
            problem(format!("{last} answered, but its broker did not within {timeout}"))
        }
        (Some(ProbeEnd::Turned), None) => problem(format!(
            "the last gateway that answered within {timeout} is {last}; the next one is unknown"
        )),
        (None, None) => problem(format!("no gateway answered within {timeout}")),
    }
}

/// Returns true if the way out ended at a gateway that would publish the message.
fn has_reached_region(trace: &Trace) -> bool {
    let last = trace.hops.iter().rev().find(|hop| !hop.back);
    last.is_some_and(|hop| hop.region == trace.to && hop.next.is_none())
}

/// Returns the farthest gateway on the way out that answered.
fn last(trace: &Trace) -> Option<&GatewayId> {
    trace.hops.iter().rev().find(|hop| !hop.back).map(|hop| &hop.gateway)
}

/// Returns true if the route back uses other gateways than the route out.
fn is_unequal(trace: &Trace) -> bool {
    let way = |back| trace.hops.iter().filter(move |hop| hop.back == back).map(|hop| &hop.gateway);
    let between: Vec<&GatewayId> = way(false).skip(1).collect();
    let expected = between.iter().rev().skip(1).copied();
    !between.is_empty() && !way(true).eq(expected)
}

fn hops(trace: &Trace) -> Table {
    let columns = vec![
        Column::words("WAY"),
        Column::words("GATEWAY"),
        Column::words("REGION"),
        Column::words("VERSION").if_wide(),
        Column::numbers("STAYED"),
        Column::words("NEXT"),
        Column::numbers("LINK RTT"),
        Column::numbers("QUEUE WAIT"),
        Column::numbers("QUEUED").if_wide(),
        Column::numbers("BROKER"),
        Column::numbers("CLOCK"),
    ];
    Table::new(columns).with_rows(trace.hops.iter().map(|hop| hop_row(hop, trace)))
}

fn hop_row(hop: &ProbeHop, trace: &Trace) -> Vec<Cell> {
    vec![
        if hop.back { "back" } else { "out" }.into(),
        hop.gateway.as_str().into(),
        hop.region.as_str().into(),
        hop.version.as_str().into(),
        human::round_trip(hop.stayed).into(),
        Cell::optional(hop.next.as_ref()),
        Cell::optional(hop.rtt.map(human::round_trip)),
        human::round_trip(hop.waited).into(),
        human::bytes(hop.queued).into(),
        Cell::optional(hop.broker.map(human::round_trip)),
        Cell::optional(skew(hop, trace).map(signed)),
    ]
}

fn skew(hop: &ProbeHop, trace: &Trace) -> Option<i64> {
    trace.skews.iter().find(|(gateway, _)| *gateway == hop.gateway).map(|(_, skew)| *skew)
}

/// Formats microseconds with their sign, such as `+1.2ms` or `-85ms`.
fn signed(micros: i64) -> String {
    let sign = if micros < 0 { '-' } else { '+' };
    format!("{sign}{}", human::round_trip(Duration::from_micros(micros.unsigned_abs())))
}
