//! Documents for programs, as JSON and YAML.

use std::ops::RangeInclusive;

use serde::Serialize;
use serde_json::{Map, Serializer, ser::PrettyFormatter};
use serde_yaml_ng::Value;

/// Words that YAML 1.1 reads as booleans and YAML 1.2 as strings. Our library writes YAML 1.2
/// without quotes around them, so we add the quotes. `no` is also the code of a country.
const TRUTHS: [&str; 6] = ["y", "n", "yes", "no", "on", "off"];
/// The placeholders for the quotes around such a word, until the document is written. They are
/// characters for private use, which have no meaning of their own.
const QUOTES: [char; 2] = ['\u{e000}', '\u{e001}'];

/// The reason why a document can always be written.
const WRITABLE: &str = "documents have text keys, and go to memory";

/// Returns the fields of a document, with the keys of all its objects in alphabetical order.
///
/// # Panics
/// Panics if the document is not a struct or a map with text keys.
#[must_use]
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
#[must_use]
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
#[must_use]
pub fn json_line(document: &impl Serialize) -> String {
    json_value(document) + "\n"
}

/// Returns a value as JSON on one line, for use inside a text.
///
/// # Panics
/// Panics if a key of the value is not a text.
#[must_use]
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
#[must_use]
pub fn yaml(document: &impl Serialize) -> String {
    let json = serde_json::to_string(document).expect(WRITABLE);
    let document: Value = serde_json::from_str(&json).expect("it was just written");
    let mut text = serde_yaml_ng::to_string(&marked(&document)).expect(WRITABLE);
    for word in TRUTHS {
        for word in [word.to_owned(), word.to_uppercase(), capital(word)] {
            text = text.replace(&mark(&word), &format!("'{word}'"));
        }
    }
    text
}

/// Returns the document with every such word marked, in keys too.
fn marked(value: &Value) -> Value {
    match value {
        Value::String(text) => Value::String(marked_text(text)),
        Value::Sequence(list) => Value::Sequence(list.iter().map(marked).collect()),
        Value::Mapping(map) => {
            Value::Mapping(map.iter().map(|(key, value)| (marked(key), marked(value))).collect())
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::Tagged(_) => value.clone(),
    }
}

fn marked_text(text: &str) -> String {
    let is = |word: &&str| [text == *word, text == word.to_uppercase(), text == capital(word)];
    match TRUTHS.iter().any(|word| is(word).contains(&true)) {
        true => mark(text),
        false => text.to_owned(),
    }
}

fn mark(word: &str) -> String {
    let [open, close] = QUOTES;
    format!("{open}{word}{close}")
}

fn capital(word: &str) -> String {
    let (first, rest) = word.split_at(1);
    first.to_uppercase() + rest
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
