//! The `lock` of a playbook.
//!
//! A run that is paused or killed may have left a server drained, so it must keep its lock without a process. The
//! lock's file therefore has the name of the last run that took it. That run holds the lock for as long as it can be
//! resumed. Nothing has to release it, because the end of the run's journal does so.

use std::fs::{File, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;

use rustix::fs::{FlockOperation, flock};

use super::{Store, StoreError, failed, make_folder, read};

/// A lock that no other process can take until this value is dropped.
#[derive(Debug)]
pub(crate) struct Lock {
    file: File,
    path: PathBuf,
    /// The run that has taken it last. Empty for a new lock, and after a run before 0.12.0.
    last_run: String,
}

impl Store {
    /// Takes a lock, unless another process has it, or `is_kept_by` returns true for the run that had it last.
    pub(crate) fn lock(
        &self,
        name: &str,
        is_kept_by: impl FnOnce(&str) -> bool,
    ) -> Result<Lock, StoreError> {
        let folder = self.0.join("locks");
        make_folder(&folder)?;
        let path = folder.join(name);
        let file = OpenOptions::new().create(true).append(true).mode(0o600).open(&path);
        let file = file.map_err(failed("open", &path))?;
        if flock(&file, FlockOperation::NonBlockingLockExclusive).is_err() {
            return Err(StoreError::Locked { lock: name.to_owned() });
        }
        let last_run = read(&path)?;
        if !last_run.is_empty() && is_kept_by(&last_run) {
            return Err(StoreError::LockKept { lock: name.to_owned(), run: last_run });
        }
        Ok(Lock { file, path, last_run })
    }
}

impl Lock {
    /// Lets a run keep the lock beyond this process.
    pub(crate) fn give_to(&mut self, run: &str) -> Result<(), StoreError> {
        // A kill must not find the file empty while a resumed run has the lock.
        if self.last_run == run {
            return Ok(());
        }
        let mut write = || {
            self.file.set_len(0)?;
            self.file.write_all(run.as_bytes())?;
            self.file.sync_data()
        };
        write().map_err(failed("write", &self.path))
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        // Closing is not enough while a child process that is just starting shares the file.
        flock(&self.file, FlockOperation::Unlock).ok();
    }
}
