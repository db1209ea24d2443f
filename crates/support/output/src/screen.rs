//! Standard output and standard error: their width, colours, and how to write to them.

use std::{
    borrow::Cow,
    io::{self, IsTerminal, Write},
    sync::atomic::{AtomicBool, Ordering},
};

use crate::{render, table::Table, text::clean};

/// True once a write has found that standard output has no reader.
static CLOSED: AtomicBool = AtomicBool::new(false);

/// The capabilities of standard output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Screen {
    /// The width in characters. If `None`, rows are not wrapped.
    pub width: Option<u16>,
    /// True if colours are shown.
    pub colour: bool,
}

impl Screen {
    /// Determines the capabilities from the terminal and the environment.
    ///
    /// The width is that of the terminal. If the output goes elsewhere, `COLUMNS` sets the width;
    /// without it, rows are not wrapped, for `grep` and `awk`. Colours are used on a terminal
    /// unless `NO_COLOR` is set (<https://no-color.org>).
    pub fn detect() -> Self {
        let terminal = io::stdout().is_terminal();
        let measured = if terminal { comfy_table::Table::new().width() } else { None };
        let columns = || std::env::var("COLUMNS").ok()?.parse().ok();
        let plain = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        Self {
            width: measured.or_else(columns).filter(|width| *width > 0),
            colour: terminal && !plain,
        }
    }

    /// Returns a screen without a limited width, which shows every column and does not wrap rows.
    #[must_use]
    pub const fn wide(self) -> Self {
        Self { width: None, ..self }
    }

    /// Writes tables to standard output, separated by empty lines. If a table has no rows, its
    /// message goes to standard error.
    ///
    /// Fails if standard output cannot be written. A closed pipe is not an error.
    pub fn show_tables(self, tables: &[Table]) -> io::Result<()> {
        let (empty, full): (Vec<_>, Vec<_>) =
            tables.iter().partition(|table| table.rows.is_empty());
        let drawn: Vec<String> = full.into_iter().map(|table| render::table(table, self)).collect();
        print(&drawn.join("\n"))?;
        empty.into_iter().filter_map(|table| table.empty.as_ref()).for_each(message);
        Ok(())
    }
}

/// Clears the terminal and moves the cursor to its top.
pub fn clear() -> io::Result<()> {
    print("\u{1b}[2J\u{1b}[H")
}

/// Writes to standard output. A closed pipe, as after `| head`, is not an error.
pub fn print(text: &str) -> io::Result<()> {
    let mut stdout = StandardOutput::default();
    match stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush()) {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {
            CLOSED.store(true, Ordering::Relaxed);
            Ok(())
        }
        result => result,
    }
}

/// Returns true if [`print()`] has found that the reader of standard output has ended.
pub fn is_closed() -> bool {
    CLOSED.load(Ordering::Relaxed)
}

/// Prints a message to standard error. Control characters are replaced, because some texts come
/// from other hosts and could control the terminal.
pub fn message(text: impl std::fmt::Display) {
    // A closed pipe or a full disk must not end the command, and cannot be reported anywhere.
    writeln!(io::stderr(), "{}", escape_direction_marks(&clean(&text.to_string()))).ok();
}

/// Standard output. At a terminal, it [escapes the characters](escape_direction_marks) that change the
/// direction of text. Each write must consist of whole characters.
#[derive(Debug)]
pub struct StandardOutput {
    is_terminal: bool,
}

impl Default for StandardOutput {
    fn default() -> Self {
        Self { is_terminal: io::stdout().is_terminal() }
    }
}

impl Write for StandardOutput {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.is_terminal {
            let text = String::from_utf8_lossy(bytes);
            io::stdout().write_all(escape_direction_marks(&text).as_bytes())?;
        } else {
            io::stdout().write_all(bytes)?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stdout().flush()
    }
}

/// Escapes the invisible characters that change the direction of text (Unicode's `Bidi_Control`),
/// because they let a text from another host reorder its line. The form is that of JSON, such as
/// `\u202e`, so a JSON document keeps its meaning.
pub fn escape_direction_marks(text: &str) -> Cow<'_, str> {
    let is_mark = |c: char| matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    if !text.contains(is_mark) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        if is_mark(c) {
            escaped.push_str(&format!("\\u{:04x}", u32::from(c)));
        } else {
            escaped.push(c);
        }
    }
    Cow::Owned(escaped)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn direction_marks_are_escaped_as_in_json_and_letters_stay() {
        let text = "a\u{202e}b\u{2066}\u{200f}שלום";
        assert_eq!(escape_direction_marks(text), "a\\u202eb\\u2066\\u200fשלום");
        let json = escape_direction_marks(&crate::document::json_value(text)).into_owned();
        assert_eq!(serde_json::from_str::<String>(&json).unwrap(), text);
    }
}
