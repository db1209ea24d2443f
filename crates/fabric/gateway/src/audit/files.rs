//! The files of the audit log: the main ones, and the overflow for sources that exceed their share.
//!
//! `audit.jsonl` is renamed to `audit-20261224T070637.123Z.jsonl` when it is large, and once a day.

mod current;
mod retention;

use std::{
    collections::VecDeque,
    fs::{self, File},
    io::{self, Read, Seek, SeekFrom},
    path::{Path, PathBuf},
    time::Duration,
};

use antiphon_admin::audit::{AuditEvent, timestamp};

pub(super) use self::retention::Today;
use self::{current::Current, retention::Old};
use super::{Author, folder};

/// The part at the end of a file in which its last line is searched, in bytes.
const TAIL_BYTES: u64 = 1 << 20;
/// Limit on the lines that are written together, in bytes. It is less than the smallest file.
const WRITE_BYTES_MAX: usize = 32 << 10;
pub(super) const DAY: u64 = 86_400;

/// A sequence of files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Series {
    Main,
    /// It gets the space that the main files do not need.
    Overflow,
}

/// The limits on all files together.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub(super) bytes_max: u64,
    pub(super) keep: Duration,
}

/// Whole lines of one day for one series.
#[derive(Debug)]
pub(super) struct Lines {
    pub(super) series: Series,
    /// The time of the last of them.
    pub(super) at: Duration,
    pub(super) text: Vec<u8>,
}

/// The files of one gateway's audit log.
#[derive(Debug)]
pub(super) struct Files {
    author: Author,
    main: Current,
    overflow: Current,
    /// The lines that are not written yet. The writer adds one queue of lines at most.
    waiting: VecDeque<Lines>,
    /// The age of the latest lines that were deleted before their time, since it was last taken.
    pub(super) displaced: Option<Duration>,
}

/// The end of a log that an earlier process wrote.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Tail {
    /// The last line.
    pub(super) line: Vec<u8>,
    /// When that process last wrote or touched the file, since 1970-01-01 UTC.
    pub(super) modified: Duration,
}

impl Limits {
    /// Returns the size at which a file is renamed.
    fn file_bytes(self, series: Series) -> u64 {
        match series {
            Series::Main => self.bytes_max / 10,
            Series::Overflow => self.bytes_max / 20,
        }
    }
}

impl Files {
    pub(super) fn new(path: PathBuf, author: Author) -> Self {
        let overflow = Current::new(folder::overflow(&path), Series::Overflow);
        let main = Current::new(path, Series::Main);
        Self { author, main, overflow, waiting: VecDeque::new(), displaced: None }
    }

    /// Returns the current main file.
    pub(super) fn path(&self) -> &Path {
        &self.main.path
    }

    /// Adds lines to those that wait.
    pub(super) fn add(&mut self, lines: Lines) {
        let mut latest = self.waiting.iter_mut().rev().take(2);
        match latest.find(|latest| latest.series == lines.series) {
            Some(latest)
                if latest.at.as_secs() / DAY == lines.at.as_secs() / DAY
                    && latest.text.len() + lines.text.len() <= WRITE_BYTES_MAX =>
            {
                latest.at = lines.at;
                latest.text.extend(lines.text);
            }
            Some(_) | None => self.waiting.push_back(lines),
        }
    }

    /// Writes the lines that wait.
    ///
    /// Returns an error if a file cannot be written. The lines that it lacks still wait.
    pub(super) fn write(&mut self, limits: Limits, today: Today) -> io::Result<()> {
        while let Some(lines) = self.waiting.pop_front() {
            if let Err(error) = self.append(&lines, limits, today) {
                self.waiting.push_front(lines);
                return Err(error);
            }
        }
        Ok(())
    }

    /// Returns the last line of the current main file, or `None` if it has none.
    pub(super) fn tail(&self) -> io::Result<Option<Tail>> {
        if !self.path().is_file() {
            return Ok(None);
        }
        let mut file = File::open(self.path())?;
        let about = file.metadata()?;
        let modified = folder::modified(&about)?;
        file.seek(SeekFrom::Start(about.len().saturating_sub(TAIL_BYTES)))?;
        let mut end = Vec::new();
        file.take(TAIL_BYTES).read_to_end(&mut end)?;
        let line = end.split(|byte| *byte == b'\n').rfind(|line| !line.is_empty());
        Ok(line.map(|line| Tail { line: line.to_owned(), modified }))
    }

    fn append(&mut self, lines: &Lines, limits: Limits, today: Today) -> io::Result<()> {
        let Lines { series, at, text } = lines;
        let main = fs::metadata(self.path()).ok().filter(fs::Metadata::is_file);
        let series = match (series, main) {
            (Series::Overflow, Some(main)) => {
                self.overflow.permissions = Some(main.permissions());
                Series::Overflow
            }
            // A pipe has no limit on its size, and no place for another file.
            (Series::Overflow, None) | (Series::Main, _) => Series::Main,
        };
        let bytes_max = limits.file_bytes(series);
        if self.current(series).is_over(*at, text.len() as u64, bytes_max)? {
            self.current(series).close(*at)?;
            // The last file of a flood has to expire too.
            self.overflow.close(*at)?;
            self.remove_old(limits, today)?;
        }
        let author = self.author.clone();
        self.current(series).append(text, *at, &author)
    }

    fn current(&mut self, series: Series) -> &mut Current {
        match series {
            Series::Main => &mut self.main,
            Series::Overflow => &mut self.overflow,
        }
    }

    /// Deletes the oldest files beyond the limits on size and age.
    fn remove_old(&mut self, limits: Limits, today: Today) -> io::Result<()> {
        let old = |current: &Current| -> io::Result<Vec<Old>> {
            folder::list(&current.path)?.own.into_iter().map(Old::read).collect()
        };
        let (main, overflow) = (old(&self.main)?, old(&self.overflow)?);
        let [of_main, of_overflow] = retention::surplus(&main, &overflow, limits, today);
        let main = main.into_iter().take(of_main).map(|file| (Series::Main, file));
        let overflow = overflow.into_iter().take(of_overflow).map(|file| (Series::Overflow, file));
        for (series, Old { path, bytes, end }) in main.chain(overflow) {
            fs::remove_file(&path)?;
            let age = today.unix.saturating_sub(end);
            if age > limits.keep {
                tracing::info!(file = %path.display(), "deleted an old file of the audit log");
                continue;
            }
            self.displaced = Some(self.displaced.map_or(age, |other| other.min(age)));
            let event = AuditEvent::Removed { until: timestamp(end), bytes };
            let text = self.author.line_at(today.unix, event);
            self.waiting.push_back(Lines { series, at: today.unix, text });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
