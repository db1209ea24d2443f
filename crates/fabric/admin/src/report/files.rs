//! Files whose content differs from the state of the gateway.

use serde::{Deserialize, Serialize};

/// The files whose content differs from the state of the gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FileFacts {
    /// The changes of the configuration file that are not in force.
    pub config: Option<UnappliedConfig>,
    /// True if the policy file has changed, and is not in force.
    pub policy_changed: bool,
    /// The reason why the orders of operators are not stored for the next start.
    pub orders_problem: Option<String>,
}

/// A configuration file that is not in force. It has no values, because other regions read reports.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct UnappliedConfig {
    /// The changed keys that a reload applies.
    pub reloadable: Vec<String>,
    /// The changed keys that need a restart.
    pub restart: Vec<String>,
    /// True if the file cannot be read, or if a reload has found mistakes in it.
    pub invalid: bool,
}

impl FileFacts {
    /// Returns true if all files agree with the state of the gateway.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
