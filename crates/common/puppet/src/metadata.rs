//! The metadata of tasks (`tasks/task.json` of Puppet's specification).

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

/// A task's metadata. Missing and null members get their defaults; unknown members are ignored.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Metadata {
    /// The task's description.
    #[serde(deserialize_with = "or_default")]
    pub description: String,
    /// True if the task supports noop mode, in which it changes nothing.
    #[serde(deserialize_with = "or_default")]
    pub supports_noop: bool,
    /// The way in which the program receives its inputs: `stdin`, `environment` or `powershell`.
    pub input_method: Option<String>,
    /// The inputs by name; `None` if the task accepts any input.
    pub parameters: Option<BTreeMap<String, Parameter>>,
    /// Files that the task needs: `<module>/<folder>/<path>`, or a folder with a trailing `/`.
    #[serde(deserialize_with = "or_default")]
    pub files: Vec<String>,
    /// Programs for different systems. A node runs the first one whose requirements it meets.
    pub implementations: Option<Vec<Implementation>>,
    /// True if the task is meant for use in plans, not for direct use.
    #[serde(deserialize_with = "or_default")]
    pub private: bool,
    /// True if the task acts on a remote target instead of the node that runs it. Single programs
    /// may differ.
    #[serde(deserialize_with = "or_default")]
    pub remote: bool,
}

/// One input of a task.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Parameter {
    /// Its type in Puppet's language; `None` if it accepts any value.
    #[serde(rename = "type")]
    pub kind: Option<String>,
    /// Its description.
    #[serde(deserialize_with = "or_default")]
    pub description: String,
    /// True if its value must not be shown.
    #[serde(deserialize_with = "or_default")]
    pub sensitive: bool,
    /// Its value if the caller gives none.
    pub default: Option<Value>,
}

/// One of several programs of a task.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Implementation {
    /// The program's file name.
    #[serde(deserialize_with = "or_default")]
    pub name: String,
    /// Features that a node needs to run it: `shell`, `powershell`, `puppet-agent`.
    #[serde(deserialize_with = "or_default")]
    pub requirements: Vec<String>,
    /// The way in which it receives its inputs, if it differs from the task's.
    pub input_method: Option<String>,
    /// Files that it needs in addition to those of the task.
    #[serde(deserialize_with = "or_default")]
    pub files: Vec<String>,
    /// True if it acts on a remote target, and false if it does not. `None` means that `remote` of
    /// the whole task applies.
    pub remote: Option<bool>,
}

impl Parameter {
    /// Returns true if its value must not be shown, because of the mark `sensitive` or its type.
    pub fn is_secret(&self) -> bool {
        let mut words =
            self.kind.iter().flat_map(|kind| kind.split(|c: char| !c.is_alphanumeric()));
        self.sensitive || words.any(|word| word == "Sensitive")
    }
}

impl Metadata {
    /// Parses the metadata in a module. If an object has a key twice, the last one counts, as in
    /// Puppet: published modules have such keys.
    pub(crate) fn parse(text: &str) -> Result<Self, serde_json::Error> {
        let value: Value = serde_json::from_str(text)?;
        serde_json::from_value(value).map_err(|error| {
            // The same error with its line, unless a repeated key comes first in the text.
            let placed = serde_json::from_str::<Self>(text).err();
            placed
                .filter(|placed| placed.to_string().starts_with(&error.to_string()))
                .unwrap_or(error)
        })
    }

    /// Returns true if the task acts only on remote targets.
    pub(crate) fn is_only_remote(&self) -> bool {
        match self.implementations.as_deref() {
            None | Some([]) => self.remote,
            Some(implementations) => {
                implementations.iter().all(|implementation| self.is_remote(implementation))
            }
        }
    }

    /// Returns true if a program of the task acts on a remote target.
    pub(crate) fn is_remote(&self, program: &Implementation) -> bool {
        program.remote.unwrap_or(self.remote)
    }

    /// Returns the files that the task or any of its programs needs, without duplicates.
    pub(crate) fn all_files(&self) -> Vec<&str> {
        let of_programs =
            self.implementations.iter().flatten().flat_map(|implementation| &implementation.files);
        let mut files: Vec<&str> = Vec::new();
        for file in self.files.iter().chain(of_programs) {
            if !files.contains(&file.as_str()) {
                files.push(file);
            }
        }
        files
    }
}

/// Deserializes null as the default value.
fn or_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    deserializer: D,
) -> Result<T, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_of_two_equal_keys_counts() {
        let text = r#"{"implementations": [
            {"name": "a.sh", "input_method": "stdin", "input_method": "environment"}]}"#;
        let implementations = Metadata::parse(text).unwrap().implementations.unwrap();
        assert_eq!(implementations.first().unwrap().input_method.as_deref(), Some("environment"));
    }

    #[test]
    fn a_value_of_another_type_is_named_with_its_line() {
        let error = Metadata::parse("{\n\"private\": \"yes\"}").unwrap_err().to_string();
        assert!(error.contains("expected a boolean at line 2"), "{error}");
    }

    #[test]
    fn a_value_is_secret_by_its_mark_or_its_type() {
        let text = r#"{"parameters": {"a": {"sensitive": true}, "b": {"type": "String"},
            "c": {"type": "Optional[Sensitive[String[1]]]"}, "d": {"type": "Sensitive"},
            "e": {"type": "Optional[Sensitive]"}, "f": {"type": "Sensitive [String]"},
            "g": {"type": "Enum[insensitive]"}}}"#;
        let parameters = Metadata::parse(text).unwrap().parameters.unwrap();
        let secret = parameters.iter().filter(|(_, parameter)| parameter.is_secret());
        assert_eq!(
            secret.map(|(name, _)| name.as_str()).collect::<Vec<_>>(),
            ["a", "c", "d", "e", "f"]
        );
    }
}
