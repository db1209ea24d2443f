//! Parses the JSON or YAML of a list within limits, and without losing a key that occurs twice.

mod outputs;
mod pieces;

use std::cell::Cell;
use std::collections::BTreeSet;
use std::fmt;

use antiphon_text::{Yaml, YamlError, YamlLimits, YamlNode, yaml_documents_within};
use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

use self::outputs::JudgedOutputs;
pub(super) use self::pieces::visit;
use super::row::Label;
use super::too_many_names;
use crate::discovery::mistake::Mistake;

/// The maximum number of JSON values that are in memory at once.
const VALUES_MAX: usize = 2_000_000;

/// The maximum number of objects among them. Each takes most of a kilobyte.
const OBJECTS_MAX: usize = 250_000;

/// The limits on a YAML document, with which the client needs less than 1 GiB.
const YAML_LIMITS: YamlLimits = YamlLimits { items: 3_000_000, maps: OBJECTS_MAX };

/// The maximum size of a JSON document that is parsed again as YAML, to find the line of a mistake.
const LOCATED_BYTES_MAX: usize = 2 << 20;

/// The keys with the data of a node, which is many times as large as its name.
const SKIPPED: [&str; 3] = ["data", "facts", "output"];

/// The receiver of each document, and of each element of a JSON document that is a list.
pub(super) type Add<'a> = &'a mut dyn FnMut(Part) -> Result<(), Mistake>;

/// A part of a text that is in memory at once.
pub(super) enum Part {
    Document(Value),
    Element(Value),
}

/// Parses one or more JSON values, or YAML. A list in brackets can be either of them.
pub(super) fn read(text: &str, add: Add<'_>) -> Result<(), String> {
    let Some(json_error) = json_error(text) else { return read_json(text, add) };
    for (index, document) in yaml_documents_within(text, YAML_LIMITS).enumerate() {
        let document = document.map_err(|error| describe(&error, &json_error, text))?;
        check_keys(&document)?;
        add(Part::Document(document.into_value())).map_err(|mistake| {
            if mistake.reason == too_many_names() {
                mistake.reason
            } else {
                mistake.located(text, index)
            }
        })?;
    }
    Ok(())
}

/// Returns the reason why a text is not a series of JSON values.
fn json_error(text: &str) -> Option<serde_json::Error> {
    serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>().find_map(Result::err)
}

/// Describes why a text can be read neither as YAML nor as JSON.
fn describe(yaml: &YamlError, json: &serde_json::Error, text: &str) -> String {
    let is_like_json = text.trim_start().starts_with(['{', '[']);
    if !yaml.is_too_large() {
        return if is_like_json { json.to_string() } else { yaml.to_string() };
    }
    let YamlLimits { items, maps } = YAML_LIMITS;
    let too_large = format!(
        "YAML may have {items} keys and values, {maps} objects, and a million values in one pair of brackets; list only the names"
    );
    if is_like_json {
        format!("it is not JSON ({json}), and {too_large}")
    } else {
        format!("{too_large} (line {})", yaml.line)
    }
}

/// Reads valid JSON values. A list is read one element at a time.
fn read_json(text: &str, add: Add<'_>) -> Result<(), String> {
    let mut documents = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>();
    let mut start = 0;
    while documents.next().is_some() {
        let document = text.get(start..documents.byte_offset()).unwrap_or_default();
        let lines_before = || text.get(..start).unwrap_or_default().matches('\n').count();
        let mut json = serde_json::Deserializer::from_str(document);
        let mut mistake = None;
        let parsed = if document.trim_start().starts_with('[') {
            json.deserialize_seq(Elements { add: &mut *add, mistake: &mut mistake })
        } else {
            let value = Bounded(&Size::default()).deserialize(&mut json);
            value.map(|value| mistake = add(Part::Document(value)).err())
        };
        if let Some(mistake) = mistake {
            let element_end = parsed.err().map(|error| error.line());
            let is_cheap = document.len() <= LOCATED_BYTES_MAX;
            let line = is_cheap.then(|| mistake.line(document, 0)).flatten().or(element_end);
            let place = line.map(|line| format!(" (line {})", lines_before() + line));
            return Err(mistake.reason + &place.unwrap_or_default());
        }
        parsed.map_err(|error| {
            let message = error.to_string();
            let reason = message.rsplit_once(" at line ").map_or(&*message, |(reason, _)| reason);
            format!("{reason} (line {})", lines_before() + error.line())
        })?;
        start = documents.byte_offset();
    }
    Ok(())
}

/// Refuses a key with names that occurs twice in a map, because only its last value would count.
fn check_keys(node: &YamlNode) -> Result<(), String> {
    let mut kind = &node.kind;
    while let Yaml::Tagged(_, value) = kind {
        kind = value;
    }
    match kind {
        Yaml::List(elements) => elements.iter().try_for_each(check_keys),
        Yaml::Map(entries) => {
            let mut seen = BTreeSet::new();
            for (key, value) in entries.iter().filter(|(key, _)| !SKIPPED.contains(&&*key.text)) {
                if !seen.insert(&key.text) && holds_names(&key.text, is_nested(&value.kind)) {
                    return Err(format!("{} (line {})", repeated(&key.text), key.line));
                }
                check_keys(value)?;
            }
            Ok(())
        }
        Yaml::Plain(_) | Yaml::Quoted(_) | Yaml::Tagged(..) => Ok(()),
    }
}

fn is_nested(value: &Yaml) -> bool {
    matches!(value, Yaml::List(_) | Yaml::Map(_))
}

fn holds_names(key: &str, is_nested: bool) -> bool {
    is_nested || Label::of(key).is_some()
}

fn repeated(key: &str) -> String {
    format!("the key {key:?} occurs twice")
}

fn too_large() -> String {
    format!("it has more than {VALUES_MAX} values or {OBJECTS_MAX} objects; list only the names")
}

/// The reader of a JSON list, which passes each element on.
struct Elements<'a> {
    add: Add<'a>,
    /// The place for a mistake in an element, which the errors of `serde` cannot carry.
    mistake: &'a mut Option<Mistake>,
}

impl<'de> Visitor<'de> for Elements<'_> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a list of nodes")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<(), A::Error> {
        let mut index = 0_usize;
        while let Some(element) = elements.next_element_seed(Bounded(&Size::default()))? {
            if let Err(mistake) = (self.add)(Part::Element(element)) {
                *self.mistake = Some(mistake.at(index));
                return Err(A::Error::custom("not a node"));
            }
            index += 1;
        }
        Ok(())
    }
}

/// The size of the value that is being built.
#[derive(Default)]
struct Size {
    values: Cell<usize>,
    objects: Cell<usize>,
}

/// The builder of a JSON value of limited size.
#[derive(Clone, Copy)]
struct Bounded<'a>(&'a Size);

fn count<E: Error>(counter: &Cell<usize>, limit: usize) -> Result<(), E> {
    counter.set(counter.get() + 1);
    if counter.get() > limit { Err(E::custom(too_large())) } else { Ok(()) }
}

impl<'de> DeserializeSeed<'de> for Bounded<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        count(&self.0.values, VALUES_MAX)?;
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Bounded<'_> {
    type Value = Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Value, A::Error> {
        let mut values = Vec::new();
        while let Some(value) = elements.next_element_seed(self)? {
            values.push(value);
        }
        Ok(values.into())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Value, A::Error> {
        count(&self.0.objects, OBJECTS_MAX)?;
        let is_outermost = self.0.values.get() == 1;
        let mut fields = Map::new();
        while let Some(key) = entries.next_key::<String>()? {
            // Many APIs put their whole list under `data`.
            let is_payload = is_outermost && key == "data";
            let value = if is_payload || !SKIPPED.contains(&key.as_str()) {
                entries.next_value_seed(self)?
            } else if key == "data" {
                entries.next_value_seed(JudgedOutputs)?
            } else {
                entries.next_value::<IgnoredAny>().map(|_| Value::Null)?
            };
            if fields.contains_key(&key) && holds_names(&key, value.is_array() || value.is_object())
            {
                return Err(A::Error::custom(repeated(&key)));
            }
            fields.insert(key, value);
        }
        Ok(fields.into())
    }
}
