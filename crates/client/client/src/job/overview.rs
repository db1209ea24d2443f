//! The facts about a job that `antiphon jobs` lists, and a cache for them.
//!
//! The file of a rollout on 5,000 nodes has thousands of records, and a user may have thousands of such files.
//! So the overview of a large job is kept in `jobs/.overviews`, with the length and a digest of the end of its
//! file. Commands only append to that file, so these show whether the overview is current. An overview that is
//! missing, outdated or damaged is computed again, and errors in writing one are ignored.

use std::fs::{self, DirBuilder, File};
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _};
use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

use super::file::read_header;
use super::header::Header;
use super::summary::Breakdown;
use super::{Content, Folder, JobError, JobName, JobSummary, Origin, Progress};

const FOLDER: &str = ".overviews";
/// The number of bytes at the end of a job's file that its overview depends on. A shorter file gets no stored
/// overview, because it is read as quickly.
const TAIL_BYTES: usize = 4096;

/// The state of a job without the names of its nodes.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Overview {
    pub(crate) summary: JobSummary,
    pub(crate) finished_ms: Option<u64>,
    /// The runs of a playbook that have not ended.
    pub(crate) runs: Vec<String>,
    /// The job from which `--from-job` has taken the nodes.
    pub(crate) origin: Option<Origin>,
}

/// The content of a file in the cache.
#[derive(Serialize, Deserialize)]
struct Stored {
    version: Version,
    overview: Overview,
    /// The part of the summary that its JSON lacks.
    breakdown: Breakdown,
}

/// The marks of one content of a job's file.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Version {
    bytes: u64,
    tail_sha256: String,
}

/// The place in the cache for a job's file, as that is now.
pub(super) struct CacheEntry<'a> {
    job_file: &'a Path,
    path: PathBuf,
    version: Version,
}

impl Overview {
    pub(crate) fn new(file: &Path, progress: &Progress) -> Self {
        Self {
            summary: JobSummary::new(file, progress),
            finished_ms: progress.finished_ms,
            runs: progress.runs.iter().cloned().collect(),
            origin: progress.inheritance.as_ref().map(|inheritance| inheritance.origin.clone()),
        }
    }
}

impl Folder {
    /// Returns the overview of a job. If its file must be read, `review` first adds what playbooks show.
    pub(crate) fn overview(
        &self,
        name: &JobName,
        review: impl FnOnce(&mut Content),
    ) -> Result<(Header, Overview), JobError> {
        let file = self.path(name);
        let header = read_header(&file);
        // This precedes the reading, so that records which a command adds meanwhile outdate the entry.
        let entry = header.as_ref().and_then(|header| CacheEntry::of(&file, header));
        if let Some(cached) = header.zip(entry.as_ref().and_then(CacheEntry::read)) {
            return Ok(cached);
        }
        let mut content = self.read(name)?;
        entry.inspect(|entry| entry.write(&content.progress));
        review(&mut content);
        Ok((content.header, Overview::new(&file, &content.progress)))
    }
}

impl<'a> CacheEntry<'a> {
    /// Returns `None` for a short file, and for one of 0.5.0.
    pub(super) fn of(job_file: &'a Path, header: &Header) -> Option<Self> {
        let file = File::open(job_file).ok()?;
        let bytes = file.metadata().ok()?.len();
        let mut tail = [0; TAIL_BYTES];
        file.read_exact_at(&mut tail, bytes.checked_sub(TAIL_BYTES as u64)?).ok()?;
        // The salt identifies a job even after its file was renamed, or its name reused.
        let name = sha256(header.definition()?.inputs.salt().as_bytes());
        let path = job_file.with_file_name(FOLDER).join(name);
        Some(Self { job_file, path, version: Version { bytes, tail_sha256: sha256(&tail) } })
    }

    fn read(&self) -> Option<Overview> {
        let Stored { version, mut overview, breakdown } =
            serde_json::from_slice(&fs::read(&self.path).ok()?).ok()?;
        overview.summary.restore(self.job_file, breakdown);
        // Earlier releases have also stored the overviews of jobs with an interrupted run.
        (version == self.version && overview.runs.is_empty()).then_some(overview)
    }

    /// Stores the overview, unless it also depends on the journals of playbooks.
    pub(super) fn write(&self, progress: &Progress) {
        let has_undos = !progress.undos.open.is_empty() || !progress.undos.unreviewed.is_empty();
        if has_undos || !progress.runs.is_empty() {
            return;
        }
        let overview = Overview::new(self.job_file, progress);
        let breakdown = overview.summary.breakdown().clone();
        let stored = Stored { version: self.version.clone(), overview, breakdown };
        let json = serde_json::to_vec(&stored).expect("an overview has only text keys");
        DirBuilder::new().mode(0o700).create(self.job_file.with_file_name(FOLDER)).ok();
        fs::write(&self.path, json).ok();
    }

    /// Removes the overview of a job that is about to be removed.
    pub(super) fn remove(job_file: &'a Path) {
        if let Some(entry) = read_header(job_file).and_then(|header| Self::of(job_file, &header)) {
            fs::remove_file(entry.path).ok();
        }
    }
}

fn sha256(bytes: &[u8]) -> String {
    HEXLOWER.encode(digest(&SHA256, bytes).as_ref())
}
