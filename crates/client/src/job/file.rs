//! The stored file of a job: lines of JSON, to which commands only append.
//!
//! ```text
//! {"schema":"antiphon.job.v1","action":"req puppet disable"}
//! {"asked":["n1.example.net","n2.example.net"]}
//! {"done":["n1.example.net"]}
//! ```
//!
//! A command that appends holds a lock from reading the file until its end, so no other command can
//! choose the same nodes.

use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use antiphon_wire::Identity;
use serde::de::Error as _;
use serde::{Deserialize, Serialize};
use serde_json::Deserializer;

use super::{JobError, failed, folder};

/// The start of the file, in all versions of its format.
const MAGIC: &[u8] = br#"{"schema":"antiphon.job."#;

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

#[derive(Serialize, Deserialize)]
#[serde(tag = "schema")]
enum Header {
    #[serde(rename = "antiphon.job.v1")]
    V1 { action: String },
}

/// A line after the header. The last record with a node's name decides.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Record {
    /// Nodes that may get the request from now on.
    Asked(Vec<Identity>),
    /// Nodes that have answered, or that the user leaves out.
    Done(Vec<Identity>),
    /// Nodes of a playbook that has ended before their turn.
    NotAsked(Vec<Identity>),
}

impl JobFile {
    pub(super) fn create(path: &Path, action: &str, records: &[Record]) -> Result<Self, JobError> {
        let file = OpenOptions::new().create_new(true).append(true).mode(0o600).open(path);
        let file = file.map_err(failed("create", path))?;
        let mut created = Self { file, path: path.to_owned(), length: 0 };
        created.lock()?;
        let mut bytes = line(&Header::V1 { action: action.to_owned() });
        bytes.extend(lines(records));
        created.write(&bytes).map_err(failed("write", path))?;
        Ok(created)
    }

    /// Opens a file, and returns its records. Without `wanted`, it may belong to any action.
    pub(super) fn open(
        path: &Path,
        wanted: Option<&str>,
        access: Access,
    ) -> Result<(Self, Vec<Record>), JobError> {
        let appends = access == Access::Append;
        let file = OpenOptions::new().read(true).append(appends).open(path);
        let file = file.map_err(failed(if appends { "write" } else { "read" }, path))?;
        let mut opened = Self { file, path: path.to_owned(), length: 0 };
        if appends {
            opened.lock()?;
        }
        let mut bytes = Vec::new();
        opened.file.read_to_end(&mut bytes).map_err(failed("read", path))?;
        let path = path.to_owned();
        let Content { action, records, length } =
            parse(&bytes).map_err(|source| JobError::Damaged { path: path.clone(), source })?;
        if let Some(wanted) = wanted.filter(|wanted| *wanted != action) {
            return Err(JobError::OtherAction { path, stored: action, wanted: wanted.to_owned() });
        }
        opened.length = length as u64;
        Ok((opened, records))
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Adds records, and waits until they are on the disk.
    pub(super) fn append<'a>(
        &mut self,
        records: impl IntoIterator<Item = &'a Record>,
    ) -> Result<(), JobError> {
        let bytes = lines(records);
        if bytes.is_empty() {
            return Ok(());
        }
        self.write(&bytes).map_err(failed("write", &self.path))
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        // A crash or a full disk may have left a part of a record.
        self.file.set_len(self.length)?;
        self.file.write_all(bytes)?;
        self.file.sync_data()?;
        self.length += bytes.len() as u64;
        Ok(())
    }

    fn lock(&self) -> Result<(), JobError> {
        self.file.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => JobError::InUse { path: self.path.clone() },
            TryLockError::Error(source) => failed("lock", &self.path)(source),
        })
    }
}

impl Drop for JobFile {
    fn drop(&mut self) {
        // Closing is not enough while a child process that is just starting shares the file.
        self.file.unlock().ok();
    }
}

/// Returns true for the stored file of a job, or a copy of it. A file in their folder counts whatever
/// its content, because an emptied one would pass for a list that leaves out no node.
pub(crate) fn is_stored(path: &Path) -> bool {
    let has_magic = || {
        let mut start = [0; MAGIC.len()];
        File::open(path).and_then(|mut file| file.read_exact(&mut start)).is_ok() && start == MAGIC
    };
    // Reading from a pipe would consume the start of its list.
    path.is_file() && (folder::contains(path) || has_magic())
}

struct Content {
    action: String,
    records: Vec<Record>,
    /// The number of bytes in the header and in whole records.
    length: usize,
}

fn parse(bytes: &[u8]) -> Result<Content, serde_json::Error> {
    let mut headers = Deserializer::from_slice(bytes).into_iter();
    let Header::V1 { action } =
        headers.next().ok_or_else(|| serde_json::Error::custom("it is empty"))??;
    let start = headers.byte_offset();
    let mut stream = Deserializer::from_slice(bytes.get(start..).unwrap_or_default()).into_iter();
    let mut records = Vec::new();
    for record in &mut stream {
        match record {
            Ok(record) => records.push(record),
            // The command ended while it wrote this record, so it has not asked these nodes.
            Err(error) if error.is_eof() => break,
            Err(error) => return Err(error),
        }
    }
    Ok(Content { action, records, length: start + stream.byte_offset() })
}

/// Returns the lines of those records that have nodes.
fn lines<'a>(records: impl IntoIterator<Item = &'a Record>) -> Vec<u8> {
    let mut bytes = Vec::new();
    for record in records {
        let (Record::Asked(nodes) | Record::Done(nodes) | Record::NotAsked(nodes)) = record;
        if !nodes.is_empty() {
            bytes.append(&mut line(record));
        }
    }
    bytes
}

fn line(value: &impl Serialize) -> Vec<u8> {
    let mut bytes = serde_json::to_vec(value).expect("a line has only text keys");
    bytes.push(b'\n');
    bytes
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const WHOLE: &str = "{\"schema\":\"antiphon.job.v1\",\"action\":\"req a b\"}\n\
        {\"asked\":[\"n1\",\"n2\"]}\n{\"done\":[\"n1\"]}\n{\"not_asked\":[\"n2\"]}\n";

    #[test]
    fn record_that_a_crash_has_cut_is_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("job");
        let cut = r#"{"asked":["größe"]}"#.as_bytes();
        for length in 0..cut.len() {
            fs::write(&path, [WHOLE.as_bytes(), cut.split_at(length).0].concat()).unwrap();

            let (mut file, records) = JobFile::open(&path, None, Access::Append).unwrap();
            file.append([&Record::Asked(vec!["n3".parse().unwrap()])]).unwrap();

            assert_eq!(records.len(), 3);
            let expected = format!("{WHOLE}{{\"asked\":[\"n3\"]}}\n");
            assert_eq!(fs::read_to_string(&path).unwrap(), expected);
        }
    }

    #[test]
    fn last_record_counts_without_its_newline() {
        assert_eq!(parse(WHOLE.trim_end().as_bytes()).unwrap().records.len(), 3);
    }

    #[test]
    fn damage_is_reported_with_its_line() {
        let error = parse(WHOLE.replace("done", "dome").as_bytes()).err().unwrap();
        assert_eq!(error.line(), 3);
    }
}
