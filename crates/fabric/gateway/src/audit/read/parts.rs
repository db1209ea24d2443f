//! The files that a search reads, and the files that are missing between them.

use std::{
    collections::BTreeSet, fs::File, io, os::unix::fs::MetadataExt as _, path::Path, time::Duration,
};

use antiphon_admin::audit::{Hole, timestamp};
use antiphon_core::GatewayId;

use crate::audit::{
    files::DAY,
    folder::{self, Key, Listing},
};

/// Time within which most of a request's outcome is known.
const OUTCOME: Duration = Duration::from_secs(60);
/// The events with which a process of 0.1.0 begins to write.
const STARTS: [&str; 4] = ["listening", "not-listening", "command", "ended"];

/// A file of the log that has lines.
pub(super) struct Part {
    pub(super) file: File,
    pub(super) inode: u64,
    pub(super) bytes: u64,
    /// The time of its last line.
    modified: Duration,
    /// The beginning of its first line.
    head: String,
}

/// Opens the files of a series, the oldest first.
pub(super) fn open(path: &Path, listing: &Listing, gateway: &GatewayId) -> io::Result<Vec<Part>> {
    let own = listing.own.iter().filter_map(|path| Part::open(path).transpose());
    let (mut parts, current) = (own.collect::<io::Result<Vec<Part>>>()?, Part::open(path)?);
    // A copy that root has made may be unreadable. If its lines are needed, they count as a hole.
    let mut renamed: Vec<Part> =
        listing.renamed.iter().filter_map(|path| Part::open(path).ok().flatten()).collect();
    // Another gateway's log may have a similar name.
    renamed.retain(|part| part.field(Key::Gateway) == Some(gateway.as_str()));
    // Of several copies of a file, the largest is read.
    renamed.sort_by_key(|part| std::cmp::Reverse(part.bytes));
    for part in renamed {
        if parts.iter().chain(&current).all(|known| known.head != part.head) {
            let later = parts.iter().rposition(|known| known.begin() <= part.begin());
            parts.insert(later.map_or(0, |at| at + 1), part);
        }
    }
    parts.extend(current);
    Ok(parts)
}

/// Returns the times whose files are missing. Each file names the beginning of the one before it.
pub(super) fn holes(parts: &[Part]) -> Vec<Hole> {
    let begins: BTreeSet<&str> = parts.iter().map(Part::begin).collect();
    let first = parts.first().filter(|part| match part.field(Key::Event) {
        Some("continued") => part.field(Key::Previous).is_some(),
        event => event.is_some_and(|event| !STARTS.contains(&event)),
    });
    let later = parts.iter().skip(1).filter_map(|part| {
        let previous = part.field(Key::Previous).filter(|previous| !begins.contains(previous))?;
        Some(Hole { from: Some(previous.to_owned()), until: part.begin().to_owned() })
    });
    let first = first.map(|part| {
        // The missing file ended on the day on which it began.
        let day = part.field(Key::Previous).and_then(|previous| previous.get(..10));
        let end = day.map(|day| format!("{day}T23:59:59.999Z"));
        let until = end.filter(|end| end.as_str() < part.begin());
        Hole { from: None, until: until.unwrap_or_else(|| part.begin().to_owned()) }
    });
    first.into_iter().chain(later).collect()
}

impl Part {
    /// Returns `None` if the file has no lines, or was renamed or deleted just now.
    fn open(path: &Path) -> io::Result<Option<Self>> {
        // A pipe has no lines that could be read again.
        if !path.is_file() {
            return Ok(None);
        }
        let named = |error: io::Error| io::Error::other(format!("{}: {error}", path.display()));
        let file = match File::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            file => file.map_err(named)?,
        };
        let about = file.metadata()?;
        let (modified, head) = (folder::modified(&about)?, folder::head(&file)?);
        let part = Self { file, inode: about.ino(), bytes: about.len(), modified, head };
        Ok(Some(part).filter(|part| part.bytes > 0))
    }

    /// Returns true if the file may have lines of this time, or their outcomes. Its lines are of one
    /// day, but in any order if the clock has jumped.
    pub(super) fn may_have(&self, since: Duration, until: Option<Duration>) -> bool {
        let day = |time: Duration| timestamp(time).get(..10).unwrap_or_default().to_owned();
        let first = self.begin().get(..10).unwrap_or_default();
        let is_earlier =
            self.modified.as_secs() / DAY < since.as_secs() / DAY && first < day(since).as_str();
        let is_later = until.is_some_and(|until| {
            let until = until.saturating_add(OUTCOME);
            self.modified > until && first > day(until).as_str()
        });
        !is_earlier && !is_later
    }

    /// Returns the time of the first line.
    fn begin(&self) -> &str {
        self.field(Key::Timestamp).unwrap_or_default()
    }

    fn field(&self, key: Key) -> Option<&str> {
        folder::field(&self.head, key)
    }
}
