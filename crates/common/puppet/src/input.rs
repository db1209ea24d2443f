//! Inputs of a task, checked before a request is sent to any node.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_text::untyped_value;
use serde_json::{Map, Value};

use crate::metadata::Parameter;
use crate::name::TaskName;
use crate::task::Task;
use crate::types::Type;

/// The text shown in place of a secret value.
const REDACTED: &str = "[redacted]";

/// The noop mode of a task: in it, the task changes nothing and only reports what it would change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Noop {
    /// The task makes its changes.
    #[default]
    No,
    /// The task changes nothing.
    Yes,
}

/// Inputs that a task accepts, including defaults.
#[derive(Clone, Default, PartialEq)]
pub struct Inputs {
    /// The values by name. Secrets are in clear text, because the task needs them; use
    /// [`redacted`](Self::redacted) to display the inputs.
    pub values: Map<String, Value>,
    /// The names of inputs whose values must not be shown.
    pub secret: BTreeSet<String>,
    /// Notes for the user about inputs that could not be checked.
    pub notes: Vec<String>,
}

/// The reason why a task does not accept its inputs. No message contains a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InputError {
    /// The task has no input of this name.
    #[error("task {task} has no input {name:?}; {known}")]
    Unknown {
        /// The task.
        task: TaskName,
        /// The unknown name.
        name: String,
        /// A hint: a similar name, or all names that the task accepts.
        known: String,
    },
    /// A required input is missing.
    #[error("task {task} needs input {name:?} ({kind})")]
    Missing {
        /// The task.
        task: TaskName,
        /// The missing input.
        name: String,
        /// Its type.
        kind: String,
    },
    /// A value does not fit the type of its input.
    #[error("input {name:?} of task {task} must be {kind}, found {value}")]
    Wrong {
        /// The task.
        task: TaskName,
        /// The input.
        name: String,
        /// Its type.
        kind: String,
        /// The given value as JSON, shortened, or redacted if it is a secret.
        value: String,
    },
    /// The task does not support noop mode.
    #[error("task {task} does not support noop: it would make changes")]
    Noop {
        /// The task.
        task: TaskName,
    },
    /// The task acts on remote targets, but nodes run tasks only on themselves.
    #[error("task {task} acts on remote targets, which Choria's nodes do not support")]
    Remote {
        /// The task.
        task: TaskName,
    },
}

impl std::fmt::Debug for Inputs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Inputs").field(&self.redacted()).finish()
    }
}

impl Inputs {
    /// Returns the values, with `[redacted]` in place of secrets.
    pub fn redacted(&self) -> Map<String, Value> {
        redact(self.values.clone(), |name| self.secret.contains(name))
    }
}

impl Task {
    /// Converts a text that the user typed to the type of an input. If the type accepts both
    /// numbers and texts, [`untyped_value`] decides: `5` becomes a number, but the version `1.10`
    /// stays a text.
    pub fn value(&self, name: &str, text: &str) -> Value {
        let kind = self.kind(name);
        let number = || serde_json::from_str(text).ok().filter(|number| kind.fits(number));
        Some(untyped_value(text))
            .filter(|value| kind.fits(value))
            .or_else(number)
            .unwrap_or_else(|| Value::from(text))
    }

    /// Returns true if an input accepts a value. An input without a type accepts every value.
    pub fn accepts(&self, name: &str, value: &Value) -> bool {
        self.kind(name).fits(value)
    }

    /// Returns inputs with `[redacted]` in place of secrets, also if the task does not accept
    /// the values.
    pub fn redacted(&self, inputs: Map<String, Value>) -> Map<String, Value> {
        let is_secret = |name: &str| self.parameter(name).is_some_and(Parameter::is_secret);
        redact(inputs, is_secret)
    }

    /// Checks inputs and adds defaults, because nodes do neither. Null counts as a missing input.
    ///
    /// Returns an error if an input is unknown, missing or of the wrong type, if the task does not
    /// support noop mode, or if it acts on remote targets.
    pub fn inputs(&self, given: Map<String, Value>, noop: Noop) -> Result<Inputs, InputError> {
        if self.metadata.is_only_remote() {
            return Err(InputError::Remote { task: self.name.clone() });
        }
        let mut inputs = Inputs { values: given, ..Inputs::default() };
        inputs.values.retain(|_, value| !value.is_null());
        if let Some(parameters) = &self.metadata.parameters {
            if let Some(name) = inputs.values.keys().find(|name| !parameters.contains_key(*name)) {
                return Err(self.unknown(name, parameters));
            }
            for (name, parameter) in parameters {
                self.check(name, parameter, &mut inputs)?;
            }
        }
        match noop {
            Noop::Yes if !self.metadata.supports_noop => {
                return Err(InputError::Noop { task: self.name.clone() });
            }
            Noop::Yes => drop(inputs.values.insert("_noop".to_owned(), Value::Bool(true))),
            Noop::No => {}
        }
        Ok(inputs)
    }

    fn parameter(&self, name: &str) -> Option<&Parameter> {
        self.metadata.parameters.as_ref()?.get(name)
    }

    fn kind(&self, name: &str) -> Type {
        let kind = self.parameter(name).and_then(|parameter| parameter.kind.as_deref());
        kind.and_then(|kind| kind.parse::<Type>().ok()).unwrap_or(Type::Any)
    }

    fn check(
        &self,
        name: &str,
        parameter: &Parameter,
        inputs: &mut Inputs,
    ) -> Result<(), InputError> {
        if parameter.is_secret() {
            inputs.secret.insert(name.to_owned());
        }
        let text = parameter.kind.as_deref().unwrap_or("Any");
        let kind = text.parse::<Type>().unwrap_or_else(|error| Type::Unknown(error.text));
        let default = parameter.default.as_ref().filter(|default| !default.is_null());
        if let (None, Some(default)) = (inputs.values.get(name), default) {
            inputs.values.insert(name.to_owned(), default.clone());
        }
        let (task, kind_text) = (self.name.clone(), text.to_owned());
        match inputs.values.get(name) {
            None if kind.takes_nothing() => {}
            None => {
                return Err(InputError::Missing { task, name: name.to_owned(), kind: kind_text });
            }
            Some(value) if !kind.fits(value) => {
                let value = match parameter.is_secret() {
                    true => REDACTED.to_owned(),
                    false => shortened(value.to_string()),
                };
                return Err(InputError::Wrong {
                    task,
                    name: name.to_owned(),
                    kind: kind_text,
                    value,
                });
            }
            Some(_) => inputs.notes.extend(kind.unknown().iter().map(|unknown| {
                format!("input {name:?} is not checked: {unknown} is not supported")
            })),
        }
        Ok(())
    }

    fn unknown(&self, name: &str, parameters: &BTreeMap<String, Parameter>) -> InputError {
        let near = parameters.keys().find(|known| strsim::damerau_levenshtein(known, name) <= 2);
        let names: Vec<_> = parameters.keys().map(String::as_str).collect();
        let known = match (near, names.as_slice()) {
            (Some(near), _) => format!("did you mean {near:?}?"),
            (None, []) => "it has no inputs".to_owned(),
            (None, names) => format!("its inputs are {}", names.join(", ")),
        };
        InputError::Unknown { task: self.name.clone(), name: name.to_owned(), known }
    }
}

/// Replaces the values of secret inputs by `[redacted]`.
pub fn redact(
    mut inputs: Map<String, Value>,
    is_secret: impl Fn(&str) -> bool,
) -> Map<String, Value> {
    for (_, value) in inputs.iter_mut().filter(|(name, _)| is_secret(name)) {
        *value = Value::from(REDACTED);
    }
    inputs
}

/// Shortens a long value for a message.
fn shortened(text: String) -> String {
    const SHOWN_MAX: usize = 100;
    match text.char_indices().nth(SHOWN_MAX) {
        Some((end, _)) => format!("{}…", text.get(..end).unwrap_or_default()),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn task(metadata: Value) -> Task {
        let name = "shop::deploy".parse().unwrap();
        Task::read(&name, &json!({"metadata": metadata})).unwrap()
    }

    fn deploy() -> Task {
        task(json!({"supports_noop": true, "parameters": {
            "version": {"type": "String[1]"},
            "size": {"type": "Integer[1]", "default": 3},
            "secret": {"type": "Optional[String[8]]", "sensitive": true},
            "where": {"type": "Optional[Stdlib::Fqdn]"},
            "more": {"type": "Optional[Hash]"},
            "free": {},
            "ratio": {"type": "Optional[Float]"},
            "tag": {"type": "Optional[Variant[Float, String]]"},
        }}))
    }

    fn check(task: &Task, given: Value, noop: Noop) -> Result<Inputs, String> {
        let Value::Object(given) = given else { panic!("inputs are an object") };
        task.inputs(given, noop).map_err(|error| error.to_string())
    }

    #[test]
    fn defaults_are_filled_in_and_null_is_nothing() {
        let inputs = check(&deploy(), json!({"version": "1", "secret": null}), Noop::Yes).unwrap();
        let expected = json!({"version": "1", "size": 3, "_noop": true});
        assert_eq!(Value::Object(inputs.values), expected);
    }

    #[test]
    fn what_a_task_would_not_take_is_named_and_secrets_are_not() {
        for (given, message) in [
            (json!({}), r#"task shop::deploy needs input "version" (String[1])"#),
            (
                json!({"version": 5}),
                r#"input "version" of task shop::deploy must be String[1], found 5"#,
            ),
            (
                json!({"version": "1", "secret": "hunter2"}),
                r#"input "secret" of task shop::deploy must be Optional[String[8]], found [redacted]"#,
            ),
            (
                json!({"version": "1", "verison": "2"}),
                r#"task shop::deploy has no input "verison"; did you mean "version"?"#,
            ),
            (
                json!({"colour": "red"}),
                r#"task shop::deploy has no input "colour"; its inputs are free, more, ratio, secret, size, tag, version, where"#,
            ),
        ] {
            assert_eq!(check(&deploy(), given, Noop::No).unwrap_err(), message);
        }
    }

    #[test]
    fn a_task_without_parameters_takes_anything_and_one_with_none_takes_nothing() {
        assert!(check(&task(json!({})), json!({"a": 1}), Noop::No).is_ok());
        assert!(check(&task(json!({"parameters": null})), json!({"a": 1}), Noop::No).is_ok());
        let none = task(json!({"parameters": {}}));
        let error = check(&none, json!({"a": 1}), Noop::No).unwrap_err();
        assert!(error.ends_with("it has no inputs"), "{error}");
    }

    #[test]
    fn noop_is_refused_where_a_task_would_act() {
        let error = check(&task(json!({})), json!({}), Noop::Yes).unwrap_err();
        assert_eq!(error, "task shop::deploy does not support noop: it would make changes");
        let error = check(&task(json!({"remote": true})), json!({}), Noop::No).unwrap_err();
        assert!(error.contains("remote targets"), "{error}");
    }

    #[test]
    fn secrets_are_not_shown_and_unknown_types_are_noted() {
        let given = json!({"version": "1", "secret": "long enough", "where": "n1"});
        let inputs = check(&deploy(), given, Noop::No).unwrap();
        assert_eq!(inputs.redacted()["secret"], "[redacted]");
        assert!(!format!("{inputs:?}").contains("enough"));
        assert_eq!(
            inputs.notes,
            [r#"input "where" is not checked: Stdlib::Fqdn is not supported"#]
        );
    }

    #[test]
    fn texts_of_a_command_line_get_the_type_that_the_task_wants() {
        let task = deploy();
        for (name, text, value) in [
            ("version", "10", json!("10")),
            ("size", "10", json!(10)),
            ("size", "many", json!("many")),
            ("more", r#"{"a": [1]}"#, json!({"a": [1]})),
            ("free", "true", json!(true)),
            ("free", "a=b", json!("a=b")),
            ("ratio", "1.10", json!(1.1)),
        ] {
            assert_eq!(task.value(name, text), value, "{name}={text}");
        }
    }

    #[test]
    fn texts_that_look_like_numbers_stay_as_they_are_if_the_task_takes_texts() {
        for text in ["1.10", "1234e5", "00123", "12345678901234567890123", "1e3", "+5", "0x10"] {
            for name in ["free", "tag"] {
                assert_eq!(deploy().value(name, text), json!(text), "{name}={text}");
            }
        }
        for (text, value) in [("5", json!(5)), ("1.5", json!(1.5)), (r#""1.10""#, json!("1.10"))] {
            assert_eq!(deploy().value("free", text), value, "{text}");
        }
    }
}
