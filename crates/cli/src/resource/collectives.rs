//! `antiphon collectives`: the regions that hold each collective, their known nodes, and the
//! results of the messages sent there.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_admin::Report;
use antiphon_core::{GatewayId, HintView, RegionId, Snapshot, Tally, TallyView, UnitKind};
use schemars::JsonSchema;
use serde::Serialize;

use super::{
    Total,
    document::{Header, Units},
    millis,
};
use crate::output::{
    human,
    table::{Cell, Column, Table, Tone},
};

/// Known facts about one collective in one region.
#[derive(Debug, Default)]
struct Holding<'a> {
    offered: bool,
    ours: bool,
    reachable: bool,
    is_away: bool,
    hints: Option<&'a HintView>,
    requests: Option<&'a TallyView>,
    replies: Option<&'a TallyView>,
}

/// The name in a row.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Name {
    Collective(String),
    /// Replies on subjects that belong to no exported collective.
    Other,
}

/// Width of the column for agents, because collectives can have many.
const AGENTS_WIDTH: u16 = 40;

/// The holdings, by collective and region.
type Holdings<'a> = BTreeMap<(Name, &'a RegionId), Holding<'a>>;

impl Name {
    fn collective(&self) -> Option<&str> {
        match self {
            Self::Collective(name) => Some(name),
            Self::Other => None,
        }
    }
}

/// Returns one row for each collective in each region.
///
/// `NODES` shows `17+` if there may be more nodes than the gateway knows. `AGE` is the time since
/// the gateways of the region read their brokers' lists of nodes. Other regions advertise only the
/// readings that find a change.
pub fn rows(report: &Report) -> Table {
    let columns = vec![
        Column::words("COLLECTIVE"),
        Column::words("REGION"),
        Column::words("REACH"),
        Column::numbers("NODES"),
        Column::numbers("AGE"),
        Column::numbers("REQUESTS"),
        Column::numbers("DROPPED"),
        Column::numbers("IN DOUBT"),
        Column::numbers("PENDING").if_wide(),
        Column::numbers("REPLIES").if_wide(),
        Column::words("AGENTS").if_wide().at_most(AGENTS_WIDTH),
    ];
    let holdings = holdings(&report.core);
    let row = |((name, region), holding): (&(Name, &RegionId), &Holding<'_>)| {
        row((name, region), holding, report.at)
    };
    Table::new(columns).or_say("no collectives are known").with_rows(holdings.iter().map(row))
}

fn holdings(snapshot: &Snapshot) -> Holdings<'_> {
    let mut all = Holdings::new();
    for region in &snapshot.regions {
        for collective in &region.collectives {
            let holding =
                all.entry((Name::Collective(collective.clone()), &region.region)).or_default();
            holding.offered = true;
            holding.ours = region.ours;
            holding.reachable = region.ours || region.route.is_some();
            holding.is_away = region.is_away();
        }
    }
    for view in &snapshot.hints {
        let name = Name::Collective(view.collective.clone());
        all.entry((name, &view.region)).or_default().hints = Some(view);
    }
    for view in &snapshot.tallies {
        let collective = view.key.collective.as_ref();
        let name = collective.map_or(Name::Other, |name| Name::Collective(name.to_string()));
        let holding = all.entry((name, &view.key.to)).or_default();
        match view.key.kind {
            UnitKind::Request => holding.requests = Some(view),
            UnitKind::Reply => holding.replies = Some(view),
            UnitKind::Event => {} // These are in `events`.
        }
    }
    all
}

fn row((name, region): (&Name, &RegionId), holding: &Holding<'_>, at: Duration) -> Vec<Cell> {
    let sum = |of: fn(&TallyView) -> u64| -> u64 {
        [holding.requests, holding.replies].into_iter().flatten().map(of).total()
    };
    let created = |view: Option<&TallyView>| Cell::from(view.map_or(0, |view| view.tally.created));
    vec![
        name.collective().unwrap_or("(other replies)").into(),
        region.as_str().into(),
        reach(name, holding),
        holding.hints.map_or("-".into(), nodes),
        holding
            .hints
            .and_then(|hints| age(hints, at))
            .map_or("-".into(), |age| Cell::measure(human::span(age), millis(age))),
        created(holding.requests),
        alarming(sum(|view| dropped(&view.tally))),
        alarming(sum(|view| view.tally.in_doubt)),
        sum(|view| view.pending).into(),
        created(holding.replies),
        human::list(holding.hints.map(|hints| &hints.agents).into_iter().flatten()).into(),
    ]
}

fn nodes(hints: &HintView) -> Cell {
    let more = if hints.complete { "" } else { "+" };
    Cell::measure(format!("{}{more}", hints.identities), hints.identities)
}

/// Returns the time since the brokers were read, or `None` if they never were.
fn age(hints: &HintView, at: Duration) -> Option<Duration> {
    hints.read.map(|read| at.saturating_sub(read))
}

fn reach(name: &Name, holding: &Holding<'_>) -> Cell {
    if *name == Name::Other {
        return "-".into();
    }
    match (holding.offered, holding.ours, holding.reachable) {
        (false, ..) => "not offered".into(),
        (true, true, _) => "here".into(),
        (true, false, true) => Cell::from("yes").tone(Tone::Good),
        (true, false, false) if holding.is_away => "away".into(),
        (true, false, false) => Cell::from("lost").tone(Tone::Problem),
    }
}

fn alarming(count: u64) -> Cell {
    Cell::from(count).tone(if count > 0 { Tone::Warning } else { Tone::Plain })
}

fn dropped(tally: &Tally) -> u64 {
    tally.dropped.values().total()
}

/// The collectives of each region, and the messages of this gateway for them.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.collectives.v1")]
pub struct Document<'a> {
    #[serde(flatten)]
    header: Header<'a>,
    /// Ordered by name.
    collectives: Vec<Collective<'a>>,
}

/// One collective.
#[derive(Debug, Serialize, JsonSchema)]
struct Collective<'a> {
    /// The name; null for replies on subjects that belong to no exported collective.
    collective: Option<String>,
    /// Ordered by name.
    regions: Vec<Region<'a>>,
}

/// The collective in one region.
#[derive(Debug, Serialize, JsonSchema)]
struct Region<'a> {
    /// The region.
    region: &'a RegionId,
    /// True if the region exports the collective.
    offered: bool,
    /// True for the region of the gateway that was asked.
    ours: bool,
    /// True if there is a route for its messages.
    reachable: bool,
    /// The nodes and agents that are known there; null if nothing is known.
    hints: Option<Hints<'a>>,
    /// Requests, where created = delivered + dropped + in doubt + pending; null if there were none.
    requests: Option<Units<'a>>,
    /// Replies, where created = delivered + dropped + in doubt + pending; null if there were none.
    replies: Option<Units<'a>>,
}

/// The nodes and agents that are known in a region.
#[derive(Debug, Serialize, JsonSchema)]
struct Hints<'a> {
    /// True if the list contains all nodes of the region. Only then are requests for other nodes
    /// not sent there.
    complete: bool,
    /// The number of known nodes.
    identities: u64,
    /// Agents with listening nodes.
    agents: &'a [String],
    /// Service agents with listening nodes.
    services: &'a [String],
    /// The time when the region's brokers were last read, in seconds since 1970-01-01 UTC. Null if
    /// they never were: the data then comes from answers, startup events or the configuration.
    read: Option<u64>,
    /// The time since `read`, in milliseconds.
    age_ms: Option<u64>,
    /// The gateways of the region that advertise this.
    gateways: &'a [GatewayId],
}

/// Returns the collectives for programs.
pub fn document(report: &Report) -> Document<'_> {
    let holdings = holdings(&report.core);
    let names: BTreeSet<&Name> = holdings.keys().map(|(name, _)| name).collect();
    let collectives = names.into_iter().map(|name| {
        let of_name = holdings.iter().filter(|((other, _), _)| other == name);
        let regions = of_name.map(|((_, region), holding)| entry(region, holding, report.at));
        Collective { collective: name.collective().map(str::to_owned), regions: regions.collect() }
    });
    Document { header: report.into(), collectives: collectives.collect() }
}

fn entry<'a>(region: &'a RegionId, holding: &Holding<'a>, at: Duration) -> Region<'a> {
    let units = |view: &'a TallyView| Units::new(&view.tally, view.pending);
    Region {
        region,
        offered: holding.offered,
        ours: holding.ours,
        reachable: holding.reachable,
        hints: holding.hints.map(|hints| Hints {
            complete: hints.complete,
            identities: hints.identities,
            agents: &hints.agents,
            services: &hints.services,
            read: hints.read.map(|read| read.as_secs()),
            age_ms: age(hints, at).map(millis),
            gateways: &hints.gateways,
        }),
        requests: holding.requests.map(units),
        replies: holding.replies.map(units),
    }
}
