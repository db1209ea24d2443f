//! The texts in a filter: literals, or regular expressions between slashes.

use regex::{Regex, RegexBuilder};

/// The limit in bytes for the memory of a compiled expression. It is needed because callers choose
/// the expressions.
const REGEX_BYTES_MAX: usize = 256 << 10;

/// A text in a filter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pattern<'a> {
    /// A literal text.
    Text(&'a str),
    /// The regular expression between the slashes. It is not anchored.
    Regex(&'a str),
}

impl<'a> Pattern<'a> {
    /// Parses a text.
    pub fn of(text: &'a str) -> Self {
        let body = text.strip_prefix('/').and_then(|rest| rest.strip_suffix('/'));
        body.map_or(Self::Text(text), Self::Regex)
    }
}

/// Returns true if the expression is found in `text`, with regard to case. An invalid expression
/// never matches.
pub(crate) fn regex_matches(body: &str, text: &str) -> bool {
    compile(body, false).is_some_and(|regex| regex.is_match(text))
}

/// Does the same as `regex_matches`, but ignores case.
pub fn regex_matches_any_case(body: &str, text: &str) -> bool {
    compile(body, true).is_some_and(|regex| regex.is_match(text))
}

/// Returns true if the expression is found in one of `texts`, with regard to case.
pub(crate) fn regex_finds(body: &str, texts: &[String]) -> bool {
    compile(body, false).is_some_and(|regex| texts.iter().any(|text| regex.is_match(text)))
}

/// Does the same as [`regex_finds`], but ignores case.
pub(crate) fn regex_finds_any_case(body: &str, texts: &[String]) -> bool {
    compile(body, true).is_some_and(|regex| texts.iter().any(|text| regex.is_match(text)))
}

fn compile(body: &str, any_case: bool) -> Option<Regex> {
    RegexBuilder::new(body).case_insensitive(any_case).size_limit(REGEX_BYTES_MAX).build().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_two_slashes_make_an_expression() {
        assert_eq!(Pattern::of("/x/"), Pattern::Regex("x"));
        assert_eq!(Pattern::of("//"), Pattern::Regex(""));
        assert_eq!(Pattern::of("/"), Pattern::Text("/"));
        assert_eq!(Pattern::of("/x"), Pattern::Text("/x"));
    }
}
