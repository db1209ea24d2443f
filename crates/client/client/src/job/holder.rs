//! Finds the process that holds the lock of a job's file.
//!
//! It reads the kernel's table, because even a brief attempt to take the lock could make a run from cron
//! fail. Systems other than Linux have no such table, and name no process.

use std::fs::{self, File, Metadata};
use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

/// The number of times that the table is read. The kernel returns it in pieces, and skips a line if
/// another lock ends between two of them.
const READINGS: usize = 3;

/// The exclusive locks on this machine.
#[derive(Debug)]
pub(crate) struct Locks(Vec<Lock>);

#[derive(Debug)]
struct Lock {
    process: u32,
    inode: u64,
}

impl Locks {
    pub(crate) fn read() -> Self {
        let tables = (0..READINGS).filter_map(|_| File::open("/proc/locks").ok());
        let lines = tables.flat_map(|table| BufReader::new(table).lines().map_while(Result::ok));
        Self(lines.filter_map(|line| parse(&line)).collect())
    }

    /// Returns the id of the process that has locked a file, if this user may inspect that process.
    pub(crate) fn holder(&self, path: &Path) -> Option<u32> {
        let file = fs::metadata(path).ok()?;
        let candidates = self.0.iter().filter(|lock| lock.inode == file.ino());
        // On Btrfs, the table has another device number than the file, so open files are compared.
        candidates.map(|lock| lock.process).find(|process| has_open(*process, &file))
    }
}

/// Parses a line such as `1: FLOCK  ADVISORY  WRITE 4711 fe:00:5457697 0 EOF`.
fn parse(line: &str) -> Option<Lock> {
    let words: Vec<_> = line.split_whitespace().collect();
    let [_, _, _, "WRITE", process, file, ..] = words.as_slice() else { return None };
    Some(Lock { process: process.parse().ok()?, inode: file.rsplit(':').next()?.parse().ok()? })
}

fn has_open(process: u32, file: &Metadata) -> bool {
    let descriptors = fs::read_dir(format!("/proc/{process}/fd")).into_iter().flatten().flatten();
    let mut files = descriptors.filter_map(|descriptor| fs::metadata(descriptor.path()).ok());
    files.any(|open| (open.dev(), open.ino()) == (file.dev(), file.ino()))
}
