//! Patterns for names, with `*` as a wildcard.

use std::{fmt, str::FromStr};

use antiphon_wire::wildcard;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A pattern for names. Each `*` matches any number of characters, or none. Case matters.
///
/// A pattern has 1 to 255 bytes, and no white space or control characters.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String", into = "String")]
pub struct Pattern(String);

/// The error for a text that is not a [`Pattern`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{text:?} is not a name: expected 1 to 255 bytes without white space; * matches any characters"
)]
pub struct PatternError {
    /// The beginning of the invalid text.
    pub text: String,
}

impl Pattern {
    /// Returns the pattern as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns true if the pattern matches this text.
    #[must_use]
    pub fn matches(&self, text: &str) -> bool {
        wildcard::matches(&self.0, text)
    }
}

impl TryFrom<String> for Pattern {
    type Error = PatternError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let odd = |c: char| c.is_whitespace() || c.is_control();
        if (1..=255).contains(&text.len()) && !text.contains(odd) {
            return Ok(Self(text));
        }
        Err(PatternError { text: text.chars().take(64).collect() })
    }
}

impl TryFrom<&str> for Pattern {
    type Error = PatternError;

    fn try_from(text: &str) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl FromStr for Pattern {
    type Err = PatternError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::try_from(text.to_owned())
    }
}

impl From<Pattern> for String {
    fn from(pattern: Pattern) -> Self {
        pattern.0
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl fmt::Debug for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.0, f)
    }
}
