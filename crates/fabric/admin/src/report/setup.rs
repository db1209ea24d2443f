//! The way in which a gateway was set up, and how far its installation has got.

use serde::{Deserialize, Serialize};

use super::Settings;

/// The author of a gateway's configuration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Setup {
    /// `antiphon config new --install --peer`.
    Installer,
    /// The Helm chart.
    Chart,
    /// The operator, or a tool that this release does not know.
    #[default]
    #[serde(other)]
    Manual,
}

/// The reason why a new gateway without a policy takes no messages yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Standby {
    /// The installer has not asked its siblings yet whether they have a policy.
    Unasked,
    /// A sibling has a policy.
    LacksPolicy,
    /// A sibling was running, but could not be asked.
    #[default]
    #[serde(other)]
    Unanswered,
}

impl Setup {
    /// Returns the advice for a certificate to vouch with that expires.
    #[must_use]
    pub const fn vouch_renewal(self) -> &'static str {
        match self {
            Self::Installer => {
                "free its name with puppetserver ca clean, and run antiphon config new --install --renew-vouch"
            }
            Self::Chart => "replace it in its Secret, because a pod has no --renew-vouch",
            Self::Manual => {
                "replace the files of [vouch], or use --renew-vouch if antiphon config new has requested them"
            }
        }
    }
}

impl Settings {
    /// Returns the way in which the gateway was set up.
    #[must_use]
    pub fn setup(&self) -> Setup {
        // Archives of 0.4.0 lack it. There, named hosts are the sign of the installer.
        let likely = if self.named_hosts.is_empty() { Setup::Manual } else { Setup::Installer };
        self.setup.unwrap_or(likely)
    }
}
