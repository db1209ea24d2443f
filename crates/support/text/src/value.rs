//! Values that people type where no type is declared.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::{Yaml, yaml_documents};

/// Reads a value as JSON if writing it as JSON again gives the same text. Other values are strings.
///
/// So `5` and `true` are a number and a boolean. `1.10`, `00123` and the git hash `1234e5` stay as
/// they are, because a number would lose some of their characters. Quotes make a string of any text.
/// The same applies to the numbers in lists and objects, whose white space does not matter.
pub fn untyped_value(text: &str) -> Value {
    match serde_json::from_str::<Value>(text) {
        Ok(mut value @ (Value::Array(_) | Value::Object(_))) => {
            // JSON is also YAML, and the parser for YAML keeps the characters of a number.
            if let Some(Ok(written)) = yaml_documents(text).next() {
                keep_characters(&mut value, written.kind);
            }
            value
        }
        Ok(value) if is_written_as(&value, text) => value,
        Ok(_) | Err(_) => Value::from(text),
    }
}

/// Replaces the numbers in a value by strings where a number would lose characters.
fn keep_characters(value: &mut Value, written: Yaml) {
    match (value, written) {
        (Value::Array(elements), Yaml::List(written)) => {
            for (element, written) in elements.iter_mut().zip(written) {
                keep_characters(element, written.kind);
            }
        }
        (Value::Object(members), Yaml::Map(written)) => {
            // If a key occurs twice, its last value counts.
            let written = written.into_iter().map(|(key, value)| (key.text, value.kind));
            for (key, written) in BTreeMap::from_iter(written) {
                if let Some(member) = members.get_mut(&key) {
                    keep_characters(member, written);
                }
            }
        }
        (number @ Value::Number(_), Yaml::Plain(text)) => *number = untyped_value(&text),
        _ => {}
    }
}

fn is_written_as(value: &Value, text: &str) -> bool {
    let json = value.to_string();
    json == text
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_value_is_json_only_if_no_character_is_lost() {
        for (text, value) in [
            ("5", json!(5)),
            ("-0.5", json!(-0.5)),
            ("true", json!(true)),
            ("\"1.10\"", json!("1.10")),
            ("{\"a\": [1, \"b\"]}", json!({"a": [1, "b"]})),
            ("[1.10, 1e3, 0.5]", json!(["1.10", "1e3", 0.5])),
            (
                "{\"a\":1.10,\"a\":{\"b\":12345678901234567890123}}",
                json!({"a": {"b": "12345678901234567890123"}}),
            ),
        ] {
            assert_eq!(untyped_value(text), value, "{text}");
        }
        for text in [
            "1.10",
            "00123",
            "1234e5",
            "1e3",
            "+5",
            " 5",
            "0x1f",
            "12345678901234567890123",
            "yes",
            "True",
            "a=b",
            "",
            "[1",
        ] {
            assert_eq!(untyped_value(text), json!(text), "{text}");
        }
    }
}
