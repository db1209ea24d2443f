//! One condition on a fact (go-choria `filter/facts/facts.go`).

use std::cmp::Ordering;

use antiphon_wire::FactFilter;
use serde_json::{Number, Value};

use super::{path, pattern};

/// Returns true if the fact exists and the condition holds.
pub fn matches(filter: &FactFilter, facts: &Value) -> bool {
    path::lookup(&filter.fact, facts)
        .is_some_and(|fact| compare(&fact, &filter.operator, &filter.value))
}

/// Returns true if the condition holds for an existing fact.
pub fn compare(fact: &Value, operator: &str, value: &str) -> bool {
    match operator {
        "==" => equals(fact, value) == Some(true),
        "!=" => equals(fact, value) == Some(false),
        "=~" => is_match(fact, value),
        // In Choria, `fact!=/…/` is the opposite of `fact=/…/`. No client sends this operator
        // itself.
        "!~" => !is_match(fact, value),
        "<" => order(fact, value) == Some(Ordering::Less),
        ">" => order(fact, value) == Some(Ordering::Greater),
        "<=" => order(fact, value).is_some_and(Ordering::is_le),
        ">=" => order(fact, value).is_some_and(Ordering::is_ge),
        _ => false,
    }
}

/// Returns true if fact and value are equal, or `None` if they cannot be compared.
fn equals(fact: &Value, value: &str) -> Option<bool> {
    match fact {
        Value::String(text) => Some(text.to_lowercase() == value.to_lowercase()),
        Value::Number(number) if value.contains('.') => {
            order_numbers(number, value).map(Ordering::is_eq)
        }
        Value::Number(number) => Some(whole(number) == value),
        Value::Bool(fact) => truth(value).map(|value| *fact == value),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

fn order(fact: &Value, value: &str) -> Option<Ordering> {
    match fact {
        Value::String(text) => Some(text.to_lowercase().cmp(&value.to_lowercase())),
        Value::Number(number) => order_numbers(number, value),
        Value::Null | Value::Bool(_) | Value::Array(_) | Value::Object(_) => None,
    }
}

/// Compares numbers: as floating point numbers if the value has a point, and otherwise as integers.
fn order_numbers(fact: &Number, value: &str) -> Option<Ordering> {
    if value.contains('.') {
        return fact.as_f64()?.partial_cmp(&value.parse().ok()?);
    }
    let value: i64 = value.parse().ok()?;
    Some(match fact.as_i64() {
        Some(fact) => fact.cmp(&value),
        None => fact.as_f64()?.trunc().partial_cmp(&(value as f64))?,
    })
}

/// Parses a boolean in any of the forms that Choria accepts.
fn truth(text: &str) -> Option<bool> {
    match text.to_lowercase().as_str() {
        "1" | "yes" | "true" | "y" | "t" => Some(true),
        "0" | "no" | "false" | "n" | "f" => Some(false),
        _ => None,
    }
}

/// Returns true if a regular expression is found in a fact. As in Choria, it is never found in a
/// list or a table, and sees the decimals of a number only if it contains a point.
fn is_match(fact: &Value, regex: &str) -> bool {
    let text = match fact {
        Value::String(text) => text.clone(),
        Value::Bool(truth) => truth.to_string(),
        Value::Number(number) if regex.contains('.') => {
            format!("{:.4}", number.as_f64().unwrap_or_default())
        }
        Value::Number(number) => whole(number),
        Value::Null | Value::Array(_) | Value::Object(_) => return false,
    };
    pattern::regex_matches_any_case(regex.trim_matches('/'), &text)
}

/// Returns a number without its decimals.
fn whole(number: &Number) -> String {
    match number.as_f64().filter(|_| number.is_f64()) {
        // Adding zero turns -0 into 0.
        Some(float) => (float.trunc() + 0.0).to_string(),
        None => number.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn holds(operator: &str, fact: Value, value: &str) -> bool {
        let filter = FactFilter {
            fact: "f".to_owned(),
            operator: operator.to_owned(),
            value: value.to_owned(),
        };
        matches(&filter, &json!({ "f": fact }))
    }

    #[test]
    fn texts_are_compared_without_regard_to_case() {
        assert!(holds("==", json!("MT"), "mt"));
        assert!(!holds("!=", json!("MT"), "mt"));
        assert!(holds("<", json!("Alpha"), "beta"));
        assert!(holds("=~", json!("Malta"), "/^mal/"));
    }

    #[test]
    fn numbers_are_integers_unless_the_value_has_a_point() {
        assert!(holds(">=", json!(512), "512"));
        assert!(holds(">", json!(512), "511.5"));
        assert!(holds("==", json!(1.9), "1"));
        assert!(!holds("==", json!(1), "one"));
        assert!(holds("!=", json!(1), "one"));
        assert!(!holds("!=", json!(1), "1.2.3"), "what cannot be compared is no match");
    }

    #[test]
    fn regular_expressions_match_no_lists_and_tables() {
        for fact in [json!({"family": "Debian"}), json!(["Debian"]), json!(null)] {
            assert!(!holds("=~", fact.clone(), "/Debian|^/"), "{fact}");
        }
    }

    #[test]
    fn regular_expressions_see_numbers_as_choria_prints_them() {
        assert!(holds("=~", json!(16), "/^16$/"));
        assert!(!holds("=~", json!(0.5), "/5/"));
        assert!(holds("=~", json!(0.5), r"/^0\.5000$/"));
    }

    #[test]
    fn booleans_follow_choria_words_for_yes_and_no() {
        assert!(holds("==", json!(true), "Yes"));
        assert!(holds("!=", json!(true), "0"));
        assert!(!holds("==", json!(true), "perhaps"));
    }

    #[test]
    fn an_absent_fact_matches_nothing() {
        let filter = FactFilter {
            fact: "nosuch".to_owned(),
            operator: "!=".to_owned(),
            value: "x".to_owned(),
        };
        assert!(!matches(&filter, &json!({})));
    }
}
