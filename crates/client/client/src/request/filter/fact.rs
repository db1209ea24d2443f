//! Conditions on facts: the notation of the user, the wire format, and expressions for conditions
//! that nodes would misinterpret in the wire format.

use antiphon_wire::FactFilter;
use regex::RegexBuilder;

use super::{FactFilterError, is_regex};

const OPERATORS: [&str; 10] = ["<=", ">=", "=>", "=<", "<", ">", "!=", "=~", "=", "=="];

/// A regular expression for numbers, as Facter writes them in strings or Go prints them.
const NUMBER: &str = "^[-+]?[0-9]+([.][0-9]+)?(e[-+]?[0-9]+)?$";

/// Parses a condition on a fact.
///
/// The text is split at the right-most operator. If several operators end at the same place,
/// the longest one counts. A value of the form `/…/` begins at the first of its slashes that
/// follows an operator.
///
/// `=` becomes `==`, `=<` becomes `<=`, `=>` becomes `>=`, and `=` before a regular expression
/// becomes `=~`.
pub(crate) fn parse_fact(text: &str) -> Result<FactFilter, FactFilterError> {
    let malformed = || FactFilterError { text: text.to_owned() };
    let (start, operator) =
        regex_operator(text).or_else(|| last_operator(text)).ok_or_else(malformed)?;
    let fact = text.get(..start).unwrap_or_default().trim();
    let value = text.get(start + operator.len()..).unwrap_or_default().trim();
    if fact.is_empty() || value.is_empty() {
        return Err(malformed());
    }
    let operator = match operator {
        "=" | "==" if is_regex(value) => "=~",
        "=" => "==",
        "=<" => "<=",
        "=>" => ">=",
        other => other,
    };
    Ok(FactFilter { fact: fact.into(), operator: operator.into(), value: value.into() })
}

/// Returns the operator before a `/…/` at the end of the text. The last operator would be wrong,
/// because the regular expression may contain characters that look like an operator.
fn regex_operator(text: &str) -> Option<(usize, &'static str)> {
    let starts = text.char_indices().map(|(start, _)| start);
    starts.into_iter().find_map(|start| {
        let rest = text.get(start..)?;
        let fitting = OPERATORS.into_iter().filter(|operator| rest.starts_with(operator));
        let operator = fitting.max_by_key(|operator| operator.len())?;
        is_regex(rest.get(operator.len()..)?.trim()).then_some((start, operator))
    })
}

fn last_operator(text: &str) -> Option<(usize, &'static str)> {
    let found = OPERATORS.iter().filter_map(|operator| Some((text.rfind(operator)?, *operator)));
    found.max_by_key(|(start, operator)| (start + operator.len(), operator.len()))
}

/// A text that should be a regular expression but is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not a regular expression: {detail}")]
pub struct RegexError {
    /// The text.
    pub text: String,
    /// The cause.
    pub detail: String,
}

/// A comparison with a value that looks like a pattern.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a fact filter does not expand the * in {value:?}; for a pattern, write {pattern}, and for a literal star, {literal}"
)]
pub struct WildcardError {
    value: Box<str>,
    pattern: Box<str>,
    literal: Box<str>,
}

/// Refuses a star that nodes would take literally. With `!=`, the condition would then hold on all of them.
pub(crate) fn check_wildcard(
    FactFilter { fact, operator, value }: &FactFilter,
) -> Result<(), WildcardError> {
    if !matches!(operator.as_str(), "==" | "!=") || !value.contains('*') || is_regex(value) {
        return Ok(());
    }
    let operator = if operator == "==" { "=" } else { operator };
    let literal = regex::escape(value);
    Err(WildcardError {
        value: value.as_str().into(),
        pattern: format!("{fact}{operator}/^{}$/", literal.replace(r"\*", ".*")).into(),
        literal: format!("{fact}{operator}/^{literal}$/").into(),
    })
}

/// Checks a text that nodes read as a regular expression, with or without slashes around it.
pub(crate) fn check_regex(text: &str) -> Result<(), RegexError> {
    compile(text).map(drop)
}

/// Compiles a regular expression as nodes do, which ignore case (go-choria
/// `filter/facts/matchers.go`).
fn compile(text: &str) -> Result<regex::Regex, RegexError> {
    build_regex(text.trim_matches('/'), Case::Ignored)
        .map_err(|detail| RegexError { text: text.to_owned(), detail })
}

/// The treatment of upper and lower case in a regular expression.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Case {
    Ignored,
    Significant,
}

/// Compiles a regular expression without slashes. The error describes the mistake on one line.
pub(crate) fn build_regex(body: &str, case: Case) -> Result<regex::Regex, String> {
    if body.is_empty() {
        // A shell turns `/$ROLE/` into `//` if the variable is not set.
        return Err("it is empty; write /.*/ for everything".to_owned());
    }
    RegexBuilder::new(body).case_insensitive(case == Case::Ignored).build().map_err(|error| {
        let detail = error.to_string();
        detail.lines().last().unwrap_or_default().trim_start_matches("error: ").to_owned()
    })
}

/// Returns an expression with the intended meaning of a condition that nodes would misinterpret.
/// Returns `None` if nodes interpret the condition correctly.
///
/// Choria's nodes (`filter/facts/matchers.go`) make these mistakes:
///
/// - They have no `!=` for regular expressions, and read it as `=~`.
/// - They compare strings alphabetically, although Facter writes most numbers as strings.
/// - If a fact is `false`, every regular expression matches it, and both `==` and `!=` hold for
///   every value except `true`.
pub(crate) fn exact(condition: &FactFilter) -> Result<Option<String>, RegexError> {
    let FactFilter { fact: name, operator, value } = condition;
    let fact = format!("fact({})", quote(name));
    let truth = truth(value);
    let holds = match operator.as_str() {
        "=~" | "!=" if operator == "=~" || is_regex(value) => {
            let regex = compile(value)?;
            let (on, off) = (regex.is_match("true"), regex.is_match("false"));
            if operator == "=~" && !on && !off {
                return Ok(None);
            }
            truths(&fact, on, off, &matches(name, value))
        }
        "<" | ">" | "<=" | ">=" if value.parse::<f64>().is_ok_and(f64::is_finite) => {
            let is_number = matches(name, NUMBER);
            let (number, text) = (number(value), with(&format!("{name}{operator}{value}")));
            format!("{is_number} && float({fact}) {operator} {number} || !{is_number} && {text}")
        }
        "!=" | "=="
            if truth.is_some() && (operator == "!=" || !GO_READS.contains(&value.as_str())) =>
        {
            let otherwise = with(&format!("{name}={value}"));
            truths(&fact, truth == Some(true), truth == Some(false), &otherwise)
        }
        _ => return Ok(None),
    };
    let not = if operator == "!=" { "!" } else { "" };
    Ok(Some(format!("({fact} != nil && {not}({holds}))")))
}

/// The values that nodes read as booleans in the wire format (Go's `strconv.ParseBool`).
const GO_READS: [&str; 12] =
    ["1", "t", "T", "TRUE", "true", "True", "0", "f", "F", "FALSE", "false", "False"];

/// Returns an expression that yields `on` for a fact that is `true`, `off` for one that is `false`,
/// and `otherwise` for all other facts.
fn truths(fact: &str, on: bool, off: bool, otherwise: &str) -> String {
    let mut either = Vec::new();
    let mut others = Vec::new();
    for (value, holds) in [(true, on), (false, off)] {
        match holds {
            true => either.push(format!("{fact} == {value}")),
            false => others.push(format!("{fact} != {value}")),
        }
    }
    others.push(otherwise.to_owned());
    either.push(others.join(" && "));
    either.join(" || ")
}

/// Returns an expression that matches a fact with a regular expression. Nodes split the argument of
/// `with` at its last operator. So a regular expression that contains an operator needs functions
/// that only newer nodes have.
fn matches(name: &str, regex: &str) -> String {
    let body = regex.trim_matches('/');
    match body.contains(['=', '<', '>']) {
        false => with(&format!("{name}=/{body}/")),
        // `/^/` matches everything but lists and tables, which `string` would turn into texts.
        true => format!(
            "{} && string(fact({})) matches {}",
            with(&format!("{name}=/^/")),
            quote(name),
            quote(&format!("(?i){body}"))
        ),
    }
}

fn with(condition: &str) -> String {
    format!("with({})", quote(condition))
}

fn truth(value: &str) -> Option<bool> {
    match value.to_lowercase().as_str() {
        "true" | "t" | "1" | "yes" | "y" | "on" => Some(true),
        "false" | "f" | "0" | "no" | "n" | "off" => Some(false),
        _ => None,
    }
}

/// Formats a number so that every node can read it: without a leading `+`, and with digits on both
/// sides of the decimal point.
fn number(value: &str) -> String {
    let value = value.trim_start_matches('+');
    match value.parse::<i64>() {
        Ok(whole) => whole.to_string(),
        Err(_) => format!("{:?}", value.parse::<f64>().unwrap_or_default()),
    }
}

/// Formats a string for use in an expression.
fn quote(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fact(text: &str) -> [String; 3] {
        let FactFilter { fact, operator, value } = parse_fact(text).unwrap();
        [fact, operator, value]
    }

    #[test]
    fn facts_are_split_at_the_right_most_operator() {
        for (text, parts) in [
            ("country=mt", ["country", "==", "mt"]),
            ("country==mt", ["country", "==", "mt"]),
            ("mem>=512", ["mem", ">=", "512"]),
            ("mem=>512", ["mem", ">=", "512"]),
            ("mem=<512", ["mem", "<=", "512"]),
            ("mem<=512", ["mem", "<=", "512"]),
            ("mem<512", ["mem", "<", "512"]),
            ("mem > 512", ["mem", ">", "512"]),
            ("os.family!=Debian", ["os.family", "!=", "Debian"]),
            ("os=~deb", ["os", "=~", "deb"]),
            ("os=/deb/", ["os", "=~", "/deb/"]),
            ("os!=/deb/", ["os", "!=", "/deb/"]),
            ("os=/a=b|c<d/", ["os", "=~", "/a=b|c<d/"]),
            ("a=b=c", ["a=b", "==", "c"]),
        ] {
            assert_eq!(fact(text), parts, "{text}");
        }
    }

    #[test]
    fn half_a_fact_is_refused() {
        for bad in ["", "country", "=mt", "country=", "=="] {
            assert!(parse_fact(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn the_wire_says_what_nodes_read_rightly_and_an_expression_the_rest() {
        let expression_for = |text: &str| exact(&parse_fact(text).unwrap()).unwrap();
        for text in ["country=mt", "country!=mt", "os=/deb|rhel/", "os.release.major=13", "up=true"]
        {
            assert_eq!(expression_for(text), None, "{text}");
        }
        for (text, expression) in [
            (
                "os.family!=/debian/",
                r#"(fact("os.family") != nil && !(fact("os.family") != true && fact("os.family") != false && with("os.family=/debian/")))"#,
            ),
            (
                "is_virtual!=true",
                r#"(fact("is_virtual") != nil && !(fact("is_virtual") == true || fact("is_virtual") != false && with("is_virtual=true")))"#,
            ),
            (
                "up=/^t/",
                r#"(fact("up") != nil && (fact("up") == true || fact("up") != false && with("up=/^t/")))"#,
            ),
            (
                "os!=/a=b/",
                r#"(fact("os") != nil && !(fact("os") != true && fact("os") != false && with("os=/^/") && string(fact("os")) matches "(?i)a=b"))"#,
            ),
        ] {
            assert_eq!(expression_for(text).as_deref(), Some(expression));
        }
        let number = expression_for("major<9").unwrap();
        assert!(number.contains(r#"&& float(fact("major")) < 9 || "#), "{number}");
        assert!(expression_for("load>.5").unwrap().contains("> 0.5 ||"));
        assert!(expression_for("selinux=yes").unwrap().contains(r#"fact("selinux") == true"#));
    }

    #[test]
    fn a_broken_regular_expression_is_refused() {
        let error = exact(&parse_fact("os=/(deb/").unwrap()).unwrap_err();
        assert!(
            error.to_string().starts_with("\"/(deb/\" is not a regular expression: "),
            "{error}"
        );
    }
}
