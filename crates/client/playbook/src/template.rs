//! Placeholders in texts: `${name}`.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::problem::suggestion;

/// The values of placeholders, by name, such as `inputs.version` or `run.id`.
pub type Values = BTreeMap<String, Value>;

/// The placeholder for the nodes of the current batch that are still in the run.
pub const BATCH_NODES: &str = "batch.nodes";
/// The placeholder for the time at which the current batch began, in seconds since 1970.
pub const BATCH_STARTED: &str = "batch.started";
/// The placeholder for the region that a `check` is about.
pub(crate) const REGION: &str = "region";
/// The placeholder for the names of the failed nodes.
pub(crate) const FAILED: &str = "failed";
/// The placeholder for the first error of the run.
pub(crate) const ERROR: &str = "error";

/// A part of a text: literal characters, or the name of a placeholder.
pub(crate) enum Piece<'a> {
    Text(&'a str),
    Name(&'a str),
}

/// Splits a text into literal pieces and placeholders. `$${` is a literal `${`.
fn pieces(text: &str) -> Result<Vec<Piece<'_>>, String> {
    let mut pieces = Vec::new();
    let mut rest = text;
    while let Some(start) = rest.find("${") {
        let (before, after) = rest.split_at(start);
        if let Some(before) = before.strip_suffix('$') {
            pieces.extend([Piece::Text(before), Piece::Text("${")]);
            rest = after.get(2..).unwrap_or_default();
            continue;
        }
        let (name, behind) = after
            .get(2..)
            .and_then(|name| name.split_once('}'))
            .ok_or_else(|| format!("{text:?} has ${{ without }}; write $${{ for a literal ${{"))?;
        pieces.extend([Piece::Text(before), Piece::Name(name.trim())]);
        rest = behind;
    }
    pieces.push(Piece::Text(rest));
    Ok(pieces)
}

/// Splits a text that the parser has accepted.
pub(crate) fn valid_pieces(text: &str) -> Vec<Piece<'_>> {
    pieces(text).unwrap_or_default()
}

/// Checks the placeholders of a text that may also become a list, or several arguments.
pub(crate) fn check_value(text: &str, known: &BTreeSet<String>) -> Result<(), String> {
    if is_batch_nodes(text) && known.contains(BATCH_NODES) { Ok(()) } else { check(text, known) }
}

/// Checks the placeholders of a shell command, in which `${batch.nodes}` becomes one word for each node.
pub(crate) fn check_script(text: &str, known: &BTreeSet<String>) -> Result<(), String> {
    let mut pieces = pieces(text)?;
    pieces.retain(|piece| !matches!(piece, Piece::Text("")));
    let is_blank = |letter: char| letter.is_ascii_whitespace();
    for (index, piece) in pieces.iter().enumerate() {
        let Piece::Name(name) = piece else { continue };
        if *name != BATCH_NODES || !known.contains(BATCH_NODES) {
            check_name(name, known)?;
            continue;
        }
        let before = index.checked_sub(1).and_then(|index| pieces.get(index));
        let begins_word =
            before.is_none_or(|it| matches!(it, Piece::Text(t) if t.ends_with(is_blank)));
        let after = pieces.get(index + 1);
        let ends_word =
            after.is_none_or(|it| matches!(it, Piece::Text(t) if t.starts_with(is_blank)));
        if !(begins_word && ends_word) {
            return Err(format!(
                "${{{name}}} becomes one whole word for each node, so it needs a blank or the end of the command on each side"
            ));
        }
    }
    Ok(())
}

/// Returns true if a text is `${batch.nodes}`, and nothing else.
pub(crate) fn is_batch_nodes(text: &str) -> bool {
    is_only(text, BATCH_NODES)
}

/// Returns true if a text is the placeholder with this name, and nothing else.
pub(crate) fn is_only(text: &str, name: &str) -> bool {
    only_name(&valid_pieces(text)) == Some(name)
}

/// Returns the name of the placeholder, if a text consists of only one.
fn only_name<'a>(pieces: &[Piece<'a>]) -> Option<&'a str> {
    let mut pieces = pieces.iter().filter(|piece| !matches!(piece, Piece::Text("")));
    match (pieces.next(), pieces.next()) {
        (Some(Piece::Name(name)), None) => Some(name),
        _ => None,
    }
}

/// Checks that every placeholder in a text has a known name, and can be part of a text.
pub(crate) fn check(text: &str, known: &BTreeSet<String>) -> Result<(), String> {
    pieces(text)?.into_iter().try_for_each(|piece| match piece {
        Piece::Name(name) => check_name(name, known),
        Piece::Text(_) => Ok(()),
    })
}

fn check_name(name: &str, known: &BTreeSet<String>) -> Result<(), String> {
    if name == BATCH_NODES && known.contains(name) {
        // Nodes choose their own names, which must not become a part of a longer word or of a URL.
        return Err(format!(
            "${{{name}}} is a list, so it must be a whole argument of a command, or a whole value in inputs or body"
        ));
    }
    if known.contains(name) {
        return Ok(());
    }
    if [BATCH_NODES, BATCH_STARTED].contains(&name) {
        return Err(format!("${{{name}}} is known only in the steps of a rollout"));
    }
    let input = format!("inputs.{name}");
    let near = known.get(&input).map(String::as_str);
    let near = near.or_else(|| suggestion(name, known.iter().map(String::as_str)));
    Err(match near {
        Some(near) => format!("${{{name}}} is not known; did you mean ${{{near}}}?"),
        None => {
            let names: Vec<_> = known.iter().map(String::as_str).collect();
            format!("${{{name}}} is not known here; the known names are {}", names.join(", "))
        }
    })
}

/// Describes the first known placeholder that a text has as `{{ name }}` or `$name`, where it is not replaced.
/// `variables` are the environment variables that `$name` may mean instead.
pub(crate) fn other_syntax(
    text: &str,
    known: &BTreeSet<String>,
    variables: &BTreeSet<String>,
) -> Option<String> {
    let is_in_name = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    let begins_with = |rest: &str, name: &str| {
        rest.strip_prefix(name).is_some_and(|after| !after.starts_with(is_in_name))
    };
    let in_braces = text.split("{{").skip(1).find_map(|rest| {
        // Choria's playbooks have three braces, and Ansible's name an input without a prefix.
        let rest = rest.trim_start_matches(['{', ' ']);
        let name = known.iter().find(|name| {
            begins_with(rest, name)
                || name.strip_prefix("inputs.").is_some_and(|input| begins_with(rest, input))
        })?;
        Some(format!("{{{{ … }}}} is not a placeholder, and stays as it is: write ${{{name}}}"))
    });
    let is_variable = |name: &String| {
        variables.contains(name) || (!name.contains('.') && text.contains(&format!("{name}=")))
    };
    in_braces.or_else(|| {
        text.split('$').skip(1).find_map(|rest| {
            let name = known.iter().find(|name| begins_with(rest, name) && !is_variable(name))?;
            Some(format!("${name} is not a placeholder, and stays as it is: write ${{{name}}}"))
        })
    })
}

/// Returns the names of the placeholders in a text.
pub(crate) fn names(text: &str) -> impl Iterator<Item = &str> {
    valid_pieces(text).into_iter().filter_map(|piece| match piece {
        Piece::Name(name) => Some(name),
        Piece::Text(_) => None,
    })
}

/// Returns true if a text contains `${`.
pub(crate) fn has_names(text: &str) -> bool {
    text.contains("${")
}

/// Replaces the placeholders in a text. If the text is a single placeholder, the result keeps the
/// type of its value.
pub(crate) fn expand(text: &str, values: &Values) -> Value {
    // The parser has already rejected invalid texts.
    let Ok(pieces) = pieces(text) else { return Value::from(text) };
    if let Some(name) = only_name(&pieces) {
        return values.get(name).cloned().unwrap_or(Value::Null);
    }
    let mut whole = String::new();
    for piece in pieces {
        match piece {
            Piece::Text(text) => whole.push_str(text),
            Piece::Name(name) => {
                whole.push_str(&values.get(name).map_or_else(String::new, as_text))
            }
        }
    }
    Value::from(whole)
}

/// Replaces the placeholders in a text. The result is always a string.
pub(crate) fn expand_text(text: &str, values: &Values) -> String {
    as_text(&expand(text, values))
}

/// Replaces the placeholders in an argument of a program. `${batch.nodes}` becomes one argument for each
/// node, whereas any other list stays one argument.
pub(crate) fn expand_argument(text: &str, values: &Values) -> Vec<String> {
    let value = expand(text, values);
    match value.as_array().filter(|_| is_batch_nodes(text)) {
        Some(nodes) => nodes.iter().map(as_text).collect(),
        None => vec![as_text(&value)],
    }
}

/// Replaces the placeholders in a shell command. `${batch.nodes}` becomes the names of the nodes, joined by blanks.
pub(crate) fn expand_script(script: &Value, values: &Values) -> Value {
    let mut values = values.clone();
    if let Some(nodes) = values.get_mut(BATCH_NODES)
        && let Some(names) = nodes.as_array()
    {
        *nodes = names.iter().map(as_text).collect::<Vec<_>>().join(" ").into();
    }
    expand_value(script, &values)
}

/// Returns true if some string in a value has the placeholder with this name.
pub(crate) fn value_uses(value: &Value, name: &str) -> bool {
    match value {
        Value::String(text) => uses(text, name),
        Value::Array(items) => items.iter().any(|item| value_uses(item, name)),
        Value::Object(map) => map.values().any(|value| value_uses(value, name)),
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}

/// Returns true if a text has the placeholder with this name.
pub(crate) fn uses(text: &str, name: &str) -> bool {
    names(text).any(|used| used == name)
}

/// Replaces the placeholders in every string of a value.
pub(crate) fn expand_value(value: &Value, values: &Values) -> Value {
    match value {
        Value::String(text) => expand(text, values),
        Value::Array(items) => items.iter().map(|item| expand_value(item, values)).collect(),
        Value::Object(map) => {
            map.iter().map(|(key, value)| (key.clone(), expand_value(value, values))).collect()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => value.clone(),
    }
}

/// Formats a value without quotes around strings.
pub fn as_text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Null => String::new(),
        Value::Bool(_) | Value::Number(_) | Value::Array(_) | Value::Object(_) => value.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values() -> Values {
        let value = |name: &str, value: Value| (name.to_owned(), value);
        [value("inputs.n", 5.into()), value("inputs.s", "a b".into())].into()
    }

    #[test]
    fn a_name_that_stands_alone_keeps_its_type() {
        assert_eq!(expand("${inputs.n}", &values()), 5);
        assert_eq!(expand("n is ${ inputs.n }!", &values()), "n is 5!");
        assert_eq!(expand("${inputs.s}${inputs.n}", &values()), "a b5");
        assert_eq!(expand("$${inputs.n} costs $5", &values()), "${inputs.n} costs $5");
    }

    #[test]
    fn an_unknown_name_says_what_was_meant() {
        let known = values().into_keys().collect();
        assert!(check("x ${inputs.s}", &known).is_ok());
        assert!(check("${input.s}", &known).unwrap_err().contains("did you mean ${inputs.s}?"));
        assert!(check("${inputs.s", &known).unwrap_err().contains("without }"));
    }
}
