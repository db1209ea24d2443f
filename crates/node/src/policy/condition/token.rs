//! The tokens of an expression over facts and classes (choria-io/mcorpc-ruby-support
//! `matcher/scanner.rb`).

use std::fmt;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Token {
    And,
    Or,
    Not,
    Open,
    Close,
    /// A fact with its operator and value, a class, or a call of a data plugin, without quotes and
    /// blanks.
    Word(String),
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = match self {
            Self::And => "and",
            Self::Or => "or",
            Self::Not => "not",
            Self::Open => "(",
            Self::Close => ")",
            Self::Word(word) => word,
        };
        write!(f, "`{text}`")
    }
}

/// Splits an expression into tokens.
pub(super) fn tokens(text: &str) -> Result<Vec<Token>, String> {
    let mut scanner = Scanner { rest: text.trim() };
    let mut tokens = Vec::new();
    while let Some(first) = scanner.rest.chars().next() {
        let token = match first {
            '(' => Token::Open,
            ')' => Token::Close,
            '!' if !scanner.rest.starts_with("!=") => Token::Not,
            _ => {
                tokens.push(scanner.word()?);
                scanner.skip_blanks();
                continue;
            }
        };
        tokens.push(token);
        scanner.take(1);
        scanner.skip_blanks();
    }
    Ok(tokens)
}

struct Scanner<'a> {
    rest: &'a str,
}

impl<'a> Scanner<'a> {
    /// Reads a word. If an operator and a value follow, they belong to the word, even with blanks
    /// in between.
    fn word(&mut self) -> Result<Token, String> {
        let mut word = self.piece()?;
        match word.as_str() {
            "and" => return Ok(Token::And),
            "or" => return Ok(Token::Or),
            "not" => return Ok(Token::Not),
            _ => {}
        }
        let next = self.rest.trim_start();
        if !word.contains(is_operator) && (next.starts_with(is_operator) || next.starts_with("!="))
        {
            self.skip_blanks();
            word.push_str(&self.piece()?);
        }
        if word.ends_with(is_operator) {
            self.skip_blanks();
            word.push_str(&self.piece()?);
        }
        Ok(Token::Word(word))
    }

    /// Returns the text up to a blank or a bracket. A bracket that is opened within the text
    /// belongs to it.
    fn piece(&mut self) -> Result<String, String> {
        let mut piece = String::new();
        let mut depth = 0_usize;
        while let Some(c) = self.rest.chars().next() {
            match c {
                '(' if ["and", "or", "not"].contains(&piece.as_str()) => break,
                ')' if depth == 0 => break,
                _ if c.is_whitespace() && depth == 0 => break,
                '(' => depth += 1,
                ')' => depth -= 1,
                '"' | '\'' if depth == 0 => {
                    piece.push_str(self.enclosed(c)?);
                    continue;
                }
                '/' if piece.is_empty() || piece.ends_with(is_operator) => {
                    if let Some(length) = expression(self.rest) {
                        piece.push_str(self.take(length));
                        continue;
                    }
                }
                _ => {}
            }
            piece.push_str(self.take(c.len_utf8()));
        }
        Ok(piece)
    }

    /// Returns the text between two quotes.
    fn enclosed(&mut self, quote: char) -> Result<&'a str, String> {
        self.take(1);
        let end =
            self.rest.find(quote).ok_or_else(|| format!("the closing quote {quote} is missing"))?;
        let text = self.take(end);
        self.take(1);
        Ok(text)
    }

    fn take(&mut self, length: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at(length);
        self.rest = rest;
        taken
    }

    fn skip_blanks(&mut self) {
        self.rest = self.rest.trim_start();
    }
}

/// Returns the length of a regular expression with its slashes. A blank, a bracket or the end must
/// follow it.
fn expression(text: &str) -> Option<usize> {
    let ends = |at: &usize| {
        let after = text.get(at + 1..).unwrap_or_default();
        after.is_empty() || after.starts_with(|c: char| c.is_whitespace() || c == ')')
    };
    let slashes = text.match_indices('/').map(|(at, _)| at).skip(1);
    slashes
        .filter(|at| !text.get(..*at).unwrap_or_default().ends_with('\\'))
        .find(ends)
        .map(|at| at + 1)
}

fn is_operator(c: char) -> bool {
    matches!(c, '=' | '<' | '>' | '~')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: &str) -> String {
        tokens(text).unwrap().iter().map(|token| token.to_string().replace('`', "|")).collect()
    }

    #[test]
    fn words_keep_their_operators_values_and_expressions() {
        for (text, expected) in [
            ("a=b and !c", "|a=b||and||not||c|"),
            ("not(a = b or c!= d)", "|not||(||a=b||or||c!=d||)|"),
            ("a=/x y|(z)/ or /^w(eb)?/", "|a=/x y|(z)/||or||/^w(eb)?/|"),
            ("path=/usr/bin b", "|path=/usr/bin||b|"),
            ("os='Red Hat' (b)", "|os=Red Hat||(||b||)|"),
            ("(puppet().enabled=false and b)", "|(||puppet().enabled=false||and||b||)|"),
            ("resource('File[/a b]').managed=true", "|resource('File[/a b]').managed=true|"),
            ("android order nothing", "|android||order||nothing|"),
        ] {
            assert_eq!(words(text), expected, "{text}");
        }
        assert!(tokens("a='b").is_err());
    }
}
