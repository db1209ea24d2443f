//! Short forms for large fabrics: what is healthy is counted, and what is not is listed.

use std::collections::BTreeMap;

use crate::output::{
    human,
    table::{Cell, Table, Tone},
};

/// The most regions of a fabric that is shown whole.
const REGIONS_MAX: usize = 32;
/// The most names in one text.
const NAMES_MAX: usize = 6;

/// The amount of detail in output for people.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detail {
    /// Everything is listed.
    Whole,
    /// Healthy items, and faults of one kind, are counted.
    Summary,
}

impl Detail {
    /// Returns the default for a fabric with this number of regions.
    #[must_use]
    pub const fn of(regions: usize) -> Self {
        if regions > REGIONS_MAX { Self::Summary } else { Self::Whole }
    }

    /// Returns a text, in a summary with its long lists shortened.
    pub(crate) fn text(self, text: &str) -> String {
        match self {
            Self::Whole => text.to_owned(),
            Self::Summary => shorten_lists(text),
        }
    }
}

/// Returns the first names and the number of the others, or `None` if there are none.
pub(crate) fn names<T: ToString>(all: impl IntoIterator<Item = T>) -> Option<String> {
    let mut all = all.into_iter().peekable();
    all.peek()?;
    let shown = human::list(all.by_ref().take(NAMES_MAX));
    Some(match all.count() {
        0 => shown,
        more => format!("{shown} and {more} more"),
    })
}

/// Replaces the middle of each long list of names in a text by their number:
/// `at a, b, c, d, (95 more), z: failed`.
pub(crate) fn shorten_lists(text: &str) -> String {
    const KEPT: usize = 3;
    let parts: Vec<&str> = text.split(", ").collect();
    let is_name = |part: &str| !part.contains(' ');
    let runs = parts.chunk_by(|part, next| is_name(part) && is_name(next));
    let runs = runs.map(|run| match run.split_at_checked(KEPT) {
        Some((kept, rest)) if run.len() > NAMES_MAX => {
            format!("{}, ({} more)", kept.join(", "), rest.len())
        }
        Some(_) | None => run.join(", "),
    });
    runs.collect::<Vec<_>>().join(", ")
}

/// Shortens the lists in all cells of a table.
pub(crate) fn shorten_cells(mut table: Table) -> Table {
    for cell in table.rows.iter_mut().flatten() {
        cell.text = shorten_lists(&cell.text);
    }
    table
}

/// Returns true if a cell of the row is a warning or a problem.
pub(crate) fn has_fault(row: &[Cell]) -> bool {
    row.iter().any(|cell| matches!(cell.tone, Tone::Warning | Tone::Problem))
}

/// Replaces the rows that are not to be listed by one last row, such as `98 other regions`.
pub(crate) fn fold(mut table: Table, noun: &str, is_listed: impl Fn(&[Cell]) -> bool) -> Table {
    let rest: Vec<Vec<Cell>> = table.rows.extract_if(.., |row| !is_listed(row)).collect();
    if rest.len() < 2 {
        table.rows.extend(rest);
        return table;
    }
    let other = if table.rows.is_empty() { "" } else { "other " };
    table.rows.push(merge(format!("{} {other}{noun}s", rest.len()), &rest));
    table
}

/// Merges the rows without a fault that have the same state in a column, if there are more than a few.
pub(crate) fn fold_alike(mut table: Table, noun: &str, column: usize) -> Table {
    const LISTED_MAX: usize = 3;
    let mut alike: BTreeMap<String, Vec<Vec<Cell>>> = BTreeMap::new();
    for row in table.rows.extract_if(.., |row| !has_fault(row)) {
        let state = row.get(column).map(|cell| cell.text.clone());
        alike.entry(state.unwrap_or_default()).or_default().push(row);
    }
    for rows in alike.into_values() {
        if rows.len() <= LISTED_MAX {
            table.rows.extend(rows);
        } else {
            table.rows.push(merge(format!("{} {noun}s", rows.len()), &rows));
        }
    }
    shorten_cells(table)
}

/// Returns one row that summarises several. Its first cell is `name`. Each other cell has the value
/// that all rows share, or the range of their numbers.
pub(crate) fn merge(name: String, rows: &[Vec<Cell>]) -> Vec<Cell> {
    let columns = 1..rows.first().map_or(0, Vec::len);
    let cells = columns.map(|index| {
        let cells: Vec<&Cell> = rows.iter().filter_map(|row| row.get(index)).collect();
        merge_cells(&cells)
    });
    std::iter::once(name.into()).chain(cells).collect()
}

fn merge_cells(cells: &[&Cell]) -> Cell {
    let numbers = || cells.iter().filter(|cell| cell.number.is_some());
    let least = numbers().min_by_key(|cell| cell.number);
    match (cells, least.zip(numbers().max_by_key(|cell| cell.number))) {
        ([first, rest @ ..], _) if rest.iter().all(|cell| cell.text == first.text) => {
            (*first).clone()
        }
        (_, Some((least, most))) if least.text != most.text => {
            format!("{} to {}", least.text, most.text).into()
        }
        _ => "various".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_long_lists_are_shortened() {
        let names = human::list((1..=100).map(|number| format!("s{number}")));
        assert_eq!(
            shorten_lists(&format!("halted in {names} by alice, for an hour")),
            "halted in s1, s2, s3, s4, (95 more), s100 by alice, for an hour"
        );
        for text in ["", "a, b, c, d, e, f", "one word, two words, a, b"] {
            assert_eq!(shorten_lists(text), text);
        }
    }
}
