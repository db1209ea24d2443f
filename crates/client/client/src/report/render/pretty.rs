//! Formats structured values inside a text. Each member of an object has its own line, and a list
//! is on one line if it fits.

use antiphon_output::document::json_value;
use serde_json::Value;

/// The last column for a list on one line.
const WIDTH: usize = 80;
const INDENT: &str = "   ";

/// Formats `value`. Each line except the first starts with `prefix` spaces. Members are sorted by
/// name.
pub(super) fn pretty(value: &Value, prefix: usize) -> String {
    let mut out = Writer { text: String::new(), prefix, column: prefix };
    out.value(value, 0);
    out.text
}

struct Writer {
    text: String,
    prefix: usize,
    /// The column of the next character.
    column: usize,
}

impl Writer {
    fn value(&mut self, value: &Value, depth: usize) {
        match value {
            Value::Array(items) => match one_line(value) {
                Some(line) if self.column + line.chars().count() <= WIDTH => self.push(&line),
                _ => self.block('[', ']', items.len(), depth, |out, index| {
                    if let Some(item) = items.get(index) {
                        out.value(item, depth + 1);
                    }
                }),
            },
            Value::Object(members) => {
                let members: std::collections::BTreeMap<_, _> = members.iter().collect();
                let members: Vec<_> = members.into_iter().collect();
                self.block('{', '}', members.len(), depth, |out, index| {
                    if let Some((key, member)) = members.get(index) {
                        out.push(&format!("{}: ", json_value(key)));
                        out.value(member, depth + 1);
                    }
                });
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
                self.push(&json_value(value));
            }
        }
    }

    fn block(
        &mut self,
        open: char,
        close: char,
        len: usize,
        depth: usize,
        mut item: impl FnMut(&mut Self, usize),
    ) {
        self.push(&open.to_string());
        for index in 0..len {
            self.line(depth + 1);
            item(self, index);
            if index + 1 < len {
                self.push(",");
            }
        }
        if len > 0 {
            self.line(depth);
        }
        self.push(&close.to_string());
    }

    fn line(&mut self, depth: usize) {
        self.text.push('\n');
        self.column = 0;
        self.push(&" ".repeat(self.prefix));
        self.push(&INDENT.repeat(depth));
    }

    fn push(&mut self, text: &str) {
        self.text.push_str(text);
        self.column += text.chars().count();
    }
}

/// Formats a list on one line. Returns `None` if it contains an object.
fn one_line(value: &Value) -> Option<String> {
    match value {
        Value::Array(items) => {
            let items: Option<Vec<_>> = items.iter().map(one_line).collect();
            Some(format!("[{}]", items?.join(", ")))
        }
        Value::Object(_) => None,
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
            Some(json_value(value))
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn short_lists_take_one_line_and_objects_many() {
        assert_eq!(pretty(&json!([1, "a", []]), 5), "[1, \"a\", []]");
        assert_eq!(
            pretty(&json!({"b": {}, "a": [true]}), 2),
            "{\n     \"a\": [true],\n     \"b\": {}\n  }"
        );
        assert_eq!(pretty(&json!([{"a": 1}]), 0), "[\n   {\n      \"a\": 1\n   }\n]");
    }

    #[test]
    fn nested_texts_cannot_control_the_terminal() {
        let value = json!({"\u{9b}a": ["\u{9b}31m"], "b": "\u{9b}2J"});
        let text = pretty(&value, 0);
        assert!(!text.contains('\u{9b}'), "{text:?}");
        assert_eq!(serde_json::from_str::<Value>(&text).unwrap(), value);
    }

    #[test]
    fn long_lists_are_broken_up() {
        let items = vec!["x".repeat(30); 3];
        let text = pretty(&json!(items), 0);
        assert_eq!(text.lines().count(), 5);
        assert_eq!(pretty(&json!([items[0], items[0]]), 20).lines().count(), 4);
    }
}
