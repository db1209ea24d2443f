//! Finds the header of a table.

use crate::discovery::list::records::{
    Record, Records, SEPARATORS, before_comment, lines, unquoted,
};
use crate::discovery::list::row::Label;
use crate::discovery::list::{ListFormat, NAMES_MAX, is_full_name, node};

/// The possible headers of the column with the names, in order of preference.
const HEADERS: [&str; 12] = [
    "certname",
    "identity",
    "fqdn",
    "hostname",
    "host name",
    "host_name",
    "sender",
    "node name",
    "name",
    "node",
    "host",
    "server",
];

/// The headers that count only in a text without any of [`HEADERS`].
const FALLBACK_HEADERS: [&str; 2] = ["server name", "nodename"];

/// The number of rows in which the header is searched.
const HEADER_ROWS_MAX: usize = 10;

/// The header of a table, and what surrounds it.
pub(super) struct Header<'t> {
    pub(super) record: Record<'t>,
    /// The preferred column with names.
    pub(super) column: usize,
    /// The lines above it, such as the title of a report.
    pub(super) titles: Vec<Record<'t>>,
    /// The records below it.
    pub(super) rows: Records<'t>,
}

impl<'t> Header<'t> {
    /// Returns the header, if the text has one. Tries the likely separator first: it may be that of a
    /// title.
    pub(super) fn find(text: &'t str, likely: char, format: ListFormat) -> Option<Self> {
        let others = SEPARATORS.into_iter().filter(|separator| *separator != likely);
        let separators = [likely].into_iter().chain(others);
        [HEADERS.as_slice(), &FALLBACK_HEADERS].into_iter().find_map(|headers| {
            let search = |separator| Self::search(Records::new(text, separator), headers, format);
            separators.clone().find_map(search)
        })
    }

    fn search(mut rows: Records<'t>, headers: &[&str], format: ListFormat) -> Option<Self> {
        rows.comment_column = usize::MAX;
        let mut titles = Vec::new();
        while titles.len() < HEADER_ROWS_MAX {
            let mut record = rows.next()?.ok()?;
            record.cells = labels(&record, rows.separator);
            if record.width() == 0 {
                continue;
            }
            // With the wrong separator, a row is one cell. So its name is looked for in its text.
            let mut cells = before_comment(record.text).split(SEPARATORS);
            let has_node = cells.any(|cell| is_full_name(unquoted(cell)));
            let column = preferred_column(&record, headers).filter(|column| {
                record.width() > 1 || (titles.is_empty() && heads_list(&record, *column, &rows))
            });
            // `db1.example.net,server` is a row, but `name,os.family` is a header.
            let is_header = |column: &usize| !has_node || !continues_names(&record, *column, &rows);
            if let Some(column) = column.filter(is_header) {
                return Some(Self { record, column, titles, rows });
            }
            if format == ListFormat::Text || has_node {
                return None;
            }
            titles.push(record);
        }
        None
    }
}

/// Returns the headers of a column with names, for a message.
pub(super) fn known_headers() -> String {
    [HEADERS.as_slice(), &FALLBACK_HEADERS].concat().join(", ")
}

/// Returns the separator that occurs most often in the first line that has any.
pub(super) fn likely_separator(text: &str) -> char {
    // A title above a table has no separators.
    let first = lines(text).map(before_comment).find(|line| line.contains(SEPARATORS));
    let count = |separator: &char| first.unwrap_or_default().matches(*separator).count();
    SEPARATORS.into_iter().rev().max_by_key(count).unwrap_or(',')
}

/// Returns the cells of a possible header. A `#` that ends a cell means "number", as in `Ticket #`.
/// Any other starts a comment.
fn labels(record: &Record<'_>, separator: char) -> Vec<String> {
    if record.text.strip_prefix('#').is_some_and(|rest| rest.starts_with(separator)) {
        let cells: Vec<_> = record.text.split(separator).map(unquoted).collect();
        let is_header = cells.iter().any(|cell| Label::of(cell).is_some());
        return cells.into_iter().filter(|_| is_header).map(str::to_owned).collect();
    }
    let mut labels = Vec::new();
    for cell in &record.cells {
        labels.push(unquoted(before_comment(cell)).to_owned());
        if cell.trim_end_matches('#').contains('#') {
            break;
        }
    }
    labels
}

fn preferred_column(record: &Record<'_>, headers: &[&str]) -> Option<usize> {
    let column =
        |header: &&str| record.cells.iter().position(|cell| cell.eq_ignore_ascii_case(header));
    headers.iter().find_map(column)
}

fn label_at(record: &Record<'_>, column: usize) -> Option<Label> {
    Label::of(record.cells.get(column)?)
}

/// Returns true if the only word of a first line is a header. `server` may also be a short name.
fn heads_list(record: &Record<'_>, column: usize, rows: &Records<'_>) -> bool {
    let may_be_name = record.cells.get(column).is_some_and(|cell| node(cell).is_ok());
    if !may_be_name || label_at(record, column) == Some(Label::Sure) {
        return true;
    }
    let mut rows = rows.clone();
    rows.comment_column = 0;
    let mut rows =
        rows.map_while(Result::ok).filter(|row| row.width() > 0).take(NAMES_MAX).peekable();
    rows.peek().is_some()
        && rows.all(|row| row.cells.get(column).is_some_and(|cell| is_full_name(cell)))
}

/// Returns true if a possible header is a row like the next one: both have a full name in one column,
/// and the next has none in `column`.
fn continues_names(record: &Record<'_>, column: usize, rows: &Records<'_>) -> bool {
    let next = rows.clone().map_while(Result::ok).find(|row| row.width() > 0);
    let Some(next) = next else { return true };
    let mut pairs = record.cells.iter().zip(&next.cells);
    !next.cells.get(column).is_some_and(|cell| is_full_name(cell))
        && pairs.any(|(above, below)| is_full_name(above) && is_full_name(below))
}
