//! The file with which the installer keeps a new gateway from taking messages.
//!
//! A gateway without a policy allows everything. If its siblings have one, it would let their share
//! of the denied requests pass. Only a linked gateway can ask its siblings, so a new one starts on
//! standby, and the installer deletes this file when it knows that the region has no policy. The
//! file also outlasts a restart, and an installer that was interrupted.

use std::{io::ErrorKind, path::Path};

use antiphon_admin::Standby;
use antiphon_core::Endpoint;
use antiphon_text::{FileKind, read_bytes};
use serde::{Deserialize, Serialize};

/// The content of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StandbyFile {
    /// The reason why the gateway takes no messages.
    pub reason: Standby,
    /// The addresses of the region's other gateways, which the gateway dials meanwhile. The size of
    /// the file limits their number.
    pub siblings: Vec<Endpoint>,
}

impl StandbyFile {
    /// The name of the file, which is beside the configuration.
    pub const NAME: &'static str = "standby.toml";

    /// Reads the file beside a configuration, if it exists. A damaged one still counts.
    #[must_use]
    pub fn beside(config: &Path) -> Option<Self> {
        match read_bytes(&config.with_file_name(Self::NAME), FileKind::Settings) {
            Ok(text) => Some(toml::from_slice(&text).unwrap_or_default()),
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            Err(_) => Some(Self::default()),
        }
    }
}
