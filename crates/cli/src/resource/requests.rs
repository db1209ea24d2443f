//! `antiphon requests`: recent requests, with their callers, their nodes and their outcomes.

mod content;
mod document;
mod merged;
mod outcome;
mod records;

use std::{collections::BTreeSet, time::Duration};

use antiphon_core::{RegionId, RequestView};

pub use self::{
    content::{caller, nodes, recorded_nodes, what},
    document::{Document, document},
    merged::{Merged, Part, merge},
    outcome::{Outcome, Problem, ProblemKind, RegionOutcome, Sent},
    records::Records,
};
use crate::output::{
    human, summary,
    table::{Cell, Column, Table, Tone},
};

/// Characters of a request id in a list, enough to distinguish requests and to ask for one.
const ID_SHOWN: usize = 10;

/// Returns one row for each request.
#[must_use]
pub fn rows(requests: &[Merged], now: Duration) -> Table {
    let columns = vec![
        Column::numbers("AGO").if_words_fit(),
        Column::words("REQUEST"),
        Column::words("CALLER").at_most(24),
        Column::words("FROM").if_words_fit(),
        Column::words("WHAT").at_most(26),
        Column::words("NODES").at_most(26).if_words_fit(),
        Column::words("REGIONS").at_most(20).if_words_fit(),
        Column::numbers("ANSWERS").if_words_fit(),
        Column::words("PROBLEMS"),
        Column::words("ANSWERS FROM").if_wide(),
        Column::words("SUBJECT").if_wide(),
        Column::words("CALLER AT NODES").if_wide(),
    ];
    let rows = requests.iter().map(|request| row(request, now));
    Table::new(columns).or_say("no request is remembered").with_rows(rows)
}

fn row(merged: &Merged, now: Duration) -> Vec<Cell> {
    let (request, outcome) = (&merged.request, Outcome::of(merged));
    let from = outcome.regions.iter().filter_map(|(region, part)| Some((region, part.answers?)));
    vec![
        human::span(now.saturating_sub(request.first)).into(),
        request.request.chars().take(ID_SHOWN).collect::<String>().into(),
        Cell::optional(caller(request)),
        Cell::optional(merged.client_region()),
        Cell::optional(what(request)),
        Cell::optional(recorded_nodes(merged)),
        regions(&outcome).into(),
        answers(outcome.answers()),
        problems(outcome.problems(), outcome.notes()),
        human::list(from.map(|(region, count)| format!("{region} {count}"))).into(),
        Cell::optional(request.asked.as_ref().map(|asked| &asked.target)),
        seen_as(request),
    ]
}

/// Returns the regions whose nodes got the request, and in brackets those that would have got it.
fn regions(outcome: &Outcome) -> String {
    let reached: BTreeSet<&RegionId> = outcome.reached().collect();
    let observed = outcome.observed().filter(|region| !reached.contains(region));
    let observed = observed.map(|region| format!("({region})"));
    human::list(summary::names(reached.iter().map(ToString::to_string).chain(observed)))
}

/// Returns the number of answers that crossed regions, or `-` if there are none: those inside the
/// client's own region do not pass a gateway.
fn answers(count: u64) -> Cell {
    if count > 0 { count.into() } else { "-".into() }
}

fn problems(mut texts: Vec<String>, notes: Option<String>) -> Cell {
    if texts.is_empty() {
        return Cell::optional(notes);
    }
    texts.extend(notes);
    Cell::from(texts.join("; ")).tone(Tone::Problem)
}

/// Returns the names under which nodes see the caller, where their gateways vouch for it.
fn seen_as(request: &RequestView) -> Cell {
    let seen =
        request.vouched.iter().map(|vouched| format!("{} in {}", vouched.seen_as, vouched.region));
    human::list(seen).into()
}

/// Returns the tables for one request: its properties, and a row for each region.
#[must_use]
pub fn detail(merged: &Merged, now: Duration) -> Vec<Table> {
    let outcome = Outcome::of(merged);
    vec![properties(merged, &outcome, now), by_region(&outcome)]
}

/// Returns the properties of one request.
#[must_use]
pub fn properties(merged: &Merged, outcome: &Outcome, now: Duration) -> Table {
    let request = &merged.request;
    let ago = |at: Duration| {
        format!("{} ({} ago)", human::moment(at), human::span(now.saturating_sub(at)))
    };
    let mut pairs = vec![("request", Cell::from(request.request.as_str()))];
    pairs.push(("caller", Cell::optional(request.caller())));
    if !request.vouched.is_empty() {
        pairs.push(("at nodes", seen_as(request)));
    }
    pairs.extend([
        ("from", Cell::optional(merged.client_region())),
        ("what", Cell::optional(what(request))),
        ("nodes", Cell::optional(recorded_nodes(merged))),
    ]);
    if let Some(asked) = &request.asked {
        pairs.extend([
            ("subject", asked.target.as_str().into()),
            ("made", ago(asked.made).into()),
            ("ttl", human::span(asked.ttl).into()),
        ]);
    }
    pairs.extend([
        ("first seen", ago(request.first).into()),
        ("last seen", ago(request.last).into()),
        ("problems", problems(outcome.problems(), outcome.notes())),
    ]);
    Table::pairs(pairs)
}

fn by_region(outcome: &Outcome) -> Table {
    let columns = vec![
        Column::words("REGION"),
        Column::words("REQUEST"),
        Column::numbers("ANSWERS"),
        Column::words("PROBLEMS"),
    ];
    let row = |(region, part): (&antiphon_core::RegionId, &RegionOutcome)| {
        let answers = part.answers.map_or_else(|| "-".into(), Cell::from);
        let texts = part.problems.iter().map(ToString::to_string).collect();
        let problems = if part.is_away() { "away".into() } else { problems(texts, None) };
        vec![region.as_str().into(), human::list(part.words()).into(), answers, problems]
    };
    Table::new(columns).or_say("it went to no region").with_rows(outcome.regions.iter().map(row))
}
