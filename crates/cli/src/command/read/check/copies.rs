//! Compares the copies of certificates on this machine with their originals.

use std::path::Path;

use tokio::time::sleep;

use crate::{
    check::{Evidence, evidence::Copies},
    installer::{copy::PERIOD, folder, stale_copies},
};

/// Returns the state of the copies, if root has asked the installed gateway of this machine.
pub(super) async fn compare(evidence: &Evidence) -> Option<Copies> {
    let asked = evidence.asked.first().filter(|asked| asked.local)?;
    let folder = Path::new(folder::PATH);
    let is_installed = Path::new(&asked.report.daemon.config).starts_with(folder);
    if !is_installed || folder::require_root().is_err() {
        return None;
    }
    let sources = folder.join(folder::SOURCES);
    if !sources.exists() {
        return folder.join(folder::RECORD).exists().then_some(Copies::WithoutSources(sources));
    }
    if stale_copies().is_empty() {
        return Some(Copies::Stale(Vec::new()));
    }
    // Puppet may just have renewed a file, which the service copies at its next comparison.
    sleep(PERIOD * 2).await;
    Some(Copies::Stale(stale_copies()))
}
