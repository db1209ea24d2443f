//! Decides which old files are deleted.

use std::{fs, io, path::PathBuf, time::Duration};

use super::{DAY, Limits, Series};
use crate::audit::folder;

/// The longest time between the ends of two files while the gateway runs and its clock is right.
const STEP_MAX: Duration = Duration::from_secs(2 * DAY);

/// A file that is no longer written.
#[derive(Clone, Debug)]
pub(super) struct Old {
    pub(super) path: PathBuf,
    pub(super) bytes: u64,
    /// The time of its last line.
    pub(super) end: Duration,
}

/// The wall clock, for the age of files.
#[derive(Clone, Copy, Debug)]
pub(in crate::audit) struct Today {
    pub(in crate::audit) unix: Duration,
    /// True if the clock has not jumped for so long that it cannot be wrong by accident.
    pub(in crate::audit) is_trusted: bool,
}

impl Old {
    pub(super) fn read(path: PathBuf) -> io::Result<Self> {
        let about = fs::metadata(&path)?;
        Ok(Self { bytes: about.len(), end: folder::modified(&about)?, path })
    }
}

/// Returns how many of the first files of the main series and of the overflow have to go.
pub(super) fn surplus(main: &[Old], overflow: &[Old], limits: Limits, today: Today) -> [usize; 2] {
    let is_old = |file: &Old| file.end.saturating_add(limits.keep) < today.unix;
    let expired = main.iter().enumerate().take_while(|(at, file)| {
        let later = main.iter().skip(*at).map(|file| file.end).chain([today.unix]);
        is_old(file) && (today.is_trusted || covered(later) > limits.keep)
    });
    let [part, overflow_part] = [Series::Main, Series::Overflow].map(|of| limits.file_bytes(of));
    let room = limits.bytes_max - part - 2 * overflow_part;
    let of_main = expired.count().max(beyond(main, room));

    // The overflow has no file for each day, so the main files show which of its files are old.
    let begin = main.get(of_main).map(|file| file.end.saturating_sub(Duration::from_secs(DAY)));
    let is_before_main = |file: &Old| begin.is_some_and(|begin| file.end <= begin);
    let expired = overflow
        .iter()
        .take_while(|file| is_old(file) && (today.is_trusted || is_before_main(file)));
    let used: u64 = main.iter().skip(of_main).map(|file| file.bytes).sum();
    // The latest file stays, because its first line shows that earlier ones are missing.
    let beyond =
        beyond(overflow, room - used + overflow_part).min(overflow.len().saturating_sub(1));
    [of_main, expired.count().max(beyond)]
}

/// Returns the time in which the log was written, from the ends of successive files. A jump of the
/// clock does not count, and neither do days on which the gateway did not run.
fn covered(ends: impl Iterator<Item = Duration> + Clone) -> Duration {
    let steps = ends.clone().zip(ends.skip(1)).map(|(end, next)| next.saturating_sub(end));
    steps.filter(|step| *step <= STEP_MAX).sum()
}

/// Returns how many of the first files do not fit into this space beside the later ones.
fn beyond(files: &[Old], room: u64) -> usize {
    let sums = files.iter().rev().scan(0, |sum, file| {
        *sum += file.bytes;
        Some(*sum)
    });
    sums.filter(|sum| *sum > room).count()
}
