//! Files that are read again when they change, and used if they are valid.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use antiphon_host::disk;
use antiphon_text::{FileKind, read_bytes};
use tokio::{
    task::JoinSet,
    time::{Instant, Interval, MissedTickBehavior, interval, sleep},
};

use super::notifications::Notifications;

/// Interval at which the files are read even without a notification, because some file systems send
/// none. The files have a few KiB, so this costs microseconds.
pub(super) const PERIOD: Duration = Duration::from_secs(10);
/// Delay between a notification and reading the files, because certificate and key are written one
/// after the other.
const SETTLE: Duration = Duration::from_millis(50);
/// Interval between checks while the new content of the files is invalid.
pub(super) const RETRY: Duration = Duration::from_secs(1);
/// Time for which new content may be invalid before that is reported. The program that writes the
/// files may be slow.
const REPORT_AFTER: Duration = Duration::from_secs(2);

/// Digests of files; `None` for one that cannot be read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct FileDigests(Vec<Option<[u8; 32]>>);

/// Watched files.
pub(crate) struct FileWatcher {
    paths: Vec<PathBuf>,
    pub(super) notifications: Notifications,
    /// Their content when it was last taken into use.
    used: FileDigests,
    /// The time at which the new content was first found to be invalid.
    unusable: Option<Instant>,
    /// The reported reason why the current content is not used; `None` if it is used.
    refused: Option<String>,
    round: Interval,
    /// The read in progress. It outlasts a cancelled call, so that a hung disk takes one thread.
    reading: JoinSet<FileDigests>,
}

impl FileDigests {
    /// Reads the files. Blocks.
    pub(crate) fn of<'a>(paths: impl IntoIterator<Item = &'a Path>) -> Self {
        let digest = |path: &Path| {
            // No watched file has a higher limit than a CRL.
            let bytes = disk::access(path, || read_bytes(path, FileKind::Crl)).ok()?;
            let digest = ring::digest::digest(&ring::digest::SHA256, &bytes);
            digest.as_ref().try_into().ok()
        };
        Self(paths.into_iter().map(digest).collect())
    }
}

impl FileWatcher {
    /// Starts to watch the files. `used` is the content that is in use already. Must be called in a
    /// Tokio runtime.
    pub(crate) fn new(paths: Vec<PathBuf>, used: FileDigests) -> Self {
        let mut round = interval(PERIOD);
        round.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let notifications = Notifications::new(paths.clone());
        Self {
            paths,
            notifications,
            used,
            unusable: None,
            refused: None,
            round,
            reading: JoinSet::new(),
        }
    }

    /// Waits until the files have new content that `read` accepts. If it stays invalid for a while,
    /// `report` gets the reason, and later `Ok` when the content is used again. Cancel safe: a
    /// missed change is found at the next check.
    pub(crate) async fn renewed<T>(
        &mut self,
        read: impl Fn() -> Result<T, String>,
        report: impl Fn(Result<(), &str>),
    ) -> T {
        loop {
            let Some(digests) = self.next_digests().await else { continue };
            if digests == self.used {
                self.accept(&report);
                continue;
            }
            let file = self.paths.first().cloned().unwrap_or_default();
            match disk::access(&file, &read) {
                Ok(renewed) => {
                    self.used = digests;
                    self.accept(&report);
                    return renewed;
                }
                Err(reason) => self.refuse(reason, &report),
            }
        }
    }

    /// Waits for the next check, and reads the files on another thread. Cancel safe.
    async fn next_digests(&mut self) -> Option<FileDigests> {
        if self.reading.is_empty() {
            self.next_check().await;
            let paths = self.paths.clone();
            self.reading
                .spawn_blocking(move || FileDigests::of(paths.iter().map(PathBuf::as_path)));
        }
        self.reading.join_next().await?.ok()
    }

    async fn next_check(&mut self) {
        tokio::select! {
            () = self.notifications.changed() => sleep(SETTLE).await,
            _ = self.round.tick() => {}
            () = sleep(RETRY), if self.unusable.is_some() => {}
        }
    }

    /// Records that the current content of the files is in use.
    fn accept(&mut self, report: impl Fn(Result<(), &str>)) {
        self.unusable = None;
        if self.refused.take().is_some() {
            report(Ok(()));
        }
    }

    /// Records that the current content of the files cannot be used. The previous content stays in
    /// use.
    fn refuse(&mut self, reason: String, report: impl Fn(Result<(), &str>)) {
        let since = *self.unusable.get_or_insert_with(Instant::now);
        if since.elapsed() < REPORT_AFTER || self.refused.as_ref() == Some(&reason) {
            return;
        }
        report(Err(&reason));
        self.refused = Some(reason);
    }
}
