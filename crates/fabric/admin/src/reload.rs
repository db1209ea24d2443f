//! A reload of a gateway's configuration, and its result.

use serde::{Deserialize, Serialize};

use crate::Reply;

/// A request that a gateway reads its own configuration file and policy file again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReloadQuery {
    /// True if the gateway only reports what would change.
    pub dry_run: bool,
    /// True if the file is applied even if the admission of the gateway's own region lapses.
    pub force: bool,
    /// True if the gateway forgets the entries of its siblings that it still cannot verify.
    pub end_disputes: bool,
    /// The operator or signal, for the audit log.
    pub by: String,
}

/// The result of a reload.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReloadOutcome {
    /// The configuration file.
    pub file: String,
    /// True if the whole file is in force, or would be. If false, nothing of it is.
    pub accepted: bool,
    /// The keys whose values differ from those in force before.
    pub changes: Vec<KeyChange>,
    /// The mistakes in the files, each with file, line and key.
    pub problems: Vec<String>,
    /// Settings that are valid but probably not intended.
    pub warnings: Vec<String>,
    /// True if another policy is in force, or would be. This does not depend on `accepted`.
    pub policy_changed: bool,
}

/// A key of the configuration whose value has changed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct KeyChange {
    /// The dotted key.
    pub key: String,
    /// The value in force, as TOML; `None`: the key was not set.
    pub before: Option<String>,
    /// The value in the file, as TOML; `None`: the key is not set.
    pub after: Option<String>,
    /// True if only a restart applies it.
    pub needs_restart: bool,
}

impl Reply for ReloadOutcome {}

impl ReloadOutcome {
    /// Returns the changed keys that only a restart applies.
    pub fn restart_keys(&self) -> impl Iterator<Item = &str> {
        self.changes.iter().filter(|change| change.needs_restart).map(|change| change.key.as_str())
    }
}

impl std::fmt::Display for KeyChange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let [before, after] =
            [&self.before, &self.after].map(|value| value.as_deref().unwrap_or("(not set)"));
        write!(f, "{}: {before} -> {after}", self.key)
    }
}
