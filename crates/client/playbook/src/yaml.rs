//! The part of YAML that playbooks use. Anchors, aliases, tags and repeated keys are rejected,
//! because they make a playbook harder to understand.

use std::collections::BTreeMap;

pub(crate) use antiphon_text::{Yaml as Kind, YamlKey as Key, YamlNode as Node};
use antiphon_text::{YamlError, yaml_documents};
use saphyr_parser::{Event, Parser};
use serde_json::{Number, Value};

use crate::problem::Problem;

/// The maximum size of a playbook, in bytes.
const BYTES_MAX: usize = 1 << 20;
/// The maximum nesting depth of lists and maps.
const DEPTH_MAX: usize = 32;

/// Parses a text with exactly one YAML document.
pub(crate) fn parse(text: &str) -> Result<Node, Problem> {
    if text.len() > BYTES_MAX {
        return Err(problem(1, format!("the playbook is larger than {BYTES_MAX} bytes")));
    }
    check_syntax(text)?;
    let document = yaml_documents(text).next().ok_or_else(|| problem(1, "the file is empty"))?;
    // This is the only mistake that the check of the syntax leaves.
    let key = "a key must be a string, not a list or map: quote ${…}";
    let document = document.map_err(|error| problem(error.line, key))?;
    check_keys(&document)?;
    Ok(document)
}

/// Rejects invalid YAML, and the features that playbooks do not use.
fn check_syntax(text: &str) -> Result<(), Problem> {
    let mut depth = 0;
    let mut is_complete = false;
    for event in Parser::new_from_str(text) {
        let (event, span) = event.map_err(|error| {
            // Errors at the end of the text may refer to the line after the last one.
            let line = error.marker().line().min(text.lines().count());
            let error = YamlError::in_text(text, line, error.info());
            problem(error.line, scan_message(&error.reason))
        })?;
        let line = span.start.line().max(1);
        match event {
            Event::Alias(_) => return Err(problem(line, "aliases (*name) are not supported")),
            Event::Scalar(_, _, anchor, tag) => refuse(line, anchor, tag.is_some())?,
            Event::SequenceStart(..) | Event::MappingStart(..) if depth >= DEPTH_MAX => {
                return Err(problem(line, "lists and maps are nested too deeply"));
            }
            Event::SequenceStart(anchor, tag) | Event::MappingStart(anchor, tag) => {
                refuse(line, anchor, tag.is_some())?;
                depth += 1;
            }
            Event::SequenceEnd | Event::MappingEnd => depth -= 1,
            Event::DocumentStart(_) if is_complete => {
                return Err(problem(line, "a second document (---): write one playbook per file"));
            }
            Event::DocumentEnd => is_complete = true,
            Event::Nothing | Event::StreamStart | Event::StreamEnd | Event::DocumentStart(_) => {}
        }
    }
    Ok(())
}

/// Rejects a key that occurs twice in a map.
fn check_keys(node: &Node) -> Result<(), Problem> {
    let mut lines = BTreeMap::new();
    match &node.kind {
        Kind::List(nodes) => nodes.iter().try_for_each(check_keys),
        Kind::Map(entries) => entries.iter().try_for_each(|(Key { line, text }, node)| {
            let Some(first) = lines.insert(text, *line) else { return check_keys(node) };
            let message = format!("{text:?} is defined twice, first in line {first}");
            Err(Problem { line: *line, key: text.clone(), message })
        }),
        Kind::Plain(_) | Kind::Quoted(_) | Kind::Tagged(..) => Ok(()),
    }
}

/// Returns the characters of a value that is neither a list nor a map.
pub(crate) fn characters(node: &Node) -> Option<&str> {
    match &node.kind {
        Kind::Plain(text) | Kind::Quoted(text) => Some(text),
        Kind::List(_) | Kind::Map(_) | Kind::Tagged(..) => None,
    }
}

/// Describes a value for messages, with an article.
pub(crate) fn describe(node: &Node) -> String {
    match characters(node) {
        Some("") => "nothing".to_owned(),
        Some(text) => format!("{text:?}"),
        None if matches!(node.kind, Kind::List(_)) => "a list".to_owned(),
        None => "a map".to_owned(),
    }
}

/// Converts a scalar according to the core schema of YAML 1.2. Only a `plain` text, which has no
/// quotes, can be a boolean, a number or null.
///
/// Returns a message for a number that would be changed, such as `1.10` or `007`. The author
/// probably meant a string.
pub(crate) fn scalar(text: &str, plain: bool) -> Result<Value, String> {
    if !plain {
        return Ok(Value::from(text));
    }
    match text {
        "" | "~" | "null" | "Null" | "NULL" => return Ok(Value::Null),
        "true" | "True" | "TRUE" => return Ok(Value::Bool(true)),
        "false" | "False" | "FALSE" => return Ok(Value::Bool(false)),
        _ => {}
    }
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
    if !digits.starts_with(|first: char| first.is_ascii_digit() || first == '.') {
        return Ok(Value::from(text));
    }
    let number = match text.parse::<i64>() {
        Ok(integer) => Some(Number::from(integer)),
        Err(_) => text.parse::<f64>().ok().and_then(Number::from_f64),
    };
    match number {
        None => Ok(Value::from(text)),
        Some(number) if number.to_string() == text => Ok(Value::Number(number)),
        Some(number) => Err(format!("{text} would be the number {number}: quote it, \"{text}\"")),
    }
}

fn refuse(line: usize, anchor: usize, tagged: bool) -> Result<(), Problem> {
    match (anchor, tagged) {
        (0, false) => Ok(()),
        (0, true) => Err(problem(line, "tags (!name) are not supported: quote a text with !")),
        _ => Err(problem(line, "anchors (&name) are not supported: quote a text with &")),
    }
}

fn scan_message(info: &str) -> String {
    match info.contains("tab") {
        true => format!("{info}: YAML is indented with spaces"),
        false => format!("invalid YAML: {info}"),
    }
}

fn problem(line: usize, message: impl Into<String>) -> Problem {
    Problem { line, key: String::new(), message: message.into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tree_knows_its_lines() {
        let Kind::Map(entries) = parse("a: 1\nb:\n  - x\n  - {c: d}\n").unwrap().kind else {
            panic!("a map")
        };
        assert_eq!((entries[1].0.text.as_str(), entries[1].0.line), ("b", 2));
        let Kind::List(items) = &entries[1].1.kind else { panic!("a list") };
        assert_eq!((items[0].line, items[1].line), (3, 4));
    }

    #[test]
    fn numbers_that_would_change_are_to_be_quoted() {
        for (text, value) in
            [("1", Value::from(1)), ("1.5", Value::from(1.5)), ("1.2.3", "1.2.3".into())]
        {
            assert_eq!(scalar(text, true), Ok(value), "{text}");
        }
        for text in ["1.10", "007", "1e3", "+5"] {
            assert!(scalar(text, true).unwrap_err().contains("quote it"), "{text}");
        }
        assert_eq!(scalar("1.10", false), Ok("1.10".into()));
    }

    #[test]
    fn what_hides_its_meaning_is_refused() {
        for (text, line, part) in [
            ("a: 1\na: 2", 2, "twice"),
            ("a: &x 1", 1, "anchors"),
            ("a: !x 1", 1, "tags"),
            ("a: 1\n---\nb: 2", 2, "second document"),
            ("", 1, "empty"),
            ("a: [1", 1, "invalid YAML"),
            ("a:\u{a0}1\nb: 2", 1, "no-break space"),
        ] {
            let problem = parse(text).unwrap_err();
            assert!(problem.message.contains(part), "{text:?}: {problem}");
            assert_eq!(problem.line, line, "{text:?}: {problem}");
        }
    }
}
