//! Puppet's data types, as written in the metadata of tasks: `Optional[Enum[get, set]]`.

mod fit;
mod parse;
mod pattern;
mod token;

use std::str::FromStr;

use pattern::Pattern;

/// A data type. Types that JSON cannot represent, and types that modules define, accept any value;
/// [`Type::unknown`] lists them.
#[derive(Clone, Debug)]
pub enum Type {
    /// Any value, including null.
    Any,
    /// Only null, which is the same as a missing value.
    Undef,
    /// A value of this type, but not null.
    NotUndef(Box<Self>),
    /// A boolean, or only the given one.
    Boolean(Option<bool>),
    /// A string whose number of characters is in this range.
    String(Range<i64>),
    /// An integer in this range.
    Integer(Range<i64>),
    /// A number in this range.
    Float(Range<f64>),
    /// One of these strings.
    Enum {
        /// The strings.
        texts: Vec<String>,
        /// True if upper and lower case are treated as equal.
        ignore_case: bool,
    },
    /// A string that matches one of these regular expressions.
    Pattern(Vec<Pattern>),
    /// A value of one of these types.
    Variant(Vec<Self>),
    /// A list: the type of its elements, and the range of its length.
    Array(Box<Self>, Range<i64>),
    /// A list with a type for each position, and the range of its length. The last type also
    /// applies to all further elements.
    Tuple(Vec<Self>, Range<i64>),
    /// An object: the types of its keys and values, and the range of its size.
    Hash(Box<Self>, Box<Self>, Range<i64>),
    /// An object with these members and no others.
    Struct(Vec<Member>),
    /// A type that cannot be checked here. It accepts any value.
    Unknown(String),
}

/// One member of a `Struct`.
#[derive(Clone, Debug)]
pub struct Member {
    name: String,
    optional: bool,
    kind: Type,
}

/// Inclusive bounds; `None` if there is no bound.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Range<T> {
    min: Option<T>,
    max: Option<T>,
}

/// The error for a text that is not a type.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not a type of Puppet: {problem}")]
pub struct TypeError {
    /// The invalid text.
    pub text: String,
    /// A description of the problem.
    pub problem: String,
}

impl<T> Range<T> {
    const ANY: Self = Self { min: None, max: None };
}

impl FromStr for Type {
    type Err = TypeError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        parse::parse(text).map_err(|problem| TypeError { text: text.to_owned(), problem })
    }
}

impl Type {
    /// Returns the names of the types in this one, and its regular expressions, that cannot be
    /// checked.
    pub fn unknown(&self) -> Vec<&str> {
        match self {
            Self::Unknown(name) => vec![name],
            Self::Pattern(patterns) => {
                patterns.iter().filter(|pattern| !pattern.is_checked()).map(Pattern::text).collect()
            }
            Self::NotUndef(inner) | Self::Array(inner, _) => inner.unknown(),
            Self::Variant(inner) | Self::Tuple(inner, _) => {
                inner.iter().flat_map(Self::unknown).collect()
            }
            Self::Hash(key, value, _) => [key.unknown(), value.unknown()].concat(),
            Self::Struct(members) => {
                members.iter().flat_map(|member| member.kind.unknown()).collect()
            }
            Self::Any
            | Self::Undef
            | Self::Boolean(_)
            | Self::String(_)
            | Self::Integer(_)
            | Self::Float(_)
            | Self::Enum { .. } => Vec::new(),
        }
    }
}
