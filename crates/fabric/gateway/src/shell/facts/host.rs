//! The state of the name servers, the log and the disks, for the report.

use antiphon_admin::{HostFacts, SlowLookUp, StalledFile};
use antiphon_host::{disk, log};
use antiphon_https::dns;

pub(crate) fn host() -> HostFacts {
    let log = log::health();
    let oldest = disk::stalled().into_iter().next();
    HostFacts {
        dns: slow_look_up(),
        log_problem: log.problem,
        log_lines_lost: log.lost,
        disk: oldest.map(|(file, lasted)| StalledFile { file: file.display().to_string(), lasted }),
    }
}

/// Returns the look-up that matters most: a name without addresses, then one that fails, and a
/// broker before a peer.
fn slow_look_up() -> Option<SlowLookUp> {
    let troubles = dns::troubles();
    let worst = troubles
        .iter()
        .min_by_key(|trouble| (trouble.has_addresses, !trouble.is_failing, trouble.pool))?;
    Some(SlowLookUp {
        name: worst.name.clone(),
        others: troubles.len() as u64 - 1,
        answered_after: (!worst.is_failing).then_some(worst.took),
        has_addresses: worst.has_addresses,
    })
}
