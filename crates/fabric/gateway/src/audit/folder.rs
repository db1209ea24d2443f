//! The names of the files of a log, and their first lines.

use std::{
    fs::{self, File, Metadata},
    io,
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
    time::{Duration, UNIX_EPOCH},
};

use antiphon_admin::audit::timestamp;

/// The part of a file that identifies it, in bytes. It contains time, gateway and event of its first
/// line.
const HEAD_BYTES: usize = 512;
/// Endings that programs give to files that they compress.
const COMPRESSED: [&str; 5] = ["gz", "xz", "bz2", "zst", "lz4"];

/// The files of a log that exist beside its current one.
#[derive(Debug, Default)]
pub(super) struct Listing {
    /// The files that the gateway has renamed, the oldest first.
    pub(super) own: Vec<PathBuf>,
    /// The files that another program may have renamed or copied, such as `audit.jsonl.1`.
    pub(super) renamed: Vec<PathBuf>,
    /// The names of such files that are compressed.
    pub(super) compressed: Vec<String>,
}

/// Lists the files of the log with this current file.
pub(super) fn list(path: &Path) -> io::Result<Listing> {
    let (stem, ending) = parts(path);
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    let mut listing = Listing::default();
    for entry in fs::read_dir(folder.unwrap_or(Path::new(".")))? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        let Some(rest) = name.strip_prefix(&stem) else { continue };
        if time_in(rest, &ending).is_some() {
            listing.own.push(path.with_file_name(&name));
            continue;
        }
        let added = rest.strip_prefix(&ending).unwrap_or(rest).strip_prefix(['.', '-', '_']);
        let is_copy = |added: &str| {
            added.starts_with(|c: char| c.is_ascii_digit())
                || COMPRESSED.iter().chain(&["old", "bak"]).any(|word| *word == added)
        };
        if !added.is_some_and(is_copy) {
            continue;
        }
        if name.rsplit('.').next().is_some_and(|last| COMPRESSED.contains(&last)) {
            listing.compressed.push(name);
        } else {
            listing.renamed.push(path.with_file_name(name));
        }
    }
    listing.own.sort_unstable();
    listing.compressed.sort_unstable();
    Ok(listing)
}

/// Returns the current file of the overflow: `audit-overflow.jsonl`.
pub(super) fn overflow(path: &Path) -> PathBuf {
    let (stem, ending) = parts(path);
    path.with_file_name(format!("{stem}-overflow{ending}"))
}

/// Returns the name for a file that ends at this time. It sorts behind all earlier ones, whatever
/// the clock has done.
pub(super) fn next_name(path: &Path, end: Duration) -> io::Result<PathBuf> {
    let (stem, ending) = parts(path);
    let latest =
        list(path)?.own.iter().rev().find_map(|latest| {
            time_in(latest.file_name()?.to_str()?.strip_prefix(&stem)?, &ending)
        });
    let end = latest.map_or(end, |latest| end.max(latest + Duration::from_millis(1)));
    let time = timestamp(end).replace(['-', ':'], "");
    Ok(path.with_file_name(format!("{stem}-{time}{ending}")))
}

/// Returns the beginning of the first line of a file.
pub(super) fn head(file: &File) -> io::Result<String> {
    let mut head = [0; HEAD_BYTES];
    let read = file.read_at(&mut head, 0)?;
    let line = head.get(..read).and_then(|head| head.split(|byte| *byte == b'\n').next());
    Ok(String::from_utf8_lossy(line.unwrap_or_default()).into_owned())
}

/// Returns the first text with this key in a line, without parsing the line. Escapes stay as they are.
pub(super) fn field(line: &str, key: Key) -> Option<&str> {
    let key = match key {
        Key::Timestamp => r#""timestamp":""#,
        Key::Gateway => r#""gateway":""#,
        Key::Event => r#""event":""#,
        Key::Previous => r#""event":"continued","previous":""#,
        Key::RequestId => r#""request_id":""#,
    };
    Some(line.split_once(key)?.1.split_once('"')?.0)
}

/// A key at the beginning of a line.
#[derive(Clone, Copy, Debug)]
pub(super) enum Key {
    Timestamp,
    Gateway,
    Event,
    Previous,
    RequestId,
}

/// Returns when a file was last written or touched, since 1970-01-01 UTC.
pub(super) fn modified(about: &Metadata) -> io::Result<Duration> {
    Ok(about.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default())
}

/// Parses the end of the name of a renamed file: `-20261224T070637.123Z.jsonl`.
fn time_in(rest: &str, ending: &str) -> Option<Duration> {
    let time = rest.strip_prefix('-')?.strip_suffix(ending)?;
    let part = |from: usize, to: usize| time.get(from..to);
    let date = [part(0, 4)?, part(4, 6)?, part(6, 11)?].join("-");
    let text = [date.as_str(), part(11, 13)?, time.get(13..)?].join(":");
    let is_whole = time.len() == "20261224T070637.123Z".len();
    humantime::parse_rfc3339(&text).ok()?.duration_since(UNIX_EPOCH).ok().filter(|_| is_whole)
}

/// Returns the name of a file without its ending, and the ending with its dot.
fn parts(path: &Path) -> (String, String) {
    let text =
        |part: Option<&std::ffi::OsStr>| part.unwrap_or_default().to_string_lossy().into_owned();
    let ending = text(path.extension());
    (text(path.file_stem()), if ending.is_empty() { ending } else { format!(".{ending}") })
}
