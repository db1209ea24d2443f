//! Keeps the regions that the gateway expects while it restarts.

use std::{path::Path, time::Duration};

use antiphon_core::{Config, Event, ExpectedRegion, RegionId};
use antiphon_text::{FileKind, read_bytes};
use serde::Deserialize;

use super::{
    Shell,
    stored::{StateFile, Stored},
};

const FORMAT: &str = "antiphon.expected-file.v2";
/// The format of 0.2.0: one line, without a checksum.
const FORMAT_V1: &str = "antiphon.expected-file.v1";
/// Interval at which the regions are compared with those in the file.
const INTERVAL: Duration = Duration::from_secs(5);

/// The shell's handle for the stored regions.
#[derive(Debug)]
pub(crate) struct ExpectedStorage {
    /// The regions that were read at the start, until the core has them.
    restored: Vec<ExpectedRegion>,
    stored: Stored<Vec<ExpectedRegion>>,
    /// The time of the next comparison, on the monotonic clock.
    pub(super) due: Duration,
}

#[derive(Debug, Deserialize)]
struct FileV1 {
    format: String,
    fabric: RegionId,
    regions: Vec<ExpectedRegion>,
}

impl ExpectedStorage {
    /// Reads the file in this folder, and returns the handle and the task that writes. A damaged file
    /// has no regions, because siblings and adverts supply them again.
    pub(crate) fn open(
        folder: Option<&Path>,
        config: &Config,
    ) -> (Self, impl Future<Output = ()> + Send + use<>) {
        let file = folder.map(|folder| StateFile {
            path: folder.join(format!("{}.expected", config.gateway)),
            fabric: config.fabric.clone(),
            format: FORMAT,
            what: "expected regions",
        });
        let restored = file.as_ref().map(read).unwrap_or_default();
        let (stored, writing) = Stored::new(file, restored.clone());
        (Self { restored, stored, due: Duration::ZERO }, writing)
    }
}

impl Shell {
    pub(super) fn restore_regions(&mut self) {
        let regions = std::mem::take(&mut self.expected.restored);
        if !regions.is_empty() {
            self.drive(Event::RegionsRestored { regions });
        }
    }

    /// Has the regions written if they have changed. Never waits for the disk.
    pub(super) fn store_regions(&mut self) {
        let now = self.clock.now().mono;
        if self.expected.due <= now {
            self.expected.due = now + INTERVAL;
            self.expected.stored.set(self.core.expected_regions());
        }
    }

    /// Writes the regions before the gateway ends, because one of them may just have left.
    pub(super) async fn store_last_regions(&mut self) {
        self.expected.stored.set(self.core.expected_regions());
        self.expected.stored.written().await;
    }
}

fn read(file: &StateFile) -> Vec<ExpectedRegion> {
    let v1 = read_bytes(&file.path, FileKind::Data)
        .ok()
        .and_then(|text| serde_json::from_slice::<FileV1>(&text).ok());
    if let Some(v1) = v1.filter(|v1| v1.format == FORMAT_V1) {
        return if v1.fabric == file.fabric { v1.regions } else { Vec::new() };
    }
    let read = file.read().inspect_err(|reason| {
        let file = file.path.display();
        tracing::warn!(%file, reason, "cannot read the stored regions: a lost one may not be reported");
    });
    read.ok().flatten().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::core_config;

    /// A file of the first format, which every later release has to read.
    const V1: &str = r#"{"format":"antiphon.expected-file.v1","fabric":"acme","regions":[
        {"region":"us","gateways":["us-1"],"offer":{"collectives":["mcollective"]},"native":[],"hours":72}]}"#;

    #[tokio::test]
    async fn regions_are_read_from_a_whole_file_of_the_same_fabric() {
        let folder = tempfile::tempdir().unwrap();
        let config = Config { fabric: "acme".parse().unwrap(), ..core_config() };
        let open = |text: &str| {
            std::fs::write(folder.path().join("eu-1.expected"), text).unwrap();
            ExpectedStorage::open(Some(folder.path()), &config)
        };
        let regions = open(V1).0.restored;
        assert_eq!((regions[0].region.as_str(), regions[0].hours), ("us", 72));
        assert_eq!((regions[0].gateways.len(), regions[0].offer.collectives.len()), (1, 1));
        for text in [&V1.replace("acme", "other"), &V1.replace(".v1", ".v2"), &V1[..80]] {
            assert_eq!(open(text).0.restored, [], "{text}");
        }
        let (storage, writing) = open("");
        tokio::spawn(writing);
        storage.stored.set(regions.clone());
        while !storage.stored.is_written() {
            storage.stored.written().await;
        }
        assert_eq!(ExpectedStorage::open(Some(folder.path()), &config).0.restored, regions);
    }
}
