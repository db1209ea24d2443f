//! Checks the inputs of a request that a node has received.

use serde_json::{Map, Value};

use crate::{Action, Input};

/// The reason why an input is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// The action has no such input.
    #[error("unknown input {name:?}")]
    Unknown {
        /// Its name.
        name: String,
    },
    /// A required input is missing.
    #[error("input {name:?} is required")]
    Missing {
        /// Its name.
        name: String,
    },
    /// The value does not match the description.
    #[error("input {name:?} {fault}")]
    Invalid {
        /// Its name.
        name: String,
        /// The problem, such as "must be a string".
        fault: String,
    },
}

impl RequestError {
    /// Returns true if an input is missing, and false if one is wrong.
    pub fn is_missing(&self) -> bool {
        matches!(self, Self::Missing { .. })
    }
}

/// A value that Choria's Ruby client adds to the inputs of every action.
const NO_INPUT: &str = "process_results";

impl Action {
    /// Removes all inputs that the action does not have.
    pub fn retain_known(&self, data: &mut Map<String, Value>) {
        data.retain(|name, _| self.input.contains_key(name));
    }

    /// Checks the inputs of a request, and adds the defaults of missing ones.
    pub fn check(&self, data: &mut Map<String, Value>) -> Result<(), RequestError> {
        data.remove(NO_INPUT);
        if let Some(name) = data.keys().find(|name| !self.input.contains_key(*name)) {
            return Err(RequestError::Unknown { name: name.clone() });
        }
        // Defaults are not checked, so they are added afterwards.
        let invalid = self
            .input
            .iter()
            .find_map(|(name, input)| Some((name, input.check_value(data.get(name)?).err()?)));
        let missing = self.fill_in_inputs(data);
        match (invalid, missing) {
            (Some((name, fault)), _) if missing.is_none_or(|missing| name < missing) => {
                Err(RequestError::Invalid { name: name.clone(), fault })
            }
            (_, Some(name)) => Err(RequestError::Missing { name: name.clone() }),
            (_, None) => Ok(()),
        }
    }
}

impl Input {
    fn check_value(&self, value: &Value) -> Result<(), String> {
        let fits = match self.kind.to_ascii_lowercase().as_str() {
            "string" | "" => return self.check_text(value.as_str().ok_or("must be a string")?),
            "list" => return self.check_choice(value),
            "integer" => value.is_i64() || value.is_u64(),
            // JSON does not distinguish 5 from 5.0.
            "float" | "number" => value.is_number(),
            "boolean" => value.is_boolean(),
            "hash" => value.is_object(),
            "array" => value.is_array(),
            other => return Err(format!("has the unknown type {other:?}")),
        };
        if fits { Ok(()) } else { Err(format!("must be of type {}", self.kind)) }
    }

    fn check_text(&self, text: &str) -> Result<(), String> {
        if self.maxlength > 0 && text.chars().count() > self.maxlength {
            return Err(format!("must be at most {} characters", self.maxlength));
        }
        self.refusal_on_node(text).map_or(Ok(()), Err)
    }

    fn check_choice(&self, value: &Value) -> Result<(), String> {
        if value.as_str().is_some_and(|text| self.list.iter().any(|choice| choice == text)) {
            return Ok(());
        }
        Err(format!("must be one of {}", self.list.join(", ")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::AgentDdl;
    use serde_json::json;

    fn check(data: Value) -> Result<Value, RequestError> {
        let ddl = json!({
            "metadata": {"name": "t", "timeout": 5},
            "actions": [{"action": "do", "input": {
                "name": {"type": "string", "optional": false, "validation": "shellsafe", "maxlength": 5},
                "count": {"type": "integer", "optional": true},
                "mode": {"type": "list", "optional": true, "list": ["a", "b"], "default": "a"},
            }}]
        });
        let ddl: AgentDdl = serde_json::from_value(ddl).unwrap();
        let Value::Object(mut data) = data else { panic!("inputs are an object") };
        ddl.action("do").unwrap().check(&mut data).map(|()| Value::Object(data))
    }

    #[test]
    fn good_inputs_pass_and_defaults_are_added() {
        let checked = check(json!({"name": "x", "count": 1, "process_results": true}));
        assert_eq!(checked, Ok(json!({"name": "x", "count": 1, "mode": "a"})));
    }

    #[test]
    fn every_rule_is_enforced() {
        for bad in [
            json!({}),
            json!({"name": "x", "other": 1}),
            json!({"name": 1}),
            json!({"name": "longer"}),
            json!({"name": "a;b"}),
            json!({"name": "x", "count": "1"}),
            json!({"name": "x", "mode": "c"}),
        ] {
            assert!(check(bad.clone()).is_err(), "{bad}");
        }
    }
}
