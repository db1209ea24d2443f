//! Tables as data, independent of how they are drawn.

use std::borrow::Cow;

/// A table, or a list of names and values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Table {
    /// The columns from left to right. There is at least one.
    pub columns: Vec<Column>,
    /// The rows. Each has one cell for every column.
    pub rows: Vec<Vec<Cell>>,
    /// The message for standard error if there are no rows.
    pub empty: Option<Cow<'static, str>>,
    /// The greatest number of lines for a wrapped row. The rest is cut off. `None` means no limit.
    pub lines_max: Option<usize>,
}

/// One column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Column {
    /// The header. If all headers are empty, the table has no header line.
    pub name: &'static str,
    /// The alignment of the cells.
    pub align: Align,
    /// The condition for showing the column.
    pub room: Room,
    /// The greatest width on a terminal. Longer texts are wrapped.
    pub width_max: Option<u16>,
}

/// The alignment of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Align {
    /// Left, for words.
    Left,
    /// Right, for numbers.
    Right,
}

/// The condition for showing a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Room {
    /// The column is always shown.
    Always,
    /// The column is shown if the terminal is wide enough to show it without wrapping others.
    IfWide,
    /// The column is shown if the terminal is wide enough to show it without breaking words.
    IfWordsFit,
}

/// One cell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cell {
    /// The text, on one line.
    pub text: String,
    /// The meaning of the value.
    pub tone: Tone,
    /// The exact number behind the text. The column is sorted by it.
    pub number: Option<u64>,
}

/// The meaning of a value, which can be shown as a colour.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Tone {
    /// A neutral value.
    #[default]
    Plain,
    /// A good value.
    Good,
    /// A value that the operator should look at.
    Warning,
    /// A value that shows a problem.
    Problem,
}

impl Table {
    /// Creates a table without rows.
    pub fn new(columns: Vec<Column>) -> Self {
        Self { columns, rows: Vec::new(), empty: None, lines_max: None }
    }

    /// Sets the message that is shown if the table has no rows.
    #[must_use]
    pub fn or_say(self, empty: &'static str) -> Self {
        Self { empty: Some(empty.into()), ..self }
    }

    /// Sets the rows.
    #[must_use]
    pub fn with_rows(self, rows: impl IntoIterator<Item = Vec<Cell>>) -> Self {
        Self { rows: rows.into_iter().collect(), ..self }
    }

    /// Limits each row to this number of lines, because texts from elsewhere can have any length.
    #[must_use]
    pub fn cut_after(self, lines: usize) -> Self {
        Self { lines_max: Some(lines), ..self }
    }

    /// Creates a list of names and values, without a header.
    pub fn pairs(pairs: Vec<(&'static str, Cell)>) -> Self {
        let rows = pairs.into_iter().map(|(name, value)| vec![name.into(), value]).collect();
        Self { rows, ..Self::new(vec![Column::words(""), Column::words("")]) }
    }

    /// Adds a column at the left, with the same cell in every row.
    #[must_use]
    pub fn led_by(mut self, column: Column, cell: &Cell) -> Self {
        self.columns.insert(0, column);
        self.rows.iter_mut().for_each(|row| row.insert(0, cell.clone()));
        self
    }

    /// Returns true if the table has a header line.
    pub fn has_header(&self) -> bool {
        self.columns.iter().any(|column| !column.name.is_empty())
    }
}

impl Column {
    /// Creates a column of words that is always shown.
    pub const fn words(name: &'static str) -> Self {
        Self { name, align: Align::Left, room: Room::Always, width_max: None }
    }

    /// Creates a column of numbers that is always shown.
    pub const fn numbers(name: &'static str) -> Self {
        Self { name, align: Align::Right, room: Room::Always, width_max: None }
    }

    /// Makes the column optional: it is shown only if there is room.
    #[must_use]
    pub const fn if_wide(self) -> Self {
        Self { room: Room::IfWide, ..self }
    }

    /// Makes the column optional: it is shown only if no word of the table has to be broken for it.
    #[must_use]
    pub const fn if_words_fit(self) -> Self {
        Self { room: Room::IfWordsFit, ..self }
    }

    /// Limits the width of the column. Longer texts are wrapped, so that they leave room for other
    /// columns.
    #[must_use]
    pub const fn at_most(self, width: u16) -> Self {
        Self { width_max: Some(width), ..self }
    }
}

impl Cell {
    /// Creates a cell for an optional value, with `-` for `None`.
    pub fn optional<T: ToString>(value: Option<T>) -> Self {
        value.map_or_else(|| "-".into(), |value| value.to_string().into())
    }

    /// Creates a cell with a readable text and the exact number behind it.
    pub fn measure(text: impl Into<Self>, number: u64) -> Self {
        Self { number: Some(number), ..text.into() }
    }

    /// Sets the meaning of the value.
    #[must_use]
    pub fn tone(self, tone: Tone) -> Self {
        Self { tone, ..self }
    }
}

impl From<String> for Cell {
    /// Converts a text. Control characters are replaced, because some texts come from peers and
    /// could break lines or control the terminal.
    fn from(text: String) -> Self {
        let text = if text.contains(char::is_control) {
            text.replace(char::is_control, "\u{fffd}")
        } else {
            text
        };
        Self { text, tone: Tone::Plain, number: None }
    }
}

impl From<&str> for Cell {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl From<u64> for Cell {
    fn from(number: u64) -> Self {
        Self::measure(number.to_string(), number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cell_cannot_drive_the_terminal() {
        assert_eq!(Cell::from("a\u{1b}[2J\nb").text, "a\u{fffd}[2J\u{fffd}b");
    }
}
