//! The job that has taken another one's nodes with `--from-job`, and may have reversed it.
//!
//! After a thaw, any further run of the freeze would disable nodes that nothing enables again. So commands
//! name the thaw before they advise such a run.

use super::file::read_header;
use super::header::Header;
use super::{Content, Folder, Job, JobName, Origin, Selection, Work};

/// A job that changes the nodes of an earlier one.
#[derive(Clone, Debug)]
pub(crate) struct Successor {
    pub(crate) name: JobName,
    action: String,
    origin: Origin,
}

impl Successor {
    /// Returns a stored job as a successor, unless it has no `--from-job` or its action only reads.
    pub(crate) fn new(name: &JobName, Content { header, progress }: &Content) -> Option<Self> {
        let origin = progress.inheritance.as_ref()?.origin.clone();
        let action = header.action().to_owned();
        Work::may_change(&action).then(|| Self { name: name.clone(), action, origin })
    }

    /// Returns true if the nodes came from this job, and not from an earlier one with its name.
    pub(crate) fn follows(&self, name: &str, begun_ms: Option<u64>) -> bool {
        self.origin.name == name && self.origin.begun_ms == begun_ms
    }
}

impl Folder {
    /// Returns the warning that precedes any advice to continue a job, if it has a successor.
    pub(crate) fn successor_warning(&self, name: &JobName) -> Option<String> {
        let (header, name) = (read_header(&self.path(name))?, name.to_string());
        let begun_ms = header.definition().map(|definition| definition.begun_ms);
        // Each run from cron gets here, so it reads only the headers of unrelated jobs.
        let list = Some(Selection::list_of_job(&name));
        let selects_job =
            |other: &Header| other.definition().is_some_and(|it| it.selection.list == list);
        let mut others = self.names().ok()?;
        others.retain(|other| read_header(&self.path(other)).as_ref().is_some_and(selects_job));
        // A job that the user has named comes first.
        others.sort_by_key(JobName::is_generated);
        let Successor { name: second, action, .. } = others.iter().find_map(|other| {
            let successor = Successor::new(other, &self.read(other).ok()?)?;
            successor.follows(&name, begun_ms).then_some(successor)
        })?;
        Some(format!(
            "job {second} ({action}) has run after job {name}. If you continue {name}, more nodes run {}; rerun {second} afterwards",
            header.action()
        ))
    }
}

impl Job {
    /// Returns true if the job has taken its nodes from another one.
    pub(crate) fn has_origin(&self) -> bool {
        self.progress.inheritance.is_some()
    }
}
