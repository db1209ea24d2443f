//! Errors in a peer's message, with the name of the field.

use std::borrow::Cow;

/// An invalid field. Displays as `end.creator.gateway: "a b" is not …`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{path}: {problem}")]
pub struct FieldError {
    /// The name of the field, after the names of the enclosing fields, joined by dots.
    pub path: String,
    /// The problem with the field.
    pub problem: Problem,
}

/// A problem with a field.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Problem {
    /// The field is required, but missing.
    #[error("missing")]
    Missing,
    /// The field contains a kind of value that only newer gateways know.
    #[error("unknown kind of value, probably from a newer release")]
    Newer,
    /// The bytes of the field cannot be decoded.
    #[error("cannot be decoded: {reason}")]
    Undecodable {
        /// The decoder's error message.
        reason: String,
    },
    /// The text is not valid for this field.
    #[error("{rule}")]
    Invalid {
        /// The text, cut after 64 characters, and the rule that it breaks.
        rule: String,
    },
    /// The field has too many bytes or entries.
    #[error("{count} {unit}, at most {max} allowed")]
    TooMuch {
        /// The number of bytes or entries.
        count: usize,
        /// The unit: `bytes` or `entries`.
        unit: &'static str,
        /// The maximum.
        max: usize,
    },
    /// The number is outside its range.
    #[error("expected {range}, found {number}")]
    OutOfRange {
        /// The number.
        number: u64,
        /// The range, such as `0 to 255`.
        range: Cow<'static, str>,
    },
    /// The list contains the same key twice.
    #[error("{key:?} appears twice")]
    Twice {
        /// The key.
        key: String,
    },
}

impl FieldError {
    /// Creates an error for the field named `field`.
    pub(crate) fn new(field: &str, problem: Problem) -> Self {
        Self { path: field.to_owned(), problem }
    }

    /// Returns the error with `outer`, the field that contains the message, added to the path.
    #[must_use]
    pub(crate) fn within(self, outer: &str) -> Self {
        Self { path: format!("{outer}.{}", self.path), problem: self.problem }
    }
}
