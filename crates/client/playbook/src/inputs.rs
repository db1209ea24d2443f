//! The inputs of a playbook.

use std::collections::BTreeMap;

use antiphon_text::untyped_value;
use regex::Regex;
use serde_json::{Map, Number, Value};

use crate::{MASK, Playbook, Values, problem::suggestion, template::as_text};

/// The declaration of an input.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Input {
    /// The type of the value.
    pub kind: InputKind,
    /// The value if the user does not supply one.
    pub default: Option<Value>,
    /// The purpose, in the author's words.
    pub about: String,
    /// A regular expression that must match the whole text.
    pub matches: Option<String>,
    /// The allowed values. Empty if every value is allowed.
    pub one_of: Vec<Value>,
    /// True if the value must never be shown or stored.
    pub secret: bool,
    /// The source of the value if the user does not supply one. It takes precedence over the
    /// default.
    pub from: Option<Origin>,
}

/// The type of an input.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum InputKind {
    /// No declared type: JSON if no character is lost, otherwise a string.
    #[default]
    Any,
    /// A string.
    String,
    /// An integer.
    Integer,
    /// An integer or a floating-point number.
    Number,
    /// `true` or `false`.
    Boolean,
    /// A list of strings.
    List,
}

/// The source of an input that the user does not supply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// An environment variable.
    Env(String),
    /// A file. The value is its whole text, or one value in a YAML or JSON file.
    File {
        /// The path of the file.
        path: String,
        /// The dotted path of the value in a YAML or JSON file.
        key: Option<String>,
    },
    /// The output of a program.
    Command(Vec<String>),
}

impl Playbook {
    /// Returns the values of all inputs: those that were given as `name=value`, and defaults for
    /// the others.
    pub fn bind(
        &self,
        given: &BTreeMap<String, String>,
    ) -> Result<Map<String, Value>, Vec<String>> {
        let mut bound = Map::new();
        let mut wrong = Vec::new();
        for name in given.keys().filter(|name| !self.inputs.contains_key(*name)) {
            let known: Vec<_> = self.inputs.keys().map(String::as_str).collect();
            wrong.push(match suggestion(name, known.iter().copied()) {
                Some(near) => format!("there is no input {name:?}; did you mean {near:?}?"),
                None if known.is_empty() => {
                    format!("there is no input {name:?}; the playbook has no inputs")
                }
                None => format!("there is no input {name:?}; the inputs are {}", known.join(", ")),
            });
        }
        for (name, input) in &self.inputs {
            let value = match given.get(name) {
                Some(text) => input.read(text),
                None => {
                    input.default.clone().ok_or_else(|| format!("is missing: add {name}=VALUE"))
                }
            };
            let value = value
                .and_then(|value| self.check_stays_literal(name, input, &value).map(|()| value));
            match value {
                Ok(value) => drop(bound.insert(name.clone(), value)),
                Err(error) => wrong.push(format!("input {name:?} {error}")),
            }
        }
        if wrong.is_empty() { Ok(bound) } else { Err(wrong) }
    }

    /// Returns true if the value of an input must never be shown or stored.
    pub fn is_secret(&self, input: &str) -> bool {
        self.inputs.get(input).is_some_and(|input| input.secret)
    }

    /// Masks the secret inputs in the values of placeholders.
    pub fn mask_inputs(&self, values: &Values) -> Values {
        let masked = |(name, value): (&String, &Value)| {
            let value =
                if self.is_secret_placeholder(name) { Value::from(MASK) } else { value.clone() };
            (name.clone(), value)
        };
        values.iter().map(masked).collect()
    }

    /// Returns true if a placeholder, such as `inputs.password`, has the value of a secret input.
    pub(crate) fn is_secret_placeholder(&self, placeholder: &str) -> bool {
        placeholder.strip_prefix("inputs.").is_some_and(|input| self.is_secret(input))
    }
}

impl Input {
    /// Parses a value from the command line.
    fn read(&self, text: &str) -> Result<Value, String> {
        let shown = || if self.secret { "[redacted]".to_owned() } else { format!("{text:?}") };
        let wrong = |kind| format!("should be {kind}, not {}", shown());
        let value = match self.kind {
            InputKind::Any => self.untyped(text),
            InputKind::String => Value::from(text),
            InputKind::Integer => {
                text.parse::<i64>().map(Value::from).map_err(|_| wrong("an integer"))?
            }
            InputKind::Number => {
                let integer = text.parse::<i64>().ok().map(Number::from);
                let float = || text.parse::<f64>().ok().and_then(Number::from_f64);
                integer.or_else(float).map(Value::Number).ok_or_else(|| wrong("a number"))?
            }
            InputKind::Boolean => match text {
                "true" | "yes" | "1" => Value::Bool(true),
                "false" | "no" | "0" => Value::Bool(false),
                _ => return Err(wrong("true or false")),
            },
            InputKind::List if text.trim_start().starts_with('[') => {
                serde_json::from_str::<Vec<String>>(text)
                    .map(Value::from)
                    .map_err(|_| wrong("strings separated by commas, or a JSON list of them"))?
            }
            InputKind::List => {
                let items = text.split(',').map(str::trim).filter(|item| !item.is_empty());
                items.collect()
            }
        };
        self.check(&value)?;
        Ok(value)
    }

    /// Reads a value without a declared type. Secrets stay strings, because a password may consist of
    /// digits.
    fn untyped(&self, text: &str) -> Value {
        let value = untyped_value(text);
        if self.secret || value.is_null() { Value::from(text) } else { value }
    }

    /// Checks that a value has the right type and is allowed.
    pub(crate) fn check(&self, value: &Value) -> Result<(), String> {
        let shown =
            || if self.secret { "[redacted]".to_owned() } else { format!("{:?}", as_text(value)) };
        let (fits, kind) = match self.kind {
            InputKind::Any => (!value.is_null(), "a value"),
            InputKind::String => (value.is_string(), "a string"),
            InputKind::Integer => (value.is_i64(), "an integer"),
            InputKind::Number => (value.is_number(), "a number"),
            InputKind::Boolean => (value.is_boolean(), "true or false"),
            InputKind::List => (value.is_array(), "a list"),
        };
        if !fits {
            return Err(format!("should be {kind}, not {}", shown()));
        }
        let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
        let allowed: Vec<_> = self.one_of.iter().map(as_text).collect();
        for value in values {
            if !allowed.is_empty() && !allowed.contains(&as_text(value)) {
                return Err(format!("is {}, not one of {}", shown(), allowed.join(", ")));
            }
            if let Some(pattern) = &self.matches
                && !whole(pattern).is_ok_and(|regex| regex.is_match(&as_text(value)))
            {
                return Err(format!("is {}, which does not match {pattern}", shown()));
            }
        }
        Ok(())
    }
}

/// Returns a regular expression that must match the whole text.
pub(crate) fn whole(pattern: &str) -> Result<Regex, regex::Error> {
    Regex::new(&format!("^(?:{pattern})$"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const PLAYBOOK: &str = "playbook: 1
name: shop
inputs:
  free: {one_of: [5, \"1.10\", true, \"null\", 1234e5x]}
  pin: {secret: true}
  typed: {type: string, default: \"\"}
steps: [{name: tell, command: [echo, \"${inputs.free}\"]}]
";

    fn bind(free: &str) -> Result<Map<String, Value>, Vec<String>> {
        let given = [("free", free), ("pin", "4711"), ("typed", "5")];
        let given = given.map(|(name, text)| (name.to_owned(), text.to_owned())).into();
        Playbook::parse(PLAYBOOK).unwrap().bind(&given)
    }

    #[test]
    fn an_input_without_a_type_is_json_only_if_no_character_is_lost() {
        for (text, value) in [
            ("5", json!(5)),
            ("true", json!(true)),
            ("1.10", json!("1.10")),
            ("null", json!("null")),
        ] {
            let bound = bind(text).unwrap();
            assert_eq!(bound["free"], value);
            assert_eq!(bound["pin"], json!("4711"), "secrets stay strings");
            assert_eq!(bound["typed"], json!("5"));
        }
        assert!(bind("1.1").unwrap_err()[0].contains("is \"1.1\", not one of 5, 1.10, true"));
    }
}
