//! Ruby's regular expressions.

use regex::{Regex, RegexBuilder};

/// A regular expression. One that only Ruby supports matches every text.
#[derive(Clone, Debug)]
pub struct Pattern {
    text: String,
    regex: Option<Regex>,
}

impl Pattern {
    pub(super) fn new(text: &str) -> Self {
        // In Ruby, ^ and $ match at the ends of each line.
        let regex = RegexBuilder::new(&translated(text)).multi_line(true).build().ok();
        Self { text: text.to_owned(), regex }
    }

    pub(super) fn text(&self) -> &str {
        &self.text
    }

    pub(super) fn is_checked(&self) -> bool {
        self.regex.is_some()
    }

    pub(super) fn is_found_in(&self, text: &str) -> bool {
        self.regex.as_ref().is_none_or(|regex| regex.is_match(text))
    }
}

/// Translates the escapes `\Z` and `\h` of Ruby, which the `regex` crate does not support.
fn translated(text: &str) -> String {
    let mut translated = String::with_capacity(text.len());
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        match (character, character == '\\') {
            (_, false) => translated.push(character),
            (_, true) => match characters.next() {
                Some('Z') => translated.push_str(r"(?:\n?\z)"),
                Some('h') => translated.push_str("[0-9a-fA-F]"),
                Some(next) => translated.extend(['\\', next]),
                None => translated.push('\\'),
            },
        }
    }
    translated
}
