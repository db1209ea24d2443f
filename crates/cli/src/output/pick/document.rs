//! Filters and sorting for the entries of a document. An entry is an object in a list, at any
//! depth.

use std::{cmp::Ordering, collections::BTreeSet};

use serde_json::{Map, Value};

use super::{Filter, normal};
use crate::output::version;

/// The units at the end of keys. The names of columns do not have them.
const UNITS: [&str; 4] = ["_ms", "_us", "_bytes", "_per_second"];

/// Removes the entries that do not match. Entries without such a key stay.
pub(super) fn filter(fields: &mut Map<String, Value>, filter: &Filter) -> Result<(), Vec<String>> {
    let mut seen = Seen::default();
    fields.values_mut().for_each(|value| retain(value, filter, &mut seen));
    seen.result()
}

/// Sorts the lists of a document by a key of their entries.
pub(super) fn sort(
    fields: &mut Map<String, Value>,
    key: &str,
    reverse: bool,
) -> Result<(), Vec<String>> {
    let mut seen = Seen::default();
    for list in fields.values_mut().filter_map(Value::as_array_mut) {
        let found = list.iter().filter_map(|entry| seen.find(entry, key)).count();
        if found > 0 {
            list.sort_by(|entry, other| compare(get(entry, key), get(other, key)));
            if reverse {
                list.reverse();
            }
        }
    }
    seen.result()
}

/// The keys of the entries that were visited.
#[derive(Debug, Default)]
struct Seen {
    found: bool,
    keys: BTreeSet<String>,
}

impl Seen {
    fn find<'a>(&mut self, entry: &'a Value, key: &str) -> Option<&'a Value> {
        let found = get(entry, key);
        self.found |= found.is_some();
        self.keys.extend(entry.as_object().into_iter().flat_map(Map::keys).cloned());
        found
    }

    /// Returns the existing keys as an error if the key was not found. A document without entries
    /// is not an error, because any key could belong to them.
    fn result(self) -> Result<(), Vec<String>> {
        if self.found || self.keys.is_empty() {
            return Ok(());
        }
        Err(self.keys.into_iter().collect())
    }
}

fn get<'a>(entry: &'a Value, key: &str) -> Option<&'a Value> {
    let named = |name: &str| {
        let stem = UNITS.iter().find_map(|unit| name.strip_suffix(unit)).unwrap_or(name);
        normal(stem) == *key || normal(name) == *key
    };
    entry.as_object()?.iter().find(|(name, _)| named(name)).map(|(_, value)| value)
}

fn retain(value: &mut Value, filter: &Filter, seen: &mut Seen) {
    match value {
        Value::Array(list) => {
            list.retain(|entry| {
                seen.find(entry, &filter.column).is_none_or(|value| fits(value, filter))
            });
            list.iter_mut().for_each(|entry| retain(entry, filter, seen));
        }
        Value::Object(map) => map.values_mut().for_each(|value| retain(value, filter, seen)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

fn fits(value: &Value, filter: &Filter) -> bool {
    match value {
        Value::String(text) => filter.fits(text),
        Value::Number(number) => filter.fits(&number.to_string()),
        Value::Bool(yes) => filter.fits(&yes.to_string()),
        Value::Null => filter.fits("-"),
        Value::Array(list) => list.iter().any(|value| fits(value, filter)),
        Value::Object(map) => map.keys().any(|key| filter.fits(key)),
    }
}

/// Compares two values. Numbers are sorted by size, versions by their numbers, other texts
/// alphabetically, and unknown values come last.
fn compare(first: Option<&Value>, other: Option<&Value>) -> Ordering {
    let key = |value: Option<&Value>| {
        let value = value.unwrap_or(&Value::Null);
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        (value.is_null(), !value.is_number(), value.as_u64(), version::numbers(&text), text)
    };
    key(first).cmp(&key(other))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn fields() -> Map<String, Value> {
        let links = json!([
            { "gateway": "us-1", "rtt_us": 900, "hops": ["a", "b"] },
            { "gateway": "us-2", "rtt_us": null, "hops": [] },
            { "gateway": "eu-1", "rtt_us": 80, "hops": ["b"] },
        ]);
        Map::from_iter([("table_version".to_owned(), json!(7)), ("links".to_owned(), links)])
    }

    fn names(fields: &Map<String, Value>) -> Vec<&str> {
        let links = fields["links"].as_array().unwrap().iter();
        links.map(|link| link["gateway"].as_str().unwrap()).collect()
    }

    #[test]
    fn entries_are_kept_by_what_a_key_says() {
        let with = |text: &str| {
            let mut fields = fields();
            filter(&mut fields, &text.parse().unwrap()).unwrap();
            names(&fields).join(" ")
        };
        assert_eq!(with("gateway=us-1"), "us-1");
        assert_eq!(with("hops=b"), "us-1 eu-1");
        assert_eq!(with("rtt=-"), "us-2");
    }

    #[test]
    fn entries_are_ordered_by_numbers_with_their_unit_left_out() {
        let mut fields = fields();
        sort(&mut fields, "rtt", false).unwrap();
        assert_eq!(names(&fields), ["eu-1", "us-1", "us-2"]);
    }

    #[test]
    fn versions_are_ordered_by_their_numbers() {
        let links = json!([
            { "gateway": "eu-1", "version": "0.10.0" },
            { "gateway": "us-1", "version": "0.9.0" },
        ]);
        let mut fields = Map::from_iter([("links".to_owned(), links)]);
        sort(&mut fields, "version", false).unwrap();
        assert_eq!(names(&fields), ["us-1", "eu-1"]);
    }

    #[test]
    fn a_key_that_there_is_not_is_an_error() {
        let keys = filter(&mut fields(), &"colour=red".parse().unwrap()).unwrap_err();
        assert_eq!(keys, ["gateway", "hops", "rtt_us"]);
    }
}
