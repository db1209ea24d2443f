//! Lists in JSON and YAML: strings, objects that contain a node name, or an object around them.

use std::collections::BTreeSet;
use std::fmt;

use antiphon_text::{YamlNode, yaml_documents};
use serde::de::{Deserializer as _, Error as _, SeqAccess, Visitor};
use serde_json::{Map, Value};

use super::{Names, inventory};
use crate::discovery::mistake::Mistake;

/// The keys that contain a list, in results of requests, in Choria's inventories and in the output
/// of other tools.
const LISTS: [&str; 6] = ["replies", "nodes", "hosts", "targets", "servers", "identities"];

/// The keys that contain a node name, in replies, in PuppetDB and in other exports.
const NAMES: [&str; 8] =
    ["sender", "certname", "identity", "fqdn", "hostname", "name", "host", "node"];

/// Returns all names in the text.
///
/// # Errors
/// Returns a description of the mistake, on one line.
pub(super) fn names(text: &str) -> Result<Names, String> {
    if let Some(names) = of_json_array(text) {
        return Ok(names);
    }
    let mut names = Names::default();
    for (index, value) in documents(text)?.into_iter().enumerate() {
        let located = |mistake: Mistake| mistake.located(text, index);
        match value.as_object().filter(|fields| inventory::is_inventory(fields)) {
            // A target may be in several groups.
            Some(fields) => {
                let mut seen = BTreeSet::new();
                let hosts = inventory::hosts(fields).map_err(located)?.into_iter();
                let new = hosts.filter(|host| seen.insert(host.clone()));
                names.found.extend(new.map(|host| (host, None)));
            }
            None => add(value, &mut names).map_err(located)?,
        }
    }
    Ok(names)
}

/// Reads a JSON array one element at a time, because each object takes most of a kilobyte in memory.
/// Returns `None` for any other text, and for an array with a mistake.
fn of_json_array(text: &str) -> Option<Names> {
    let mut json = serde_json::Deserializer::from_str(text);
    let names = json.deserialize_seq(Names::default()).ok()?;
    json.end().is_ok().then_some(names)
}

impl<'de> Visitor<'de> for Names {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a list of nodes")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut elements: A) -> Result<Self, A::Error> {
        while let Some(element) = elements.next_element()? {
            add(element, &mut self).map_err(|_| A::Error::custom("not a node"))?;
        }
        Ok(self)
    }
}

/// Parses one or more JSON values, or YAML. A list in brackets can be either of them.
fn documents(text: &str) -> Result<Vec<Value>, String> {
    let json: Result<Vec<Value>, _> =
        serde_json::Deserializer::from_str(text).into_iter().collect();
    let Err(error) = json else { return json.map_err(|error| error.to_string()) };
    let yaml = yaml_documents(text).map(|document| document.map(YamlNode::into_value));
    yaml.collect::<Result<_, _>>().map_err(|yaml| match text.trim_start().starts_with(['{', '[']) {
        true => error.to_string(),
        false => yaml.to_string(),
    })
}

fn add(value: Value, names: &mut Names) -> Result<(), Mistake> {
    match value {
        Value::String(name) => names.found.push((name, None)),
        Value::Array(values) => {
            for (index, value) in values.into_iter().enumerate() {
                add(value, names).map_err(|mistake| mistake.at(index))?;
            }
        }
        Value::Object(fields) => return add_fields(fields, names),
        Value::Null => {}
        Value::Bool(_) | Value::Number(_) => {
            return Err(format!("{value} is not the name of a node").into());
        }
    }
    Ok(())
}

fn add_fields(mut fields: Map<String, Value>, names: &mut Names) -> Result<(), Mistake> {
    names.silent.extend(silent_nodes(&fields).map(str::to_owned));
    if let Some((key, list)) = LISTS.iter().find_map(|key| fields.remove_entry(*key)) {
        return add(list, names).map_err(|mistake| mistake.at(key));
    }
    match NAMES.iter().find_map(|key| fields.get(*key)?.as_str()) {
        Some(name) if fields.get("statuscode").is_some_and(|code| *code != 0) => {
            names.failed.push(name.to_owned());
        }
        Some(name) => names.found.push((name.to_owned(), None)),
        None => {
            let keys: Vec<_> = fields.keys().take(5).map(String::as_str).collect();
            return Err(
                format!("no node name in an object with the keys {}", keys.join(", ")).into()
            );
        }
    }
    Ok(())
}

/// Returns the nodes that did not answer, if an object is the result of a request or of a task.
fn silent_nodes(fields: &Map<String, Value>) -> impl Iterator<Item = &str> {
    let stats = fields.get("request_stats");
    let of_request = stats.and_then(|stats| stats.get("no_responses")?.as_array());
    let outcomes = fields.get("task_id").and(fields.get("nodes")).and_then(Value::as_array);
    let is_silent = |outcome: &&Value| outcome.get("state").is_some_and(|state| state == "silent");
    let of_task =
        outcomes.into_iter().flatten().filter(is_silent).filter_map(|outcome| outcome.get("node"));
    of_request.into_iter().flatten().chain(of_task).filter_map(Value::as_str)
}
