//! Splits expressions into tokens, as nodes do (expr-lang `parser/lexer`).

use std::ops::Range;

/// A token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Token<'a> {
    /// A string in quotes, with its unescaped content.
    Text(String),
    /// A number.
    Number,
    /// A name. This includes `true`, `false` and `nil`.
    Name(&'a str),
    /// An operator that is written as a word.
    Word(&'a str),
    /// An operator, a bracket or a separator.
    Sign(&'a str),
}

/// A token and its position in bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Lexeme<'a> {
    pub(super) token: Token<'a>,
    pub(super) at: Range<usize>,
}

const WORDS: [&str; 10] =
    ["not", "in", "or", "and", "matches", "contains", "startsWith", "endsWith", "let", "if"];

/// Splits an expression into tokens. Removes white space and comments.
pub(super) fn tokens(text: &str) -> Result<Vec<Lexeme<'_>>, (usize, String)> {
    let mut found = Vec::new();
    let mut start = 0;
    while let Some(rest) = text.get(start..).filter(|rest| !rest.is_empty()) {
        let (length, token) = next(rest).map_err(|(at, why)| (start + at, why))?;
        found.extend(token.map(|token| Lexeme { token, at: start..start + length }));
        start += length;
    }
    Ok(found)
}

/// Returns the length of the first part, and its token. White space and comments have no token.
fn next(rest: &str) -> Result<(usize, Option<Token<'_>>), (usize, String)> {
    let first = rest.chars().next().unwrap_or_default();
    if first.is_whitespace() {
        return Ok((first.len_utf8(), None));
    }
    if let Some(comment) = comment(rest) {
        return comment
            .map(|length| (length, None))
            .ok_or((0, "the comment does not end".to_owned()));
    }
    if let Some(at) =
        ["b\"", "b'", "B\"", "B'"].iter().any(|prefix| rest.starts_with(prefix)).then_some(1)
    {
        let (length, _) = quoted(rest.get(at..).unwrap_or_default())?;
        return Ok((at + length, Some(Token::Number)));
    }
    if matches!(first, '"' | '\'' | '`') {
        let (length, content) = quoted(rest)?;
        return Ok((length, Some(Token::Text(content))));
    }
    let second_is_digit = rest.chars().nth(1).is_some_and(|c| c.is_ascii_digit());
    if first.is_ascii_digit() || first == '.' && second_is_digit {
        let length = number(rest);
        let text = rest.get(..length).unwrap_or_default().replace('_', "");
        let is_based =
            ["0x", "0X", "0o", "0O", "0b", "0B"].iter().any(|base| text.starts_with(base));
        return match is_based || text.parse::<f64>().is_ok() {
            true => Ok((length, Some(Token::Number))),
            false => Err((0, format!("{text} is not a number"))),
        };
    }
    if is_name(first) || first == '#' {
        let end = rest.char_indices().skip(1).find(|(_, c)| !is_name(*c));
        let length = end.map_or(rest.len(), |(at, _)| at);
        return Ok((length, rest.get(..length).map(word)));
    }
    let length = SIGNS.iter().filter(|sign| rest.starts_with(**sign)).map(|sign| sign.len()).max();
    let length = length.ok_or_else(|| (0, format!("unexpected character {first:?}")))?;
    Ok((length, rest.get(..length).map(Token::Sign)))
}

const SIGNS: [&str; 34] = [
    "&&", "||", "==", "!=", "<=", ">=", "**", "..", "?.", "??", "::", "(", ")", "[", "]", "{", "}",
    ",", ";", "%", "+", "-", "^", "!", "*", "<", ">", "/", "?", ":", ".", "|", "=", "&",
];

fn word(text: &str) -> Token<'_> {
    if WORDS.contains(&text) { Token::Word(text) } else { Token::Name(text) }
}

fn is_name(c: char) -> bool {
    c == '_' || c == '$' || c.is_alphanumeric()
}

/// Returns the length of a comment. `None` if there is no comment, `Some(None)` if it does not end.
fn comment(rest: &str) -> Option<Option<usize>> {
    if rest.starts_with("//") {
        return Some(Some(rest.find('\n').unwrap_or(rest.len())));
    }
    rest.starts_with("/*").then(|| rest.find("*/").map(|end| end + 2))
}

fn number(rest: &str) -> usize {
    let mut previous = ' ';
    for (at, c) in rest.char_indices() {
        let range = c == '.' && rest.get(at + 1..).is_some_and(|rest| rest.starts_with('.'));
        let signed =
            matches!(c, '+' | '-') && matches!(previous, 'e' | 'E') && !rest.starts_with("0x");
        if range || !(c.is_ascii_alphanumeric() || c == '_' || c == '.' || signed) {
            return at;
        }
        previous = c;
    }
    rest.len()
}

/// Returns the length of a string with its quotes, and its content. In a string with backquotes, a
/// backslash is an ordinary character.
fn quoted(rest: &str) -> Result<(usize, String), (usize, String)> {
    let mut chars = rest.char_indices();
    let quote = chars.next().map(|(_, quote)| quote).unwrap_or_default();
    let mut content = String::new();
    while let Some((at, c)) = chars.next() {
        match c {
            _ if c == quote => return Ok((at + 1, content)),
            '\n' if quote != '`' => break,
            '\\' if quote != '`' => {
                let escaped = unescape(rest.get(at + 1..).unwrap_or_default(), quote);
                let (length, c) = escaped.ok_or_else(|| {
                    let bad = rest.get(at + 1..).and_then(|rest| rest.chars().next());
                    let bad = bad.unwrap_or_default();
                    (at, format!("invalid escape sequence \\{bad}; write \\\\{bad}"))
                })?;
                content.push(c);
                chars.by_ref().take(length).for_each(drop);
            }
            _ => content.push(c),
        }
    }
    Err((0, format!("the string that begins with {quote} does not end")))
}

/// Decodes the part of an escape sequence after the backslash. Returns its length in characters,
/// and the character that it represents.
fn unescape(rest: &str, quote: char) -> Option<(usize, char)> {
    let first = rest.chars().next()?;
    let by_number = |start: usize, digits: usize, radix: u32| {
        let code = u32::from_str_radix(rest.get(start..start + digits)?, radix).ok()?;
        Some((start + digits, char::from_u32(code)?))
    };
    match first {
        'n' => Some((1, '\n')),
        'r' => Some((1, '\r')),
        't' => Some((1, '\t')),
        'a' => Some((1, '\u{7}')),
        'b' => Some((1, '\u{8}')),
        'f' => Some((1, '\u{c}')),
        'v' => Some((1, '\u{b}')),
        '0'..='7' => by_number(0, 3, 8),
        'x' => by_number(1, 2, 16),
        'u' => by_number(1, 4, 16),
        'U' => by_number(1, 8, 16),
        _ => (first == '\\' || first == quote).then_some((1, first)),
    }
}
