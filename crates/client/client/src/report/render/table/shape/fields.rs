//! Divides a text into its wording, and the fields that may differ on every node.
//!
//! Exit codes and versions look like numbers, but belong to the wording: nodes that differ in them have
//! given different answers, however many different ones there are.

use super::quantity::{
    digits, letters, number_length, size_length, starts_with_month, starts_with_weekday,
    time_length,
};
use crate::text::colour_length;

/// Limit on the fields of one row. Further ones count as wording.
pub(super) const FIELDS_MAX: usize = 500;
/// The end of each value in a wording. Like the placeholders, it begins with a character that is escaped.
pub(super) const END_OF_COLUMN: &str = "\0|";
const ESCAPED_NUL: &str = "\0z";

/// The number of characters from which hexadecimal digits are an id, rather than a word.
const ID_LENGTH_MIN: usize = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FieldKind {
    /// The name of the node itself.
    Name,
    /// A number, with its unit if it is a size.
    Number,
    /// A number before a percent sign.
    Percentage,
    /// A date, a time of day or a duration.
    Time,
    /// An address, a checksum or a UUID.
    Id,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Field<'t> {
    pub(super) kind: FieldKind,
    pub(super) column: usize,
    /// The position in the value of that column.
    pub(super) start: usize,
    pub(super) text: &'t str,
}

/// The names by which a node's text may refer to the node. Unused ones are empty.
#[derive(Clone, Copy, Default)]
pub(super) struct OwnNames<'n>([&'n str; 2]);

/// The wording and the fields of the values of one row.
#[derive(Default)]
pub(super) struct Scan<'t> {
    pub(super) wording: String,
    pub(super) fields: Vec<Field<'t>>,
    columns: usize,
}

/// The beginning of a text, with its length.
enum Token {
    Field(FieldKind, usize),
    Wording(usize),
}

impl<'n> OwnNames<'n> {
    /// Returns the full name of a node, and its host name. A name without a digit, such as `nginx`, counts
    /// as an ordinary word if the text of another node has it too.
    pub(super) fn of(node: &'n str, other_text: &str) -> Self {
        let host = node.split('.').next().filter(|host| host.contains(char::is_alphabetic));
        let own = |name: &'n str| {
            let is_distinct = name.bytes().any(|byte| byte == b'.' || byte.is_ascii_digit());
            if is_distinct || !other_text.contains(name) { name } else { "" }
        };
        Self([own(node), own(host.unwrap_or_default())])
    }

    /// Returns the length of the name with which a text begins.
    fn length_in(self, text: &[u8]) -> Option<usize> {
        let length = |name: &str| {
            let ([first, ..], [wanted, ..]) = (text, name.as_bytes()) else { return None };
            if *first | 0x20 != *wanted | 0x20 {
                return None;
            }
            let (start, after) = text.split_at_checked(name.len())?;
            let is_name = start == name.as_bytes() || start.eq_ignore_ascii_case(name.as_bytes());
            (is_name && !starts_word(after)).then_some(name.len())
        };
        let Self([full, host]) = self;
        length(full).or_else(|| length(host))
    }
}

impl<'t> Scan<'t> {
    pub(super) fn clear(&mut self) {
        self.wording.clear();
        self.fields.clear();
        self.columns = 0;
    }

    /// Adds a value that has no fields.
    pub(super) fn add_exact(&mut self, text: &str) {
        self.wording.push_str(&text.replace('\0', ESCAPED_NUL));
        self.end_column();
    }

    /// Adds a value. Its wording ignores the widths of gaps, because programs align their numbers.
    pub(super) fn add(&mut self, text: &'t str, names: OwnNames<'_>) {
        let bytes = text.as_bytes();
        let part = |start: usize, end: usize| text.get(start..end).unwrap_or_default();
        // The wording has the text up to `copied`.
        let mut copied = 0;
        let initial = names.0.iter().find_map(|name| name.bytes().next()).unwrap_or(0);
        let mut rest = bytes;
        loop {
            rest = skip_plain_text(rest, initial);
            if rest.is_empty() {
                break;
            }
            let at = bytes.len() - rest.len();
            let before = bytes.split_at(at).0;
            let (length, replacement) = match rest {
                [b'0'..=b'9' | b'a'..=b'z' | b'A'..=b'Z', ..] => match token(before, rest, names) {
                    Token::Field(kind, length) if self.fields.len() < FIELDS_MAX => {
                        let start = at - usize::from(copied < at && ends_in_sign(before));
                        self.wording.push_str(part(copied, start).trim_end_matches(' '));
                        let (column, text) = (self.columns, part(start, at + length));
                        self.fields.push(Field { kind, column, start, text });
                        copied = at;
                        (length, Some(kind.placeholder()))
                    }
                    Token::Field(_, length) | Token::Wording(length) => (length, None),
                },
                [b' ', b' ', ..] => {
                    let length = rest.iter().take_while(|byte| **byte == b' ').count();
                    let is_indent = matches!(before, [] | [.., b'\n']);
                    let is_before_field =
                        matches!(rest.get(length), Some(b'0'..=b'9' | b'-' | b'+'));
                    (length, (!is_indent && !is_before_field).then_some(" "))
                }
                [0, ..] => (1, Some(ESCAPED_NUL)),
                [0x1b, ..] => (colour_length(rest).unwrap_or(1), None),
                _ => (1, None),
            };
            if let Some(replacement) = replacement {
                self.wording.push_str(part(copied, at));
                if replacement != " " && self.wording.ends_with(' ') {
                    self.wording.pop();
                }
                self.wording.push_str(replacement);
                copied = at + length;
            }
            rest = rest.split_at(length).1;
        }
        self.wording.push_str(part(copied, text.len()));
        self.end_column();
    }

    fn end_column(&mut self) {
        self.wording.push_str(END_OF_COLUMN);
        self.columns += 1;
    }
}

impl FieldKind {
    fn placeholder(self) -> &'static str {
        match self {
            Self::Name => "\0h",
            // An id may happen to have only decimal digits.
            Self::Number | Self::Percentage | Self::Id => "\0n",
            Self::Time => "\0t",
        }
    }
}

/// Skips the words, punctuation and indents that cannot begin a field, which are most of a text. `initial` is
/// the first letter of the node's name.
fn skip_plain_text(text: &[u8], initial: u8) -> &[u8] {
    let mut rest = text;
    loop {
        match rest {
            [] | [0 | 0x1b | b'0'..=b'9', ..] | [b' ', b' ', ..] => return rest,
            [first @ (b'a'..=b'z' | b'A'..=b'Z'), ..] => {
                let mut after = rest;
                while let [b'a'..=b'z' | b'A'..=b'Z', tail @ ..] = after {
                    after = tail;
                }
                let may_be_field = match (*first, after) {
                    _ if *first | 0x20 == initial | 0x20 => true,
                    (b'a'..=b'f' | b'A'..=b'F', [b'0'..=b':' | b'-', ..]) => true,
                    (b'A'..=b'Z', [b' ' | b',' | b'/' | b'0'..=b'9', ..]) => {
                        starts_with_month(rest) || starts_with_weekday(rest)
                    }
                    _ => false,
                };
                if may_be_field {
                    return rest;
                }
                rest = after;
            }
            [b'\n', indented @ ..] => {
                rest = indented;
                while let [b' ', tail @ ..] = rest {
                    rest = tail;
                }
            }
            [_, tail @ ..] => rest = tail,
        }
    }
}

/// Reads the beginning of `rest`, which is a letter or a digit.
fn token(before: &[u8], rest: &[u8], names: OwnNames<'_>) -> Token {
    let is_in_word = matches!(before, [.., b'0'..=b'9' | b'a'..=b'z' | b'A'..=b'Z']);
    if !is_in_word {
        if let Some(length) = names.length_in(rest) {
            return Token::Field(FieldKind::Name, length);
        }
        if let Some(length) = id_length(rest) {
            return Token::Field(FieldKind::Id, length);
        }
        if let Some(length) = time_length(rest) {
            return Token::Field(FieldKind::Time, length);
        }
    }
    let length = number_length(rest);
    if length == 0 {
        return Token::Wording(letters(rest));
    }
    let (number, after) = rest.split_at(length);
    if let [b'.', ..] = after
        && let Some(length) = address_length(rest)
    {
        return Token::Field(FieldKind::Id, length);
    }
    let has_dot = digits(number) < length;
    let continues = matches!(after, [b'.' | b'-' | b'~' | b'+' | b'_', next, ..] if next.is_ascii_alphanumeric());
    let follows_name = is_in_word || matches!(before, [.., b'a'..=b'z' | b'A'..=b'Z', b'/']);
    if (has_dot && (continues || follows_name || is_short_version(before, number, after)))
        || is_before_code(before)
    {
        let is_part = |byte: &&u8| byte.is_ascii_alphanumeric() || b".-~+_".contains(byte);
        return Token::Wording(rest.iter().take_while(is_part).count());
    }
    let kind = if matches!(after, [b'%', ..]) { FieldKind::Percentage } else { FieldKind::Number };
    Token::Field(kind, length + size_length(after))
}

fn starts_word(text: &[u8]) -> bool {
    matches!(text, [b'0'..=b'9' | b'a'..=b'z' | b'A'..=b'Z', ..])
}

/// Returns true if a text ends in the sign of a number, and not in a hyphen.
fn ends_in_sign(text: &[u8]) -> bool {
    matches!(text, [b'-' | b'+'] | [.., b' ' | b'\t' | b'\n' | b'=' | b':' | b'(', b'-' | b'+'])
}

/// Returns the length of the hexadecimal id with which a text begins. It may have hyphens and colons.
fn id_length(text: &[u8]) -> Option<usize> {
    let (mut length, mut rest) = (0, text);
    let (mut has_digit, mut has_letter) = (false, false);
    while let [byte, after @ ..] = rest {
        match byte {
            b'0'..=b'9' => has_digit = true,
            b'a'..=b'f' | b'A'..=b'F' => has_letter = true,
            b'x' if length == 1 && has_digit => has_letter = true,
            b':' | b'-'
                if matches!(after, [b':' | b'0'..=b'9' | b'a'..=b'f' | b'A'..=b'F', ..]) => {}
            _ => break,
        }
        length += 1;
        rest = after;
    }
    if length >= ID_LENGTH_MIN && has_digit && has_letter && !starts_word(rest) {
        return Some(length);
    }
    None
}

/// Returns the length of the IPv4 address with which a text begins.
fn address_length(text: &[u8]) -> Option<usize> {
    let mut length = digits(text);
    for _ in 0..3 {
        let [b'.', rest @ ..] = text.split_at(length).1 else { return None };
        length += 1 + Some(digits(rest)).filter(|count| (1..=3).contains(count))?;
    }
    let is_version = matches!(text.split_at(length).1, [b'-' | b'~' | b'+', ..]);
    (!is_version).then_some(length)
}

/// Returns true for the number in a whole value such as `12.4` or `Python 3.11`.
fn is_short_version(before: &[u8], number: &[u8], after: &[u8]) -> bool {
    after.is_empty() && !number.starts_with(b"0") && before.len() <= letters(before) + 1
}

/// Returns true if the number that follows this text is a code or a version.
fn is_before_code(text: &[u8]) -> bool {
    let mut rest = text;
    while let [start @ .., b' ' | b'\t' | b'=' | b':' | b'"' | b'(' | b'#'] = rest {
        rest = start;
    }
    if let [.., b'H', b'T', b'T', b'P', b'/', _] | [.., b'H', b'T', b'T', b'P', b'/', _, b'.', _] =
        rest
    {
        return true;
    }
    let ([rest @ .., b' ', b'w', b'i', b't', b'h'] | rest) = rest;
    let mut start = rest;
    while let [earlier @ .., b'a'..=b'z' | b'A'..=b'Z'] = start {
        start = earlier;
    }
    let word = rest.split_at(start.len()).1;
    // The first letter rules out most words, and is cheaper to compare.
    matches!(
        word,
        [b'c' | b'e' | b'h' | b'r' | b's' | b'v' | b'C' | b'E' | b'H' | b'R' | b'S' | b'V', ..]
    ) && is_word_before_code(&word.to_ascii_lowercase())
}

#[rustfmt::skip]
fn is_word_before_code(word: &[u8]) -> bool {
    matches!(
        word,
        b"code" | b"curl" | b"errno" | b"error" | b"exit" | b"exitcode" | b"exited" | b"exitstatus" | b"http"
            | b"rc" | b"release" | b"result" | b"returned" | b"signal" | b"status" | b"v" | b"version"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scan(text: &str) -> Scan<'_> {
        let mut scan = Scan::default();
        scan.add(text, OwnNames::of("web1.example.net", ""));
        scan
    }

    fn fields(text: &str) -> Vec<&str> {
        scan(text).fields.iter().map(|field| field.text).collect()
    }

    #[test]
    fn names_times_sizes_and_ids_are_fields() {
        for (text, expected) in [
            ("WEB1 web1.example.net web12", &["WEB1", "web1.example.net", "12"][..]),
            (
                "since Mon 2027-01-04 09:12:33 UTC; 1 week 2 days ago",
                &["Mon 2027-01-04 09:12:33", "1 week 2 days"],
            ),
            ("Jan  4 09:12:33 web1 sshd[812]: May fail", &["Jan  4 09:12:33", "web1", "812"]),
            ("at 2027-01-04T09:12:33.120Z, 4 Jan 2027", &["2027-01-04T09:12:33.120Z, 4 Jan 2027"]),
            ("up 3 days,  4:05,  2 users", &["3 days,  4:05", "2"]),
            ("5.2M of 12 GiB, 99%, offset -0.003 s", &["5.2M", "12 GiB", "99", "-0.003 s"]),
            (
                "10.0.3.7:22 52:54:00:ab:12:01 3f9a01bc-77aa",
                &["10.0.3.7", "22", "52:54:00:ab:12:01", "3f9a01bc-77aa"],
            ),
            ("\u{1b}[0;32mgrün 7", &["7"]),
        ] {
            assert_eq!(fields(text), expected, "{text}");
        }
    }

    #[test]
    fn codes_and_versions_are_not_fields() {
        for text in [
            "exit code 1",
            "(code=exited, status=203/EXEC)",
            "exited with 2",
            "HTTP/1.1 503 Service Unavailable",
            r#"{"exit_code":3}"#,
            "ERROR 1205",
            "3.0.11-1~deb12u2 6.1.0-18-amd64 1.0-3 v2 go1.21",
            "12.4",
            "Python 3.11",
        ] {
            assert_eq!(fields(text), [""; 0], "{text}");
        }
    }

    #[test]
    fn wording_ignores_alignment_and_cannot_be_forged() {
        assert_eq!(scan("a   5G  b\n├─ 99").wording, scan("a 120M b\n├─100").wording);
        assert_ne!(scan("a\0n").wording, scan("a 1").wording);
    }

    #[test]
    fn name_that_other_nodes_print_too_is_an_ordinary_word() {
        let length = |other| OwnNames::of("nginx.example.net", other).length_in(b"nginx is up");
        assert_eq!((length("nginx is up"), length("mail is up")), (None, Some(5)));
    }
}
