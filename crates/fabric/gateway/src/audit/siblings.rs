//! The other gateways of the region that this gateway has seen. Each has a part of the region's log,
//! and the fabric forgets a gateway soon after it has stopped.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    time::Duration,
};

use antiphon_core::GatewayId;
use antiphon_text::{FileKind, read_bytes};

/// Limit on the siblings. A further one replaces the one that has been gone longest.
const SIBLINGS_MAX: usize = 256;
/// Time before the end of a process in which its links may have closed because it stopped.
const STOPPING: Duration = Duration::from_secs(60);

/// The time when each sibling was last linked, since 1970-01-01 UTC; `None` while it is linked.
pub(super) type Seen = BTreeMap<GatewayId, Option<Duration>>;

/// The siblings, and whether the file has them.
#[derive(Debug, Default)]
pub(super) struct Siblings {
    seen: Seen,
    is_changed: bool,
}

impl Siblings {
    pub(super) fn linked(&mut self, gateway: &GatewayId) {
        self.set(gateway.clone(), None);
    }

    pub(super) fn unlinked(&mut self, gateway: &GatewayId, now: Duration) {
        if self.seen.contains_key(gateway) {
            self.set(gateway.clone(), Some(now));
        }
    }

    /// Adds the siblings of an earlier process, which ended at `ended`. Those that it saw until its
    /// end may have run until now.
    pub(super) fn restore(&mut self, seen: Seen, ended: Duration, now: Duration) {
        for (gateway, last) in seen {
            if !self.seen.contains_key(&gateway) {
                let last = last.filter(|last| last.saturating_add(STOPPING) < ended);
                self.set(gateway, Some(last.unwrap_or(now)));
            }
        }
    }

    /// Returns the time until which each sibling may have written its log.
    pub(super) fn last_seen(&self, now: Duration) -> impl Iterator<Item = (&GatewayId, Duration)> {
        self.seen.iter().map(move |(gateway, last)| (gateway, last.unwrap_or(now)))
    }

    /// Returns the siblings if they have changed since the last call.
    pub(super) fn take_changed(&mut self) -> Option<Seen> {
        std::mem::take(&mut self.is_changed).then(|| self.seen.clone())
    }

    fn set(&mut self, gateway: GatewayId, last: Option<Duration>) {
        self.is_changed |= self.seen.insert(gateway, last) != Some(last);
        if self.seen.len() > SIBLINGS_MAX {
            let oldest = self.seen.iter().min_by_key(|(_, last)| last.unwrap_or(Duration::MAX));
            if let Some(gateway) = oldest.map(|(gateway, _)| gateway.clone()) {
                self.seen.remove(&gateway);
            }
        }
    }
}

/// Reads the siblings that are stored beside a log.
pub(super) fn load(log: &Path) -> io::Result<Seen> {
    match read_bytes(&file(log, "siblings"), FileKind::Data) {
        Ok(text) => Ok(serde_json::from_slice(&text)?),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Seen::new()),
        Err(error) => Err(error),
    }
}

/// Stores the siblings beside a log, unless the log is a pipe.
pub(super) fn store(log: &Path, seen: &Seen) -> io::Result<()> {
    if !log.is_file() {
        return Ok(());
    }
    antiphon_text::replace_file(&file(log, "siblings"), &serde_json::to_vec(seen)?)
}

/// Returns a hidden file, so that patterns for logs do not match it.
fn file(log: &Path, ending: &str) -> PathBuf {
    log.with_file_name(format!(".{}.{ending}", log.file_name().unwrap_or_default().display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn siblings_survive_a_restart() {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("audit.jsonl");
        std::fs::write(&log, "").unwrap();
        let at = Duration::from_secs;
        let [early, late, other] = ["eu-2", "eu-3", "us-1"].map(|name| name.parse().unwrap());
        let mut before = Siblings::default();
        for (gateway, gone) in [(&early, 100), (&late, 999)] {
            before.linked(gateway);
            before.unlinked(gateway, at(gone));
        }
        before.unlinked(&other, at(5));
        store(&log, &before.take_changed().unwrap()).unwrap();

        let mut after = Siblings::default();
        after.restore(load(&log).unwrap(), at(1000), at(5000));

        let seen: Vec<_> = after.last_seen(at(6000)).collect();
        assert_eq!(seen, [(&early, at(100)), (&late, at(5000))]);
    }
}
