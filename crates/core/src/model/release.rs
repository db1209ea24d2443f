//! The releases that can be in one fabric: this one, and the one before it.

use serde::{Deserialize, Serialize};

/// The release of a gateway, as far as it changes what other gateways do.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Release {
    /// The release before this one.
    #[serde(rename = "0.2.0")]
    V0_2,
    /// This release, or a newer one.
    #[default]
    #[serde(rename = "current")]
    Current,
}

impl Release {
    /// Returns the release that the version in a hello or an advert belongs to.
    #[must_use]
    pub fn of(version: &str) -> Self {
        if version.starts_with("0.2.") { Self::V0_2 } else { Self::Current }
    }

    /// Returns the version that a gateway of this release advertises.
    #[must_use]
    pub const fn version(self) -> &'static str {
        match self {
            Self::V0_2 => "0.2.0",
            Self::Current => env!("CARGO_PKG_VERSION"),
        }
    }
}
