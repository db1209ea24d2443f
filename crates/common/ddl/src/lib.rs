//! DDLs, which describe agents: their actions, the inputs and outputs of these, and the display of
//! results.
//!
//! The format is `https://choria.io/schemas/mcorpc/ddl/v1/agent.json`, limited to the parts
//! that clients and nodes need. A client converts the arguments that a user types with
//! [`Action::inputs`]; a node checks the data of a request with [`Action::check`].

mod arguments;
mod error;
mod request;
mod validation;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Deserializer, de::DeserializeOwned};
use serde_json::Value;

pub use arguments::InputError;
pub use error::DdlError;
pub use request::RequestError;

/// The timeout in seconds if a DDL specifies 0.
const TIMEOUT_DEFAULT_SECS: u64 = 10;

/// The description of an agent.
#[derive(Clone, Debug, Deserialize)]
pub struct AgentDdl {
    /// General properties of the agent.
    pub metadata: Metadata,
    /// The actions of the agent.
    #[serde(default, deserialize_with = "without_nulls")]
    pub actions: Vec<Action>,
}

/// The general properties of an agent.
#[derive(Clone, Debug, Deserialize)]
pub struct Metadata {
    /// The agent's name.
    pub name: String,
    /// The version of the agent.
    #[serde(default, deserialize_with = "nullable")]
    pub version: String,
    /// The timeout of an action, in seconds. 0 means 10 seconds.
    #[serde(default, deserialize_with = "nullable")]
    pub timeout: u64,
    /// True if any single node may answer for all.
    #[serde(default, deserialize_with = "nullable")]
    pub service: bool,
}

/// One action of an agent.
#[derive(Clone, Debug, Deserialize)]
pub struct Action {
    /// The name of the action.
    #[serde(rename = "action", deserialize_with = "nullable")]
    pub name: String,
    /// The description of the action.
    #[serde(default, deserialize_with = "or_default")]
    pub description: String,
    /// The replies that are shown by default.
    #[serde(default, deserialize_with = "or_default")]
    pub display: Display,
    /// The inputs, by name.
    #[serde(default, deserialize_with = "nullable_entries")]
    pub input: BTreeMap<String, Input>,
    /// The outputs, by name.
    #[serde(default, deserialize_with = "nullable_entries")]
    pub output: BTreeMap<String, Output>,
    /// The summaries of outputs over all replies.
    #[serde(default, deserialize_with = "summaries")]
    pub aggregate: Vec<Aggregate>,
}

/// The replies that a client shows by default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Display {
    /// Successful replies.
    Ok,
    /// Failed replies.
    #[default]
    #[serde(alias = "")]
    Failed,
    /// All replies.
    Always,
}

/// One input of an action.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct Input {
    /// The type: `string`, `integer`, `float`, `number`, `boolean`, `list`, `hash` or `array`.
    /// Empty means `string`.
    #[serde(rename = "type", default, deserialize_with = "nullable")]
    pub kind: String,
    /// True if the input may be omitted.
    #[serde(default, deserialize_with = "nullable")]
    pub optional: bool,
    /// The value if the input is omitted.
    pub default: Option<Value>,
    /// The validation of a string: a regular expression, or the name of a known check.
    pub validation: Option<String>,
    /// The maximum length of a string: in bytes for clients, in characters for nodes. 0 means no
    /// limit, and clients then skip the validation.
    #[serde(default, deserialize_with = "nullable")]
    pub maxlength: usize,
    /// The allowed values of a `list`.
    #[serde(default, deserialize_with = "nullable_elements")]
    pub list: Vec<String>,
}

/// One output of an action.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct Output {
    /// The heading in the output for users. Empty if the name of the output is used.
    #[serde(default, deserialize_with = "or_default")]
    pub display_as: String,
    /// The value if a reply omits the output.
    pub default: Option<Value>,
}

/// The summary of one output over all replies.
#[derive(Clone, Debug, Deserialize)]
pub struct Aggregate {
    /// `summary`, `boolean_summary`, `average` or `chart`.
    #[serde(deserialize_with = "nullable")]
    pub function: String,
    /// The name of the output, and optionally an object with options.
    #[serde(default, deserialize_with = "nullable")]
    pub args: Vec<Value>,
}

impl AgentDdl {
    /// Returns the action with this name.
    pub fn action(&self, name: &str) -> Result<&Action, DdlError> {
        self.actions.iter().find(|action| action.name == name).ok_or_else(|| {
            let known: Vec<_> = self.actions.iter().map(|action| action.name.as_str()).collect();
            DdlError::UnknownAction {
                agent: self.metadata.name.clone(),
                action: name.to_owned(),
                known: known.join(", "),
            }
        })
    }

    /// Returns the time that an action may take on a node.
    pub fn timeout(&self) -> Duration {
        match self.metadata.timeout {
            0 => Duration::from_secs(TIMEOUT_DEFAULT_SECS),
            seconds => Duration::from_secs(seconds),
        }
    }
}

impl Action {
    /// Returns the heading of an output.
    pub fn heading<'a>(&'a self, output: &'a str) -> &'a str {
        match self.output.get(output) {
            Some(described) if !described.display_as.is_empty() => &described.display_as,
            _ => output,
        }
    }

    /// Adds the default values of outputs that are missing in `data`, the data of a reply.
    pub fn fill_in_outputs(&self, data: &mut serde_json::Map<String, Value>) {
        for (name, output) in &self.output {
            if let Some(default) = output.default.as_ref().filter(|value| !value.is_null()) {
                data.entry(name.clone()).or_insert_with(|| default.clone());
            }
        }
    }
}

/// Reads null as the empty value, as Choria does. Go writes null for an empty list or map.
fn nullable<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    deserializer: D,
) -> Result<T, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

/// Reads a list that may be null, and whose elements may be.
fn nullable_elements<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    let elements: Vec<Option<String>> = nullable(deserializer)?;
    Ok(elements.into_iter().map(Option::unwrap_or_default).collect())
}

/// Reads a list that may be null, and skips the elements that are.
fn without_nulls<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    deserializer: D,
) -> Result<Vec<T>, D::Error> {
    let elements: Vec<Option<T>> = nullable(deserializer)?;
    Ok(elements.into_iter().flatten().collect())
}

/// Reads the summaries of an action as [`or_default`] does, and skips those that are null.
fn summaries<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Aggregate>, D::Error> {
    let elements: Vec<Option<Aggregate>> = or_default(deserializer)?;
    Ok(elements.into_iter().flatten().collect())
}

/// Reads a map that may be null, and whose values may be.
fn nullable_entries<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    deserializer: D,
) -> Result<BTreeMap<String, T>, D::Error> {
    let entries: BTreeMap<String, Option<T>> = nullable(deserializer)?;
    Ok(entries.into_iter().map(|(name, value)| (name, value.unwrap_or_default())).collect())
}

/// Reads a field that only affects what is displayed. An invalid one must not keep a node from
/// running the agent.
fn or_default<'de, D: Deserializer<'de>, T: DeserializeOwned + Default>(
    deserializer: D,
) -> Result<T, D::Error> {
    Ok(T::deserialize(Value::deserialize(deserializer)?).unwrap_or_default())
}
