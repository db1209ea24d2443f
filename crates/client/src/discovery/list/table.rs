//! Lists as lines of text, with one or more columns.

use csv::{ReaderBuilder, Trim};

use super::{Names, is_full_name};

/// The possible column separators. The one that occurs most often in the first line is used.
const SEPARATORS: [char; 4] = [',', ';', '\t', '|'];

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

/// The number of headers at the start of `HEADERS` that are unlikely to be the name of a node.
const SURE: usize = 8;

/// The names that spreadsheets give to a last row with totals.
const SUMS: [&str; 4] = ["total", "totals", "grand total", "sum"];

/// The number of rows in which the header is searched.
const HEADER_ROWS_MAX: usize = 10;

/// The number of a line, and its cells without empty ones at the end.
type Row = (usize, Vec<String>);

/// Returns all names in the text. `columns` permits columns with other data.
///
/// # Errors
/// Returns a description of the mistake, on one line.
pub(super) fn names(text: &str, columns: bool) -> Result<Names, String> {
    let mut rows = rows(text)?;
    let mut left_out = Vec::new();
    let titles = if columns { titles(&rows) } else { 0 };
    for (line, _) in rows.drain(..titles) {
        left_out.push(format!("line {line} is ignored, because it is above the table's header"));
    }
    let column = header(&rows);
    if let Some(column) = column {
        let (line, header) = rows.remove(0);
        if header.len() > 1 && !columns {
            return Err(format!(
                "line {line} has several columns; a file with a table must have a name that ends in .csv"
            ));
        }
        if header.len() > 1
            && let Some(sum) = rows.pop_if(|(_, cells)| is_sum(cells.get(column)))
        {
            left_out.push(format!(
                "line {} is ignored, because it contains a total and not a node",
                sum.0
            ));
        }
    }
    let found = match column {
        Some(column) => {
            let name =
                |(line, cells): Row| cells.into_iter().nth(column).map(|name| (name, Some(line)));
            rows.into_iter().filter_map(name).collect()
        }
        None => {
            check_columns(&rows)?;
            let names = |(line, cells): Row| {
                cells
                    .into_iter()
                    .filter(|cell| !cell.is_empty())
                    .map(move |name| (name, Some(line)))
            };
            rows.into_iter().flat_map(names).collect()
        }
    };
    Ok(Names { found, left_out, ..Names::default() })
}

fn is_sum(cell: Option<&String>) -> bool {
    cell.is_some_and(|cell| SUMS.contains(&cell.to_lowercase().as_str()))
}

fn rows(text: &str) -> Result<Vec<Row>, String> {
    // Comments are removed, but their lines stay. So the numbers of the other lines remain correct.
    let mut text: String =
        text.lines().map(|line| format!("{}\n", without_comment(line))).collect();
    // Excel may write the separator in a line before the table.
    if let Some(rest) = text.strip_prefix("sep=") {
        text = rest.trim_start_matches(SEPARATORS).to_owned();
    }
    // A title above a table has no separators.
    let first = text.lines().find(|line| line.contains(SEPARATORS)).unwrap_or_default();
    let count = |separator: char| first.matches(separator).count();
    let separator = SEPARATORS.into_iter().rev().max_by_key(|separator| count(*separator));
    let mut reader = ReaderBuilder::new()
        .has_headers(false)
        .flexible(true)
        .trim(Trim::All)
        .delimiter(separator.and_then(|character| u8::try_from(character).ok()).unwrap_or(b','))
        .from_reader(text.as_bytes());
    let (mut rows, mut line, mut counted) = (Vec::new(), 1, 0);
    for record in reader.records() {
        let record = record.map_err(|error| error.to_string())?;
        let begin = record.position().map_or(counted, |at| row_begin(&text, at.byte()));
        line += text.get(counted..begin).unwrap_or_default().matches('\n').count();
        counted = counted.max(begin);
        let mut cells: Vec<_> = record.iter().map(unquoted).collect();
        while cells.pop_if(|cell| cell.is_empty()).is_some() {}
        if !cells.is_empty() {
            rows.push((line, cells));
        }
    }
    Ok(rows)
}

/// Returns the offset of a row, given the reader's position, which points to the empty lines before
/// it.
fn row_begin(text: &str, byte: u64) -> usize {
    let start = usize::try_from(byte).unwrap_or_default();
    let rest = text.get(start..).unwrap_or_default();
    start + rest.len() - rest.trim_start_matches(['\r', '\n']).len()
}

/// Removes a comment. It starts with a `#` outside of quotes.
fn without_comment(line: &str) -> &str {
    let begins = |(at, _): &(usize, &str)| {
        line.get(..*at).is_some_and(|before| before.matches('"').count() % 2 == 0)
    };
    let comment = line.match_indices('#').find(begins);
    comment.and_then(|(at, _)| line.get(..at)).unwrap_or(line)
}

/// Removes the quotes around a cell. The reader only removes double quotes.
fn unquoted(cell: &str) -> String {
    let pairs = [('\'', '\''), ('`', '`'), ('“', '”'), ('"', '"')];
    let within =
        pairs.iter().find_map(|(open, close)| cell.strip_prefix(*open)?.strip_suffix(*close));
    within.unwrap_or(cell).to_owned()
}

/// Returns the column with the names, if the first row is a header.
fn header(rows: &[Row]) -> Option<usize> {
    let ((_, first), rest) = rows.split_first()?;
    let lower: Vec<_> = first.iter().map(|cell| cell.to_lowercase()).collect();
    let (rank, column) = HEADERS
        .iter()
        .enumerate()
        .find_map(|(rank, header)| Some((rank, lower.iter().position(|cell| cell == header)?)))?;
    let full =
        rest.iter().all(|(_, cells)| cells.get(column).is_some_and(|cell| is_full_name(cell)));
    (rank < SURE || first.len() > 1 || full && !rest.is_empty()).then_some(column)
}

/// Returns the number of rows above the header of a table, such as the title of a report. A row
/// with the name of a node is not a title.
fn titles(rows: &[Row]) -> usize {
    let is_title = |(_, cells): &&Row| !cells.iter().any(|cell| is_full_name(cell));
    let titles = rows.iter().take(HEADER_ROWS_MAX).take_while(is_title).count();
    let starts_table = |at: &usize| {
        let rows = rows.get(*at..).unwrap_or_default();
        rows.first().is_some_and(|(_, cells)| cells.len() > 1) && header(rows).is_some()
    };
    (0..titles).find(starts_table).unwrap_or(0)
}

/// Checks that all columns contain names. Without a header, other data cannot be recognised.
fn check_columns(rows: &[Row]) -> Result<(), String> {
    let Some((line, _)) = rows.iter().find(|(_, cells)| cells.len() > 1) else { return Ok(()) };
    let mut cells = rows.iter().flat_map(|(_, cells)| cells).filter(|cell| !cell.is_empty());
    let all_full = cells.clone().all(|cell| is_full_name(cell));
    let one_row_of_short_ones = rows.len() == 1 && !cells.any(|cell| cell.contains('.'));
    match all_full || one_row_of_short_ones {
        true => Ok(()),
        false => Err(format!(
            "line {line} has several columns, but none has the header hostname or name"
        )),
    }
}
