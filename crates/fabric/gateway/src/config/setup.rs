//! Finds out which tool has written a configuration. No key in the file declares it, because the
//! previous release would refuse that key.

use std::{env, path::Path};

use antiphon_admin::Setup;
use antiphon_text::{FileKind, read_bytes};

/// The file in which the installer records its options, beside the configuration.
const RECORD: &str = "install.toml";
/// The variable that the chart sets to `helm`.
const MANAGED_BY: &str = "ANTIPHON_MANAGED_BY";

pub(super) fn of(config: &Path) -> Setup {
    if env::var_os(MANAGED_BY).is_some_and(|tool| tool == "helm") {
        Setup::Chart
    } else if config.with_file_name(RECORD).exists() {
        Setup::Installer
    } else {
        Setup::Manual
    }
}

/// Returns the names that the installer has removed; `None` if it has recorded none.
pub(super) fn removed(config: &Path) -> Option<Vec<String>> {
    let text = read_bytes(&config.with_file_name(RECORD), FileKind::Settings).ok()?;
    let record: toml::Table = toml::from_slice(&text).ok()?;
    record.get("options")?.get("removed")?.clone().try_into().ok()
}
