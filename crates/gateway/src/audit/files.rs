//! The files of the audit log: the one that is written, and older ones beside it.
//!
//! `audit.jsonl` is renamed to `audit-20261224T070637.123Z.jsonl` when it is large, and once a day.

use std::{
    fs::{self, File, OpenOptions, TryLockError},
    io::{self, Read, Seek, SeekFrom, Write},
    os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
    time::{Duration, UNIX_EPOCH},
};

use antiphon_admin::audit::timestamp;

use crate::config::AuditFile;

/// Mode of new files, because inputs may be secret. A new file gets the mode of the one before.
const MODE: u32 = 0o600;
/// The parts into which the space for the whole log is divided: the size at which a file is renamed.
const PARTS: u64 = 10;
/// The part at the end of a file in which its last line is searched, in bytes. Longer lines exist
/// only with large inputs.
const TAIL_BYTES: u64 = 1 << 20;
const DAY: u64 = 86_400;

/// The files of one gateway's audit log.
#[derive(Debug)]
pub(super) struct Files {
    settings: AuditFile,
    open: Option<Open>,
}

/// The file that is written.
#[derive(Debug)]
struct Open {
    file: File,
    bytes: u64,
    /// The day of its last line, counted from 1970-01-01 UTC.
    day: u64,
}

/// The end of a log that an earlier process wrote.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Tail {
    /// The last line.
    pub(super) line: Vec<u8>,
    /// When that process last wrote or touched the file, since 1970-01-01 UTC.
    pub(super) modified: Duration,
}

impl Files {
    pub(super) fn new(settings: AuditFile) -> Self {
        Self { settings, open: None }
    }

    /// Appends whole lines. Without lines, only sets the time of the file, which shows until when
    /// the process was alive.
    ///
    /// # Errors
    /// Returns an error if the lines cannot be written. The file then contains none of them.
    pub(super) fn append(&mut self, lines: &[u8], now: Duration) -> io::Result<()> {
        let mut open = self.current(now)?;
        let is_large = open.bytes + lines.len() as u64 > self.settings.bytes_max / PARTS;
        // A pipe such as /dev/stdout has no size.
        if open.bytes > 0 && (is_large || open.day != now.as_secs() / DAY) {
            drop(open);
            self.rotate(now)?;
            open = self.current(now)?;
        }
        open.day = now.as_secs() / DAY;
        if let Err(error) = open.file.write_all(lines) {
            // Part of the lines may have fitted on the disk. If it cannot be removed, the cut line
            // is ended when the file is opened again.
            open.file.set_len(open.bytes).ok();
            return Err(error);
        }
        // A file system that does not support this shows the time of the last line.
        open.file.set_modified(UNIX_EPOCH + now).ok();
        open.bytes += lines.len() as u64;
        self.open = Some(open);
        Ok(())
    }

    /// Returns the last line of the log, or `None` if there is no log yet.
    pub(super) fn tail(&self) -> io::Result<Option<Tail>> {
        let paths = list(&self.settings.file)?;
        let mut modified = None;
        for path in paths.iter().rev() {
            let about = fs::metadata(path)?;
            if !about.is_file() {
                continue;
            }
            let mut file = File::open(path)?;
            let since = about.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default();
            let modified = *modified.get_or_insert(since);
            file.seek(SeekFrom::Start(about.len().saturating_sub(TAIL_BYTES)))?;
            let mut end = Vec::new();
            file.take(TAIL_BYTES).read_to_end(&mut end)?;
            let mut lines = end.split(|byte| *byte == b'\n').rev();
            if let Some(line) = lines.find(|line| !line.is_empty()) {
                return Ok(Some(Tail { line: line.to_owned(), modified }));
            }
        }
        Ok(None)
    }

    /// Returns the file to write. Opens it if it is not open yet, or if another program has renamed
    /// it.
    fn current(&mut self, now: Duration) -> io::Result<Open> {
        let path = &self.settings.file;
        let id = |about: fs::Metadata| (about.dev(), about.ino());
        if let Some(open) = self.open.take() {
            let about = open.file.metadata()?;
            let bytes = about.len();
            if fs::metadata(path).is_ok_and(|named| id(named) == id(about)) {
                return Ok(Open { bytes, ..open });
            }
        }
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
        let mut last = [b'\n'];
        if bytes > 0 {
            file.read_exact_at(&mut last, bytes - 1)?;
        }
        if last != *b"\n" {
            // The machine went down while the last line was written.
            file.write_all(b"\n")?;
            bytes += 1;
        }
        let modified = about.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default();
        let day = if bytes > 0 { modified } else { now }.as_secs() / DAY;
        Ok(Open { file, bytes, day })
    }

    /// Renames the current file, creates a new one with the same mode, and deletes the oldest ones.
    fn rotate(&self, now: Duration) -> io::Result<()> {
        let path = &self.settings.file;
        let (stem, ending) = parts(path);
        let renamed = |at: Duration| {
            let time = timestamp(at).replace(['-', ':'], "");
            path.with_file_name(format!("{stem}-{time}{ending}"))
        };
        let mut at = now;
        while renamed(at).exists() {
            at += Duration::from_millis(1);
        }
        fs::rename(path, renamed(at))?;
        let permissions = fs::metadata(renamed(at))?.permissions();
        let file = OpenOptions::new().append(true).create(true).mode(MODE).open(path)?;
        file.set_permissions(permissions)?;
        self.remove_old(now)
    }

    /// Deletes the oldest files beyond the limits on size and age.
    fn remove_old(&self, now: Duration) -> io::Result<()> {
        let AuditFile { file, bytes_max, keep, .. } = &self.settings;
        let mut room = bytes_max - bytes_max / PARTS;
        let oldest = UNIX_EPOCH + now.saturating_sub(*keep);
        for path in list(file)?.iter().rev().filter(|path| *path != file) {
            let about = fs::metadata(path)?;
            let fits = about.len() <= room && about.modified()? >= oldest;
            room = if fits { room - about.len() } else { 0 };
            if !fits {
                fs::remove_file(path)?;
            }
        }
        Ok(())
    }
}

/// Returns the files of the log that exist, the oldest first.
pub(super) fn list(path: &Path) -> io::Result<Vec<PathBuf>> {
    let (stem, ending) = parts(path);
    let begin = format!("{stem}-");
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    let mut found = Vec::new();
    for entry in fs::read_dir(folder.unwrap_or(Path::new(".")))? {
        let name = entry?.file_name();
        let time = name.to_str().and_then(|name| name.strip_prefix(&begin)?.strip_suffix(&ending));
        if time.is_some_and(is_time) {
            found.push(path.with_file_name(name));
        }
    }
    found.sort_unstable();
    found.extend(path.exists().then(|| path.to_owned()));
    Ok(found)
}

/// Returns true for a time in the name of a file: `20261224T070637.123Z`.
fn is_time(text: &str) -> bool {
    let form = b"00000000T000000.000Z";
    let same =
        |(byte, form): (u8, &u8)| if *form == b'0' { byte.is_ascii_digit() } else { byte == *form };
    text.len() == form.len() && text.bytes().zip(form).all(same)
}

/// Returns the name of a file without its ending, and the ending with its dot.
fn parts(path: &Path) -> (String, String) {
    let text =
        |part: Option<&std::ffi::OsStr>| part.unwrap_or_default().to_string_lossy().into_owned();
    let ending = text(path.extension());
    (text(path.file_stem()), if ending.is_empty() { ending } else { format!(".{ending}") })
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use tempfile::TempDir;

    use super::*;

    /// 2026-11-24 02:17:49 UTC.
    const NOW: Duration = Duration::from_secs(1_795_486_669);

    fn files(bytes_max: u64) -> (TempDir, Files) {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("logs/audit.jsonl");
        let keep = Duration::from_secs(2 * DAY);
        (folder, Files::new(AuditFile { file, inputs: false, bytes_max, keep }))
    }

    fn contents(files: &Files) -> Vec<String> {
        let paths = list(&files.settings.file).unwrap().into_iter();
        paths.map(|path| fs::read_to_string(path).unwrap()).collect()
    }

    #[test]
    fn a_large_file_is_renamed_and_the_oldest_are_deleted() {
        let (_folder, mut files) = files(100);
        for line in ["11111\n", "2222\n", "3333\n"] {
            files.append(line.as_bytes(), NOW).unwrap();
        }
        assert_eq!(contents(&files), ["11111\n", "2222\n3333\n"], "ten bytes for each file");
        fs::set_permissions(&files.settings.file, fs::Permissions::from_mode(0o640)).unwrap();
        for line in 0..100 {
            let now = NOW + Duration::from_secs(1 + line);
            files.append(format!("{line:09}\n").as_bytes(), now).unwrap();
        }
        let contents = contents(&files);
        assert_eq!((contents.len(), contents[0].as_str()), (10, "000000090\n"));
        let mode = fs::metadata(&files.settings.file).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o640);
    }

    #[test]
    fn there_is_a_file_for_each_day_and_old_ones_are_deleted() {
        let (_folder, mut files) = files(1 << 20);
        for day in 0..5 {
            let now = NOW + Duration::from_secs(day * DAY);
            files.append(format!("{day}\n").as_bytes(), now).unwrap();
        }
        assert_eq!(contents(&files), ["2\n", "3\n", "4\n"]);
    }

    #[test]
    fn a_file_that_another_program_renamed_is_created_again() {
        let (folder, mut files) = files(1 << 20);
        files.append(b"1\n", NOW).unwrap();
        fs::rename(&files.settings.file, folder.path().join("moved")).unwrap();
        files.append(b"2\n", NOW).unwrap();
        assert_eq!(contents(&files), ["2\n"]);
    }

    #[test]
    fn the_tail_is_the_last_line_even_if_it_is_cut_off() {
        let (_folder, mut files) = files(1 << 20);
        files.append(b"", NOW).unwrap();
        assert_eq!(files.tail().unwrap(), None);
        files.append(b"1\n2\n", NOW).unwrap();
        let tail = Tail { line: b"2".to_vec(), modified: NOW };
        assert_eq!(files.tail().unwrap(), Some(tail));
        fs::write(&files.settings.file, "1\n{\"cut").unwrap();
        let second = Files::new(files.settings.clone()).append(b"3\n", NOW);
        assert!(second.is_err(), "the file belongs to one gateway");
        let mut next = Files::new(files.settings.clone());
        drop(files);
        next.append(b"3\n", NOW).unwrap();
        assert_eq!(contents(&next).concat(), "1\n{\"cut\n3\n");
    }
}
