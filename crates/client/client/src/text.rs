//! Helpers for text from nodes and other sources.

pub(crate) mod error_line;

use std::borrow::Cow;

use antiphon_output::screen::escape_direction_marks;
pub(crate) use antiphon_output::text::{clean_line, cut};
use antiphon_playbook::HERE;
pub(crate) use antiphon_text::printable::{colour_length, without_colours};

/// The maximum width of a column. One long text must not push all others away, and formatting
/// panics for widths above 65,535.
const COLUMN_MAX: usize = 200;
const ESCAPE: char = '\u{1b}';

/// Removes colours, converts the line endings of Windows, and replaces all control characters other than
/// line feeds and tabs, because text from a node must not control the user's terminal.
pub(crate) fn clean(text: &str) -> Cow<'_, str> {
    use antiphon_output::text::clean as printable;
    if !text.contains(['\r', ESCAPE]) {
        return printable(text);
    }
    let text = without_colours(text);
    // Some programs of Windows end lines with two carriage returns, and agents may remove the last
    // line feed. A carriage return within a line is still replaced, because it would overwrite the line.
    let lines = text.split('\n').map(|line| printable(line.trim_end_matches('\r')));
    Cow::Owned(lines.collect::<Vec<_>>().join("\n"))
}

/// Joins the lines of a message, and replaces characters that could control the terminal. With line
/// feeds, text from another host could add messages that look like ours.
pub(crate) fn message_line(text: &str) -> String {
    let line = clean(text).lines().collect::<Vec<_>>().join(" ");
    escape_direction_marks(&line).into_owned()
}

/// Shortens a long text to so many characters from its start and its end, with `…` between them.
pub(crate) fn cut_middle(text: &str, start: usize, end: usize) -> String {
    let length = text.chars().count();
    if length <= start + end {
        return text.to_owned();
    }
    text.chars().take(start).chain(['…']).chain(text.chars().skip(length - end)).collect()
}

/// Returns true if a shell, `xargs` or `ssh` can only take this text for the name of one host, and not
/// for an option, a path, a pattern or a URI.
pub(crate) fn is_plain_name(name: &str) -> bool {
    let is_plain = |c: char| c.is_alphanumeric() || matches!(c, '-' | '_' | '.');
    !name.is_empty() && !name.starts_with(['-', '.']) && name.chars().all(is_plain)
}

/// Returns the width of a column for these texts, in characters. Longer texts are not cut.
pub(crate) fn column<T: AsRef<str>>(texts: impl Iterator<Item = T>) -> usize {
    texts.map(|text| text.as_ref().chars().count()).max().unwrap_or(0).min(COLUMN_MAX)
}

/// Returns the number of lines that these take after a terminal has wrapped them.
pub(crate) fn height_at_terminal<'a>(
    lines: impl Iterator<Item = &'a str>,
    columns: usize,
) -> usize {
    lines.map(|line| line.chars().count().div_ceil(columns).max(1)).sum()
}

/// Returns the names of at most `max` nodes, and the number of the others. An empty name means this
/// host.
pub(crate) fn some_nodes<'a>(nodes: impl IntoIterator<Item = &'a str>, max: usize) -> String {
    let mut nodes = nodes.into_iter().map(|node| if node == HERE { "this host" } else { node });
    let named = nodes.by_ref().take(max).collect::<Vec<_>>().join(", ");
    match nodes.count() {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_has_one_line() {
        assert_eq!(message_line("  no\r\nsuch\u{9b} file\n"), "  no such\u{fffd} file");
    }

    #[test]
    fn carriage_returns_are_dropped_only_at_the_end_of_a_line() {
        assert_eq!(clean("a\r\nb\r\r\n\r\nc\rd\r"), "a\nb\n\nc\u{fffd}d");
    }

    #[test]
    fn colours_are_removed_and_other_sequences_stay_visible() {
        assert_eq!(clean("\u{1b}[1;31mError: no\u{1b}[0m\r\n\u{1b}[mé"), "Error: no\né");
        assert_eq!(clean("\u{1b}[2J \u{1b}[31"), "\u{fffd}[2J \u{fffd}[31");
        assert_eq!(clean("\u{1b}\u{1b}[m[31m"), "\u{fffd}[31m");
    }

    #[test]
    fn a_column_is_as_wide_as_its_longest_text_within_bounds() {
        assert_eq!(column(["ü", "abc"].iter()), 3);
        let width = column([String::from("x").repeat(100_000)].iter());
        assert_eq!(format!("{:<width$}", "a").len(), 200);
    }
}
