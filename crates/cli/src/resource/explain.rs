//! `antiphon explain`: the regions that a message would be sent to, and the reasons for each
//! region.

mod document;

use antiphon_core::{
    Arrival, CandidateView, Check, CheckResult, DropReason, Explanation, Holding, MessageKind,
    NextStep, NodeHint, PathToRegion, Route,
};

pub use self::document::{Document, document};
use super::{Total, drops, some, whereabouts};
use crate::{
    output::{
        human,
        summary::{self, Detail},
        table::{Cell, Column, Table, Tone},
    },
    source::whereabouts::NodeVerdict,
};

/// The position of the column `ASKED`.
const ASKED_COLUMN: usize = 1;

/// Returns the verdict, the checks in their order, and all regions that were considered.
#[must_use]
pub fn tables(explanation: &Explanation, supposed: &[String]) -> Vec<Table> {
    let mut tables = vec![head(explanation, supposed), checks(explanation)];
    if !explanation.candidates.is_empty() {
        tables.push(regions(explanation));
    }
    if let ([head, _, regions], Detail::Summary) =
        (tables.as_mut_slice(), Detail::of(explanation.candidates.len()))
    {
        *head = summary::shorten_cells(head.clone());
        *regions = summary::fold_alike(regions.clone(), "region", ASKED_COLUMN);
    }
    tables
}

/// Returns the [`tables`] after the state of the node, if the request is for a node that the user has named.
#[must_use]
pub fn tables_with_node(
    node: Option<&NodeVerdict>,
    explanation: &Explanation,
    supposed: &[String],
) -> Vec<Table> {
    let mut tables = tables(explanation, supposed);
    let Some(node) = node else { return tables };
    // A working route to the node's region must not look like a success.
    if !node.is_reachable()
        && let Some(verdict) = tables.first_mut().and_then(|head| head.rows.last_mut()?.last_mut())
        && verdict.tone == Tone::Good
    {
        *verdict = Cell::from(format!("{}, but does not reach the node", verdict.text))
            .tone(Tone::Problem);
    }
    tables.insert(0, whereabouts::table(node));
    tables
}

fn head(explanation: &Explanation, supposed: &[String]) -> Table {
    let mut entry = format!("{}, taken by {}", explanation.from, explanation.entry);
    if !explanation.first_hand {
        entry += " (judged by its adverts; its own rules are not known here)";
    }
    let mut pairs = vec![("message", explanation.subject.as_str().into())];
    let named = [("caller", &explanation.caller), ("request", &explanation.request)];
    let named =
        named.into_iter().filter_map(|(name, value)| Some((name, value.as_deref()?.into())));
    pairs.extend(named);
    pairs.extend([
        ("published in", entry.into()),
        ("table version", explanation.table_version.into()),
    ]);
    if !supposed.is_empty() {
        pairs.push(("supposed", Cell::from(human::list(supposed)).tone(Tone::Warning)));
    }
    pairs.push(("verdict", verdict(explanation)));
    Table::pairs(pairs)
}

/// Returns the fate of the message, in one line.
fn verdict(explanation: &Explanation) -> Cell {
    if let Some(reason) = explanation.refused {
        // A halt or a rate limit does not keep a request from a node of its own region.
        let failure = failure(explanation).filter(|_| reason != DropReason::LocalNode);
        let why = failure.unwrap_or(drops::meaning(reason));
        if reason.is_local() && explanation.kind == MessageKind::Request {
            return format!("stays in region {} ({reason}): {why}", explanation.from).into();
        }
        let text = format!("goes nowhere, dropped as {reason}: {why}");
        return Cell::from(text).tone(Tone::Problem);
    }
    let (moving, lost): (Vec<_>, Vec<_>) =
        accepted(explanation).partition(|(_, way)| way.arrives());
    let (refusing, reached): (Vec<_>, Vec<_>) =
        moving.into_iter().partition(|(candidate, _)| candidate.arrival_refusal().is_some());
    let (blocked, refusing): (Vec<_>, Vec<_>) =
        refusing.into_iter().partition(|(candidate, _)| candidate.is_blocked());
    let names = |list: &[(&CandidateView, &PathToRegion)]| {
        human::list(list.iter().map(|(candidate, _)| &candidate.region))
    };
    let goes =
        if explanation.is_open() { "goes back to the region that asked:" } else { "goes to" };
    let parts = [
        (goes, &reached),
        ("refused by", &refusing),
        ("refused on the way to", &blocked),
        ("lost:", &lost),
    ];
    let parts = parts.into_iter().filter(|(_, list)| !list.is_empty());
    let parts = parts.map(|(what, list)| format!("{what} {}", names(list)));
    let parts: Vec<String> = parts.chain(antiphon_client::away_line(&explanation.away)).collect();
    let is_good =
        !reached.is_empty() && refusing.is_empty() && blocked.is_empty() && lost.is_empty();
    let text = if parts.is_empty() { "goes nowhere".to_owned() } else { parts.join("; ") };
    Cell::from(text).tone(if is_good { Tone::Good } else { Tone::Problem })
}

/// Returns why the first failed check failed, if the gateway reports it.
fn failure(explanation: &Explanation) -> Option<&str> {
    let failed = explanation.checks.iter().find(|check| check.result == CheckResult::Failed)?;
    some(&failed.reason)
}

fn accepted(explanation: &Explanation) -> impl Iterator<Item = (&CandidateView, &PathToRegion)> {
    let present = explanation.candidates.iter().filter(|it| !explanation.away.contains(&it.region));
    present.filter_map(|candidate| Some((candidate, candidate.way.as_ref()?)))
}

fn checks(explanation: &Explanation) -> Table {
    let columns = vec![Column::words("CHECK"), Column::words("RESULT"), Column::words("DETAIL")];
    let mut table = Table::new(columns);
    let row = |check: &Check| {
        let result = match check.result {
            CheckResult::Passed => Cell::from("passed").tone(Tone::Good),
            CheckResult::Failed => Cell::from("failed").tone(Tone::Problem),
            CheckResult::Unknown => Cell::from("unknown").tone(Tone::Warning),
        };
        vec![check.name.as_str().into(), result, check.detail.as_str().into()]
    };
    table.rows = explanation.checks.iter().map(row).collect();
    table
}

fn regions(explanation: &Explanation) -> Table {
    let columns = vec![
        Column::words("REGION"),
        Column::words("ASKED"),
        Column::words("NEXT HOP"),
        Column::words("COST"),
        Column::words("BACKUP"),
        Column::words("PATH").if_wide(),
        Column::numbers("WAITING").if_wide(),
        Column::words("WHY"),
    ];
    let mut table = Table::new(columns);
    table.rows =
        explanation.candidates.iter().map(|candidate| row(candidate, explanation)).collect();
    table
}

fn row(candidate: &CandidateView, explanation: &Explanation) -> Vec<Cell> {
    let region = candidate.region.as_str().into();
    let is_away = explanation.away.contains(&candidate.region);
    let Some(way) = candidate.way.as_ref().filter(|_| !is_away) else {
        let none = || Cell::from("-");
        let why = candidate.detail.as_str().into();
        let asked = if is_away { "away" } else { "no" };
        return vec![region, asked.into(), none(), none(), none(), none(), none(), why];
    };
    let asked = match candidate.arrival_refusal() {
        None => Cell::from("yes").tone(Tone::Good),
        Some(_) if candidate.is_blocked() => Cell::from("blocked").tone(Tone::Problem),
        Some(_) => Cell::from("refuses").tone(Tone::Problem),
    };
    vec![
        region,
        asked,
        next_hop(&way.next),
        cost(way).into(),
        backup(way.route.as_ref()),
        human::list(way.path.iter().map(|leg| &leg.to)).into(),
        Cell::optional(way.queued.map(human::bytes)),
        why(way, candidate, explanation).into(),
    ]
}

fn next_hop(next: &NextStep) -> Cell {
    match next {
        NextStep::Publish => "here".into(),
        NextStep::Hop { peer, .. } => peer.as_str().into(),
        NextStep::Wait => Cell::from("none").tone(Tone::Problem),
        NextStep::Drop { reason } => Cell::from(reason.label()).tone(Tone::Problem),
    }
}

/// Returns the cost of each link on the path and their sum.
fn cost(way: &PathToRegion) -> String {
    match way.path.as_slice() {
        [] => "-".to_owned(),
        [leg] => super::cost_text(leg.cost),
        legs => {
            let sum = legs.iter().map(|leg| leg.cost).total();
            let terms: Vec<String> = legs.iter().map(|leg| super::cost_text(leg.cost)).collect();
            format!("{} = {}", terms.join(" + "), super::cost_text(sum))
        }
    }
}

fn backup(route: Option<&Route>) -> Cell {
    let backup = route.and_then(|route| route.backup.as_ref());
    Cell::optional(
        backup.map(|backup| format!("{} ({})", backup.next_hop, super::cost_text(backup.cost))),
    )
}

fn why(way: &PathToRegion, candidate: &CandidateView, explanation: &Explanation) -> String {
    match &way.next {
        NextStep::Hop { .. } if !way.arrives() => {
            "the region is lost: sent over a silent link, in case that recovers".to_owned()
        }
        NextStep::Publish | NextStep::Hop { backup: false, .. } => {
            let hint = candidate.hint.map(hint).unwrap_or_default();
            format!("{}{hint}{}", candidate.detail, arrival(candidate))
        }
        NextStep::Hop { backup: true, .. } => "over the backup: no next hop can be used".to_owned(),
        NextStep::Wait => {
            let hold = human::span(explanation.hold);
            format!("no route now: waits for {hold}, then dropped as no-route")
        }
        NextStep::Drop { reason } => drops::meaning(*reason).to_owned(),
    }
}

/// Returns what the region's own rules decide, if they were asked.
fn arrival(candidate: &CandidateView) -> String {
    let Some(Arrival { refused, detail }) = &candidate.arrival else { return String::new() };
    let region = &candidate.region;
    match refused {
        None => format!("; {region} accepts it: {detail}"),
        Some(_) if candidate.is_blocked() => format!("; {detail}"),
        Some(reason) => format!("; {region} refuses it ({reason}): {detail}"),
    }
}

/// Returns what the hints of a region report about the requested node.
fn hint(hint: NodeHint) -> String {
    let says = match hint.holding {
        Holding::Yes => "may hold the node",
        Holding::No => "do not list the node, and neither do any other region's",
        Holding::Unknown => "say nothing of the node",
    };
    match hint.age {
        Some(age) => format!("; its hints, read {} ago, {says}", human::span(age)),
        None => format!("; its hints {says}"),
    }
}
