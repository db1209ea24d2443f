//! The file of a series that is written.

use std::{
    fs::{self, File, OpenOptions, Permissions, TryLockError},
    io::{self, Write as _},
    os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
    time::{Duration, UNIX_EPOCH},
};

use antiphon_admin::audit::AuditEvent;

use super::{DAY, Series};
use crate::audit::{
    Author,
    folder::{self, Key},
};

/// Mode of the first file, because inputs may be secret.
const MODE: u32 = 0o600;

/// The current file of a series.
#[derive(Debug)]
pub(super) struct Current {
    pub(super) path: PathBuf,
    series: Series,
    open: Option<Open>,
    /// The time of the first line of the latest file.
    begin: Option<String>,
    /// The mode for the next file, if it is not [`MODE`].
    pub(super) permissions: Option<Permissions>,
}

#[derive(Debug)]
struct Open {
    file: File,
    bytes: u64,
    /// The time of its last line.
    end: Duration,
    /// False for a pipe such as `/dev/stdout`, which has no size and is never renamed.
    is_file: bool,
}

impl Current {
    pub(super) fn new(path: PathBuf, series: Series) -> Self {
        Self { path, series, open: None, begin: None, permissions: None }
    }

    /// Returns true if lines of this time and size belong in a new file. All lines of a file are of
    /// one day, so that a search can skip files even if the clock has jumped.
    pub(super) fn is_over(&mut self, at: Duration, bytes: u64, bytes_max: u64) -> io::Result<bool> {
        let open = self.open()?;
        let is_other_day = open.end.as_secs() / DAY != at.as_secs() / DAY;
        Ok(open.bytes > 0 && (is_other_day || open.bytes + bytes > bytes_max))
    }

    /// Appends whole lines. Without lines, sets the time of the file, which shows until when the
    /// process was alive.
    ///
    /// Returns an error if the lines cannot be written. The file then contains none of them.
    pub(super) fn append(&mut self, lines: &[u8], at: Duration, author: &Author) -> io::Result<()> {
        let open = self.open()?;
        let is_new = open.is_file && open.bytes == 0;
        let mut text = Vec::new();
        if is_new && (self.begin.is_some() || self.series == Series::Overflow) {
            let previous = self.begin.clone().or_else(|| self.begin_of_latest());
            text = author.line_at(at, AuditEvent::Continued { previous });
        }
        text.extend(lines);
        let open = self.open.as_mut().expect("it was opened above");
        if let Err(error) = open.file.write_all(&text) {
            // Part of the lines may have fitted on the disk. If it cannot be removed, the cut line
            // is ended when the file is opened again.
            open.file.set_len(open.bytes).ok();
            self.open = None;
            return Err(error);
        }
        // A file system that does not support this shows the time of the last line.
        open.file.set_modified(UNIX_EPOCH + at).ok();
        open.end = at;
        open.bytes += if open.is_file { text.len() as u64 } else { 0 };
        if is_new {
            self.begin = begin(&open.file);
        }
        Ok(())
    }

    /// Renames the file, if it has lines. The next one is created with its first line.
    pub(super) fn close(&mut self, now: Duration) -> io::Result<()> {
        if !self.path.is_file() {
            return Ok(());
        }
        let open = self.open()?;
        if open.bytes == 0 {
            return Ok(());
        }
        // After a jump, the earlier of the two times is more often the right one.
        let (end, permissions) = (open.end.min(now), open.file.metadata()?.permissions());
        fs::rename(&self.path, folder::next_name(&self.path, end)?)?;
        (self.open, self.permissions) = (None, Some(permissions));
        Ok(())
    }

    /// Returns the file. Opens it if it is not open yet, or if another program has renamed it.
    fn open(&mut self) -> io::Result<&mut Open> {
        let id = |about: &fs::Metadata| (about.dev(), about.ino());
        if let Some(open) = self.open.take() {
            let about = open.file.metadata()?;
            if fs::metadata(&self.path).is_ok_and(|named| id(&named) == id(&about)) {
                // Another program may have emptied it.
                return Ok(self.open.insert(Open { bytes: about.len(), ..open }));
            }
        }
        let open = Open::new(&self.path)?;
        if let Some(permissions) = self.permissions.take().filter(|_| open.bytes == 0) {
            open.file.set_permissions(permissions)?;
        }
        if open.bytes > 0 {
            self.begin = begin(&open.file);
        }
        Ok(self.open.insert(open))
    }

    fn begin_of_latest(&self) -> Option<String> {
        begin(&File::open(folder::list(&self.path).ok()?.own.last()?).ok()?)
    }
}

impl Open {
    fn new(path: &Path) -> io::Result<Self> {
        if let Some(folder) = path.parent() {
            fs::create_dir_all(folder)?;
        }
        let mut file =
            OpenOptions::new().read(true).append(true).create(true).mode(MODE).open(path)?;
        if matches!(file.try_lock(), Err(TryLockError::WouldBlock)) {
            return Err(io::Error::other("another gateway writes to it: set another [audit] file"));
        }
        let about = file.metadata()?;
        let mut bytes = about.len();
        let mut last = *b"\n";
        if bytes > 0 {
            file.read_exact_at(&mut last, bytes - 1)?;
        }
        if last != *b"\n" {
            // The machine went down while the last line was written.
            file.write_all(b"\n")?;
            bytes += 1;
        }
        Ok(Self { file, bytes, end: folder::modified(&about)?, is_file: about.is_file() })
    }
}

/// Returns the time of the first line of a file.
fn begin(file: &File) -> Option<String> {
    folder::field(&folder::head(file).ok()?, Key::Timestamp).map(str::to_owned)
}
