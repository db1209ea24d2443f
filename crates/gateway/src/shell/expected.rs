//! The file that keeps the regions which the gateway expects while it restarts.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    path::{Path, PathBuf},
    time::Duration,
};

use antiphon_core::{Config, Event, ExpectedRegion, RegionId};
use serde::{Deserialize, Serialize};
use tokio::{
    task::{JoinHandle, spawn_blocking},
    time::timeout,
};

use super::{CLOSE_TIMEOUT, Shell};

/// The version of the format. Fields may be added to it; a gateway ignores those that it does not
/// know.
const FORMAT: &str = "antiphon.expected-file.v1";
/// Interval at which the regions are compared with those in the file.
const INTERVAL: Duration = Duration::from_secs(5);

/// The file of one gateway.
#[derive(Debug)]
pub(crate) struct ExpectedFile {
    path: PathBuf,
    fabric: RegionId,
    /// The regions in the file.
    stored: Vec<ExpectedRegion>,
    /// The thread that writes the file. It returns the regions that it has written.
    writing: Option<JoinHandle<io::Result<Vec<ExpectedRegion>>>>,
    /// True if the last attempt to write has failed.
    has_failed: bool,
    /// The time of the next comparison, on the monotonic clock.
    due: Duration,
}

#[derive(Debug, Serialize, Deserialize)]
struct Content {
    format: String,
    fabric: RegionId,
    regions: Vec<ExpectedRegion>,
}

impl ExpectedFile {
    /// Reads the file in this folder. A missing file has no regions, and neither has a damaged one.
    pub(crate) fn open(folder: &Path, config: &Config) -> Self {
        let path = folder.join(format!("{}.expected", config.gateway));
        let stored = read(&path, &config.fabric).unwrap_or_else(|error| {
            tracing::warn!(
                file = %path.display(),
                %error,
                "cannot read the stored regions: one that is lost now will not be reported"
            );
            Vec::new()
        });
        let fabric = config.fabric.clone();
        Self { path, fabric, stored, writing: None, has_failed: false, due: Duration::ZERO }
    }

    /// Waits until the file is written, and logs the first of a series of failures.
    async fn finish(&mut self) {
        let Some(writing) = &mut self.writing else { return };
        let written = writing.await.unwrap_or_else(|panic| Err(panic.into()));
        self.writing = None;
        let had_failed = std::mem::replace(&mut self.has_failed, written.is_err());
        match written {
            Ok(regions) => self.stored = regions,
            Err(_) if had_failed => {}
            Err(error) => tracing::warn!(
                file = %self.path.display(),
                %error,
                "cannot store the regions: one that is lost at the next start will not be reported"
            ),
        }
    }

    /// Begins to write the regions, unless the file has them or is still being written.
    fn store(&mut self, regions: Vec<ExpectedRegion>) {
        if self.writing.is_some() || regions == self.stored {
            return;
        }
        let content = Content { format: FORMAT.to_owned(), fabric: self.fabric.clone(), regions };
        let path = self.path.clone();
        self.writing =
            Some(spawn_blocking(move || write(&path, &content).map(|()| content.regions)));
    }
}

impl Shell {
    pub(super) fn restore_regions(&mut self) {
        let regions = self.regions.as_ref().map(|file| file.stored.clone()).unwrap_or_default();
        if !regions.is_empty() {
            self.drive(Event::RegionsRestored { regions });
        }
    }

    /// Has the regions written if they have changed. Never waits for the disk.
    pub(super) fn store_regions(&mut self) {
        let now = self.clock.now().mono;
        let Some(file) = self.regions.as_mut().filter(|file| file.due <= now) else { return };
        file.due = now + INTERVAL;
        futures_util::FutureExt::now_or_never(file.finish());
        file.store(self.core.expected_regions());
    }

    /// Writes the regions before the gateway ends, because one of them may just have left.
    pub(super) async fn store_last_regions(&mut self) {
        let regions = self.core.expected_regions();
        let Some(file) = &mut self.regions else { return };
        let storing = async {
            file.finish().await;
            file.store(regions);
            file.finish().await;
        };
        if timeout(CLOSE_TIMEOUT, storing).await.is_err() {
            tracing::warn!(timeout = ?CLOSE_TIMEOUT, "the regions were not stored in time");
        }
    }
}

/// Returns the regions in the file. That of another fabric has none.
fn read(path: &Path, fabric: &RegionId) -> io::Result<Vec<ExpectedRegion>> {
    let text = match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        text => text?,
    };
    let content: Content = serde_json::from_slice(&text)?;
    if content.format != FORMAT {
        let found = content.format;
        return Err(io::Error::other(format!("expected the format {FORMAT}, found {found:?}")));
    }
    Ok(if content.fabric == *fabric { content.regions } else { Vec::new() })
}

/// Replaces the file in one step, so that a crash leaves the old one or the new one.
fn write(path: &Path, content: &Content) -> io::Result<()> {
    let beside = path.with_extension("expected.new");
    let mut file = File::create(&beside)?;
    file.write_all(&serde_json::to_vec(content)?)?;
    file.sync_all()?;
    fs::rename(&beside, path)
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
            fs::write(folder.path().join("eu-1.expected"), text).unwrap();
            ExpectedFile::open(folder.path(), &config)
        };
        let regions = open(V1).stored;
        assert_eq!(regions[0].region.as_str(), "us");
        for text in [&V1.replace("acme", "other"), &V1.replace(".v1", ".v2"), &V1[..80]] {
            assert_eq!(open(text).stored, [], "{text}");
        }
        let mut file = open("");
        file.store(regions.clone());
        file.finish().await;
        assert_eq!(ExpectedFile::open(folder.path(), &config).stored, regions);
    }
}
