//! The folder of the recordings: file names and disk space.

use std::{
    fs::{self, File, OpenOptions},
    io,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    time::SystemTime,
};

use super::{Begin, Record};

/// File mode. Only the gateway's own user may read recordings, because they contain payloads.
const MODE: u32 = 0o600;
const ENDING: &str = "jsonl";

/// The reason why no recording can be made.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RecordError {
    /// The folder cannot be created or read.
    #[error("record.folder: cannot use {}", path.display())]
    Folder {
        /// The folder.
        path: PathBuf,
        /// The error of the system.
        source: io::Error,
    },
    /// The file cannot be created.
    #[error("record.folder: cannot create {}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The error of the system.
        source: io::Error,
    },
    /// The system cannot start another thread.
    #[error("record: cannot start a thread")]
    Thread(#[source] io::Error),
}

/// Creates a file that is named after the gateway and its incarnation. Deletes old recordings to
/// make room.
pub(super) fn open(record: &Record, begin: &Begin) -> Result<(File, PathBuf), RecordError> {
    let folder = record.folder.as_path();
    let wrong = |source| RecordError::Folder { path: folder.to_owned(), source };
    fs::create_dir_all(folder).map_err(wrong)?;
    make_room(folder, record.bytes_max / 2).map_err(wrong)?;
    let (gateway, life) = (&begin.config.gateway, begin.config.incarnation.0);
    let path = folder.join(format!("{gateway}-{life:020}.{ENDING}"));
    let mut options = OpenOptions::new();
    let file = options.write(true).create_new(true).mode(MODE).open(&path);
    match file {
        Ok(file) => Ok((file, path)),
        Err(source) => Err(RecordError::File { path, source }),
    }
}

/// Deletes the oldest recordings until the rest take at most `bytes_max`.
fn make_room(folder: &Path, bytes_max: u64) -> io::Result<()> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let path = entry.path();
        if path.extension().is_some_and(|ending| ending == ENDING) {
            let facts = entry.metadata()?;
            found.push((facts.modified()?, path, facts.len()));
        }
    }
    // A recording from a time when the clock was ahead must not outlive all later ones.
    let now = SystemTime::now();
    found.sort_by_key(|(modified, path, _)| (*modified <= now, *modified, path.clone()));
    let mut total: u64 = found.iter().map(|(_, _, bytes)| bytes).sum();
    for (_, path, bytes) in found {
        if total <= bytes_max {
            break;
        }
        fs::remove_file(&path)?;
        total -= bytes;
    }
    Ok(())
}
