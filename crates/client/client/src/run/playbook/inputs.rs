//! Reads inputs of a playbook from the environment, files and programs.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;
use std::process::{Command, Stdio};

use antiphon_playbook::{Origin, Playbook};
use antiphon_text::{Yaml, YamlLimits, merged, read_sound_text, yaml_documents_within};

use crate::environment::Environment;

/// The limits on a file from which one key is read, with which the client needs less than 1 GiB.
const YAML_LIMITS: YamlLimits = YamlLimits { items: 3_000_000, maps: 250_000 };

/// The reason why an input could not be read from the source that the playbook names.
#[derive(Debug, thiserror::Error)]
#[error("input {name:?}: {detail}; to set it directly, add {name}=VALUE")]
pub(crate) struct OriginError {
    /// The input.
    pub name: String,
    /// The cause.
    pub detail: String,
}

/// The reason why a source gave no value.
#[derive(Debug, PartialEq, Eq)]
struct Failure {
    detail: String,
    /// True if a file exceeds a limit. It may have the value, so the default must not replace that.
    is_too_large: bool,
}

impl From<String> for Failure {
    fn from(detail: String) -> Self {
        Self { detail, is_too_large: false }
    }
}

/// Adds the inputs that come from the environment, a file or a program to the `given` ones.
/// Relative paths start at `folder`, the folder of the playbook.
///
/// # Errors
/// Returns an error for the first input that cannot be read and has no default value, or whose file is
/// too large.
pub(crate) fn find_inputs(
    playbook: &Playbook,
    mut given: BTreeMap<String, String>,
    folder: &Path,
    environment: &Environment,
) -> Result<BTreeMap<String, String>, OriginError> {
    for (name, input) in &playbook.inputs {
        let Some(origin) = input.from.as_ref().filter(|_| !given.contains_key(name)) else {
            continue;
        };
        match find(origin, folder, environment) {
            Ok(text) => drop(given.insert(name.clone(), text)),
            Err(failure) if input.default.is_some() && !failure.is_too_large => {}
            Err(Failure { detail, .. }) => return Err(OriginError { name: name.clone(), detail }),
        }
    }
    Ok(given)
}

fn find(origin: &Origin, folder: &Path, environment: &Environment) -> Result<String, Failure> {
    match origin {
        Origin::Env(variable) => environment
            .get(variable)
            .map(str::to_owned)
            .ok_or_else(|| format!("the variable {variable} is not set").into()),
        Origin::File { path, key } => {
            let path = folder.join(path);
            let text = read_sound_text(&path).map_err(|error| Failure {
                detail: format!("cannot read {}: {error}", path.display()),
                is_too_large: error.kind() == ErrorKind::FileTooLarge,
            })?;
            match key {
                None => Ok(text.trim_end().to_owned()),
                Some(key) => value_at(&text, key).map_err(|failure| Failure {
                    detail: format!("{}: {}", path.display(), failure.detail),
                    ..failure
                }),
            }
        }
        Origin::Command(program) => {
            let Some((first, arguments)) = program.split_first() else {
                return Err("no program is specified".to_owned().into());
            };
            let output = Command::new(first)
                .args(arguments)
                .current_dir(folder)
                .stdin(Stdio::null())
                .output()
                .map_err(|error| format!("cannot run {first}: {error}"))?;
            if !output.status.success() {
                let stderr = String::from_utf8_lossy(&output.stderr);
                let reason = stderr.lines().last().unwrap_or_default();
                return Err(format!("{first} failed ({}): {reason}", output.status).into());
            }
            Ok(String::from_utf8_lossy(&output.stdout).trim_end().to_owned())
        }
    }
}

/// Returns the value at a dotted path in YAML or JSON, as it is written there.
fn value_at(text: &str, path: &str) -> Result<String, Failure> {
    let document =
        yaml_documents_within(text, YAML_LIMITS).next().ok_or_else(|| "it is empty".to_owned())?;
    let document = document.map_err(|error| Failure {
        detail: error.to_string(),
        is_too_large: error.is_too_large(),
    })?;
    let mut value = document.kind;
    for key in path.split('.') {
        value = member(value, key).ok_or_else(|| format!("it has no value {path:?}"))?;
    }
    while let Yaml::Tagged(_, within) = value {
        value = *within;
    }
    match value {
        Yaml::Plain(text) if matches!(&*text, "" | "~" | "null" | "Null" | "NULL") => {
            Err(format!("it has no value {path:?}").into())
        }
        Yaml::Plain(text) | Yaml::Quoted(text) => Ok(text),
        Yaml::List(_) | Yaml::Map(_) | Yaml::Tagged(..) => Ok(value.into_value().to_string()),
    }
}

/// Returns the member of a map. If a key occurs more than once, its last value counts.
fn member(value: Yaml, key: &str) -> Option<Yaml> {
    match value {
        Yaml::Map(entries) => merged(entries)
            .into_iter()
            .rev()
            .find_map(|(name, value)| (name.text == key).then_some(value.kind)),
        Yaml::Plain(_) | Yaml::Quoted(_) | Yaml::List(_) | Yaml::Tagged(..) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_replaces_a_missing_file_but_not_one_that_is_too_large() {
        let text = "playbook: 1\nname: up\n\
                    inputs: {version: {default: a, from: {file: data.yaml, key: version}}}\n\
                    nodes: {all: {agents: [puppet]}}\nsteps: [{name: update, on: all, task: package}]";
        let playbook = Playbook::parse(text).unwrap();
        let folder = tempfile::tempdir().unwrap();
        let read =
            || find_inputs(&playbook, BTreeMap::new(), folder.path(), &Environment::default());
        assert!(read().unwrap().is_empty());

        let data = format!("version: b\nmore:\n{}", "- {}\n".repeat(YAML_LIMITS.maps + 1));
        std::fs::write(folder.path().join("data.yaml"), data).unwrap();

        assert!(read().unwrap_err().detail.contains("data.yaml: line"));
    }

    #[test]
    fn a_value_in_a_file_keeps_its_characters() {
        let yaml =
            "base: &b {zip: 00123}\nshop:\n  <<: *b\n  version: 1.10\n  commit: 1234e5\n  none:\n";
        let json =
            r#"{"shop": {"version": 1.10, "commit": "1234e5", "zip": "00123", "none": null}}"#;
        for text in [yaml, json] {
            for (key, value) in [("version", "1.10"), ("commit", "1234e5"), ("zip", "00123")] {
                assert_eq!(value_at(text, &format!("shop.{key}")).as_deref(), Ok(value), "{text}");
            }
            for key in ["shop.none", "shop.nothing", "shop.zip.x"] {
                assert!(
                    value_at(text, key).unwrap_err().detail.contains("it has no value"),
                    "{key}"
                );
            }
        }
        assert_eq!(value_at("version: !!str 1.10", "version").as_deref(), Ok("1.10"));
    }
}
