//! Text that is safe for a terminal.

use std::borrow::Cow;

const ESCAPE: char = '\u{1b}';

/// Replaces control characters other than line feeds and tabs, because text from another host must
/// not control the user's terminal.
pub fn clean(text: &str) -> Cow<'_, str> {
    without(text, |c| c.is_control() && !matches!(c, '\n' | '\t'))
}

/// Replaces all control characters except tabs. With line feeds, text from another host could add
/// lines that look like ours.
pub fn clean_line(text: &str) -> Cow<'_, str> {
    without(text, |c| c.is_control() && c != '\t')
}

fn without(text: &str, unwanted: impl Fn(char) -> bool + Copy) -> Cow<'_, str> {
    if text.contains(unwanted) {
        Cow::Owned(text.replace(unwanted, "\u{fffd}"))
    } else {
        Cow::Borrowed(text)
    }
}

/// Removes the sequences that set colours and styles, which Puppet prints even without a terminal.
pub fn without_colours(text: &str) -> Cow<'_, str> {
    if !text.contains(ESCAPE) {
        return Cow::Borrowed(text);
    }
    let (mut plain, mut rest) = (String::new(), text);
    while let Some(start) = rest.find(ESCAPE) {
        let (before, sequence) = rest.split_at(start);
        let length = colour_length(sequence.as_bytes());
        plain.push_str(before);
        plain.extend(length.is_none().then_some(ESCAPE));
        rest = sequence.split_at(length.unwrap_or(1)).1;
    }
    Cow::Owned(plain + rest)
}

/// Returns the length of the colour sequence (ECMA-48's SGR) with which a text begins.
pub fn colour_length(text: &[u8]) -> Option<usize> {
    let parameters = text.strip_prefix(b"\x1b[")?;
    let count = parameters.iter().position(|byte| !matches!(byte, b'0'..=b'9' | b';' | b':'))?;
    let rest = parameters.get(count..)?.strip_prefix(b"m")?;
    // grep and gcc also clear the rest of the line after each colour.
    Some(text.len() - rest.strip_prefix(b"\x1b[K").unwrap_or(rest).len())
}

/// Shortens a text to `width` characters. The last one is `…` if some are left out.
pub fn cut(text: &str, width: usize) -> String {
    if text.chars().count() <= width {
        return text.to_owned();
    }
    text.chars().take(width.saturating_sub(1)).chain(['…']).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lines_and_tabs_are_left_of_control_characters() {
        assert_eq!(clean("a\n\tb"), "a\n\tb");
        assert_eq!(clean("\u{1b}[31mred\u{7}\r"), "\u{fffd}[31mred\u{fffd}\u{fffd}");
        assert_eq!(clean_line("a\n\tb\u{9b}"), "a\u{fffd}\tb\u{fffd}");
    }
}
