//! The tokens of a type.

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Token {
    /// The name of a type: `String`, `Stdlib::Fqdn`.
    Type(String),
    /// `'text'` or `"text"`.
    Text(String),
    /// A bare word.
    Word(String),
    /// `5`, `-5`.
    Integer(i64),
    /// `5.0`.
    Float(f64),
    /// A regular expression: the text between two `/`.
    Expression(String),
    /// One of `[ ] { } ,`.
    Mark(char),
    /// `=>`.
    Arrow,
}

/// Splits a text into tokens.
pub(super) fn tokens(text: &str) -> Result<Vec<Token>, String> {
    let mut tokens = Vec::new();
    let mut rest = text.trim_start();
    while let Some(first) = rest.chars().next() {
        let (token, after) = match first {
            '[' | ']' | '{' | '}' | ',' => (Token::Mark(first), after(rest, 1)),
            '=' if rest.starts_with("=>") => (Token::Arrow, after(rest, 2)),
            '\'' | '"' => quoted(rest, first).map(|(text, rest)| (Token::Text(text), rest))?,
            '/' => quoted(rest, first).map(|(text, rest)| (Token::Expression(text), rest))?,
            '-' | '+' | '0'..='9' => number(rest)?,
            _ if first.is_alphabetic() || matches!(first, '_' | ':') => word(rest),
            _ => return Err(format!("unexpected character {first:?}")),
        };
        tokens.push(token);
        rest = after.trim_start();
    }
    Ok(tokens)
}

fn after(text: &str, bytes: usize) -> &str {
    text.get(bytes..).unwrap_or_default()
}

/// Returns the text between two marks, and what follows. A backslash is kept, except before the
/// mark itself and, in quotes, before another backslash.
fn quoted(text: &str, mark: char) -> Result<(String, &str), String> {
    let mut content = String::new();
    let mut characters = text.char_indices().skip(1);
    while let Some((at, character)) = characters.next() {
        if character == mark {
            return Ok((content, after(text, at + 1)));
        }
        if character != '\\' {
            content.push(character);
            continue;
        }
        match characters.next() {
            Some((_, next)) if next == mark => content.push(next),
            Some((_, '\\')) if mark != '/' => content.push('\\'),
            Some((_, next)) => content.extend(['\\', next]),
            None => break,
        }
    }
    Err(format!("{mark} is not closed"))
}

fn number(text: &str) -> Result<(Token, &str), String> {
    let part = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '+' | '_');
    let end = text.find(|c| !part(c)).unwrap_or(text.len());
    let (number, rest) = text.split_at(end);
    let token = match number.parse() {
        Ok(integer) => Token::Integer(integer),
        Err(_) => Token::Float(number.parse().map_err(|_| format!("{number} is not a number"))?),
    };
    Ok((token, rest))
}

fn word(text: &str) -> (Token, &str) {
    let part = |c: char| c.is_alphanumeric() || matches!(c, '_' | ':' | '-');
    let end = text.find(|c| !part(c)).unwrap_or(text.len());
    let (word, rest) = text.split_at(end);
    let is_type = word.trim_start_matches(':').starts_with(char::is_uppercase);
    let token = if is_type { Token::Type } else { Token::Word };
    (token(word.to_owned()), rest)
}
