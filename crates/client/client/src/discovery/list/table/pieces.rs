//! Walks over all cells of a table, also those in columns without a known header.

use std::ops::ControlFlow;

use super::header::{Header, likely_separator};
use super::{Table, without_separator_line};
use crate::discovery::list::piece::{Cell, Piece, Role, Visit};
use crate::discovery::list::records::Record;
use crate::discovery::list::{ListFormat, Purpose};

/// Passes on the pieces of a text that was read without an error. A list without a header has only
/// names, and gives none.
pub(in crate::discovery::list) fn visit<B>(
    text: &str,
    format: ListFormat,
    visit: Visit<'_, B>,
) -> ControlFlow<B> {
    let text = without_separator_line(text);
    let Some(header) = Header::find(text, likely_separator(text), format) else {
        return ControlFlow::Continue(());
    };
    let table = Table::new(&header, Purpose::Spare);
    visit(Piece::Row)?;
    for title in &header.titles {
        for (text, column) in without_comment(title.text).split(table.separator).zip(1..) {
            visit(Piece::Cell(Cell { text, line: title.line, column, role: Role::Value(None) }))?;
        }
    }
    for (text, column) in table.labels.iter().zip(1..) {
        visit(Piece::Cell(Cell { text, line: header.record.line, column, role: Role::Label }))?;
    }
    visit(Piece::End)?;
    for record in table.rows(&header).map_while(Result::ok) {
        visit(Piece::Row)?;
        table.visit_row(&record, visit)?;
        visit(Piece::End)?;
    }
    ControlFlow::Continue(())
}

impl Table {
    fn visit_row<B>(&self, record: &Record<'_>, visit: Visit<'_, B>) -> ControlFlow<B> {
        let cells = record.cells.iter().map(String::as_str).enumerate();
        let hidden = self.text_in_comment(record).split(self.separator);
        let hidden = (record.cells.len().saturating_sub(1)..).zip(hidden);
        let mut line = record.line;
        for (at, cell) in cells.chain(hidden) {
            let role = Role::Value(self.labels.get(at).map(String::as_str));
            let has_names = self.columns.iter().any(|(column, _)| *column == at);
            for (index, text) in cell.split('\n').enumerate() {
                line += usize::from(index > 0);
                let text = if has_names { without_comment(text) } else { text };
                visit(Piece::Cell(Cell { text, line, column: at + 1, role }))?;
            }
        }
        ControlFlow::Continue(())
    }

    /// Returns the part of a record's comment that may be cells, because its `#` begins a number.
    fn text_in_comment<'t>(&self, record: &Record<'t>) -> &'t str {
        let after_number = record.comment.trim_start_matches(|c: char| c == '#' || c.is_numeric());
        // A line such as `#2026: db1 was removed` is a comment.
        let is_in_row = !record.is_comment() || after_number.starts_with(self.separator);
        if self.labels.len() > 1 && is_in_row { without_comment(record.comment) } else { "" }
    }
}

/// Returns a text up to its first `#` that does not begin a number, as in `see #4711`.
fn without_comment(text: &str) -> &str {
    let mut splits = text.match_indices('#').map(|(at, _)| text.split_at(at));
    let is_number = |rest: &str| rest.chars().nth(1).is_some_and(char::is_numeric);
    splits.find(|(_, rest)| !is_number(rest)).map_or(text, |(before, _)| before)
}
