//! The releases that can be in one fabric: this one, and the one before it.

use serde::{Deserialize, Serialize};

/// The release that a simulated gateway advertises.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Release {
    /// The release before this one. Scenarios that name an older release mean this one.
    #[serde(rename = "0.6.0", alias = "0.5.0", alias = "0.4.0", alias = "0.3.0", alias = "0.2.0")]
    V0_6,
    /// This release, or a newer one.
    #[default]
    #[serde(rename = "current")]
    Current,
}

impl Release {
    /// Returns true if gateways with this version are too old for a link.
    #[must_use]
    pub fn is_refused(version: &str) -> bool {
        is_before_0_4(version) || ["0.4.", "0.5."].iter().any(|older| version.starts_with(older))
    }

    /// Returns true if a gateway with this version answers the questions of clients.
    #[must_use]
    pub fn answers_clients(version: &str) -> bool {
        !is_before_0_4(version)
    }

    /// Returns true if a gateway with this version reports each halt in force, and those that an order
    /// has ended. Earlier ones mark only the newest halt of a subject.
    #[must_use]
    pub fn reports_each_halt(version: &str) -> bool {
        !is_before_0_4(version)
    }

    /// Returns true if a gateway with this version can dismiss single nodes.
    #[must_use]
    pub fn forgets_named_nodes(version: &str) -> bool {
        !Self::is_refused(version) && !version.starts_with("0.6.")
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

fn is_before_0_4(version: &str) -> bool {
    ["0.1.", "0.2.", "0.3."].iter().any(|older| version.starts_with(older))
}
