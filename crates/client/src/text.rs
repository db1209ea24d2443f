//! Helpers for text from nodes and other sources.

pub(crate) use antiphon_output::text::{clean, clean_line, cut};
use antiphon_playbook::HERE;

/// The maximum width of a column. One long text must not push all others away, and formatting
/// panics for widths above 65,535.
const COLUMN_MAX: usize = 200;

/// Joins the lines of a message, and replaces characters that could control the terminal. With line
/// feeds, text from another host could add messages that look like ours.
pub(crate) fn message_line(text: &str) -> String {
    let line = text.lines().collect::<Vec<_>>().join(" ");
    clean_line(&line).into_owned()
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

/// Returns the names of at most `max` nodes, and the number of the others. An empty name means this
/// host.
pub fn some_nodes<'a>(nodes: impl IntoIterator<Item = &'a str>, max: usize) -> String {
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
    fn a_column_is_as_wide_as_its_longest_text_within_bounds() {
        assert_eq!(column(["ü", "abc"].iter()), 3);
        let width = column([String::from("x").repeat(100_000)].iter());
        assert_eq!(format!("{:<width$}", "a").len(), 200);
    }
}
