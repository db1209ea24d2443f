//! The job that has taken another one's nodes with `--from-job`, and may have reversed it.
//!
//! After a thaw, any further run of the freeze would disable nodes that nothing enables again. So the thaw
//! *seals* the freeze. A sealed job searches no further regions, and never reopens once it is finished. A
//! person may still retry the nodes of an unfinished one, so commands name the thaw before they advise that.
//!
//! The seal is a record in the freeze's own file, because the thaw may be forgotten, or never stored.

use super::file::{JobFile, read_header};
use super::header::Header;
use super::record::Record;
use super::{
    Access, Content, Folder, Job, JobError, JobName, Origin, Overview, Progress, Selection, Work,
};

/// A job that changes the nodes of an earlier one.
#[derive(Clone, Debug)]
pub(crate) struct Successor {
    pub(crate) name: JobName,
    action: String,
    origin: Origin,
}

impl Successor {
    /// Returns a stored job as a successor, unless it has no `--from-job` or its action only reads.
    pub(crate) fn new(name: &JobName, header: &Header, overview: &Overview) -> Option<Self> {
        let origin = overview.origin.clone()?;
        let action = header.action().to_owned();
        Work::may_change(&action).then(|| Self { name: name.clone(), action, origin })
    }

    /// Returns true if the nodes came from this job, and not from an earlier one with its name.
    pub(crate) fn follows(&self, name: &str, begun_ms: Option<u64>) -> bool {
        self.origin.name == name && self.origin.begun_ms == begun_ms
    }
}

/// The facts about a job that change if it reopens, or gains nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct JobExtent {
    nodes: usize,
    is_blind: bool,
}

impl Progress {
    pub(crate) fn extent(&self) -> JobExtent {
        JobExtent { nodes: self.len(), is_blind: self.is_blind }
    }

    /// Returns true if the job is finished, and must stay so.
    pub(crate) fn is_final(&self) -> bool {
        self.is_sealed && self.is_finished()
    }

    /// Returns the records that seal the job. The time of its finish must remain the last record.
    fn seal(&self) -> Vec<Record> {
        [Record::Sealed].into_iter().chain(self.finished_ms.map(Record::FinishedMs)).collect()
    }
}

impl Folder {
    /// Seals a job. Fails if it has grown since the caller has read its nodes.
    pub(crate) fn seal(&self, name: &JobName, read: JobExtent) -> Result<(), JobError> {
        let (mut file, Content { progress, .. }) = JobFile::open(&self.path(name), Access::Append)?;
        if progress.extent() != read {
            let reason = "has just run again; rerun this command".to_owned();
            return Err(JobError::StillActing { name: name.to_string(), reason });
        }
        file.append(&progress.seal())
    }

    /// Returns the warning that precedes any advice to continue a job, if it has a successor.
    pub(crate) fn successor_warning(&self, name: &JobName) -> Option<String> {
        let header = read_header(&self.path(name))?;
        let Successor { name: second, action, .. } = self.successor(name, &header)?;
        Some(format!(
            "job {second} ({action}) has run after job {name}. If you continue {name}, more nodes run {}; rerun {second} afterwards",
            header.action()
        ))
    }

    fn successor(&self, name: &JobName, header: &Header) -> Option<Successor> {
        let name = name.to_string();
        let begun_ms = header.definition().map(|definition| definition.begun_ms);
        // Each run from cron gets here, so it reads only the headers of unrelated jobs.
        let list = Some(Selection::list_of_job(&name));
        let selects_job =
            |other: &Header| other.definition().is_some_and(|it| it.selection.list == list);
        let mut others = self.names().ok()?;
        others.retain(|other| read_header(&self.path(other)).as_ref().is_some_and(selects_job));
        // A job that the user has named comes first.
        others.sort_by_key(JobName::is_generated);
        others.iter().find_map(|other| {
            let (header, overview) = self.overview(other, |_| {}).ok()?;
            let successor = Successor::new(other, &header, &overview)?;
            successor.follows(&name, begun_ms).then_some(successor)
        })
    }
}

impl Job {
    /// Seals the job if it has a stored successor, because releases before 0.10.0 have left no seal.
    pub(crate) fn seal_if_succeeded(
        &mut self,
        name: &JobName,
        folder: &Folder,
    ) -> Result<(), JobError> {
        let unsealed = self.header.as_ref().filter(|_| !self.progress.is_sealed);
        if unsealed.and_then(|header| folder.successor(name, header)).is_none() {
            return Ok(());
        }
        self.store_and_apply_records(self.progress.seal())
    }

    /// Returns true if the job has taken its nodes from another one.
    pub(crate) fn has_origin(&self) -> bool {
        self.progress.inheritance.is_some()
    }
}
