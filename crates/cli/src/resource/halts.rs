//! `antiphon halt list`: the halts and held links of all regions, and whether they are in force
//! here.

pub(crate) mod lifted;

use antiphon_admin::Report;
use antiphon_core::{OrderView, RegionId, Snapshot, Stop, policy::Pattern};
use schemars::JsonSchema;
use serde::Serialize;

use super::document::{Header, Timestamp};
use crate::output::{
    CommandLine, human,
    summary::names,
    table::{Cell, Column, Table, Tone},
};

/// Width of the columns for operators and reasons, which are free texts.
const TEXT_WIDTH: u16 = 28;

/// Returns one row for each order.
pub fn rows(report: &Report) -> Table {
    let columns = vec![
        Column::words("WHAT"),
        Column::words("STATE"),
        Column::words("REGION"),
        Column::words("BY").at_most(TEXT_WIDTH),
        Column::numbers("SINCE"),
        Column::numbers("LEFT"),
        Column::words("REASON").at_most(TEXT_WIDTH),
    ];
    let rows = standing(&report.core).map(|view| row(view, report));
    let usual = "nothing is halted, and no link is held down";
    let empty = if report.core.is_uncompared { "no halt is known" } else { usual };
    Table::new(columns).or_say(empty).with_rows(rows)
}

/// Returns a warning that names the gateways which may have missed halts or lifts.
pub(crate) fn doubt<'a>(reports: impl IntoIterator<Item = &'a Report>) -> Option<String> {
    let alone = reports.into_iter().filter(|report| report.core.is_uncompared);
    let names = names(alone.map(|report| &report.core.gateway))?;
    Some(format!("the halts of {names} were not compared with any peer"))
}

/// Returns the orders that are in force here or that our region does not follow. Orders that were
/// lifted are left out.
pub(crate) fn standing(core: &Snapshot) -> impl Iterator<Item = &OrderView> {
    let orders = core.orders.iter().filter(|view| view.order.is_stop && stops_messages(view));
    orders.filter(|view| view.holds || !view.followed)
}

/// Returns false for an order to observe a collective: `antiphon observe` shows it.
pub(crate) const fn stops_messages(view: &OrderView) -> bool {
    view.order.stop.is_halt() || view.order.stop.link().is_some()
}

fn row(view: &OrderView, report: &Report) -> Vec<Cell> {
    let order = &view.order;
    let (since, left) =
        (report.at.saturating_sub(order.made), order.until.saturating_sub(report.at));
    vec![
        what(view).into(),
        Cell::from(state(view)).tone(if view.holds { Tone::Warning } else { Tone::Plain }),
        view.region.as_str().into(),
        order.by.as_str().into(),
        Cell::measure(human::span(since), since.as_secs()),
        Cell::measure(
            if order.is_forever() { "forever".to_owned() } else { human::span(left) },
            left.as_secs(),
        ),
        Cell::optional(Some(&order.reason).filter(|text| !text.is_empty())),
    ]
}

/// Returns the subject of an order. Links are named by the regions at both ends.
pub(crate) fn what(view: &OrderView) -> String {
    match &view.order.stop {
        Stop::Link { with } => format!("links between {} and {with}", view.region),
        Stop::Collective { .. }
        | Stop::Caller { .. }
        | Stop::Pair { .. }
        | Stop::Forwarding { .. } => view.order.stop.to_string(),
    }
}

/// Returns the command that lifts an order, for a gateway that may be in another region.
pub(crate) fn lift_anywhere(view: &OrderView) -> CommandLine {
    let command = lift(view);
    if view.order.stop.is_halt() { command.option("--issued-by", &view.region) } else { command }
}

/// Returns the command that lifts an order in the region that gave it.
pub(crate) fn lift(view: &OrderView) -> CommandLine {
    let command = match &view.order.stop {
        Stop::Collective { .. } | Stop::Caller { .. } | Stop::Pair { .. } => {
            CommandLine::new("antiphon resume")
        }
        Stop::Link { .. } => CommandLine::new("antiphon link up"),
        Stop::Forwarding { .. } => CommandLine::new("antiphon observe off"),
    };
    with_subject(command, &view.order.stop)
}

/// Adds the arguments that name the subject of an order.
pub(crate) fn with_subject(command: CommandLine, stop: &Stop) -> CommandLine {
    match stop {
        Stop::Collective { collective } | Stop::Forwarding { collective } => {
            command.option("--collective", collective)
        }
        Stop::Caller { caller } => command.option("--caller", caller),
        Stop::Pair { one: region, other } => command.option("--between", region).value(other),
        Stop::Link { with } => command.value(with),
    }
}

/// Returns the effect of an order at the gateway that was asked.
fn state(view: &OrderView) -> &'static str {
    match (view.holds, view.order.stop.is_halt()) {
        (true, _) => "in force",
        (false, true) => "not followed",
        (false, false) => "elsewhere",
    }
}

/// The halts of operators in all regions, and the links that they keep messages off.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.halts.v1")]
pub struct Document<'a> {
    #[serde(flatten)]
    header: Header<'a>,
    /// Ordered by what is halted.
    halts: Vec<Halt<'a>>,
    /// The halts that were lifted before their end, as far as the gateway remembers them.
    #[schemars(extend("$comment" = "since 0.4.0"))]
    lifted: Vec<lifted::LiftedHalt<'a>>,
}

/// One command of an operator that is still active.
#[derive(Debug, Serialize, JsonSchema)]
struct Halt<'a> {
    /// The subject of the halt, for people.
    what: String,
    /// The kind of thing that is halted.
    kind: Kind,
    /// The collective; null for other kinds.
    collective: Option<&'a str>,
    /// The caller, where * matches any characters; null for other kinds.
    caller: Option<&'a Pattern>,
    /// The two regions; empty for a collective or a caller.
    between: Vec<&'a RegionId>,
    /// The effect at the gateway that was asked: in force; from a region whose halts it ignores; or
    /// about links of other regions.
    #[schemars(extend("enum" = ["in force", "not followed", "elsewhere"]))]
    state: &'static str,
    /// The region where the command was given.
    region: &'a RegionId,
    /// The operator and the gateway, for people.
    by: &'a str,
    /// The reason, for people; may be empty.
    reason: &'a str,
    /// The time of the command, RFC 3339 in UTC.
    since: Timestamp,
    /// The time when it expires, RFC 3339 in UTC; 9999-12-31T23:59:59Z if it does not.
    until: Timestamp,
}

/// The kind of thing that is halted.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Kind {
    Collective,
    Caller,
    Pair,
    Link,
}

/// Returns the orders for programs.
pub fn document(report: &Report) -> Document<'_> {
    Document {
        header: report.into(),
        halts: standing(&report.core).filter_map(entry).collect(),
        lifted: lifted::entries(report),
    }
}

fn entry(view: &OrderView) -> Option<Halt<'_>> {
    let order = &view.order;
    let (kind, collective, caller, between) = match &order.stop {
        Stop::Collective { collective } => (Kind::Collective, Some(collective), None, vec![]),
        Stop::Caller { caller } => (Kind::Caller, None, Some(caller), vec![]),
        Stop::Pair { one: region, other } => (Kind::Pair, None, None, vec![region, other]),
        Stop::Link { with } => (Kind::Link, None, None, vec![&view.region, with]),
        Stop::Forwarding { .. } => return None, // `antiphon observe` shows it.
    };
    Some(Halt {
        what: what(view),
        kind,
        collective: collective.map(|collective| collective.as_str()),
        caller,
        between,
        state: state(view),
        region: &view.region,
        by: &order.by,
        reason: &order.reason,
        since: order.made.into(),
        until: order.until.into(),
    })
}
