//! Fits text from nodes, and lists of names, into lines of a given width.

use antiphon_output::screen::escape_direction_marks;
use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr as _};

use crate::replies::grouping::Word;
use crate::text::{clean_line, without_colours};

/// The start of the lines below a row's cells.
pub(super) const INDENT: &str = "    ";
/// The distance between tab stops.
const TAB_WIDTH: usize = 8;

/// The beginnings of the texts that the table itself puts where values would be.
const LABEL_STARTS: [&str; 17] = [
    "(",
    "done in",
    "failed",
    "left out",
    "missed",
    "no result",
    "not a n",
    "not asked",
    "not run",
    "not selected",
    "perhaps",
    "region not",
    "silent",
    "site is",
    "state not",
    "still running",
    "unexpected",
];

/// The lines of a part of the table.
#[derive(Debug, Default)]
pub(super) struct Text {
    pub(super) lines: Vec<String>,
    /// True if names or parts of values are left out.
    pub(super) is_cut: bool,
}

impl Text {
    pub(super) fn append(&mut self, other: Self) {
        self.lines.extend(other.lines);
        self.is_cut |= other.is_cut;
    }
}

/// Returns the number of columns that a text takes at a terminal.
pub(super) fn width_of(text: &str) -> usize {
    text.width()
}

/// Fills a cell with spaces on the right.
pub(super) fn pad(text: &str, width: usize) -> String {
    text.to_owned() + &" ".repeat(width.saturating_sub(width_of(text)))
}

/// Fills a cell with spaces on the left.
pub(super) fn pad_left(text: &str, width: usize) -> String {
    " ".repeat(width.saturating_sub(width_of(text))) + text
}

/// Returns a text without tabs and colours, and without characters that could control the terminal.
pub(super) fn one_line(text: &str) -> String {
    let text = without_colours(text);
    let text = clean_line(text.trim_end_matches('\r'));
    // The table may go to standard error, and its widths must include the escapes.
    let text = escape_direction_marks(&text);
    let mut parts = text.split('\t');
    let mut line = parts.next().unwrap_or_default().to_owned();
    let mut column = width_of(&line);
    for part in parts {
        let spaces = TAB_WIDTH - column % TAB_WIDTH;
        line.push_str(&" ".repeat(spaces));
        line.push_str(part);
        column += spaces + width_of(part);
    }
    line
}

/// Returns a value for a cell, unless it has several lines or is too wide.
pub(super) fn cell(value: &str, width: usize) -> Option<String> {
    let value = value.trim();
    // A character has at most four bytes, so most long values need no closer look.
    if value.len() > 4 * width || value.contains('\n') {
        return None;
    }
    Some(one_line(value)).filter(|cell| width_of(cell) <= width)
}

/// Returns a value of a reply for a cell, as [`cell`] does. It is quoted if it could pass for a label.
pub(super) fn value_cell(value: &str, width: usize) -> Option<String> {
    let cell = cell(value, width)?;
    if cell == "-" || LABEL_STARTS.iter().any(|start| cell.starts_with(start)) {
        return Some(format!("\"{cell}\"")).filter(|quoted| width_of(quoted) <= width);
    }
    Some(cell)
}

/// Adds a line of text to `lines`, broken at spaces where that is possible.
pub(super) fn wrap(text: &str, width: usize, lines: &mut Vec<String>) {
    let text = one_line(text);
    let mut rest = text.trim_end();
    loop {
        let mut used = 0;
        let beyond = rest.char_indices().find(|(at, character)| {
            used += character.width().unwrap_or(0);
            used > width && *at > 0
        });
        let Some((end, character)) = beyond else { return lines.push(rest.to_owned()) };
        let fitting = rest.get(..end).unwrap_or_default();
        let space = fitting.rfind(' ').filter(|at| character != ' ' && *at > end / 2);
        let (line, next) = rest.split_at(space.unwrap_or(end));
        lines.push(line.trim_end().to_owned());
        rest = next.trim_start();
    }
}

/// Words in lines.
#[derive(Debug, Default)]
pub(super) struct Filled {
    pub(super) lines: Vec<String>,
    /// The number of things that the lines do not name.
    pub(super) omitted: u64,
}

impl Filled {
    /// Returns true if no word is wider than its line.
    pub(super) fn fits(&self, width: usize) -> bool {
        self.lines.iter().all(|line| width_of(line) <= width)
    }
}

/// Returns the text that ends a list from which some things are omitted.
pub(super) fn more(omitted: u64) -> String {
    format!("+{omitted} more")
}

/// Puts words that stand for `total` things into at most `lines_max` lines, and counts those that do not fit.
pub(super) fn fill(
    words: impl Iterator<Item = Word>,
    total: u64,
    width: usize,
    lines_max: usize,
) -> Filled {
    let (mut lines, mut line, mut omitted) = (Vec::new(), String::new(), total);
    for Word { text, count } in words {
        let left = omitted.saturating_sub(count as u64);
        let is_last_line = |lines: &[String]| lines.len() + 1 >= lines_max;
        let reserve = if is_last_line(&lines) && left > 0 { more(left).len() + 1 } else { 0 };
        if !line.is_empty() && width_of(&line) + 1 + width_of(&text) + reserve > width {
            if is_last_line(&lines) {
                break;
            }
            lines.push(std::mem::take(&mut line));
        }
        if !line.is_empty() {
            line.push(' ');
        }
        line.push_str(&text);
        omitted = left;
    }
    if omitted > 0 && !line.is_empty() {
        let more = more(omitted);
        if width_of(&line) + 1 + more.len() > width && lines.len() + 1 < lines_max {
            lines.push(std::mem::replace(&mut line, more));
        } else {
            line = format!("{line} {more}");
        }
    }
    lines.extend(Some(line).filter(|line| !line.is_empty()));
    Filled { lines, omitted }
}
