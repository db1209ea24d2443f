//! The conditions of `--show-if`, which select replies by their values. Pure.

use std::cmp::Ordering;

use regex::Regex;
use serde_json::{Map, Value};

use crate::replies::outputs::{LastRun, Output, RESULT, UnknownOutput, text};
use crate::request::ddl::{Action, is_version};
use crate::request::filter::{Case, build_regex};

/// One condition, such as `ensure=3.0.9-1`.
#[derive(Clone, Debug)]
pub(crate) struct Condition {
    /// The condition as the user has typed it.
    pub(crate) typed: String,
    output: Output,
    test: Test,
    /// The meaning of a dot in the output.
    dot: Dot,
}

/// The meaning of a dot in a value that is compared: 8.10 is less than 8.6, but is the later version.
#[derive(Clone, Copy, Debug)]
enum Dot {
    Decimal,
    /// The output is a version, so that the value is not a number.
    Refused,
    /// The dot divides whole numbers. This only serves to point out a result that may surprise.
    Version,
}

type Accepts = fn(Ordering) -> bool;

#[derive(Clone, Debug)]
enum Test {
    Is(Pattern),
    IsNot(Pattern),
    /// Holds if the function accepts the order of the value and the number.
    Compares(Accepts, Bound),
}

#[derive(Clone, Debug)]
struct Bound {
    number: f64,
    as_version: Option<Vec<u64>>,
}

#[derive(Clone, Debug)]
enum Pattern {
    Text(String),
    Regex(Regex),
}

/// The result of testing a reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Match<'a> {
    Yes,
    No,
    /// This output is compared with a number but is not one, and all other conditions hold.
    NotANumber(&'a str),
}

/// The reason why a condition is invalid.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConditionError {
    #[error("{0:?} is not a condition; write OUTPUT=VALUE, or use one of == != =~ < <= > >=")]
    Malformed(String),
    #[error(
        "{0:?} is not a number, and < and > compare only numbers; to select versions, use = or != with a value or a /regex/"
    )]
    NotANumber(String),
    #[error("{0:?} is not a regular expression: {1}")]
    Regex(String, String),
    #[error("{typed:?} is not a possible result; the results are {known}")]
    UnknownResult { typed: String, known: String },
    #[error(transparent)]
    Output(#[from] UnknownOutput),
}

impl Condition {
    /// Parses a condition on an output of `action`. The first operator counts, because values such as lock
    /// messages may contain further ones.
    pub(crate) fn parse(typed: &str, agent: &str, action: &Action) -> Result<Self, ConditionError> {
        let malformed = || ConditionError::Malformed(typed.to_owned());
        let start = typed.find(['=', '!', '<', '>']).ok_or_else(malformed)?;
        let (name, rest) = typed.split_at(start);
        if name.trim().is_empty() {
            return Err(malformed());
        }
        let test = Test::parse(rest).ok_or_else(malformed)??;
        let output = Output::of(agent, action, name.trim())?;
        let dot = if is_version(agent, &output.name) { Dot::Refused } else { Dot::Decimal };
        let condition = Self { typed: typed.to_owned(), output, test, dot };
        if condition.output.is_run_result() {
            condition.check_result(&LastRun::RESULTS)?;
        }
        Ok(condition)
    }

    /// Refuses to compare the output `result` with a word that is not one of `results`, because a typo
    /// would look like the answer that no node has failed.
    pub(crate) fn check_result(&self, results: &[&str]) -> Result<(), ConditionError> {
        if let Test::Is(Pattern::Text(word)) | Test::IsNot(Pattern::Text(word)) = &self.test
            && self.output.name == RESULT
            && !results.contains(&word.as_str())
        {
            return Err(ConditionError::UnknownResult {
                typed: word.clone(),
                known: results.join(", "),
            });
        }
        Ok(())
    }
}

/// Returns true if one of the conditions tests this output, and it is known to be a version.
pub(crate) fn tests_version(conditions: &[Condition], name: &str) -> bool {
    conditions.iter().any(|it| it.output.name == name && matches!(it.dot, Dot::Refused))
}

/// Returns true if one of the conditions tests this output.
pub(crate) fn tests_output(conditions: &[Condition], name: &str) -> bool {
    conditions.iter().any(|condition| condition.output.name == name)
}

/// Returns true if one of the conditions tests an output that is derived from the summary of a Puppet run.
pub(crate) fn tests_last_run(conditions: &[Condition]) -> bool {
    conditions.iter().any(|condition| condition.output.describes_last_run())
}

/// Tests the data of a successful reply. All conditions must hold.
pub(crate) fn test<'a>(conditions: &'a [Condition], data: &Map<String, Value>) -> Match<'a> {
    let mut result = Match::Yes;
    for Condition { output, test, dot, .. } in conditions {
        match test.holds(&output.value(data), *dot) {
            Some(true) => {}
            Some(false) => return Match::No,
            None => result = Match::NotANumber(&output.name),
        }
    }
    result
}

/// Returns a condition and the value that it has read as a decimal number, if reading that value as a
/// version would change whether the reply is selected.
pub(crate) fn ambiguity<'a>(
    conditions: &'a [Condition],
    data: &Map<String, Value>,
) -> Option<(&'a Condition, String)> {
    let mut ambiguous = None;
    let (mut as_decimal, mut as_version) = (true, true);
    for condition in conditions {
        let value = &*condition.output.value(data);
        let holds = condition.test.holds(value, condition.dot)?;
        let would_hold = condition.test.holds(value, Dot::Version).unwrap_or(holds);
        if holds != would_hold {
            ambiguous = Some((condition, text(value).into_owned()));
        }
        as_decimal &= holds;
        as_version &= would_hold;
    }
    ambiguous.filter(|_| as_decimal != as_version)
}

impl Test {
    /// Parses an operator and its value. Returns `None` if the text does not begin with an operator.
    fn parse(text: &str) -> Option<Result<Self, ConditionError>> {
        let after = |operator| text.strip_prefix(operator).map(str::trim);
        // `-F` also knows these two spellings. Before other text, they are `=` and part of the value.
        let before_number = |operator| after(operator).filter(|value| number(value).is_some());
        let comparisons: [(Option<&str>, Accepts); 4] = [
            (after("<=").or(before_number("=<")), Ordering::is_le),
            (after(">=").or(before_number("=>")), Ordering::is_ge),
            (after("<"), Ordering::is_lt),
            (after(">"), Ordering::is_gt),
        ];
        if let Some((value, accepts)) =
            comparisons.into_iter().find_map(|(value, accepts)| Some((value?, accepts)))
        {
            let bound = number(value).ok_or_else(|| ConditionError::NotANumber(value.to_owned()));
            let bound = bound.map(|number| Bound { number, as_version: version(value) });
            return Some(bound.map(|bound| Self::Compares(accepts, bound)));
        }
        Some(if let Some(value) = after("==") {
            Ok(Self::Is(Pattern::Text(value.to_owned())))
        } else if let Some(value) = after("=~") {
            Pattern::regex(within_slashes(value).unwrap_or(value)).map(Self::Is)
        } else if let Some(value) = after("!=") {
            Pattern::parse(value).map(Self::IsNot)
        } else {
            Pattern::parse(after("=")?).map(Self::Is)
        })
    }

    /// Returns `None` if the value cannot be compared.
    fn holds(&self, value: &Value, dot: Dot) -> Option<bool> {
        match self {
            Self::Is(pattern) => Some(pattern.matches(value)),
            Self::IsNot(pattern) => Some(!pattern.matches(value)),
            Self::Compares(accepts, bound) => bound.order_of(value, dot).map(accepts),
        }
    }
}

impl Bound {
    /// Returns whether a value is below or above this bound, or `None` if it cannot be compared.
    fn order_of(&self, value: &Value, dot: Dot) -> Option<Ordering> {
        match dot {
            Dot::Refused if text(value).contains('.') => None,
            Dot::Refused | Dot::Decimal => {
                let value = value.as_f64().or_else(|| number(value.as_str()?.trim()))?;
                value.partial_cmp(&self.number)
            }
            Dot::Version => Some(version(value.as_str()?.trim())?.cmp(self.as_version.as_ref()?)),
        }
    }
}

impl Pattern {
    fn parse(value: &str) -> Result<Self, ConditionError> {
        within_slashes(value).map_or_else(|| Ok(Self::Text(value.to_owned())), Self::regex)
    }

    fn regex(body: &str) -> Result<Self, ConditionError> {
        build_regex(body, Case::Significant)
            .map(Self::Regex)
            .map_err(|detail| ConditionError::Regex(body.to_owned(), detail))
    }

    /// Returns true if a value matches or, in a list, one of its elements does.
    fn matches(&self, value: &Value) -> bool {
        match value {
            Value::Array(values) if !values.is_empty() => values.iter().any(|it| self.matches(it)),
            Value::Array(_) => self.matches_text(""),
            Value::Object(fields) if fields.is_empty() => self.matches_text(""),
            // Ruby writes 2 as 2.0 if it is the result of a division.
            Value::Number(found) if found.is_f64() && self.number().is_some() => {
                found.as_f64() == self.number()
            }
            Value::Null
            | Value::Bool(_)
            | Value::Number(_)
            | Value::String(_)
            | Value::Object(_) => self.matches_text(text(value).trim_start()),
        }
    }

    fn matches_text(&self, found: &str) -> bool {
        match self {
            Self::Text(wanted) => found == wanted,
            Self::Regex(regex) => regex.is_match(found),
        }
    }

    fn number(&self) -> Option<f64> {
        match self {
            Self::Text(text) => number(text),
            Self::Regex(_) => None,
        }
    }
}

fn within_slashes(text: &str) -> Option<&str> {
    text.strip_prefix('/')?.strip_suffix('/')
}

fn number(text: &str) -> Option<f64> {
    text.parse().ok().filter(|number: &f64| number.is_finite())
}

/// Returns the numbers of a version, without zeros at its end.
fn version(text: &str) -> Option<Vec<u64>> {
    let mut numbers: Vec<u64> = text.split('.').map(|it| it.parse().ok()).collect::<Option<_>>()?;
    while numbers.pop_if(|last| *last == 0).is_some() {}
    Some(numbers)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn action() -> Action {
        serde_json::from_value(json!({"action": "status", "output": {"v": {}, "w": {}}})).unwrap()
    }

    /// Tests a reply in which `v` has this value. Returns `None` if it is not a number.
    fn holds(condition: &str, value: &Value) -> Option<bool> {
        let conditions = [Condition::parse(condition, "site", &action()).unwrap()];
        match test(&conditions, json!({"v": value}).as_object().unwrap()) {
            Match::Yes => Some(true),
            Match::No => Some(false),
            Match::NotANumber(_) => None,
        }
    }

    #[test]
    fn equality_and_its_exact_opposite() {
        for (wanted, value, expected) in [
            ("by choria=alice", json!("by choria=alice"), true),
            ("freeze", json!("Freeze"), false),
            ("freeze", json!("freeze-2"), false),
            ("ok", json!("ok\n"), true),
            ("<none>", json!("<none>"), true),
            ("", json!(""), true),
            ("", json!(null), true),
            ("", json!([]), true),
            ("", json!(false), false),
            ("", json!(0), false),
            ("false", json!(false), true),
            ("no", json!(false), false),
            ("0", json!(0), true),
            ("0", json!(null), false),
            ("2", json!(2.0), true),
            ("1.1", json!("1.10"), false),
            ("b", json!(["a", "b"]), true),
            ("/^3\\.0\\./", json!("3.0.9-1"), true),
            ("/true/", json!(false), false),
            ("/x/", json!(null), false),
            ("/", json!("/"), true),
        ] {
            assert_eq!(holds(&format!("v={wanted}"), &value), Some(expected), "{wanted} {value}");
            assert_eq!(holds(&format!("v!={wanted}"), &value), Some(!expected), "{wanted} {value}");
        }
        assert_eq!(holds("w=", &json!(1)), Some(true), "an absent output");
        assert_eq!(holds("v==/usr/", &json!("/usr/bin")), Some(false));
        assert_eq!(holds("V =~ INC-", &json!("see INC-4711")), Some(true));
    }

    #[test]
    fn only_numbers_are_compared() {
        assert_eq!(holds("v<15", &json!("9")), Some(true));
        assert_eq!(holds("v>=9", &json!(9)), Some(true));
        assert_eq!(holds("v=>10", &json!(9.5)), Some(false));
        for value in [json!("3.0.9"), json!(null), json!(true), json!("nan"), json!([1])] {
            assert_eq!(holds("v<15", &value), None, "{value}");
        }
    }

    #[test]
    fn a_condition_that_fails_decides_even_beside_one_that_cannot_be_tested() {
        let conditions =
            ["v<1", "w=a"].map(|typed| Condition::parse(typed, "site", &action()).unwrap());
        let result = |w| test(&conditions, json!({"v": "x", "w": w}).as_object().unwrap());
        assert_eq!((result("a"), result("b")), (Match::NotANumber("v"), Match::No));
    }

    #[test]
    fn mistakes_are_refused() {
        for (typed, expected) in [
            ("v", "is not a condition"),
            ("=a", "is not a condition"),
            ("v!a", "is not a condition"),
            ("v<3.0.15", "\"3.0.15\" is not a number"),
            ("v=/(/", "is not a regular expression"),
            ("v=//", "it is empty"),
            ("vv=1", "no output \"vv\"; its outputs are v, w"),
        ] {
            let error = Condition::parse(typed, "site", &action()).unwrap_err().to_string();
            assert!(error.contains(expected), "{typed}: {error}");
        }
    }
}
