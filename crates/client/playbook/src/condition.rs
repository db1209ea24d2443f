//! Conditions, with the syntax of fact filters: `path operator value`.

mod order;

use std::cmp::Ordering;
use std::fmt;

use regex::Regex;
use serde_json::Value;

use crate::template::{Values, as_text, expand_text, has_names};

/// A condition on an answer or on the inputs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    /// The dotted path of the value to compare, such as `os.family` or `disks.0`.
    pub path: String,
    /// The comparison.
    pub operator: Operator,
    /// The expected value. It may contain placeholders.
    pub value: String,
}

/// A comparison of two values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operator {
    /// `=`, `==`
    Equal,
    /// `!=`
    NotEqual,
    /// `<=`
    AtMost,
    /// `>=`
    AtLeast,
    /// `<`
    Less,
    /// `>`
    More,
    /// `=~`, or `=` with a value of the form `/…/`
    Matches,
}

/// The operators. Longer ones come first, because `<=` also starts with `<`.
const OPERATORS: [(&str, Operator); 8] = [
    ("==", Operator::Equal),
    ("!=", Operator::NotEqual),
    ("<=", Operator::AtMost),
    (">=", Operator::AtLeast),
    ("=~", Operator::Matches),
    ("<", Operator::Less),
    (">", Operator::More),
    ("=", Operator::Equal),
];

impl Condition {
    /// Parses `path operator value`. The first operator divides the text, so the value may contain
    /// others.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let malformed = || {
            format!(
                "{text:?} is not a condition: write \"path = value\", with = != < > <= >= or =~"
            )
        };
        let start = text.find(['=', '!', '<', '>']).ok_or_else(malformed)?;
        let (path, rest) = text.split_at(start);
        let (word, operator) =
            OPERATORS.iter().find(|(word, _)| rest.starts_with(word)).ok_or_else(malformed)?;
        let value = rest.get(word.len()..).unwrap_or_default().trim();
        let path = path.trim();
        if path.is_empty() || value.is_empty() || path.contains(char::is_whitespace) {
            return Err(malformed());
        }
        let slashes = value.strip_prefix('/').and_then(|value| value.strip_suffix('/'));
        let (operator, value) = match (slashes, operator) {
            (Some(pattern), Operator::Equal | Operator::Matches) => (Operator::Matches, pattern),
            _ => (*operator, value),
        };
        if operator == Operator::Matches && !has_names(value) {
            pattern(value)?;
        }
        Ok(Self { path: path.to_owned(), operator, value: value.to_owned() })
    }

    /// Checks the condition against data.
    pub fn check(&self, data: &Value, values: &Values) -> Result<(), String> {
        let wanted = expand_text(&self.value, values);
        let Some(found) = find(data, &self.path) else {
            return Err(format!("there is no value {:?}", self.path));
        };
        if holds(found, self.operator, &wanted)? {
            return Ok(());
        }
        let (path, operator, found) = (&self.path, self.operator.word(), as_text(found));
        Err(format!("{path} is {found:?}, expected {operator} {wanted:?}"))
    }

    /// Checks that the condition can be evaluated with these values.
    pub fn valid(&self, values: &Values) -> Result<(), String> {
        if self.operator == Operator::Matches {
            pattern(&expand_text(&self.value, values))?;
        }
        Ok(())
    }
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.path, self.operator.word(), self.value)
    }
}

impl Operator {
    fn word(self) -> &'static str {
        let found = OPERATORS.iter().rev().find(|(_, operator)| *operator == self);
        found.map_or("=", |(word, _)| word)
    }
}

fn pattern(text: &str) -> Result<Regex, String> {
    Regex::new(text).map_err(|error| {
        let reason = error.to_string().replace('\n', " ");
        format!("{text:?} is not a valid regular expression: {reason}")
    })
}

/// Returns true if the comparison holds, or an error if it needs an invalid regular expression.
fn holds(found: &Value, operator: Operator, wanted: &str) -> Result<bool, String> {
    let order = || match found.as_number() {
        Some(number) => order::numbers(number, wanted),
        None => Some(order::texts(&as_text(found), wanted)),
    };
    let is_equal = || {
        if found.is_number() { order() == Some(Ordering::Equal) } else { as_text(found) == wanted }
    };
    Ok(match operator {
        Operator::Equal => is_equal(),
        Operator::NotEqual => !is_equal(),
        Operator::AtMost => order().is_some_and(Ordering::is_le),
        Operator::AtLeast => order().is_some_and(Ordering::is_ge),
        Operator::Less => order().is_some_and(Ordering::is_lt),
        Operator::More => order().is_some_and(Ordering::is_gt),
        Operator::Matches => pattern(wanted)?.is_match(&as_text(found)),
    })
}

/// Returns the value at a dotted path. The last key of the path may itself contain dots.
fn find<'v>(data: &'v Value, path: &str) -> Option<&'v Value> {
    let step = |key: &str| match data {
        Value::Object(map) => map.get(key),
        Value::Array(items) => key.parse::<usize>().ok().and_then(|index| items.get(index)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    };
    step(path).or_else(|| {
        let (first, rest) = path.split_once('.')?;
        find(step(first)?, rest)
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn holds(text: &str) -> bool {
        let data = json!({"ensure": "1.10", "applying": false, "idle": 12, "load": 0.5, "os": {"family": "Debian"},
            "disks": ["sda"], "a.b": "c=d"});
        let values = [("inputs.v".to_owned(), "1.10".into())].into();
        Condition::parse(text).unwrap().check(&data, &values).is_ok()
    }

    #[test]
    fn conditions_compare_as_people_expect() {
        for text in [
            "ensure = ${inputs.v}",
            "ensure != 1.1",
            "applying = false",
            "applying==false",
            "idle > 9",
            "idle <= 12",
            "idle = 12.0",
            "load > 0.25",
            "ensure >= 1.9",
            "ensure < 1.10-2",
            "os.family =~ ^Deb",
            "os.family = /bian$/",
            "disks.0 = sda",
            "a.b = c=d",
        ] {
            assert!(holds(text), "{text}");
        }
        for text in [
            "ensure = 1.1",
            "ensure <= 1.9",
            "nothing != x",
            "idle < 9",
            "idle < many",
            "os.family = debian",
        ] {
            assert!(!holds(text), "{text}");
        }
    }

    #[test]
    fn an_invalid_expression_from_an_input_is_an_error() {
        let condition = Condition::parse("os.family =~ ^${inputs.v}").unwrap();
        let values = [("inputs.v".to_owned(), "(".into())].into();
        let error = condition.check(&json!({"os": {"family": "Debian"}}), &values).unwrap_err();
        assert!(error.starts_with("\"^(\" is not a valid regular expression"), "{error}");
    }

    #[test]
    fn half_a_condition_is_refused() {
        for text in ["ensure", "= 5", "ensure =", "is it = 5", "a =~ ("] {
            assert!(Condition::parse(text).is_err(), "{text}");
        }
    }
}
