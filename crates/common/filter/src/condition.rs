//! Conditions on facts in the form that people write: `country=mt`, `mem>=512`.

use antiphon_wire::FactFilter;

use super::Pattern;

/// The operators as people write them, and their canonical forms. Longer operators come first.
const OPERATORS: [(&str, &str); 10] = [
    ("<=", "<="),
    (">=", ">="),
    ("=>", ">="),
    ("=<", "<="),
    ("!=", "!="),
    ("=~", "=~"),
    ("==", "=="),
    ("<", "<"),
    (">", ">"),
    ("=", "=="),
];

/// Parses `fact<operator>value`, split at the right-most operator, like Choria's command line.
pub fn parse(text: &str) -> Option<FactFilter> {
    let (at, written, operator) = OPERATORS
        .iter()
        .filter_map(|(written, operator)| Some((text.rfind(written)?, *written, *operator)))
        .max_by_key(|(at, written, _)| (at + written.len(), written.len()))?;
    split(text, at, written, operator)
}

/// Parses the same form, split at the left-most operator. Policies need this, because their values
/// may contain operators.
pub fn parse_first(text: &str) -> Option<FactFilter> {
    let at = text.find(['=', '<', '>', '!'])?;
    let rest = text.get(at..)?;
    let (written, operator) = OPERATORS.iter().find(|(written, _)| rest.starts_with(written))?;
    split(text, at, written, operator)
}

fn split(text: &str, at: usize, written: &str, operator: &str) -> Option<FactFilter> {
    let fact = text.get(..at)?.trim();
    let value = text.get(at + written.len()..)?.trim();
    if fact.is_empty() || value.is_empty() {
        return None;
    }
    let operator = match Pattern::of(value) {
        Pattern::Regex(_) if operator == "!=" => "!~",
        Pattern::Regex(_) => "=~",
        Pattern::Text(_) => operator,
    };
    Some(FactFilter {
        fact: fact.to_owned(),
        operator: operator.to_owned(),
        value: value.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_right_most_operator_splits_a_condition() {
        let split = |text| parse(text).map(|f| (f.fact, f.operator, f.value));
        let expected = |f: &str, o: &str, v: &str| Some((f.to_owned(), o.to_owned(), v.to_owned()));
        assert_eq!(split("a=b"), expected("a", "==", "b"));
        assert_eq!(split("a=<1"), expected("a", "<=", "1"));
        assert_eq!(split("a=b>=1"), expected("a=b", ">=", "1"));
        assert_eq!(split("a=/x/"), expected("a", "=~", "/x/"));
        assert_eq!(split("a!=/x/"), expected("a", "!~", "/x/"));
        assert_eq!(split("apache"), None);
    }
}
