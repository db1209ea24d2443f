//! Reads the inputs of a task from the command line.

use std::path::Path;

use antiphon_text::{
    FileKind, Yaml, YamlError, YamlLimits, merged, only_yaml_document, read_sound_text_of,
    untyped_value,
};
use serde_json::{Map, Value};

use super::super::super::CommandError;
use crate::request::ddl::InputError;
use crate::run::tasks::Task;

/// The limits on a YAML file, whose aliases can multiply its size. Nodes accept far fewer values.
const YAML_LIMITS: YamlLimits = YamlLimits { items: 250_000, maps: 100_000 };

/// Reads `name=value`, JSON objects and `@file` arguments. Later values override earlier ones.
pub(super) fn read(task: &Task, words: &[String]) -> Result<Map<String, Value>, CommandError> {
    let mut inputs = Map::new();
    for word in words {
        if let Some(path) = word.strip_prefix('@') {
            inputs.extend(file(task, Path::new(path))?);
        } else if word.starts_with('{') {
            inputs.extend(object(json(task, word), word)?);
        } else {
            let pair = word.split_once('=');
            let (name, text) = pair.ok_or_else(|| InputError::NotAPair { text: word.clone() })?;
            inputs.insert(name.to_owned(), task.value(name, text));
        }
    }
    Ok(inputs)
}

fn file(task: &Task, path: &Path) -> Result<Map<String, Value>, CommandError> {
    let name = path.display().to_string();
    let text = read_sound_text_of(path, FileKind::Inputs)
        .map_err(|source| CommandError::Read { name: name.clone(), source })?;
    let end = path.extension().unwrap_or_default().to_ascii_lowercase();
    if end == "yaml" || end == "yml" {
        object(yaml(task, &text), &name)
    } else {
        object(json(task, &text), &name)
    }
}

/// Reads a JSON text. A number that would lose characters, such as `1.10`, becomes a string if the
/// task accepts one.
fn json(task: &Task, text: &str) -> serde_json::Result<Value> {
    let mut value = serde_json::from_str(text)?;
    if let (Value::Object(inputs), Value::Object(written)) = (&mut value, untyped_value(text)) {
        inputs.extend(written.into_iter().filter(|(name, value)| task.accepts(name, value)));
    }
    Ok(value)
}

/// Reads a YAML text. Its plain texts get the types that the task expects, like those of a command line.
fn yaml(task: &Task, text: &str) -> Result<Value, YamlError> {
    let document = only_yaml_document(text, YAML_LIMITS)?;
    let Some(Yaml::Map(entries)) = document.map(|document| document.kind) else {
        return Ok(Value::Null);
    };
    let entries = merged(entries).into_iter().map(|(name, value)| {
        let value = match (value.clone().into_value(), value.kind) {
            (Value::String(_) | Value::Number(_), Yaml::Plain(text)) => {
                task.value(&name.text, &text)
            }
            (value, _) => value,
        };
        (name.text, value)
    });
    Ok(Value::Object(entries.collect()))
}

fn object<E: std::fmt::Display>(
    read: Result<Value, E>,
    name: &str,
) -> Result<Map<String, Value>, CommandError> {
    let wrong = |problem: String| CommandError::Inputs { name: name.to_owned(), problem };
    match read {
        Ok(Value::Object(object)) => Ok(object),
        Ok(_) => Err(wrong("expected an object with names and values".to_owned())),
        Err(error) => Err(wrong(error.to_string())),
    }
}
