//! Filters and sorting for the rows of tables and the entries of documents.

mod document;

use std::{cmp::Ordering, str::FromStr};

use anyhow::anyhow;
use serde_json::{Map, Value};

use crate::{
    Failure,
    output::{
        human,
        table::{Cell, Table},
        version,
    },
    suggest::did_you_mean,
};

/// The arguments for filters and sorting.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "Rows")]
pub struct PickArgs {
    /// Show only rows with this value in this column; * matches any text; may be repeated
    #[arg(short, long, value_name = "COLUMN=VALUE")]
    filter: Vec<Filter>,
    /// Show only rows for this region; short for --filter region=REGION
    #[arg(id = "only_region", long = "region", value_name = "REGION")]
    region: Option<String>,
    /// Show only rows in this state; short for --filter state=STATE
    #[arg(id = "only_state", long = "state", value_name = "STATE")]
    state: Option<String>,
    /// Sort by this column
    #[arg(long, value_name = "COLUMN")]
    sort: Option<String>,
    /// Reverse the order
    #[arg(long, requires = "sort")]
    reverse: bool,
}

/// A condition on the value of one column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Filter {
    /// The name of the column, as [`normal`] returns it.
    column: String,
    /// The expected value. A `*` at either end stands for any text.
    wanted: String,
}

/// The error for a text that is not a [`Filter`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not COLUMN=VALUE")]
pub struct FilterError {
    text: String,
}

impl FromStr for Filter {
    type Err = FilterError;

    fn from_str(text: &str) -> Result<Self, FilterError> {
        match text.split_once('=') {
            Some((column, wanted)) if !column.is_empty() => Ok(Self::new(column, wanted)),
            Some(_) | None => Err(FilterError { text: text.to_owned() }),
        }
    }
}

impl Filter {
    fn new(column: &str, wanted: &str) -> Self {
        Self { column: normal(column), wanted: wanted.to_owned() }
    }

    fn fits(&self, text: &str) -> bool {
        antiphon_wire::wildcard::matches(&self.wanted, text)
    }

    /// Returns true if the cell matches, or one of the texts in it.
    fn fits_cell(&self, cell: &Cell) -> bool {
        self.fits(&cell.text) || cell.text.split(", ").any(|text| self.fits(text))
    }
}

/// Returns the name in lower case, without blanks and punctuation. Users spell names in different
/// ways.
fn normal(name: &str) -> String {
    name.chars()
        .filter(char::is_ascii_alphanumeric)
        .map(|letter| letter.to_ascii_lowercase())
        .collect()
}

impl PickArgs {
    /// Sorts the rows of a table by the column at the given index.
    pub(crate) fn sort_by(table: &mut Table, column: usize, reverse: bool) {
        table.rows.sort_by(|row, other| compare(row.get(column), other.get(column)));
        if reverse {
            table.rows.reverse();
        }
    }

    /// Returns the region of `--region`, for commands that can ask for its rows only.
    pub(crate) fn region(&self) -> Option<&str> {
        self.region.as_deref()
    }

    /// Returns true if the user neither filters nor sorts.
    pub(crate) fn is_empty(&self) -> bool {
        self.filters().is_empty() && self.sort.is_none()
    }

    fn filters(&self) -> Vec<Filter> {
        let short = [("region", &self.region), ("state", &self.state)];
        let short = short.into_iter().filter_map(|(column, wanted)| {
            wanted.as_ref().map(|wanted| Filter::new(column, wanted))
        });
        self.filter.iter().cloned().chain(short).collect()
    }

    /// Filters and sorts the tables that have the given columns.
    pub fn tables(&self, tables: &mut [Table]) -> Result<(), Failure> {
        for filter in self.filters() {
            each_with(tables, &filter.column, |table, index| {
                let fits =
                    |row: &Vec<Cell>| row.get(index).is_some_and(|cell| filter.fits_cell(cell));
                if table.rows.iter().any(fits) {
                    table.rows.retain(fits);
                } else if !table.rows.is_empty() {
                    table.empty = Some(nothing_fits(&filter, table, index).into());
                    table.rows.clear();
                }
            })?;
        }
        if let Some(column) = &self.sort {
            each_with(tables, &normal(column), |table, index| {
                Self::sort_by(table, index, self.reverse);
            })?;
        }
        Ok(())
    }

    /// Filters and sorts the entries of a document.
    pub fn fields(&self, fields: &mut Map<String, Value>) -> Result<(), Failure> {
        for filter in self.filters() {
            document::filter(fields, &filter).map_err(|keys| unknown(&filter.column, keys))?;
        }
        if let Some(key) = &self.sort {
            let key = normal(key);
            document::sort(fields, &key, self.reverse).map_err(|keys| unknown(&key, keys))?;
        }
        Ok(())
    }
}

/// Calls `change` for every table that has the column. Fails if none has it.
fn each_with(
    tables: &mut [Table],
    column: &str,
    mut change: impl FnMut(&mut Table, usize),
) -> Result<(), Failure> {
    let mut found = false;
    for table in &mut *tables {
        let index = table.columns.iter().position(|known| normal(known.name) == *column);
        if let Some(index) = index {
            found = true;
            change(table, index);
        }
    }
    if found {
        return Ok(());
    }
    let names = tables.iter().flat_map(|table| &table.columns).map(|column| column.name);
    let names = names.filter(|name| !name.is_empty()).map(str::to_lowercase).collect();
    Err(unknown(column, names))
}

fn unknown(column: &str, mut known: Vec<String>) -> Failure {
    known.dedup();
    let hint = did_you_mean(column, known.iter().map(String::as_str));
    Failure::usage(anyhow!("there is no column {column}, only {}{hint}", human::list(known)))
}

/// Returns the message for a table that has no rows left after a filter.
fn nothing_fits(filter: &Filter, table: &Table, index: usize) -> String {
    let cells = table.rows.iter().filter_map(|row| row.get(index));
    let known = cells.flat_map(|cell| cell.text.split(", "));
    let hint = did_you_mean(&filter.wanted, known);
    format!("no row with {} {}{hint}", filter.column, filter.wanted)
}

/// Compares two cells. Numbers are sorted by size and come before words, versions by their numbers,
/// and unknown values come last.
fn compare(first: Option<&Cell>, other: Option<&Cell>) -> Ordering {
    let key = |cell: Option<&Cell>| {
        let text = cell.map(|cell| cell.text.clone()).unwrap_or_default();
        let number = cell.and_then(|cell| cell.number);
        (text == "-", number.is_none(), number, version::numbers(&text), text)
    };
    key(first).cmp(&key(other))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::table::Column;

    fn table() -> Table {
        let mut table = Table::new(vec![Column::words("GATEWAY"), Column::numbers("NEXT HOPS")]);
        for (name, cell) in [("us-2", 10.into()), ("us-1", 9.into()), ("eu-1", "-".into())] {
            table.rows.push(vec![name.into(), cell]);
        }
        table
    }

    fn names(picked: &PickArgs) -> Vec<String> {
        let mut tables = [table()];
        picked.tables(&mut tables).unwrap();
        let [table] = tables;
        table.rows.iter().filter_map(|row| row.first()).map(|cell| cell.text.clone()).collect()
    }

    #[test]
    fn a_filter_keeps_the_rows_that_fit() {
        let with = |filter: &str| {
            names(&PickArgs { filter: vec![filter.parse().unwrap()], ..PickArgs::default() })
        };
        assert_eq!(with("gateway=u*1"), ["us-1"]);
        assert_eq!(with("gateway=us-1"), ["us-1"]);
        assert_eq!(with("Gateway=us*"), ["us-2", "us-1"]);
        assert_eq!(with("gateway=*1"), ["us-1", "eu-1"]);
        assert_eq!(with("next-hops=10"), ["us-2"]);
        assert!("gateway".parse::<Filter>().is_err());
    }

    #[test]
    fn numbers_sort_by_size_and_what_is_unknown_comes_last() {
        let sort = Some("next_hops".to_owned());
        let picked = PickArgs { sort, ..PickArgs::default() };
        assert_eq!(names(&picked), ["us-1", "us-2", "eu-1"]);
        assert_eq!(names(&PickArgs { reverse: true, ..picked }), ["eu-1", "us-2", "us-1"]);
    }

    #[test]
    fn versions_sort_by_their_numbers() {
        let rows = ["0.10.0", "-", "0.9.0", "0.9.1-rc1"].map(|version| vec![version.into()]);
        let mut table = Table::new(vec![Column::words("VERSION")]).with_rows(rows);
        PickArgs::sort_by(&mut table, 0, false);
        let sorted: Vec<_> = table.rows.iter().map(|row| row[0].text.as_str()).collect();
        assert_eq!(sorted, ["0.9.0", "0.9.1-rc1", "0.10.0", "-"]);
    }

    #[test]
    fn a_column_that_there_is_not_is_named_beside_those_that_there_are() {
        let picked = PickArgs { region: Some("us".to_owned()), ..PickArgs::default() };
        let failure = picked.tables(&mut [table()]).unwrap_err();
        assert_eq!(failure.exit, crate::Exit::Usage);
        let text = failure.error.to_string();
        assert_eq!(text, "there is no column region, only gateway, next hops");
    }
}
