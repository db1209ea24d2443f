//! Documents for programs, as JSON and YAML.

use std::hash::{BuildHasher as _, RandomState};
use std::ops::RangeInclusive;

use serde::Serialize;
use serde_json::{Map, Serializer, ser::PrettyFormatter};
use serde_yaml_ng::Value;

/// Words that YAML 1.1 does not read as texts; Ruby ignores their case. `no` is also the code of a
/// country.
const KEYWORDS: [&str; 11] =
    ["y", "n", "yes", "no", "on", "off", "true", "false", "null", "=", "<<"];

/// The reason why a document can always be written.
const WRITABLE: &str = "documents have text keys, and go to memory";

/// Returns the fields of a document, with the keys of all its objects in alphabetical order.
///
/// # Panics
/// Panics if the document is not a struct or a map with text keys.
pub fn sorted(document: &impl Serialize) -> Map<String, serde_json::Value> {
    let Ok(serde_json::Value::Object(fields)) = serde_json::to_value(document) else {
        panic!("{WRITABLE}");
    };
    fields
}

/// Returns a document as JSON, indented by `indent` spaces and with a line feed at the end.
///
/// # Panics
/// Panics if a key of the document is not a text.
pub fn json(document: &impl Serialize, indent: usize) -> String {
    let indent = b" ".repeat(indent);
    let mut text = Vec::new();
    let formatter = PrettyFormatter::with_indent(&indent);
    document.serialize(&mut Serializer::with_formatter(&mut text, formatter)).expect(WRITABLE);
    text.push(b'\n');
    escaped(String::from_utf8(text).expect("serde_json writes UTF-8"))
}

/// Returns a document as JSON on one line, with a line feed at its end.
///
/// # Panics
/// Panics if a key of the document is not a text.
pub fn json_line(document: &impl Serialize) -> String {
    json_value(document) + "\n"
}

/// Returns a value as JSON on one line, for use inside a text.
///
/// # Panics
/// Panics if a key of the value is not a text.
pub fn json_value(value: &(impl Serialize + ?Sized)) -> String {
    escaped(serde_json::to_string(value).expect(WRITABLE))
}

/// Escapes the control characters that JSON permits in texts, because terminals obey them: U+009B
/// begins a command as ESC does. Outside of texts, JSON has none of them.
fn escaped(json: String) -> String {
    const PERMITTED: RangeInclusive<char> = '\u{7f}'..='\u{9f}';
    if !json.contains(|c: char| PERMITTED.contains(&c)) {
        return json;
    }
    let escape = |c: char| match PERMITTED.contains(&c) {
        true => format!("\\u{:04x}", u32::from(c)),
        false => c.to_string(),
    };
    json.chars().map(escape).collect()
}

/// Returns a document as YAML, with its keys in the same order as in JSON.
///
/// # Panics
/// Panics if a key of the document is not a text.
pub fn yaml(document: &impl Serialize) -> String {
    let json = serde_json::to_string(document).expect(WRITABLE);
    let document: Value = serde_json::from_str(&json).expect("it was just written");
    // Our library writes YAML 1.2, so we add the quotes that readers of YAML 1.1 need. Their
    // placeholder is random, so that no text of the document can contain it.
    let quote = format!("q{:016x}q", RandomState::new().hash_one(()));
    serde_yaml_ng::to_string(&marked(&document, &quote)).expect(WRITABLE).replace(&quote, "'")
}

/// Returns the document with `quote` around every text that needs quotes, in keys too.
fn marked(value: &Value, quote: &str) -> Value {
    let inner = |value| marked(value, quote);
    match value {
        Value::String(text) if needs_quotes(text) => Value::String(format!("{quote}{text}{quote}")),
        Value::Sequence(list) => Value::Sequence(list.iter().map(inner).collect()),
        Value::Mapping(map) => {
            Value::Mapping(map.iter().map(|(key, value)| (inner(key), inner(value))).collect())
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Tagged(_) => {
            value.clone()
        }
    }
}

/// Returns true if a reader of YAML 1.1 may take a text for a keyword, a number (`1_000`, `1:30`,
/// `0x1_f`), a date, or a symbol of Ruby.
fn needs_quotes(text: &str) -> bool {
    let is_keyword = KEYWORDS.iter().any(|word| text.eq_ignore_ascii_case(word));
    let unsigned = text.trim_start_matches(['+', '-']);
    let is_number = unsigned.starts_with(|c: char| c.is_ascii_digit())
        && text.matches('.').count() <= 1
        && text.chars().all(|c| c.is_ascii_hexdigit() || "x_:.,+-".contains(c));
    let is_word = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c));
    is_keyword || is_number || text.strip_prefix(':').is_some_and(is_word)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn texts_are_not_written_as_booleans() {
        let text = yaml(&json!({ "b": [1, null], "no": "Yes" }));
        assert_eq!(text, "b:\n- 1\n- null\n'no': 'Yes'\n");
    }

    #[test]
    fn texts_are_not_written_as_numbers_dates_or_symbols() {
        for text in ["1_000", "1:30", "0x1_f", "2024-01-31", "yEs", "nUll", ":name", "<<"] {
            assert_eq!(yaml(&[text]), format!("- '{text}'\n"));
        }
        assert_eq!(yaml(&["10.0.0.1", "1a.example.net"]), "- 10.0.0.1\n- 1a.example.net\n");
    }

    #[test]
    fn keys_keep_their_order() {
        #[derive(Serialize)]
        struct Region {
            name: &'static str,
            at: Option<f64>,
        }
        assert_eq!(yaml(&Region { name: "no", at: Some(0.5) }), "name: 'no'\nat: 0.5\n");
    }

    #[test]
    fn no_document_controls_the_terminal() {
        let all: String = ('\0'..'\u{a0}').collect();
        let document = json!({ &all: [all] });
        for text in [json(&document, 2), json_line(&document), yaml(&document)] {
            assert!(!text.contains(|c: char| c.is_control() && c != '\n'), "{text:?}");
            let read: serde_json::Value = serde_yaml_ng::from_str(&text).unwrap();
            assert_eq!(read, document);
        }
    }

    #[test]
    fn json_is_indented_as_asked() {
        assert_eq!(json(&json!({ "a": 1 }), 3), "{\n   \"a\": 1\n}\n");
    }
}
