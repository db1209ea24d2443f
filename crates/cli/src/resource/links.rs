//! `antiphon links`: the links of one gateway, including those that went down recently, and the
//! failed attempts to open new ones.

mod dials;

use std::{collections::BTreeSet, time::Duration};

use antiphon_admin::{Connection, DialFacts, LineFault, LinkTraffic, Report};
use antiphon_core::{GatewayId, LinkStatus, LinkView, RegionId};
use schemars::JsonSchema;
use serde::Serialize;

use super::{document::Header, micros, millis, some};
use crate::output::{
    human,
    table::{Cell, Column, Table, Tone},
};

/// Width of the notes, because some reasons are long.
const NOTES_WIDTH: u16 = 32;
/// Most lines of a note, enough to distinguish reasons on a screen of 80 columns.
const NOTES_LINES: usize = 5;

/// Returns one row for each link, then one for each gateway or seed that could not be reached.
#[must_use]
pub fn rows(report: &Report) -> Table {
    let columns = vec![
        Column::words("GATEWAY"),
        Column::words("REGION"),
        Column::words("STATE"),
        Column::numbers("SINCE"),
        Column::numbers("RTT"),
        Column::numbers("LOSS").if_wide(),
        Column::numbers("COST").if_wide(),
        Column::numbers("IN"),
        Column::numbers("OUT"),
        Column::numbers("QUEUED").if_wide(),
        Column::words("NOTES").at_most(NOTES_WIDTH),
        Column::numbers("UNACKED").if_wide(),
        Column::words("DIALLED BY").if_wide(),
        Column::numbers("FRAMES").if_wide(),
        Column::numbers("RESENT").if_wide(),
        Column::numbers("CREDIT").if_wide(),
        Column::words("ENDPOINT").if_wide(),
        Column::words("VERSION").if_wide(),
        Column::numbers("CERTIFICATE").if_wide(),
    ];
    let mut table = Table::new(columns).or_say("no links").cut_after(NOTES_LINES);
    let links = report.core.links.iter().map(|link| row(link, report));
    let dials = dials::without_link(report).map(|dial| dial_row(dial, report));
    table.rows = links.chain(dials).collect();
    let away: BTreeSet<&str> = report.core.away().into_iter().map(RegionId::as_str).collect();
    for row in &mut table.rows {
        if let [_, region, state, ..] = row.as_mut_slice()
            && away.contains(region.text.as_str())
        {
            *state = "away".into();
        }
    }
    table
}

fn dial_row(dial: &DialFacts, report: &Report) -> Vec<Cell> {
    let none = || Cell::from("-");
    vec![
        Cell::optional(dial.gateway.as_ref()),
        Cell::optional(dials::region(report, dial)),
        dials::state(dial),
        none(),
        none(),
        none(),
        none(),
        none(),
        none(),
        none(),
        dials::note(dial, report.at).into(),
        none(),
        none(),
        none(),
        none(),
        none(),
        dial.endpoint.as_str().into(),
        none(),
        none(),
    ]
}

fn row(link: &LinkView, report: &Report) -> Vec<Cell> {
    let traffic = traffic(link, report);
    let rate = |rate: fn(&LinkTraffic) -> u64| {
        traffic
            .map_or("-".into(), |traffic| Cell::measure(human::rate(rate(traffic)), rate(traffic)))
    };
    vec![
        link.gateway.as_str().into(),
        link.region.as_str().into(),
        state(link),
        Cell::measure(human::span(link.since), millis(link.since)),
        link.rtt.map_or("-".into(), |rtt| Cell::measure(human::round_trip(rtt), micros(rtt))),
        link.line
            .loss_permille
            .map_or("-".into(), |loss| Cell::measure(human::permille(loss), loss.into())),
        u64::from(link.cost).into(),
        rate(|traffic| traffic.rate_in),
        rate(|traffic| traffic.rate_out),
        Cell::measure(human::bytes(link.queued), link.queued),
        notes(link, report),
        Cell::measure(human::bytes(link.unacknowledged), link.unacknowledged),
        dialler(link, report),
        format!("{}/{}", link.frames_in, link.frames_out).into(),
        link.retransmissions.into(),
        Cell::measure(human::bytes(link.credit), link.credit),
        link.endpoint.as_str().into(),
        link.version.as_str().into(),
        certificate_left(link, report)
            .map_or("-".into(), |left| Cell::measure(human::days(left), millis(left))),
    ]
}

/// Returns the time until the peer's certificate expires.
fn certificate_left(link: &LinkView, report: &Report) -> Option<Duration> {
    Some(traffic(link, report)?.certificate_end?.saturating_sub(report.at))
}

/// Returns the traffic of the link's connections, if they are open.
fn traffic<'a>(link: &LinkView, report: &'a Report) -> Option<&'a LinkTraffic> {
    let of_peer = |traffic: &&LinkTraffic| traffic.gateway == link.gateway;
    report.daemon.links.iter().find(of_peer).filter(|_| link.state.is_up() || link.suspect)
}

fn state(link: &LinkView) -> Cell {
    let cell = Cell::from(link.state.label());
    match link.state {
        _ if link.suspect => Cell::from("suspect").tone(Tone::Warning),
        LinkStatus::Up => cell.tone(Tone::Good),
        LinkStatus::Opening => cell.tone(Tone::Warning),
        LinkStatus::Down => cell.tone(Tone::Problem),
    }
}

/// Returns the gateway that opened the link. The report contains `us` or `them`, which could also
/// be names of regions.
fn dialler(link: &LinkView, report: &Report) -> Cell {
    Cell::optional(match link.dialed.as_str() {
        "us" => Some(report.core.gateway.as_str()),
        "them" => Some(link.gateway.as_str()),
        other => some(other),
    })
}

fn notes(link: &LinkView, report: &Report) -> Cell {
    let away = !link.state.is_up();
    let draining = link.draining.then(|| "draining".to_owned());
    let held = link.held_down.then(|| "held down by an operator".to_owned());
    let reason = some(&link.reason).filter(|_| away).map(human::reason);
    let dial = dials::of(report, &link.gateway).filter(|_| away);
    let dial = dial.map(dials::why);
    let faults = report.line_faults().filter(|(peer, _)| **peer == link.gateway);
    let faults: Vec<String> = faults.map(|(_, fault)| line_note(fault)).collect();
    let tone = if link.held_down || !faults.is_empty() { Tone::Warning } else { Tone::Plain };
    // A suspect link is not missing because a dial failed, so its own reason comes first.
    let notes =
        if link.suspect { [draining, held, reason, dial] } else { [draining, held, dial, reason] };
    Cell::from(human::list(notes.into_iter().flatten().chain(faults))).tone(tone)
}

fn line_note(fault: LineFault) -> String {
    match fault {
        LineFault::Lossy { permille } => format!("loses {}", human::permille(permille)),
        LineFault::FullQueue { .. } => "full queue in the network".to_owned(),
        LineFault::DropsLargePackets { .. } => "large packets vanish".to_owned(),
        LineFault::FallsSilent { times } => format!("fell silent {times} times"),
    }
}

/// The links of one gateway, including those that are down.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.links.v1")]
pub struct Document<'a> {
    #[serde(flatten)]
    header: Header<'a>,
    /// Ordered by the name of the other gateway.
    links: Vec<Link<'a>>,
    /// The gateways that cannot be reached, with the failed attempts since the last success.
    dials: Vec<dials::Dial<'a>>,
}

/// One link.
#[derive(Debug, Serialize, JsonSchema)]
struct Link<'a> {
    /// The name of the other gateway.
    gateway: &'a GatewayId,
    /// The region of the other gateway.
    region: &'a RegionId,
    /// The release of the other gateway.
    version: &'a str,
    /// The address for other gateways, host:port.
    endpoint: &'a str,
    /// The state.
    #[schemars(extend("enum" = ["up", "opening", "down"]))]
    state: &'a str,
    /// True if the link is down only because one end does not hear the other. It is still open, and
    /// carries the messages that have no other route.
    #[schemars(extend("$comment" = "since 0.2.0"))]
    suspect: bool,
    /// The time since the state last changed.
    since_ms: u64,
    /// The gateway that opened the connection.
    #[schemars(extend("enum" = ["us", "them", null]))]
    dialed: Option<&'a str>,
    /// The average round trip.
    rtt_us: Option<u64>,
    /// The share of the packets to the other gateway that TCP repeated in the last 30 s, in
    /// thousandths; null if it is not known.
    #[schemars(extend("$comment" = "since 0.2.0"))]
    loss_permille: Option<u32>,
    /// The cost that this gateway advertises.
    cost: u32,
    /// The number of bytes that may be sent before the other gateway allows more.
    credit_bytes: u64,
    /// The size of the messages that wait.
    queued_bytes: u64,
    /// The size of the messages that were sent and are not confirmed.
    unacknowledged_bytes: u64,
    /// The number of messages that were sent again after the connection was back.
    retransmissions: u64,
    /// Bytes received over this connection, including TLS; null without a connection.
    bytes_in: Option<u64>,
    /// Bytes sent over this connection, including TLS; null without a connection.
    bytes_out: Option<u64>,
    /// The recent rate, in bytes a second.
    bytes_in_per_second: Option<u64>,
    /// The recent rate, in bytes a second.
    bytes_out_per_second: Option<u64>,
    /// The number of messages received.
    frames_in: u64,
    /// The number of messages sent.
    frames_out: u64,
    /// The reason why it is down, or was the last time, for people.
    reason: Option<&'a str>,
    /// The time until the first certificate of the other gateway expires; null while the link is
    /// down.
    certificate_left_ms: Option<u64>,
    /// True if the other gateway has asked for no more messages.
    draining: bool,
    /// True if an operator keeps messages off the link. It stays up for messages between the
    /// gateways themselves.
    held_down: bool,
}

/// Returns the links for programs.
#[must_use]
pub fn document(report: &Report) -> Document<'_> {
    let dials = report.daemon.troubles.dials.iter();
    Document {
        header: report.into(),
        links: report.core.links.iter().map(|link| entry(link, report)).collect(),
        dials: dials.map(|dial| dials::entry(report, dial)).collect(),
    }
}

fn entry<'a>(link: &'a LinkView, report: &Report) -> Link<'a> {
    let traffic = traffic(link, report);
    let bytes = |count: fn(&Connection) -> u64| {
        traffic.map(|traffic| count(&traffic.control).saturating_add(count(&traffic.data)))
    };
    Link {
        gateway: &link.gateway,
        region: &link.region,
        version: &link.version,
        endpoint: &link.endpoint,
        state: link.state.label(),
        suspect: link.suspect,
        since_ms: millis(link.since),
        dialed: some(&link.dialed),
        rtt_us: link.rtt.map(micros),
        loss_permille: link.line.loss_permille,
        cost: link.cost,
        credit_bytes: link.credit,
        queued_bytes: link.queued,
        unacknowledged_bytes: link.unacknowledged,
        retransmissions: link.retransmissions,
        bytes_in: bytes(|traffic| traffic.bytes_in),
        bytes_out: bytes(|traffic| traffic.bytes_out),
        bytes_in_per_second: traffic.map(|traffic| traffic.rate_in),
        bytes_out_per_second: traffic.map(|traffic| traffic.rate_out),
        frames_in: link.frames_in,
        frames_out: link.frames_out,
        reason: some(&link.reason),
        certificate_left_ms: certificate_left(link, report).map(millis),
        draining: link.draining,
        held_down: link.held_down,
    }
}
