//! Splits the text of a list or table into records and cells.
//!
//! The crate `csv` is not used, because it accepts a quote that is never closed. All later rows then
//! become part of one cell.

use super::{NAMES_MAX, too_many_names};

/// The possible column separators.
pub(super) const SEPARATORS: [char; 4] = [',', ';', '\t', '|'];

const LINE_ENDS: [char; 2] = ['\r', '\n'];

/// A line, or several if a cell in quotes contains line breaks.
pub(super) struct Record<'t> {
    /// The number of its first line.
    pub(super) line: usize,
    /// Its text, with any comment.
    pub(super) text: &'t str,
    /// The cells without quotes. A comment on a line of its own has none.
    pub(super) cells: Vec<String>,
    /// The text after the cells.
    pub(super) comment: &'t str,
}

/// The records of a text, without empty lines. The first error is the last item.
#[derive(Clone)]
pub(super) struct Records<'t> {
    rest: &'t str,
    line: usize,
    pub(super) separator: char,
    /// The first column in which `#` starts a comment. In earlier ones it is text, as in `see #4711`.
    pub(super) comment_column: usize,
}

impl Record<'_> {
    pub(super) fn is_comment(&self) -> bool {
        self.cells.is_empty()
    }

    /// Returns the number of cells, without empty ones at the end.
    pub(super) fn width(&self) -> usize {
        self.cells.iter().rposition(|cell| !cell.is_empty()).map_or(0, |last| last + 1)
    }
}

impl<'t> Records<'t> {
    pub(super) fn new(text: &'t str, separator: char) -> Self {
        Self { rest: text, line: 1, separator, comment_column: 0 }
    }

    fn read(&mut self) -> Result<Record<'t>, String> {
        let (start, line) = (self.rest, self.line);
        let mut cells = Vec::new();
        if !start.trim_start_matches(is_blank).starts_with('#') {
            cells.push(self.cell(0)?);
            while let Some(rest) = self.rest.strip_prefix(self.separator) {
                if cells.len() == NAMES_MAX {
                    return Err(too_many_names());
                }
                self.rest = rest;
                cells.push(self.cell(cells.len())?);
            }
        }
        let comment = self.take_until(|character| LINE_ENDS.contains(&character));
        let (text, _) = start.split_at(start.len() - self.rest.len());
        Ok(Record { line, text, cells, comment })
    }

    fn cell(&mut self, column: usize) -> Result<String, String> {
        let Self { line, separator, comment_column, .. } = *self;
        let unclosed = || format!("line {line} has a quote that is not closed");
        self.take_until(|character| character == separator || !is_blank(character));
        let mut cell = String::new();
        if self.rest.starts_with('"') {
            cell = self.take_quoted().ok_or_else(unclosed)?;
        }
        let tail = self.take_until(|character| {
            character == separator
                || LINE_ENDS.contains(&character)
                || (character == '#' && column >= comment_column)
        });
        // The quote that seems to close the cell is the one that opens a later cell, or a part of its text.
        if (self.line > line || cell.contains(separator)) && !tail.trim().is_empty() {
            return Err(unclosed());
        }
        cell.push_str(tail);
        Ok(unquoted(&cell).to_owned())
    }

    /// Takes a text in double quotes, in which two quotes stand for one.
    fn take_quoted(&mut self) -> Option<String> {
        let mut parts = Vec::new();
        while let Some(opened) = self.rest.strip_prefix('"') {
            let (part, rest) = opened.split_once('"')?;
            parts.push(part);
            self.rest = rest;
        }
        let text = parts.join("\"");
        self.line += line_breaks(&text);
        Some(text)
    }

    fn take_until(&mut self, is_end: impl Fn(char) -> bool) -> &'t str {
        let (taken, rest) = self.rest.split_at(self.rest.find(is_end).unwrap_or(self.rest.len()));
        self.rest = rest;
        taken
    }
}

impl<'t> Iterator for Records<'t> {
    type Item = Result<Record<'t>, String>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let breaks = self.take_until(|character| !LINE_ENDS.contains(&character));
            self.line += line_breaks(breaks);
            if self.rest.is_empty() {
                return None;
            }
            match self.read() {
                Ok(record) if record.width() == 0 && !record.text.contains('#') => {}
                Ok(record) => return Some(Ok(record)),
                Err(error) => {
                    self.rest = "";
                    return Some(Err(error));
                }
            }
        }
    }
}

/// Returns the lines of a text. A carriage return alone ends a line too.
pub(super) fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.split(LINE_ENDS)
}

/// Returns the part of a text before its comment.
pub(super) fn before_comment(text: &str) -> &str {
    text.split_once('#').map_or(text, |(before, _)| before).trim()
}

/// Removes white space and any kind of quotes around a cell.
pub(super) fn unquoted(cell: &str) -> &str {
    let cell = cell.trim();
    let pairs = [('\'', '\''), ('`', '`'), ('“', '”'), ('"', '"')];
    let within =
        pairs.iter().find_map(|(open, close)| cell.strip_prefix(*open)?.strip_suffix(*close));
    within.unwrap_or(cell)
}

fn is_blank(character: char) -> bool {
    character.is_whitespace() && !LINE_ENDS.contains(&character)
}

fn line_breaks(text: &str) -> usize {
    text.matches(LINE_ENDS).count() - text.matches("\r\n").count()
}
