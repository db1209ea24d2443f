//! The folder with the stored jobs, `$XDG_STATE_HOME/antiphon/jobs`, and its limits.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::error::{JobError, failed};
use super::file::{self, Access, Content, DRAFT_PREFIX, JobFile};
use super::header::{Header, Inputs};
use super::name::{JobName, stem};
use crate::environment::Environment;

const NAME: &str = "jobs";
const EXTENSION: &str = "job";
/// Limit on the named jobs that have not expired. A further one is refused. Expired ones are not evicted either,
/// because their files keep a forgotten cron entry from starting over.
const NAMED_MAX: usize = 1000;
/// Limit on the other jobs. Beyond it, those of the action with the most jobs are evicted.
const UNNAMED_MAX: usize = 200;
/// Limit on the unnamed jobs with one action and the same inputs.
const ALIKE_MAX: usize = 20;
/// The time without a change after which an unnamed job is removed.
const AGE_MAX: Duration = Duration::from_secs(30 * 86_400);
/// The age at which a draft is known to be that of a killed command.
const DRAFT_AGE_MAX: Duration = Duration::from_secs(3600);

/// The folder of one user.
#[derive(Clone, Debug)]
pub(crate) struct Folder(PathBuf);

/// An unnamed job that may be evicted. Jobs that sort later go first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    is_finished: bool,
    age: Duration,
    path: PathBuf,
}

impl Folder {
    pub(crate) fn of(environment: &Environment) -> Result<Self, JobError> {
        let state = environment.state_folder().ok_or(JobError::NoFolder)?;
        Ok(Self(environment.folder.join(state).join(NAME)))
    }

    pub(crate) fn path(&self, name: &JobName) -> PathBuf {
        self.0.join(format!("{name}.{EXTENSION}"))
    }

    /// Returns the names of all jobs.
    pub(crate) fn names(&self) -> Result<Vec<JobName>, JobError> {
        Ok(self.files()?.iter().filter_map(|path| name_of(path)).collect())
    }

    /// Reads a job, even if a command is using it.
    pub(crate) fn read(&self, name: &JobName) -> Result<Content, JobError> {
        let opened = JobFile::open(&self.path(name), Access::Read);
        opened.map(|(_, content)| content).map_err(|error| or_unknown(error, name))
    }

    /// Reads a job, unless a command is using it.
    pub(crate) fn read_unused(&self, name: &JobName) -> Result<Content, JobError> {
        file::read_unused(&self.path(name)).map_err(|error| or_unknown(error, name))
    }

    pub(crate) fn forget(&self, name: &JobName) -> Result<(), JobError> {
        JobFile::remove_unused(&self.path(name)).map_err(|error| or_unknown(error, name))
    }

    /// Returns an unfinished job with this action and these inputs.
    pub(crate) fn unfinished_with(&self, action: &str, inputs: &Inputs) -> Option<JobName> {
        self.names().ok()?.into_iter().find(|name| {
            let path = self.path(name);
            file::read_header(&path).is_some_and(|header| header.is_for(action, inputs))
                && !file::is_finished(&path)
        })
    }

    /// Prepares the folder for a job that the user has named.
    pub(super) fn make_room_for_named(&self) -> Result<(), JobError> {
        self.create()?;
        let mut names = self.names()?;
        names.retain(|name| !name.is_generated());
        let now_ms = super::now_ms();
        let is_expired = |name: &JobName| {
            let header = file::read_header(&self.path(name));
            header.as_ref().and_then(Header::definition).is_some_and(|it| it.is_expired(now_ms))
        };
        if names.len() >= NAMED_MAX
            && names.iter().filter(|it| !is_expired(it)).count() >= NAMED_MAX
        {
            return Err(JobError::TooMany { max: NAMED_MAX });
        }
        Ok(())
    }

    /// Prepares the folder for an unnamed job, by evicting others. Jobs that are in use stay.
    pub(super) fn make_room_for(&self, action: &str, inputs: &Inputs) -> Result<(), JobError> {
        self.create()?;
        let mut by_action = self.candidates()?;
        if let Some(jobs) = by_action.get_mut(&stem(action)) {
            let mut alike = 0;
            let surplus = jobs.extract_if(.., |job| {
                let header = file::read_header(&job.path);
                let is_alike = header.is_some_and(|header| header.is_for(action, inputs));
                alike += usize::from(is_alike);
                // The new job counts too.
                is_alike && alike >= ALIKE_MAX
            });
            surplus.for_each(|job| evict(&job.path));
        }
        for _ in UNNAMED_MAX..=by_action.values().map(Vec::len).sum() {
            let fullest = by_action.values_mut().max_by(|jobs, others| {
                (jobs.len(), jobs.last()).cmp(&(others.len(), others.last()))
            });
            fullest.and_then(Vec::pop).inspect(|job| evict(&job.path));
        }
        Ok(())
    }

    /// Creates the folder, and removes the drafts of killed commands.
    fn create(&self) -> Result<(), JobError> {
        let created = DirBuilder::new().recursive(true).mode(0o700).create(&self.0);
        created.map_err(failed("create", &self.0))?;
        for path in self.files()? {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            if name.starts_with(DRAFT_PREFIX) && age(&path) > DRAFT_AGE_MAX {
                evict(&path);
            }
        }
        Ok(())
    }

    /// Removes the unnamed jobs that are too old. Returns the others by their action, sorted.
    fn candidates(&self) -> Result<BTreeMap<String, Vec<Candidate>>, JobError> {
        let mut by_action: BTreeMap<String, Vec<Candidate>> = BTreeMap::new();
        for name in self.names()? {
            let Some(stem) = name.stem() else { continue };
            let path = self.path(&name);
            let age = age(&path);
            if age > AGE_MAX {
                evict(&path);
            } else {
                let candidate = Candidate { is_finished: file::is_finished(&path), age, path };
                by_action.entry(stem.to_owned()).or_default().push(candidate);
            }
        }
        by_action.values_mut().for_each(|jobs| jobs.sort());
        Ok(by_action)
    }

    fn files(&self) -> Result<Vec<PathBuf>, JobError> {
        match fs::read_dir(&self.0) {
            Ok(entries) => Ok(entries.flatten().map(|entry| entry.path()).collect()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            Err(error) => Err(failed("read", &self.0)(error)),
        }
    }
}

/// Returns true for the stored file of a job, or a copy of it. A file in their folder counts whatever
/// its content, because an emptied one would pass for a list that leaves out no node.
pub(crate) fn is_stored(path: &Path) -> bool {
    // Reading from a pipe would consume the start of its list.
    path.is_file() && (is_in_folder(path) || file::has_magic(path))
}

/// Returns true for the file of a job that a user has named.
pub(crate) fn has_chosen_name(path: &Path) -> bool {
    name_of_stored(path).is_some_and(|name| !name.is_generated())
}

/// Returns the name of the job whose file this is.
pub(crate) fn name_of_stored(path: &Path) -> Option<JobName> {
    let path = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    name_of(&path).filter(|_| is_in_folder(&path))
}

fn is_in_folder(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == EXTENSION)
        && path.parent().is_some_and(|folder| folder.ends_with(Path::new("antiphon").join(NAME)))
}

/// Replaces the error for a file that does not exist.
pub(super) fn or_unknown(error: JobError, name: &JobName) -> JobError {
    if error.is_absent() { JobError::Unknown { name: name.to_string() } } else { error }
}

fn name_of(path: &Path) -> Option<JobName> {
    path.extension().filter(|extension| *extension == EXTENSION)?;
    path.file_stem()?.to_str()?.parse().ok()
}

fn age(path: &Path) -> Duration {
    let modified = fs::metadata(path).and_then(|metadata| metadata.modified());
    modified.ok().and_then(|modified| modified.elapsed().ok()).unwrap_or_default()
}

/// Removes a file unless it is in use. Ignores errors, because old files do no harm.
fn evict(path: &Path) {
    JobFile::remove_unused(path).ok();
}

#[cfg(test)]
mod tests;
