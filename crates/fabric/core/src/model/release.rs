//! The releases of gateways.

use serde::{Deserialize, Serialize};

use crate::model::config::MAY_LOSE_PERCENT_DEFAULT;

/// The release that a simulated gateway advertises. Only its version string differs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Release {
    /// The release that stored scenarios name, and that the swarm draws. Without that draw, each
    /// seed would give another scenario.
    #[serde(rename = "0.6.0", alias = "0.5.0", alias = "0.4.0", alias = "0.3.0", alias = "0.2.0")]
    V0_6,
    /// This release, or a newer one.
    #[default]
    #[serde(rename = "current")]
    Current,
}

impl Release {
    /// Returns true if gateways and commands with this version are too old to work with this release.
    #[must_use]
    pub fn is_refused(version: &str) -> bool {
        is_before(11, version)
    }

    /// Returns true if a report with this version has each halt in force. Reports in older archives
    /// mark only the newest halt of a subject.
    #[must_use]
    pub fn reports_each_halt(version: &str) -> bool {
        !is_before(4, version)
    }

    /// Returns the share of its nodes that a region may lose if a gateway with this version declares
    /// none, in per cent.
    #[must_use]
    pub fn default_may_lose_percent(version: &str) -> u8 {
        if is_before(12, version) { 90 } else { MAY_LOSE_PERCENT_DEFAULT }
    }

    /// Returns the version that a gateway of this release advertises.
    #[must_use]
    pub const fn version(self) -> &'static str {
        match self {
            Self::V0_6 => "0.6.0",
            Self::Current => env!("CARGO_PKG_VERSION"),
        }
    }
}

/// Returns true if a version is that of a release before `0.minor.0`.
fn is_before(minor: u8, version: &str) -> bool {
    (1..minor).any(|older| version.starts_with(&format!("0.{older}.")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_releases_before_0_11_are_refused() {
        for version in ["0.1.0", "0.5.0", "0.10.0", "0.10.1-rc.1"] {
            assert!(Release::is_refused(version), "{version}");
        }
        for version in ["0.11.0", "0.60.0", "0.100.0", "1.0.0", Release::Current.version()] {
            assert!(!Release::is_refused(version), "{version}");
        }
    }
}
