//! The HTML page with the results of simulations. It is a single file without external resources,
//! and supports light and dark mode.

mod picture;
mod section;
mod seen;
mod topology;

use std::fmt::Write as _;

use self::picture::{Escaped, STYLE};
use super::{Run, forecast};
use crate::{
    drawing::{
        map::{COLOURS, STYLE as MAP_STYLE},
        tone_class,
    },
    output::table::Table,
};

/// The styles of the page, without those of its pictures.
const PAGE_STYLE: &str = include_str!("page/page.css");

/// Returns one page with all runs. It begins with the answer to a what-if, and with an index if there
/// are several runs. Each run has its topology, timeline and numbers.
pub fn page(runs: &[Run]) -> String {
    let title = match runs {
        [run] => format!("{}, seed {}", run.name(), run.outcome.seed),
        many => format!("{} simulations", many.len()),
    };
    let title = Escaped(&title);
    let mut page = format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <title>{title} - antiphon</title>\n<style>\n{COLOURS}{MAP_STYLE}{STYLE}{PAGE_STYLE}</style>\n</head>\n<body>\n<main>\n"
    );
    for table in forecast::forecasts(runs).iter().flat_map(forecast::tables::tables) {
        page.push_str(&html_table(&table));
    }
    if runs.len() > 1 {
        let _written = write!(page, "<h1>{title}</h1>\n{}", index(runs));
    }
    for (number, run) in runs.iter().enumerate() {
        page.push_str(&section::section(number, run, runs.len() == 1));
    }
    let version = env!("CARGO_PKG_VERSION");
    let _written = write!(page, "<footer>antiphon {version}</footer>\n</main>\n</body>\n</html>\n");
    page
}

fn html_table(table: &Table) -> String {
    let mut html = String::from("<table class=\"wide forecast\">");
    if table.has_header() {
        html.push_str("<tr>");
        html.extend(table.columns.iter().map(|it| format!("<th>{}", it.name.to_lowercase())));
    }
    for row in &table.rows {
        html.push_str("\n<tr>");
        for cell in row {
            let _written =
                write!(html, "<td class=\"{}\">{}", tone_class(cell.tone), Escaped(&cell.text));
        }
    }
    html + "</table>\n"
}

fn index(runs: &[Run]) -> String {
    let mut table = String::from(
        "<table class=\"wide\"><tr><th>scenario<th>seed<th>verdict<th>requests<th>complete\
         <th>p50<th>p99<th>drops</tr>\n",
    );
    for (number, run) in runs.iter().enumerate() {
        let outcome = &run.outcome;
        let _written = writeln!(
            table,
            "<tr><td><a href=\"#run-{number}\">{}</a><td class=\"n\">{}<td>{}<td class=\"n\">{}\
             <td class=\"n\">{}<td class=\"n\">{}<td class=\"n\">{}<td>{}</tr>",
            Escaped(run.name()),
            outcome.seed,
            section::verdict(outcome),
            outcome.requests,
            super::tables::share(outcome.complete, outcome.requests),
            super::tables::took(outcome.took.p50),
            super::tables::took(outcome.took.p99),
            Escaped(&super::tables::counts(&outcome.drops)),
        );
    }
    table.push_str("</table>\n");
    table
}
