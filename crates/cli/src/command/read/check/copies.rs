//! Compares the copies of certificates on this machine with their originals.

use std::path::{Path, PathBuf};

use tokio::time::sleep;

use crate::{
    check::Evidence,
    installer::{copy::PERIOD, folder, stale_copies},
};

/// Returns the copies that stay behind, with their originals. Returns `None` unless root has asked the
/// installed gateway of this machine.
pub(super) async fn stale(evidence: &Evidence) -> Option<Vec<(PathBuf, PathBuf)>> {
    let asked = evidence.asked.first().filter(|asked| asked.local)?;
    let folder = Path::new(folder::PATH);
    let is_installed = Path::new(&asked.report.daemon.config).starts_with(folder)
        && folder.join(folder::SOURCES).exists();
    if !is_installed || folder::require_root().is_err() {
        return None;
    }
    if stale_copies().is_empty() {
        return Some(Vec::new());
    }
    // Puppet may just have renewed a file, which the service copies at its next comparison.
    sleep(PERIOD * 2).await;
    Some(stale_copies())
}
