//! The parser of playbooks. It reports all mistakes at once, each with its line, its key and a
//! suggestion.

mod inputs;
mod nodes;
mod request;
mod rollout;
mod step;
mod table;

use std::collections::BTreeMap;

use self::table::{Field, Reader, Table};
use crate::{
    Input, Playbook, Problem, Problems, Rules, Steps,
    problem::suggestion,
    template::{ERROR, FAILED},
    yaml,
};

/// The version of the format.
const VERSION: i64 = 1;

pub(crate) fn playbook(text: &str, rules: Rules) -> Result<Playbook, Problems> {
    let root = yaml::parse(text).map_err(|problem| Problems(vec![problem]))?;
    let mut reader = Reader { rules, ..Reader::default() };
    let playbook = read(&mut reader, &root);
    let mut problems = reader.problems;
    problems.sort();
    problems.dedup();
    match playbook {
        Some(playbook) if problems.is_empty() => Ok(playbook),
        _ if problems.is_empty() => {
            let message = "this is not a playbook".to_owned();
            Err(Problems(vec![Problem { line: 1, key: String::new(), message }]))
        }
        _ => Err(Problems(problems)),
    }
}

fn read(reader: &mut Reader, root: &yaml::Node) -> Option<Playbook> {
    let mut table = reader.table(&Field::root(root))?;
    version(reader, &mut table);
    let name = table.required(reader, "name").and_then(|field| reader.word(&field, is_name, NAME));
    let about = table.take("about").and_then(|field| reader.plain(&field)).unwrap_or_default();
    let inputs = table
        .take("inputs")
        .map(|field| variables(reader, &field, inputs::input))
        .unwrap_or_default();
    reader.names = names(&inputs);
    let nodes =
        table.take("nodes").map(|field| variables(reader, &field, nodes::set)).unwrap_or_default();
    reader.sets = nodes.keys().cloned().collect();
    let lock = table.take("lock").and_then(|field| reader.word(&field, is_name, NAME));
    let main = step::Place::default();
    let steps =
        table.required(reader, "steps").map(|field| step::steps(reader, &field, main, "steps"));
    let mut hook = |reader: &mut Reader, key: &'static str| {
        let place = step::Place { hook: true, ..main };
        let field = table.take(key);
        field.map_or_else(Steps::default, |field| step::steps(reader, &field, place, key))
    };
    let on_success = hook(reader, "on_success");
    reader.names.extend([FAILED, ERROR].map(str::to_owned));
    let on_failure = hook(reader, "on_failure");
    let always = hook(reader, "always");
    reader.finish(table, "a playbook");
    Some(Playbook {
        name: name?,
        about,
        inputs,
        nodes,
        lock,
        steps: steps?,
        on_success,
        on_failure,
        always,
        rules: reader.rules,
        warnings: std::mem::take(&mut reader.warnings),
    })
}

fn version(reader: &mut Reader, table: &mut Table<'_>) {
    let Some(field) = table.required(reader, "playbook") else { return };
    let written = reader.value(&field);
    if written.is_some_and(|written| written != VERSION) {
        let message = format!("unknown version of the format: write playbook: {VERSION}");
        reader.problem(&field, message);
    }
}

fn names(inputs: &BTreeMap<String, Input>) -> std::collections::BTreeSet<String> {
    let inputs = inputs.keys().map(|name| format!("inputs.{name}"));
    inputs.chain(["run.id".to_owned(), "run.caller".to_owned()]).collect()
}

const NAME: &str =
    "at most 64 lower-case letters, digits, - and _, starting with a letter or digit";

fn is_name(text: &str) -> bool {
    const CHARACTERS_MAX: usize = 64;
    let good = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_');
    text.len() <= CHARACTERS_MAX
        && text.bytes().all(good)
        && text.starts_with(|first: char| first.is_ascii_lowercase() || first.is_ascii_digit())
}

/// Reads a map from the names of variables to their definitions. Invalid definitions are kept too, so
/// that references to them are not reported as unknown.
fn variables<T: Default>(
    reader: &mut Reader,
    field: &Field<'_>,
    read: fn(&mut Reader, &Field<'_>) -> Option<T>,
) -> BTreeMap<String, T> {
    const VARIABLE: &str = "lower-case letters, digits and _, starting with a letter";
    let mut all = BTreeMap::new();
    for (name, field) in reader.entries(field) {
        let is_valid = name.starts_with(|first: char| first.is_ascii_lowercase())
            && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'));
        if !is_valid {
            reader.problem(&field, format!("{name:?} is not a valid name: use {VARIABLE}"));
        }
        all.insert(name.to_owned(), read(reader, &field).unwrap_or_default());
    }
    all
}

/// Keys of other tools, with the corresponding key of a playbook.
const ELSEWHERE: &[(&str, &str)] = &[
    ("hosts", "on"),
    ("targets", "on"),
    ("nodes", "on"),
    ("vars", "inputs"),
    ("parameters", "inputs"),
    ("properties", "inputs"),
    ("args", "inputs"),
    ("data", "inputs"),
    ("tasks", "steps"),
    ("plays", "steps"),
    ("description", "about"),
    ("version", "playbook"),
    ("serial", "batch"),
    ("batch_size", "batch"),
    ("group_by", "by"),
    ("batch_sleep_time", "pause"),
    ("batch_sleep", "pause"),
    ("max_fail_percentage", "stop_at"),
    ("max_failures", "stop_at"),
    ("tries", "retry"),
    ("retries", "retry"),
    ("attempts", "times"),
    ("delay", "every"),
    ("try_sleep", "every"),
    ("assert", "expect"),
    ("until", "expect"),
    ("fail_ok", "allow_failed"),
    ("ignore_errors", "allow_failed"),
    ("rollback", "undo"),
    ("revert", "undo"),
    ("shell", "command"),
    ("script", "command"),
    ("sleep", "wait"),
    ("slack", "webhook"),
    ("uri", "webhook"),
    ("if", "when"),
    ("on_fail", "on_failure"),
    ("post_book", "always"),
    ("finally", "always"),
    ("validation", "match"),
    ("pattern", "match"),
    ("enum", "one_of"),
    ("choices", "one_of"),
    ("required", "default"),
    ("waves", "regions"),
    ("discovery_method", "source"),
    ("dm", "source"),
    ("pql", "query"),
];

/// Returns the key that the author probably meant, out of the keys that are allowed in this place.
fn meant(written: &str, known: &[&'static str]) -> Option<&'static str> {
    let elsewhere = ELSEWHERE.iter().filter(|(other, _)| *other == written);
    let ours = elsewhere.map(|(_, ours)| *ours).find(|ours| known.contains(ours));
    ours.or_else(|| suggestion(written, known.iter().copied()))
}
