//! A forecast for people.

use std::{collections::BTreeSet, time::Duration};

use antiphon_sim::UsedRoute;

use super::{Forecast, MissedRegion, NO_END, TimeRange};
use crate::output::{
    human,
    summary::names,
    table::{Cell, Column, Table, Tone},
};

/// The most outages in the table. The document has all.
const OUTAGES_MAX: usize = 40;
/// The most detours, and the most regions whose clients left others out.
const LINES_MAX: usize = 8;

/// Returns the answer in a few lines, and a table of the outages if there are any.
pub(in crate::simulation) fn tables(forecast: &Forecast<'_>) -> Vec<Table> {
    let mut tables = vec![answer(forecast)];
    if !forecast.missed.is_empty() {
        tables.push(outages(forecast));
    }
    tables
}

fn answer(forecast: &Forecast<'_>) -> Table {
    let subject = forecast.subject;
    let seeds = human::count(forecast.seeds as u64, "seed");
    let question = format!("{} in {}, with {seeds}", subject.what_if.join(","), subject.file);
    let mut pairs = vec![("What if", question.into()), ("Result", result(forecast))];
    let mut detours: Vec<String> = forecast.detours.iter().copied().map(detour).collect();
    if forecast.missed.is_empty() {
        let stand_ins = names(forecast.stand_ins());
        detours
            .extend(stand_ins.map(|gateways| format!("messages pass through {gateways} instead")));
        if detours.is_empty() {
            detours.push("none: messages keep their routes between the regions".to_owned());
        }
    }
    pairs.extend(shortened(detours).map(|line| ("Detour", line.into())));
    let unasked = forecast.unasked.iter().map(|(from, regions)| {
        format!("no client in {from} asked {} after the fault", names(regions).unwrap_or_default())
    });
    let unasked = shortened(unasked.collect());
    pairs.extend(unasked.map(|line| ("Not tested", Cell::from(line).tone(Tone::Warning))));
    Table::pairs(pairs)
}

fn result(forecast: &Forecast<'_>) -> Cell {
    let clients: BTreeSet<_> = forecast.missed.iter().map(|missed| missed.clients).collect();
    match names(clients) {
        Some(regions) => Cell::from(format!("clients in {regions} miss nodes")).tone(Tone::Problem),
        None if forecast.unasked.is_empty() => {
            Cell::from("no client misses any region").tone(Tone::Good)
        }
        None => Cell::from("no client misses any region that it asked").tone(Tone::Warning),
    }
}

fn detour(UsedRoute { ends: [first, second], through }: &UsedRoute) -> String {
    if through.is_empty() {
        format!("between {first} and {second} over their own link")
    } else {
        format!("between {first} and {second} through {}", human::list(through))
    }
}

fn shortened(mut lines: Vec<String>) -> impl Iterator<Item = String> {
    let more = lines.len().saturating_sub(LINES_MAX);
    if more > 0 {
        lines.truncate(LINES_MAX);
        lines.push(format!("and {more} more"));
    }
    lines.into_iter()
}

fn outages(forecast: &Forecast<'_>) -> Table {
    let columns = vec![
        Column::words("CLIENTS IN"),
        Column::words("MISS NODES IN"),
        Column::words("FROM"),
        Column::words("UNTIL"),
        Column::words("AFTER THE REPAIR"),
        Column::words("REQUESTS"),
    ];
    let mut missed: Vec<&MissedRegion<'_>> = forecast.missed.iter().collect();
    if missed.len() > OUTAGES_MAX {
        missed.sort_by_key(|missed| std::cmp::Reverse(missed.lasted.max));
    }
    let rows = missed.iter().take(OUTAGES_MAX).map(|missed| row(missed, forecast));
    let mut table = Table::new(columns).with_rows(rows);
    if missed.len() > OUTAGES_MAX {
        let mut row = vec![Cell::from(""); table.columns.len() - 1];
        row.insert(0, format!("{} more in -o json", missed.len() - OUTAGES_MAX).into());
        table.rows.push(row);
    }
    table
}

fn row(missed: &MissedRegion<'_>, forecast: &Forecast<'_>) -> Vec<Cell> {
    let mut from = range(missed.from, "");
    // A request that is on its way when the fault begins may be lost too, but not one of seconds ago.
    if missed.from.max + Duration::from_secs(2) < forecast.start {
        from += ", before the fault";
    }
    let after_repair = match missed.after_repair() {
        Some(after) => range(after, "unknown: the run ends too soon"),
        None if missed.until.max == NO_END => "not repaired".to_owned(),
        None => "ends without it".to_owned(),
    };
    let mut requests = if missed.missed == missed.requests {
        "all".to_owned()
    } else {
        format!("{}%", missed.missed * 100 / missed.requests)
    };
    if missed.seeds < forecast.seeds {
        requests += &format!(", in {}", human::count(missed.seeds as u64, "seed"));
    }
    let (clients, nodes) = (missed.clients.to_string(), missed.nodes.to_string());
    let cells = [clients, nodes, from, range(missed.until, "the end"), after_repair, requests];
    cells.map(Cell::from).into()
}

/// Formats a range in whole seconds, as `--what-if` takes them. [`NO_END`] is printed as `no_end`.
fn range(range: TimeRange, no_end: &str) -> String {
    let [min, max] = [range.min, range.max].map(|time| {
        if time == NO_END { no_end.to_owned() } else { format!("{:.0}s", time.as_secs_f64()) }
    });
    if min == max { min } else { format!("{min} to {max}") }
}
