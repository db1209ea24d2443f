//! The stored file of a job: lines of JSON, to which commands only append.
//!
//! ```text
//! {"schema":"antiphon.job.v3","action":"req puppet disable","selection":{…},…}
//! {"requests_expire_ms":0}
//! {"missed":["n1.example.net","n2.example.net"]}
//! {"regions":{"us":"unreached"}}
//! {"asked":["n1.example.net","n2.example.net"]}
//! {"done":["n1.example.net"]}
//! ```
//!
//! A command that appends holds a lock from reading the file until its end, so no other command can
//! choose the same nodes.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, BufReader, Read};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::Error as _;
use serde_json::Deserializer;
use tempfile::NamedTempFile;

use super::error::{JobError, failed};
use super::header::Header;
use super::overview::CacheEntry;
use super::progress::Progress;
use super::record::{NODES_MAX, Record};

/// The start of the file, in all versions of its format.
const MAGIC: &[u8] = br#"{"schema":"antiphon.job."#;
/// The start of the name of a file that is not complete yet.
pub(super) const DRAFT_PREFIX: &str = ".draft-";
/// Limit on the size of a file. A larger one is neither written nor read.
const BYTES_MAX: u64 = 256 << 20;
/// The number of bytes at the end of a file that contain the record of its finish.
const TAIL_BYTES: usize = 64;

/// An open stored file.
#[derive(Debug)]
pub(super) struct JobFile {
    file: File,
    path: PathBuf,
    /// The number of bytes in whole records.
    length: u64,
}

/// The use that a command makes of a stored file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    Read,
    Append,
}

/// The content of a stored file.
#[derive(Debug)]
pub(crate) struct Content {
    pub(crate) header: Header,
    pub(crate) progress: Progress,
}

impl JobFile {
    /// Creates a file, which other commands see only when it is whole and locked.
    pub(super) fn create(
        path: &Path,
        header: &Header,
        progress: &Progress,
    ) -> Result<Self, JobError> {
        let (draft, length) = draft(path, header, progress)?;
        let file = draft.persist_noclobber(path).map_err(|failure| {
            if failure.error.kind() == io::ErrorKind::AlreadyExists {
                JobError::InUse { path: path.to_owned() }
            } else {
                failed("create", path)(failure.error)
            }
        })?;
        // Without this, a power failure could remove the file after nodes have acted. Some file systems
        // cannot synchronise folders.
        path.parent().map(|folder| File::open(folder).and_then(|folder| folder.sync_all()));
        Ok(Self { file, path: path.to_owned(), length })
    }

    pub(super) fn open(path: &Path, access: Access) -> Result<(Self, Content), JobError> {
        let mut opened = Self::open_unread(path, access)?;
        check_size(opened.file.metadata().map_err(failed("read", path))?.len())?;
        let (content, length) = parse(&opened.file).map_err(|source| {
            if source.is_io() {
                failed("read", path)(source.into())
            } else {
                JobError::Damaged { path: path.to_owned(), source }
            }
        })?;
        opened.length = length;
        Ok((opened, content))
    }

    /// Removes a file that no command is using, whatever its content.
    pub(super) fn remove_unused(path: &Path) -> Result<(), JobError> {
        Self::open_unread(path, Access::Append)?.remove()
    }

    pub(super) fn remove(self) -> Result<(), JobError> {
        CacheEntry::remove(&self.path);
        fs::remove_file(&self.path).map_err(failed("remove", &self.path))
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Adds records, and waits until they are on the disk.
    pub(super) fn append<'a>(
        &mut self,
        records: impl IntoIterator<Item = &'a Record>,
    ) -> Result<(), JobError> {
        let bytes: Vec<u8> = records.into_iter().flat_map(line).collect();
        if bytes.is_empty() {
            return Ok(());
        }
        let length = self.length + bytes.len() as u64;
        check_size(length)?;
        let write = || {
            // A crash or a full disk may have left a part of a record.
            self.file.set_len(self.length)?;
            self.file.write_all_at(&bytes, self.length)?;
            self.file.sync_data()
        };
        write().map_err(failed("write", &self.path))?;
        self.length = length;
        Ok(())
    }

    fn open_unread(path: &Path, access: Access) -> Result<Self, JobError> {
        let appends = access == Access::Append;
        let file = OpenOptions::new().read(true).write(appends).open(path);
        let file = file.map_err(failed(if appends { "write" } else { "read" }, path))?;
        let opened = Self { file, path: path.to_owned(), length: 0 };
        if appends {
            lock(&opened.file, path)?;
            // The previous holder of the lock may have removed the file, and created another.
            let inode = |metadata: io::Result<fs::Metadata>| metadata.ok().map(|it| it.ino());
            if inode(opened.file.metadata()) != inode(fs::metadata(path)) {
                return Err(JobError::InUse { path: path.to_owned() });
            }
        }
        Ok(opened)
    }
}

impl Drop for JobFile {
    fn drop(&mut self) {
        // Closing is not enough while a child process that is just starting shares the file.
        self.file.unlock().ok();
    }
}

/// Reads a file that no command is using. Others may read it at the same time.
pub(super) fn read_unused(path: &Path) -> Result<Content, JobError> {
    let guard = JobFile::open_unread(path, Access::Read)?;
    guard.file.try_lock_shared().map_err(|error| lock_error(error, path))?;
    JobFile::open(path, Access::Read).map(|(_, content)| content)
}

/// Returns true if a file begins like that of a job.
pub(super) fn has_magic(path: &Path) -> bool {
    let mut start = [0; MAGIC.len()];
    File::open(path).and_then(|mut file| file.read_exact(&mut start)).is_ok() && start == MAGIC
}

/// Returns the header of a file, without reading its nodes.
pub(super) fn read_header(path: &Path) -> Option<Header> {
    let reader = BufReader::new(File::open(path).ok()?.take(BYTES_MAX));
    Deserializer::from_reader(reader).into_iter().next()?.ok()
}

/// Returns true if the job in a file is finished, without reading its nodes.
pub(super) fn is_finished(path: &Path) -> bool {
    let last_record = || {
        let file = File::open(path).ok()?;
        let start = file.metadata().ok()?.len().saturating_sub(TAIL_BYTES as u64);
        let mut tail = [0; TAIL_BYTES];
        let length = file.read_at(&mut tail, start).ok()?;
        let line = tail.get(..length)?.trim_ascii_end().rsplit(|byte| *byte == b'\n').next()?;
        serde_json::from_slice(line).ok()
    };
    matches!(last_record(), Some(Record::FinishedMs(_)))
}

/// Writes a locked file beside `path`. Returns it with its length.
fn draft(
    path: &Path,
    header: &Header,
    progress: &Progress,
) -> Result<(NamedTempFile, u64), JobError> {
    let mut bytes = line(header);
    bytes.extend(progress.records().iter().flat_map(line));
    check_size(bytes.len() as u64)?;
    let folder = path.parent().unwrap_or(Path::new("."));
    let draft = tempfile::Builder::new().prefix(DRAFT_PREFIX).tempfile_in(folder);
    let draft = draft.map_err(failed("create", path))?;
    let file = draft.as_file();
    lock(file, path)?;
    file.write_all_at(&bytes, 0).and_then(|()| file.sync_data()).map_err(failed("write", path))?;
    Ok((draft, bytes.len() as u64))
}

fn lock(file: &File, path: &Path) -> Result<(), JobError> {
    file.try_lock().map_err(|error| lock_error(error, path))
}

fn lock_error(error: TryLockError, path: &Path) -> JobError {
    match error {
        TryLockError::WouldBlock => JobError::InUse { path: path.to_owned() },
        TryLockError::Error(source) => failed("lock", path)(source),
    }
}

fn check_size(bytes: u64) -> Result<(), JobError> {
    if bytes > BYTES_MAX {
        return Err(JobError::TooLarge { max: BYTES_MAX >> 20, unit: "MiB in its file" });
    }
    Ok(())
}

/// Returns the content, and the number of bytes in the header and in whole records.
fn parse(file: impl Read) -> Result<(Content, u64), serde_json::Error> {
    let mut reader = BufReader::new(file);
    let mut headers = Deserializer::from_reader(&mut reader).into_iter();
    let header = headers.next().ok_or_else(|| serde_json::Error::custom("it is empty"))??;
    let start = headers.byte_offset();
    let mut records = Deserializer::from_reader(&mut reader).into_iter();
    let mut progress = Progress::default();
    let mut has_record = false;
    for record in &mut records {
        match record {
            Ok(record) => progress.apply(&record),
            // The command ended while it wrote this record, so it has not asked these nodes.
            Err(error) if error.is_eof() => break,
            Err(error) => return Err(error),
        }
        has_record = true;
        if progress.len() > NODES_MAX {
            return Err(serde_json::Error::custom(format!("it has more than {NODES_MAX} nodes")));
        }
    }
    // A file of 0.5.0 was written after its nodes had acted, so a cut one would let them act again.
    if !has_record {
        return Err(serde_json::Error::custom("it ends before its first record"));
    }
    progress.upgrade(&header);
    Ok((Content { header, progress }, (start + records.byte_offset()) as u64))
}

fn line(value: &impl Serialize) -> Vec<u8> {
    let mut bytes = serde_json::to_vec(value).expect("a line has only text keys");
    bytes.push(b'\n');
    bytes
}

#[cfg(test)]
mod tests {
    use antiphon_playbook::Rules;
    use serde_json::{Value, json};

    use super::*;
    use crate::job::selection::Selection;
    use crate::job::{Remark, State};

    const HEADER: &str = "{\"schema\":\"antiphon.job.v1\",\"action\":\"req a b\"}\n";
    const RECORDS: &str = "{\"asked\":[\"n1\",\"n2\",\"n3\"]}\n{\"done\":[\"n1\"]}\n\
        {\"not_asked\":[\"n2\"]}\n";

    fn parsed(records: &str) -> Result<Progress, serde_json::Error> {
        parse(format!("{HEADER}{records}").as_bytes()).map(|(content, _)| content.progress)
    }

    #[test]
    fn file_of_the_first_version_opens_whole() {
        for records in [RECORDS, RECORDS.trim_end()] {
            let progress = parsed(records).unwrap();
            let states = ["n1", "n2", "n3"].map(|node| progress.state(&node.parse().unwrap()));
            assert_eq!(states, [State::Done, State::Missed, State::Silent].map(Some));
        }
    }

    #[test]
    fn remarks_come_from_messages_only_in_files_before_0_11() {
        let cached = "Puppet applied its cached catalog, because of the node's puppet.conf. The input use_cached_catalog=false fetches a new one, and use_cached_catalog=true accepts the cached one";
        let message = |node, text| json!({"message": {"text": text, "nodes": [node]}});
        let records = [
            json!({"done": ["unsure"]}),
            json!({"failed": ["cached", "locked", "broken", "overtaken", "enabled"]}),
            message("unsure", "unconfirmed; from a later run"),
            message("cached", cached),
            message("locked", "Could not disable Puppet: Already disabled"),
            message(
                "overtaken",
                "the job of --from-job may have changed it after this job had asked it",
            ),
            message("enabled", "Could not enable Puppet: Already enabled"),
            message("broken", "unconfirmed"),
        ];
        let remarked = |revision: Value| {
            let header = json!({
                "schema": "antiphon.job.v3", "action": "req puppet enable", "revision": revision,
                "selection": Selection::default(), "inputs": {"salt": "", "hmac_sha256": ""},
                "user": {"account": ""}, "begun_ms": 0, "lifetime_ms": 0,
            });
            let file: Vec<_> = [&header].into_iter().chain(&records).flat_map(line).collect();
            let progress = parse(file.as_slice()).unwrap().0.progress;
            [
                Remark::Unconfirmed,
                Remark::CachedCatalog,
                Remark::PuppetLocked,
                Remark::Overtaken,
                Remark::AlreadySo,
            ]
            .map(|remark| progress.nodes_with(remark).map(|node| node.as_str()).collect::<String>())
        };

        assert_eq!(remarked(Value::Null), ["unsure", "cached", "locked", "overtaken", "enabled"]);
        assert_eq!(remarked(json!(Rules::default().revision)), [""; 5]);
    }

    #[test]
    fn remark_survives_a_copy_and_ends_with_the_next_state() {
        let failed = r#"{"failed":["n1"]}{"remarked":{"remark":"cached_catalog","nodes":["n1"]}}"#;
        let copy: Vec<_> = parsed(failed).unwrap().records().iter().flat_map(line).collect();
        let copy = String::from_utf8(copy).unwrap();

        assert_eq!(parsed(&copy).unwrap().cached(), 1);
        assert_eq!(parsed(&format!(r#"{copy}{{"retried":["n1"]}}"#)).unwrap().cached(), 0);
    }

    #[test]
    fn record_that_a_crash_has_cut_is_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("job");
        let whole = format!("{HEADER}{RECORDS}");
        let cut = r#"{"asked":["größe"]}"#.as_bytes();
        for length in 0..cut.len() {
            fs::write(&path, [whole.as_bytes(), cut.split_at(length).0].concat()).unwrap();

            let (mut file, content) = JobFile::open(&path, Access::Append).unwrap();
            file.append(&[Record::of(State::Silent, vec!["n4".parse().unwrap()])]).unwrap();

            assert_eq!(content.progress.len(), 3);
            let expected = format!("{whole}{{\"asked\":[\"n4\"]}}\n");
            assert_eq!(fs::read_to_string(&path).unwrap(), expected);
        }
    }

    #[test]
    fn file_without_a_whole_first_record_is_refused() {
        for length in 0..RECORDS.find('}').unwrap() {
            let error = parsed(RECORDS.split_at(length).0).unwrap_err();
            assert_eq!(error.to_string(), "it ends before its first record");
        }
    }

    #[test]
    fn damage_is_reported_with_its_line() {
        assert_eq!(parsed(&RECORDS.replace("done", "dome")).unwrap_err().line(), 3);
    }

    #[test]
    fn new_file_never_replaces_another() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("job");
        fs::write(&path, "other").unwrap();
        let header = Header::V1 { action: String::new() };

        let created = JobFile::create(&path, &header, &Progress::default());

        assert!(matches!(created, Err(JobError::InUse { .. })));
        assert_eq!(fs::read_to_string(&path).unwrap(), "other");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }

    mod slow {
        use super::*;

        #[test]
        fn large_record_is_refused_before_its_end() {
            let names = "\"n\",".repeat(NODES_MAX + 1);
            let error = parsed(&format!("{{\"asked\":[{names}")).unwrap_err();
            assert!(error.to_string().contains("more than 1000000 nodes"), "{error}");
        }
    }
}
