//! JSON strings as written in the text, and keys that Go would treat as equal.

use std::borrow::Cow;

use super::Span;
use crate::fault::Fault;

/// The text between the quotes of a JSON string, with its escapes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RawText<'a> {
    body: &'a str,
    start: usize,
    escaped: bool,
}

impl Default for RawText<'_> {
    /// Returns the empty string.
    fn default() -> Self {
        Self { body: "", start: 0, escaped: false }
    }
}

impl<'a> RawText<'a> {
    /// Reads the string whose opening quote is at offset `quote` of `text`, and checks its escapes.
    pub(super) fn scan(text: &'a str, quote: usize) -> Result<Self, Fault> {
        let bytes = text.as_bytes();
        let start = quote + 1;
        let mut at = start;
        let (mut escaped, mut has_control) = (false, false);
        loop {
            let rest = bytes.get(at..).unwrap_or_default();
            let Some(offset) = find_special(rest) else {
                return Err(Fault::NotJson { at: bytes.len(), expected: "the end of a string" });
            };
            at += offset;
            match rest.get(offset) {
                Some(b'"') => break,
                Some(b'\\') => {
                    escaped = true;
                    at += escape_len(rest.get(offset..).unwrap_or_default())
                        .ok_or(Fault::NotJson { at, expected: "an escape" })?;
                }
                _ => {
                    has_control = true;
                    at += 1;
                }
            }
        }
        if has_control {
            return Err(Fault::NotJson {
                at: start,
                expected: "a string without control characters",
            });
        }
        Ok(Self { body: Span { start, end: at }.of(text), start, escaped })
    }

    /// Creates a value from text between quotes that was scanned before.
    pub(crate) fn scanned(body: &'a str, escaped: bool) -> Self {
        Self { body, start: 0, escaped }
    }

    /// Returns the text as written, with its escapes.
    pub(crate) fn body(&self) -> &'a str {
        self.body
    }

    /// Returns the position of the text, without its quotes.
    pub(crate) fn span(&self) -> Span {
        Span { start: self.start, end: self.start + self.body.len() }
    }

    /// Returns true if the text contains escapes.
    pub(crate) fn is_escaped(&self) -> bool {
        self.escaped
    }

    /// Returns the text without escapes. An unpaired surrogate becomes U+FFFD, as in Go.
    pub(crate) fn decode(&self) -> Cow<'a, str> {
        if self.escaped { Cow::Owned(unescape(self.body)) } else { Cow::Borrowed(self.body) }
    }

    /// Returns the text without escapes, as an owned string.
    pub(crate) fn into_string(self) -> String {
        self.decode().into_owned()
    }

    /// Returns the index of this key in `known`. Returns an error if it is another spelling of a
    /// known key.
    pub(super) fn find_in(&self, known: &'static [&'static str]) -> Result<Option<usize>, Fault> {
        if !self.escaped
            && let Some(index) = known.iter().position(|key| *key == self.body)
        {
            return Ok(Some(index));
        }
        let spelled = self.decode();
        match known.iter().find(|key| folds_to(&spelled, key)) {
            Some(key) => Err(Fault::AmbiguousKey { key, at: self.start }),
            None => Ok(None),
        }
    }
}

/// Returns the offset of the first quote, backslash or control character.
///
/// Long strings are searched in blocks, which the compiler vectorises, and the rest in words. Most
/// strings of a transport are so short that calling `memchr` would cost more than it saves.
fn find_special(bytes: &[u8]) -> Option<usize> {
    let is_special = |byte: u8| byte < b' ' || byte == b'"' || byte == b'\\';
    let (blocks, _) = bytes.as_chunks::<32>();
    let is_plain = |block: &&[u8; 32]| {
        block.iter().fold(0, |found, byte| found | u8::from(is_special(*byte))) == 0
    };
    let searched = blocks.iter().take_while(is_plain).count() * 32;
    let (words, rest) = bytes.get(searched..)?.as_chunks::<8>();
    for (index, word) in words.iter().enumerate() {
        let marks = special_marks(u64::from_le_bytes(*word));
        if marks != 0 {
            return Some(searched + index * 8 + marks.trailing_zeros() as usize / 8);
        }
    }
    let at = rest.iter().position(|byte| is_special(*byte))?;
    Some(searched + words.len() * 8 + at)
}

/// Sets the highest bit of the lowest byte that is a quote, backslash or control character. Higher
/// bytes may be marked wrongly. Returns zero if there is no such byte.
fn special_marks(word: u64) -> u64 {
    const EACH: u64 = 0x0101_0101_0101_0101;
    // Subtracting borrows from the highest bit of a byte only if the byte is below the limit.
    let below = |word: u64, limit: u8| word.wrapping_sub(EACH * u64::from(limit)) & !word;
    let is = |byte: u8| below(word ^ (EACH * u64::from(byte)), 1);
    (below(word, b' ') | is(b'"') | is(b'\\')) & (EACH << 7)
}

/// Returns the length of the escape at the start of `bytes`, or `None` if JSON does not allow it.
fn escape_len(bytes: &[u8]) -> Option<usize> {
    match bytes.get(1)? {
        b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't' => Some(2),
        b'u' => bytes.get(2..6)?.iter().all(u8::is_ascii_hexdigit).then_some(6),
        _ => None,
    }
}

fn unescape(body: &str) -> String {
    let mut out = String::with_capacity(body.len());
    let mut rest = body;
    while let Some(at) = memchr::memchr(b'\\', rest.as_bytes()) {
        let (plain, escape) = rest.split_at(at);
        out.push_str(plain);
        let (c, after) = unescape_one(escape.get(1..).unwrap_or_default());
        out.push(c);
        rest = after;
    }
    out.push_str(rest);
    out
}

/// Decodes one escape. `escape` begins after the backslash. Returns the character and the remaining
/// text.
fn unescape_one(escape: &str) -> (char, &str) {
    let mut rest = escape.chars();
    let c = match rest.next() {
        Some('b') => '\u{8}',
        Some('f') => '\u{c}',
        Some('n') => '\n',
        Some('r') => '\r',
        Some('t') => '\t',
        Some('u') => return unescape_unit(rest.as_str()),
        Some(other) => other,
        None => char::REPLACEMENT_CHARACTER,
    };
    (c, rest.as_str())
}

/// Decodes `\uXXXX`, or two of them that form a surrogate pair. `text` begins after the first `u`.
fn unescape_unit(text: &str) -> (char, &str) {
    let (unit, rest) = code_unit(text);
    if let Some(c) = char::from_u32(unit) {
        return (c, rest);
    }
    if (0xd800..0xdc00).contains(&unit)
        && let Some(second) = rest.strip_prefix("\\u")
    {
        let (low, after) = code_unit(second);
        if (0xdc00..0xe000).contains(&low)
            && let Some(c) = char::from_u32(0x1_0000 + ((unit - 0xd800) << 10) + (low - 0xdc00))
        {
            return (c, after);
        }
    }
    (char::REPLACEMENT_CHARACTER, rest)
}

/// Reads four hexadecimal digits. [`RawText::scan`] has checked them.
fn code_unit(text: &str) -> (u32, &str) {
    let (digits, rest) = text.split_at_checked(4).unwrap_or((text, ""));
    (u32::from_str_radix(digits, 16).unwrap_or(0xfffd), rest)
}

/// Returns true if Go's decoder treats `spelled` as the key `known`, which is lower-case ASCII.
///
/// Go compares under simple case folding. Two characters outside ASCII then equal a letter: U+017F
/// (long s) and U+212A (Kelvin sign).
fn folds_to(spelled: &str, known: &str) -> bool {
    if spelled.is_ascii() {
        return spelled.eq_ignore_ascii_case(known);
    }
    spelled.chars().map(fold).eq(known.chars().map(fold))
}

fn fold(c: char) -> char {
    match c {
        '\u{17f}' => 's',
        '\u{212a}' => 'k',
        _ => c.to_ascii_lowercase(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_special_byte_is_found_wherever_it_is() {
        let plain = [b' ', b'!', b'#', b'[', b']', 0x7f, 0x80, 0xff];
        for length in 0..80 {
            let mut bytes: Vec<u8> = plain.into_iter().cycle().take(length).collect();
            assert_eq!(find_special(&bytes), None);
            for at in (0..length).rev() {
                for special in [0, 0x1f, b'"', b'\\'] {
                    // The bytes after `at` are special too.
                    bytes[at] = special;
                    assert_eq!(find_special(&bytes), Some(at), "{bytes:?}");
                }
            }
        }
    }
}
