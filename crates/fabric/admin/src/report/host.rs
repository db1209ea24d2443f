//! The state of the name servers, the log and the disks that a gateway uses.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The parts of a gateway's host that are slow or have failed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HostFacts {
    /// The look-up that matters most among those that were recently slow or failed.
    pub dns: Option<SlowLookUp>,
    /// The reason why log lines are not written now.
    pub log_problem: Option<String>,
    /// The number of log lines that were lost since the start.
    pub log_lines_lost: u64,
    /// The file operation that has waited longest for its disk.
    pub disk: Option<StalledFile>,
}

/// A look-up of a name that is slow or has failed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SlowLookUp {
    /// The name that was looked up.
    pub name: String,
    /// The number of further names with such look-ups.
    pub others: u64,
    /// The duration of the look-up; `None` if it has failed, or is overdue.
    pub answered_after: Option<Duration>,
    /// True if the gateway has addresses for the name, perhaps from an earlier look-up.
    pub has_addresses: bool,
}

/// A file whose disk does not respond.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StalledFile {
    /// The path on the gateway's host.
    pub file: String,
    /// The duration of the operation so far.
    pub lasted: Duration,
}

impl HostFacts {
    /// Returns true if there is nothing to report.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
