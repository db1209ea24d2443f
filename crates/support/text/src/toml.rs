//! The usual causes of syntax errors in TOML.

/// Advice for patterns in TOML, where double quotes change backslashes.
pub const PATTERNS_IN_TOML: &str =
    r"write regular expressions in single quotes, such as '\.mcollective$'";

/// Returns the line at an offset in a text, from 1.
pub fn line_at(text: &str, offset: usize) -> usize {
    1 + text.bytes().take(offset).filter(|byte| *byte == b'\n').count()
}

/// Returns the message of a parser on one line, or the cause of the error if it is a usual one.
/// `offset` is the position of the error in the text.
pub fn toml_problem(message: &str, text: &str, offset: usize) -> String {
    if message.starts_with("missing escaped value") {
        return format!("a backslash in double quotes: {PATTERNS_IN_TOML}");
    }
    let first = text.get(offset..).and_then(|rest| rest.chars().next());
    match first.and_then(|found| Some((found, meant(found)?))) {
        Some((found, meant)) => {
            let code = u32::from(found);
            format!("found the character U+{code:04X}, which looks like {meant}: type {meant}")
        }
        None => message.trim_end().replace('\n', ", "),
    }
}

/// Describes the first control character of a pattern. No pattern needs one: it comes from an escape
/// in double quotes, where TOML reads `\b` as a backspace.
pub fn control_character(text: &str) -> Option<String> {
    let character = text.chars().find(|c| c.is_control())?;
    let names = [
        ('\u{8}', "a backspace (\\b)"),
        ('\t', "a tab (\\t)"),
        ('\n', "a line feed (\\n)"),
        ('\u{c}', "a form feed (\\f)"),
        ('\r', "a carriage return (\\r)"),
        ('\u{1b}', "an escape character (\\e)"),
    ];
    let known = names.iter().find(|(known, _)| *known == character);
    let other = || format!("the control character U+{:04X}", u32::from(character));
    Some(known.map_or_else(other, |(_, name)| (*name).to_owned()))
}

/// Returns the character that a person meant. Web pages and word processors contain others that look
/// the same.
fn meant(found: char) -> Option<&'static str> {
    match found {
        '\u{a0}' | '\u{2007}' | '\u{202f}' | '\u{3000}' => Some("a space"),
        '“' | '”' | '„' | '‟' => Some("a double quote"),
        '‘' | '’' | '‚' | '‛' => Some("a single quote"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usual_causes_are_named() {
        for (message, value, problem) in [
            ("missing escaped value, expected `b`", ".ops", "a backslash in double quotes: write"),
            ("missing opening quote", "\u{a0}\"a\"", "U+00A0, which looks like a space"),
            ("string values must be quoted", "“a”", "U+201C, which looks like a double quote"),
            ("invalid array\nexpected `]`\n", "]", "invalid array, expected `]`"),
        ] {
            let found = toml_problem(message, &format!("a = {value}"), 4);
            assert!(found.contains(problem), "{found}");
        }
    }

    #[test]
    fn lines_are_counted_from_1() {
        let text = "ä = 1\nb = 2\n";
        assert_eq!([0, 6, 7, 100].map(|offset| line_at(text, offset)), [1, 1, 2, 3]);
    }
}
