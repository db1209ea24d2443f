//! Merges rows that differ only in names, times and numbers, if a screen has no room for all.
//!
//! Each reply to `systemctl status` has its own times and process ids, so 300 nodes get 300 rows. Without
//! these *fields*, only two *wordings* are left: one for the healthy nodes, and one for the failed ones.
//!
//! Not every number is noise. If most nodes of a wording have `MaxAuthTries 3`, the few with another value
//! are what the user is looking for. So a field on which most nodes agree divides the rows of its wording.
//! Each of the resulting *shapes* becomes one row, in which the fields that still differ are marked:
//!
//! ```text
//! <node> has used <12..99>% since <time>
//! ```
//!
//! Invariant: each row is in exactly one shape, and a shape has only one exit code, status and result.

mod fields;
mod marks;
mod quantity;
mod split;

use std::borrow::Cow;
use std::collections::HashMap;

use self::fields::{Field, OwnNames, Scan};
use self::marks::Mark;
pub(super) use self::split::Majority;
use super::pattern::Oddity;
use super::row::Row;
use super::sum_label::Kind;
use crate::replies::grouping::Members;

/// The note that explains the marks.
pub(super) const LEGEND: &str = "<...> marks what differs within a row";

/// The parts of the names of outputs whose values are always compared exactly.
const EXACT_OUTPUTS: [&str; 10] = [
    "code",
    "ensure",
    "exit",
    "release",
    "resources",
    "result",
    "state",
    "status",
    "version",
    "would_change",
];

/// Some rows, by their wordings. Limit: these rows, and [`fields::FIELDS_MAX`] fields for each.
pub(super) struct Wordings<'r, 'g> {
    rows: &'r [Row<'g>],
    /// For each column, true if its values have no fields.
    is_exact: Vec<bool>,
    wordings: Vec<Wording<'g>>,
}

struct Wording<'g> {
    text: String,
    /// The indexes of its rows.
    rows: Vec<usize>,
    /// The texts of the fields, row after row. All rows have equally many.
    fields: Vec<&'g str>,
}

/// One row of a table with shapes.
pub(super) struct Shape<'r, 'g> {
    first: &'r Row<'g>,
    wording: &'r str,
    /// `None` if no other row has this shape.
    merged: Option<Merged<'g>>,
}

struct Merged<'g> {
    values: Vec<Cow<'g, str>>,
    members: Members<'g>,
    oddity: Option<Oddity>,
}

impl<'r, 'g> Wordings<'r, 'g> {
    /// Finds the wordings of rows whose values have these names.
    pub(super) fn of<'n>(rows: &'r [Row<'g>], columns: impl Iterator<Item = &'n str>) -> Self {
        let is_exact = columns.map(|name| {
            let name = name.to_lowercase();
            name == "rc" || EXACT_OUTPUTS.iter().any(|part| name.contains(part))
        });
        let mut this = Self { rows, is_exact: is_exact.collect(), wordings: Vec::new() };
        if !this.is_exact.contains(&false) {
            return this;
        }
        let mut positions = HashMap::<String, usize>::new();
        let mut scan = Scan::default();
        for index in 0..rows.len() {
            this.scan(index, &mut scan);
            // Most rows have the wording of the one before, which is faster to compare than to hash.
            let last = this.wordings.len().checked_sub(1);
            let last =
                last.filter(|_| this.wordings.last().is_some_and(|it| it.text == scan.wording));
            let position = last.unwrap_or_else(|| {
                *positions.entry(scan.wording.clone()).or_insert(this.wordings.len())
            });
            if position == this.wordings.len() {
                let text = scan.wording.clone();
                this.wordings.push(Wording { text, rows: Vec::new(), fields: Vec::new() });
            }
            let wording = this.wordings.get_mut(position).expect("each position has a wording");
            wording.rows.push(index);
            wording.fields.extend(scan.fields.iter().map(|field| field.text));
        }
        this
    }

    /// Returns the smallest possible number of shapes.
    pub(super) fn count(&self) -> usize {
        if self.wordings.is_empty() { self.rows.len() } else { self.wordings.len() }
    }

    /// Returns the shapes, with marks that fit into lines of `width`. Returns `None` if no rows are merged.
    pub(super) fn shapes(&self, majority: Majority, width: usize) -> Option<Vec<Shape<'_, 'g>>> {
        if self.count() == self.rows.len() {
            return None;
        }
        let mut shapes = Vec::new();
        for wording in &self.wordings {
            let shape = |position: usize, merged| {
                Some(Shape { first: self.row(wording, position)?, wording: &wording.text, merged })
            };
            for part in self.divide(wording, majority) {
                match self.merge(wording, &part, width) {
                    Some(merged) => {
                        shapes.extend(part.first().and_then(|it| shape(*it, Some(merged))))
                    }
                    None => shapes.extend(part.iter().filter_map(|it| shape(*it, None))),
                }
            }
        }
        (shapes.len() < self.rows.len()).then_some(shapes)
    }

    fn row(&self, wording: &Wording<'g>, position: usize) -> Option<&'r Row<'g>> {
        self.rows.get(*wording.rows.get(position)?)
    }

    /// Replaces the content of `scan` with the wording and the fields of a row.
    fn scan(&self, index: usize, scan: &mut Scan<'g>) {
        scan.clear();
        let Some(row) = self.rows.get(index) else { return };
        let neighbour = self.rows.get(index.checked_sub(1).unwrap_or(1));
        for (column, is_exact) in self.is_exact.iter().enumerate() {
            let text = row.value(column);
            if *is_exact {
                scan.add_exact(text);
            } else if let [node] = row.members.nodes.as_slice() {
                let other_text = neighbour.map_or("", |row| row.value(column));
                scan.add(text, OwnNames::of(node.name, other_text));
            } else {
                // A name that several nodes have printed is not the own name of each.
                scan.add(text, OwnNames::default());
            }
        }
        if let Kind::Failure(label) = row.kind() {
            scan.add_exact(label);
        }
    }

    fn fields_of(&self, wording: &Wording<'g>, position: usize) -> Vec<Field<'g>> {
        let mut scan = Scan::default();
        wording.rows.get(position).into_iter().for_each(|index| self.scan(*index, &mut scan));
        scan.fields
    }

    /// Returns the positions of a wording's rows in each of its shapes.
    fn divide(&self, wording: &Wording<'g>, majority: Majority) -> Vec<Vec<usize>> {
        if wording.rows.len() == 1 {
            return vec![vec![0]];
        }
        let rows = wording.rows.iter().filter_map(|index| self.rows.get(*index));
        let nodes: Vec<_> = rows.map(|row| row.members.count()).collect();
        let fields = self.fields_of(wording, 0);
        let values = fields.iter().enumerate().map(|(number, field)| {
            let values = wording.fields.iter().skip(number).step_by(fields.len());
            (field.kind, values.copied().collect())
        });
        split::divide(values, &nodes, majority)
    }

    /// Returns one row for some rows of a wording. Returns `None` if no field differs between them, because
    /// no mark would show that their spaces do.
    fn merge(&self, wording: &Wording<'g>, part: &[usize], width: usize) -> Option<Merged<'g>> {
        let [first, _, ..] = *part else { return None };
        let fields = self.fields_of(wording, first);
        let marks = fields.iter().enumerate().filter_map(|(number, field)| {
            let values =
                part.iter().filter_map(|row| wording.fields.get(row * fields.len() + number));
            Mark::of(*field, values.copied())
        });
        let marks: Vec<_> = marks.collect();
        let first = self.row(wording, first).filter(|_| !marks.is_empty())?;
        let value = |column| {
            let marks: Vec<_> = marks.iter().filter(|mark| mark.field.column == column).collect();
            Cow::Owned(marks::insert(first.value(column), &marks, width))
        };
        let rows = part.iter().filter_map(|position| self.row(wording, *position));
        let mut members = Members::default();
        rows.clone().for_each(|row| members.extend(&row.members));
        Some(Merged {
            values: (0..self.is_exact.len()).map(value).collect(),
            members,
            oddity: rows.map(|row| row.oddity).min().flatten(),
        })
    }
}

impl Shape<'_, '_> {
    pub(super) fn row(&self) -> Row<'_> {
        let mut row = self.first.borrowed();
        if let Some(Merged { values, members, oddity }) = &self.merged {
            row = row.with_values(values, members);
            row.oddity = *oddity;
        }
        row.wording = self.wording;
        row
    }
}

/// Returns a message without its times, ids and numbers, so that failures of one kind can be recognised.
pub(crate) fn wording_of_message(message: &str) -> String {
    let mut scan = Scan::default();
    scan.add(message, OwnNames::default());
    scan.wording
}

/// Returns the part of a row's wording that belongs to one column. It has as many lines as the value.
pub(super) fn wording_of_column(wording: &str, column: usize) -> &str {
    wording.split(fields::END_OF_COLUMN).nth(column).unwrap_or_default()
}
