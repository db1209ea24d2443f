//! The summary of Puppet's last run, `last_run_summary.yaml`.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;

use antiphon_text::read_text;
use serde_json::{Map, Value, json};

use super::PuppetError;
use crate::inventory::read_yaml;

/// The parts of the summary that Choria's `puppet` agent reports.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Summary {
    /// The whole file.
    whole: Map<String, Value>,
    /// The version of the catalog, in the form that the file uses.
    version: Value,
    /// The numbers of resources, by their state.
    resources: BTreeMap<String, u64>,
    /// Durations in seconds by name, and the time of the run.
    time: BTreeMap<String, f64>,
}

impl Summary {
    /// Reads the file. Values that should be numbers but are not are ignored.
    pub(super) fn read(file: &Path) -> Result<Self, PuppetError> {
        let name = || file.display().to_string();
        let text = match read_text(file) {
            Ok(text) => text.content,
            Err(error) if error.kind() == ErrorKind::NotFound => {
                return Err(PuppetError::NeverRan { file: name() });
            }
            Err(source) => return Err(PuppetError::File { file: name(), source }),
        };
        let (parts, fault) = read_yaml(&text);
        let has_time = parts.get("time").is_some_and(|time| time.get("last_run").is_some());
        if let Some(detail) = fault.filter(|_| !has_time) {
            return Err(PuppetError::Content { file: name(), detail });
        }
        Ok(Self::of(parts))
    }

    /// Creates a summary from the parts of the file.
    pub(super) fn of(parts: Map<String, Value>) -> Self {
        let numbers = |part: &str| -> BTreeMap<String, f64> {
            let members = parts.get(part).and_then(Value::as_object).into_iter().flatten();
            members.filter_map(|(name, value)| Some((name.clone(), number(value)?))).collect()
        };
        let count = |(name, count): (String, f64)| (name, whole(count));
        Self {
            version: parts
                .get("version")
                .and_then(|v| v.get("config"))
                .cloned()
                .unwrap_or_default(),
            resources: numbers("resources").into_iter().map(count).collect(),
            time: numbers("time"),
            whole: parts,
        }
    }

    /// Returns the number of resources in this state.
    pub(crate) fn resources(&self, what: &str) -> u64 {
        self.resources.get(what).copied().unwrap_or_default()
    }

    /// Returns the duration of this step, in seconds.
    pub(crate) fn seconds(&self, what: &str) -> f64 {
        self.time.get(what).copied().unwrap_or_default()
    }

    /// Returns the time of the run in seconds since 1970, or 0 if the file does not contain it.
    pub(crate) fn last_run(&self) -> u64 {
        whole(self.seconds("last_run"))
    }

    /// Returns the version of the catalog, in the form that the file uses.
    pub(crate) fn config_version(&self) -> Value {
        if self.version.is_null() { "unknown".into() } else { self.version.clone() }
    }

    /// Returns the whole file. As in Choria's agent, the usual parts always exist.
    pub(crate) fn whole(&self) -> Value {
        const RESOURCES: [&str; 6] =
            ["changed", "corrective_change", "failed", "out_of_sync", "restarted", "total"];
        const PARTS: [&str; 5] = ["changes", "events", "resources", "time", "version"];
        let mut whole = self.whole.clone();
        for part in PARTS {
            whole.entry(part).or_insert_with(|| json!({}));
        }
        if let Some(Value::Object(resources)) = whole.get_mut("resources") {
            for state in RESOURCES {
                resources.entry(state).or_insert(json!(0));
            }
        }
        Value::Object(whole)
    }
}

/// Returns the value of a number, or of a text that contains a number.
fn number(value: &Value) -> Option<f64> {
    value
        .as_f64()
        .or_else(|| value.as_str()?.trim().parse().ok())
        .filter(|number| number.is_finite())
}

/// Removes the fraction of a number. Times are limited to the year 9999.
fn whole(number: f64) -> u64 {
    // The number is clamped first, because the conversion panics if it is out of range.
    std::time::Duration::from_secs_f64(number.clamp(0.0, 253_402_300_799.0)).as_secs()
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "---\nversion:\n  config: 1795486894\n  puppet: 8.10.0\n\
        resources:\n  changed: 1\n  corrective_change: 0\n  failed: 0\n  out_of_sync: 1\n  total: 12\n\
        time:\n  config_retrieval: 0.25\n  total: 2.5\n  last_run: 1795486900\n\
        changes:\n  total: 1\nevents:\n  failure: 0\n";

    #[test]
    fn the_file_of_puppet_is_read() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("last_run_summary.yaml");
        std::fs::write(&file, FILE).unwrap();
        let summary = Summary::read(&file).unwrap();
        assert_eq!((summary.resources("total"), summary.resources("nosuch")), (12, 0));
        assert_eq!(summary.last_run(), 1_795_486_900);
        assert_eq!(summary.config_version(), 1_795_486_894);
        std::fs::write(&file, "time: {last_run: '17', total: x}\nversion:\n").unwrap();
        let summary = Summary::read(&file).unwrap();
        assert_eq!((summary.last_run(), summary.seconds("total")), (17, 0.0));
        std::fs::write(&file, "- a list").unwrap();
        assert!(matches!(Summary::read(&file), Err(PuppetError::Content { .. })));
    }
}
