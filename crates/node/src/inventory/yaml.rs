//! Facts in YAML. If a file is not valid YAML, the readable entries in it are recovered.

mod plain;
mod save;

use antiphon_text::{Yaml, YamlError, YamlKey, YamlNode, merged, yaml_documents};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD as BASE64;
use serde_json::{Map, Value};

use super::facts::Reading;

/// Reads a mapping. If the text as a whole is not YAML, each entry is read separately.
pub(super) fn read(text: &str, reading: &mut Reading) {
    if !read_whole(text, reading) {
        reading.facts = save::entries(text, reading);
    }
}

/// Reads a mapping. Returns false if the text as a whole is not YAML.
pub(super) fn read_whole(text: &str, reading: &mut Reading) -> bool {
    let Ok(mut document) = parse(text) else { return false };
    // Ruby adds the class of an object as a tag.
    while let Yaml::Tagged(_, within) = document {
        document = *within;
    }
    let Yaml::Map(entries) = document else {
        let is_empty =
            matches!(&document, Yaml::Plain(text) if plain::value(text) == Some(Value::Null));
        reading.lose(&[], None, if is_empty { "is empty" } else { "is not a mapping of facts" });
        return true;
    };
    reading.facts = members(entries, &mut Vec::new(), reading);
    true
}

/// Parses the first document, like Puppet and Choria.
fn parse(text: &str) -> Result<Yaml, YamlError> {
    let first = yaml_documents(text).next().transpose()?;
    Ok(first.map_or(Yaml::Plain(String::new()), |document| document.kind))
}

/// Returns the members of a mapping. If a key occurs twice, its last value counts.
fn members(
    entries: Vec<(YamlKey, YamlNode)>,
    path: &mut Vec<String>,
    reading: &mut Reading,
) -> Map<String, Value> {
    let mut all = Map::new();
    for (key, written) in merged(entries) {
        if key.text == "<<" {
            reading.lose(path, None, "merges (`<<`) a value that is not a mapping");
            continue;
        }
        path.push(key.text);
        let value = value(written.kind, path, reading);
        if let (Some(key), Some(value)) = (path.pop(), value) {
            all.insert(key, value);
        }
    }
    all
}

fn value(written: Yaml, path: &mut Vec<String>, reading: &mut Reading) -> Option<Value> {
    Some(match written {
        Yaml::Plain(text) => {
            let value = plain::value(&text);
            if value.is_none() {
                reading.lose(path, None, "is a number that JSON cannot represent");
            }
            return value;
        }
        Yaml::Quoted(text) => Value::String(text),
        Yaml::List(elements) => {
            let element = |(at, written): (usize, YamlNode)| {
                path.push(at.to_string());
                let element = value(written.kind, path, reading);
                path.pop();
                element.unwrap_or_default()
            };
            elements.into_iter().enumerate().map(element).collect()
        }
        Yaml::Map(entries) => Value::Object(members(entries, path, reading)),
        Yaml::Tagged(tag, within) => return tagged(&tag, *within, path, reading),
    })
}

/// Returns the value after a tag. As in Choria, an object or symbol of Ruby is read without its class.
fn tagged(
    tag: &str,
    written: Yaml,
    path: &mut Vec<String>,
    reading: &mut Reading,
) -> Option<Value> {
    match (tag, written) {
        // Ruby uses this form for texts that it does not know to be UTF-8.
        ("binary", Yaml::Plain(text) | Yaml::Quoted(text)) => {
            let text = decode(&text);
            if text.is_none() {
                reading.lose(path, None, "is not text, but binary data");
            }
            text.map(Value::String)
        }
        ("int" | "float" | "bool" | "null", Yaml::Plain(text) | Yaml::Quoted(text)) => {
            value(Yaml::Plain(text), path, reading)
        }
        (_, Yaml::Plain(text)) => Some(Value::String(text)),
        (_, written) => value(written, path, reading),
    }
}

fn decode(text: &str) -> Option<String> {
    let text: String = text.split_whitespace().collect();
    String::from_utf8(BASE64.decode(text).ok()?).ok()
}

#[cfg(test)]
mod tests;
