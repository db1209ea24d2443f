//! Converts and checks the inputs that a user types for an action.

use serde_json::{Map, Number, Value};

use crate::validation::{broken_rule, is_unknown_name};
use crate::{Action, Input};

/// The reason why the inputs of an action are invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InputError {
    /// An argument is not `name=value`.
    #[error("argument {text:?} is not name=value")]
    NotAPair {
        /// The argument.
        text: String,
    },
    /// The action has no such input.
    #[error("action {action} takes no input {name:?}; {known}")]
    Unknown {
        /// The action.
        action: String,
        /// The input.
        name: String,
        /// The inputs that the action takes, as a phrase.
        known: String,
    },
    /// A required input is missing.
    #[error("action {action} needs input {name:?}")]
    Missing {
        /// The action.
        action: String,
        /// The input.
        name: String,
    },
    /// The value has the wrong type.
    #[error("input {name:?} should be {expected}, not {value:?}")]
    WrongType {
        /// The input.
        name: String,
        /// The expected type, with its article.
        expected: &'static str,
        /// The value.
        value: String,
    },
    /// The value has the right type but breaks a rule.
    #[error("input {name:?} is not valid: {value:?} {broken}")]
    Invalid {
        /// The input.
        name: String,
        /// The value.
        value: String,
        /// The broken rule, as the end of a sentence.
        broken: String,
    },
}

impl InputError {
    /// Returns the error without the value, if its input is a secret.
    #[must_use]
    pub fn redacted(mut self, is_secret: impl Fn(&str) -> bool) -> Self {
        match &mut self {
            Self::WrongType { name, value, .. } | Self::Invalid { name, value, .. }
                if is_secret(name) =>
            {
                "[redacted]".clone_into(value);
            }
            Self::WrongType { .. }
            | Self::Invalid { .. }
            | Self::NotAPair { .. }
            | Self::Unknown { .. }
            | Self::Missing { .. } => {}
        }
        self
    }
}

impl Action {
    /// Converts `name=value` arguments to the `data` of a request. Checks them and adds default
    /// values.
    ///
    /// Names are converted to lower case. If a name occurs more than once, the last value counts.
    pub fn inputs(&self, pairs: &[String]) -> Result<Map<String, Value>, InputError> {
        let mut data = Map::new();
        for pair in pairs {
            let (name, value) =
                pair.split_once('=').ok_or_else(|| InputError::NotAPair { text: pair.clone() })?;
            let name = name.to_lowercase();
            let input = self.input.get(&name).ok_or_else(|| self.unknown(&name))?;
            data.insert(name.clone(), input.convert(&name, value)?);
        }
        if let Some(name) = self.fill_in_inputs(&mut data) {
            return Err(InputError::Missing { action: self.name.clone(), name: name.clone() });
        }
        Ok(data)
    }

    fn unknown(&self, name: &str) -> InputError {
        let names: Vec<_> = self.input.keys().map(String::as_str).collect();
        let known = match names.as_slice() {
            [] => "it takes none".to_owned(),
            names => format!("it takes {}", names.join(", ")),
        };
        InputError::Unknown { action: self.name.clone(), name: name.to_owned(), known }
    }
}

impl Input {
    fn convert(&self, name: &str, text: &str) -> Result<Value, InputError> {
        let wrong = |expected| InputError::WrongType {
            name: name.to_owned(),
            expected,
            value: text.to_owned(),
        };
        let json = || serde_json::from_str::<Value>(text).ok();
        match self.kind.to_lowercase().as_str() {
            "integer" => text.parse::<i64>().map(Value::from).map_err(|_| wrong("an integer")),
            "float" => float(text).map(Value::Number).ok_or_else(|| wrong("a float")),
            "number" => match text.parse::<i64>() {
                Ok(integer) => Ok(Value::from(integer)),
                Err(_) => float(text).map(Value::Number).ok_or_else(|| wrong("a number")),
            },
            "boolean" => boolean(text).map(Value::Bool).ok_or_else(|| wrong("a boolean")),
            "hash" => json().filter(Value::is_object).ok_or_else(|| wrong("a JSON object")),
            "array" => json().filter(Value::is_array).ok_or_else(|| wrong("a JSON array")),
            "list" => self.check(name, text, self.list_error(text)),
            _ => self.check(name, text, self.string_error(text)),
        }
    }

    fn check(&self, name: &str, text: &str, broken: Option<String>) -> Result<Value, InputError> {
        let Some(broken) = broken else { return Ok(Value::from(text)) };
        Err(InputError::Invalid { name: name.to_owned(), value: text.to_owned(), broken })
    }

    fn list_error(&self, text: &str) -> Option<String> {
        let known = self.list.iter().any(|allowed| allowed == text);
        (!known).then(|| format!("is not one of {}", self.list.join(", ")))
    }

    /// Returns the rule that a string breaks. As in Choria, a string without a length limit is not
    /// validated, and a check with an unknown name is ignored.
    fn string_error(&self, text: &str) -> Option<String> {
        if self.maxlength == 0 {
            return None;
        }
        if text.len() > self.maxlength {
            return Some(format!("is longer than {} bytes", self.maxlength));
        }
        broken_rule(self.validation().filter(|name| !is_unknown_name(name))?, text)
    }
}

fn float(text: &str) -> Option<Number> {
    text.parse::<f64>().ok().and_then(Number::from_f64)
}

/// Parses a boolean in the notations that Choria's command line accepts.
fn boolean(text: &str) -> Option<bool> {
    match text.to_lowercase().as_str() {
        "true" | "t" | "yes" | "y" | "1" => Some(true),
        "false" | "f" | "no" | "n" | "0" => Some(false),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn action() -> Action {
        serde_json::from_value(json!({
            "action": "go",
            "input": {
                "name": {"type": "string", "maxlength": 5, "validation": "shellsafe"},
                "word": {"type": "string", "maxlength": 9, "validation": "^[a-z]+$", "optional": true},
                "free": {"type": "string", "validation": "^x$", "optional": true},
                "size": {"type": "integer", "default": 3},
                "rate": {"type": "number", "optional": true},
                "part": {"type": "float", "optional": true},
                "sure": {"type": "boolean", "optional": true},
                "mode": {"type": "list", "list": ["one", "two"], "optional": true},
                "more": {"type": "Hash", "optional": true},
                "rows": {"type": "array", "optional": true},
                "addr": {"type": "string", "maxlength": 40, "validation": "ipaddress", "optional": true}
            }
        }))
        .unwrap()
    }

    fn inputs(pairs: &[&str]) -> Result<Value, String> {
        let pairs: Vec<_> = pairs.iter().map(|pair| (*pair).to_owned()).collect();
        action().inputs(&pairs).map(Value::Object).map_err(|error| error.to_string())
    }

    #[test]
    fn inputs_get_the_types_of_the_description_and_its_defaults() {
        let data = inputs(&[
            "NAME=a=b",
            "word=abc",
            "free=anything",
            "rate=2",
            "part=2",
            "sure=yes",
            "mode=two",
            "more={\"a\":1}",
            "rows=[1]",
            "addr=::1",
        ]);
        assert_eq!(
            data.unwrap(),
            json!({"name": "a=b", "word": "abc", "free": "anything", "size": 3, "rate": 2, "part": 2.0,
                "sure": true, "mode": "two", "more": {"a": 1}, "rows": [1], "addr": "::1"})
        );
    }

    #[test]
    fn inputs_that_the_action_would_not_take_are_named() {
        for (pairs, message) in [
            (vec!["x"], "argument \"x\" is not name=value"),
            (vec![], "action go needs input \"name\""),
            (
                vec!["name=toolong"],
                "input \"name\" is not valid: \"toolong\" is longer than 5 bytes",
            ),
            (vec!["name=a;b"], "input \"name\" is not valid: \"a;b\" is not safe in a shell"),
            (
                vec!["name=a", "word=A"],
                "input \"word\" is not valid: \"A\" does not match ^[a-z]+$",
            ),
            (vec!["size=big"], "input \"size\" should be an integer, not \"big\""),
            (vec!["rate=x"], "input \"rate\" should be a number, not \"x\""),
            (vec!["sure=perhaps"], "input \"sure\" should be a boolean, not \"perhaps\""),
            (vec!["mode=six"], "input \"mode\" is not valid: \"six\" is not one of one, two"),
            (vec!["more=[]"], "input \"more\" should be a JSON object, not \"[]\""),
            (vec!["addr=1.2.3"], "input \"addr\" is not valid: \"1.2.3\" is not an IP address"),
        ] {
            assert_eq!(inputs(&pairs).unwrap_err(), message);
        }
        let unknown = inputs(&["nosuch=1"]).unwrap_err();
        assert!(unknown.starts_with("action go takes no input \"nosuch\"; it takes addr, free,"));
    }
}
