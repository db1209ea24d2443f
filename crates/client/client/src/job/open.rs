//! Begins a job, or opens a stored one and checks that a command continues it.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use antiphon_playbook::Rules;
use antiphon_wire::Version;

use super::file::JobFile;
use super::folder::{has_chosen_name, or_unknown};
use super::header::{Header, InputsDigest, User};
use super::record::Record;
use super::results::Unsaved;
use super::selection::Relation;
use super::{
    Access, Content, Definition, Folder, Inputs, Job, JobError, JobKind, JobName, Selection,
    format_rfc3339, millis, now_ms,
};
use crate::environment::Environment;
use crate::environment::options::Options;
use crate::request::ddl::changes_nothing;
use crate::request::new_request_id;

/// The time after which a job expires, unless `--expires` sets another.
const LIFETIME_DEFAULT: Duration = Duration::from_secs(7 * 86_400);

/// The settings of a command for its job.
#[derive(Clone, Debug, Default)]
pub struct JobSettings {
    /// The words of the command line after the program's name. Empty if they are not known.
    pub(crate) arguments: Vec<String>,
    /// The environment, with the options of the command.
    pub(crate) environment: Environment,
    /// `None` without a home directory.
    folder: Option<Folder>,
    user: User,
}

/// The work that a command has for nodes.
#[derive(Clone)]
pub(crate) struct Work {
    /// The action without its inputs, such as `req puppet disable`.
    pub(crate) action: String,
    pub(crate) selection: Selection,
    pub(crate) inputs: Inputs,
    /// True if the command line may contain a secret input, and so must not be printed.
    pub(crate) has_secrets: bool,
}

impl JobSettings {
    pub(crate) fn of(environment: &Environment) -> Self {
        Self {
            arguments: environment.arguments().to_vec(),
            environment: environment.clone(),
            folder: Folder::of(environment).ok(),
            user: User::of(environment),
        }
    }

    pub(crate) fn options(&self) -> &Options {
        &self.environment.options
    }

    pub(crate) fn folder(&self) -> Result<&Folder, JobError> {
        self.folder.as_ref().ok_or(JobError::NoFolder)
    }
}

impl Work {
    /// Returns the [`action`](Self::action) of a request to an agent.
    pub(crate) fn request(agent: &str, action: &str) -> String {
        format!("req {agent} {action}")
    }

    /// Returns the same for a request with `--wait`. That is another job, because "done" means more.
    pub(crate) fn followed_request(agent: &str, action: &str) -> String {
        format!("{} --wait", Self::request(agent, action))
    }

    /// Returns true if the work is this request, with or without `--wait`.
    pub(crate) fn is_request(&self, agent: &str, action: &str) -> bool {
        [Self::request(agent, action), Self::followed_request(agent, action)].contains(&self.action)
    }

    /// Returns true unless an [`action`](Self::action) is known to change nothing.
    pub(crate) fn may_change(action: &str) -> bool {
        !Self::request_in(action).is_some_and(|(agent, action)| changes_nothing(agent, action))
    }

    /// Returns the agent and the rest of an [`action`](Self::action), if it is a request.
    pub(super) fn request_in(action: &str) -> Option<(&str, &str)> {
        action.strip_prefix("req ")?.split_once(' ')
    }
}

impl std::fmt::Debug for Work {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // The inputs may be secret.
        formatter.debug_struct("Work").field("action", &self.action).finish_non_exhaustive()
    }
}

impl Job {
    /// Begins a job without a name, which is not stored yet.
    pub(crate) fn unnamed(work: Work) -> Self {
        let has_same_selection = work.selection.limit.is_none();
        let mut job = Self { has_same_selection, work: Some(work), ..Self::default() };
        if !has_same_selection {
            // The job consists of the nodes that the limit chooses.
            job.progress.apply(&Record::Regions(BTreeMap::new()));
        }
        job
    }

    /// Opens a stored file of any action.
    pub(crate) fn load(path: &Path, access: Access) -> Result<Self, JobError> {
        let (file, Content { header, progress }) = JobFile::open(path, access)?;
        let is_shrunk = progress.is_shrunk();
        let job = Self {
            kind: JobKind::Continued,
            header: Some(header),
            progress,
            file: (access == Access::Append).then_some(file),
            ..Self::default()
        };
        // With the file of such a job, `--except` would ask the machines that were built since.
        if is_shrunk || (job.progress.is_finished() && job.is_expired() && has_chosen_name(path)) {
            let name = path.file_stem().unwrap_or_default().to_string_lossy();
            return Err(job.expired(name.into_owned()));
        }
        Ok(job)
    }

    /// Opens and locks the job with this name.
    pub(crate) fn load_by_name(folder: &Folder, name: &JobName) -> Result<Self, JobError> {
        Self::load(&folder.path(name), Access::Append).map_err(|error| or_unknown(error, name))
    }

    /// Opens the stored file of `--except`. Also returns true if the command has other inputs.
    pub(crate) fn continued(
        path: &Path,
        work: &Work,
        access: Access,
        settings: &JobSettings,
    ) -> Result<(Self, bool), JobError> {
        let mut job = Self::load(path, access)?;
        let stored = job.header.as_ref().map(Header::action).unwrap_or_default();
        if stored != work.action {
            let (stored, wanted) = (stored.to_owned(), work.action.clone());
            return Err(JobError::OtherAction { path: path.to_owned(), stored, wanted });
        }
        let Some(definition) = job.definition() else { return Ok((job, false)) };
        let differs = |difference| JobError::Differs {
            option: format!("--except {}", path.display()),
            difference,
        };
        if let Some(difference) = job.other_origin(settings) {
            return Err(differs(difference));
        }
        let is_same = match definition.selection.compare(&work.selection) {
            Relation::Same => work.selection.limit.is_none(),
            Relation::Compatible(_) => false,
            Relation::Wider(difference) => return Err(differs(difference)),
        };
        // Inputs may contain the time, so others are a mistake only if they show a mix-up.
        let has_other_inputs = !job.header.as_ref().is_some_and(|it| it.has_inputs(&work.inputs));
        if has_other_inputs
            && let Some(folder) = &settings.folder
            && let Some(other) = folder.unfinished_with(&work.action, &work.inputs)
        {
            let file = folder.path(&other);
            return Err(differs(format!(
                "it was created with different inputs; yours match the unfinished job {other}, whose file is {}",
                file.display()
            )));
        }
        job.has_same_selection = is_same;
        Ok((job, has_other_inputs))
    }

    /// Opens and locks the job of `--job`, or creates it.
    pub(crate) fn named(
        name: &JobName,
        work: &Work,
        settings: &JobSettings,
    ) -> Result<Self, JobError> {
        let folder = settings.folder()?;
        let limit = work.selection.limit.as_deref().and_then(|limit| limit.parse().ok());
        let unlimited = Selection { limit: None, ..work.selection.clone() };
        let unlimited = &Work { selection: unlimited, ..work.clone() };
        let mut job = match Self::load_by_name(folder, name) {
            Ok(job) => job.into_named(),
            // A job with a generated name may have been evicted, and must not begin again.
            Err(JobError::Unknown { .. }) if !name.is_generated() => {
                folder.make_room_for_named()?;
                let mut job = Self { kind: JobKind::Named { is_new: true }, ..Self::default() };
                job.create(&folder.path(name), define(unlimited, settings)?)?;
                job.brakes.limit = limit;
                return Ok(Self { has_same_selection: true, ..job });
            }
            Err(error) => return Err(error),
        };
        if let Some(difference) = job.other_origin(settings) {
            return Err(JobError::Differs { option: format!("--job {name}"), difference });
        }
        if job.is_expired() {
            return Err(job.expired(name.to_string()));
        }
        // A job that began with a limit and without a name consists of the nodes that the limit chose.
        let is_cut = job.definition().is_some_and(|stored| stored.selection.limit.is_some());
        job.brakes.limit = limit.filter(|_| !is_cut);
        let work = if is_cut { work } else { unlimited };
        if let Some(difference) = difference(job.header.as_ref(), work, settings) {
            let difference = format!(
                "{difference}; use its original command, because under a new name its nodes would run the action again"
            );
            return Err(JobError::Differs { option: format!("--job {name}"), difference });
        }
        job.has_same_selection = true;
        Ok(job)
    }

    /// Returns a loaded job as one that `--job` has named.
    pub(crate) fn into_named(self) -> Self {
        Self { kind: JobKind::Named { is_new: false }, ..self }
    }

    fn is_expired(&self) -> bool {
        self.definition().is_some_and(|definition| definition.is_expired(now_ms()))
    }

    /// Returns the error for a job that has expired.
    fn expired(&self, name: String) -> JobError {
        let at = format_rfc3339(self.definition().map(Definition::expires_ms).unwrap_or_default());
        if self.progress.is_finished() {
            JobError::FinishedAndExpired { name, at }
        } else {
            JobError::Expired { name, at }
        }
    }

    /// Creates a stored file with a generated name, unless the job has one or has no work.
    pub(crate) fn store(&mut self, settings: &JobSettings) -> Result<(), JobError> {
        let (None, Some(work)) = (&self.file, &self.work) else { return Ok(()) };
        let folder = settings.folder()?;
        folder.make_room_for(&work.action, &work.inputs)?;
        let path = folder.path(&JobName::generate(&work.action, &random()?));
        self.create(&path, define(work, settings)?)
    }

    fn create(&mut self, path: &Path, definition: Definition) -> Result<(), JobError> {
        let header = Header::V3(Box::new(definition));
        self.file = Some(JobFile::create(path, &header, &self.progress)?);
        self.header = Some(header);
        self.unsaved = Unsaved::default();
        Ok(())
    }
}

/// Returns the reason why `--job` may not continue a job with this work.
fn difference(header: Option<&Header>, work: &Work, settings: &JobSettings) -> Option<String> {
    let Some(stored) = header.and_then(Header::definition) else {
        return Some(
            "it was created by 0.5.0, which did not store how nodes were selected".to_owned(),
        );
    };
    if stored.action != work.action {
        return Some(format!("its action is {:?}, not {:?}", stored.action, work.action));
    }
    match stored.selection.compare(&work.selection) {
        Relation::Same => {}
        Relation::Compatible(difference) | Relation::Wider(difference) => return Some(difference),
    }
    if !header.is_some_and(|header| header.has_inputs(&work.inputs)) {
        return Some("it was created with different inputs or steps, which cannot be shown because only their digest is stored".to_owned());
    }
    let other_lifetime =
        settings.options().expires.filter(|given| millis(*given) != stored.lifetime_ms)?;
    let [stored, given] = [stored.lifetime(), other_lifetime].map(humantime::format_duration);
    Some(format!("it expires after {stored}, not after {given}"))
}

fn define(work: &Work, settings: &JobSettings) -> Result<Definition, JobError> {
    Ok(Definition {
        action: work.action.clone(),
        selection: work.selection.clone(),
        inputs: InputsDigest::new(&work.inputs.compared, random()?),
        user: settings.user.clone(),
        begun_ms: now_ms(),
        lifetime_ms: millis(settings.options().expires.unwrap_or(LIFETIME_DEFAULT)),
        revision: Some(Rules::default().revision),
    })
}

/// Returns 32 random hexadecimal digits.
fn random() -> Result<String, JobError> {
    new_request_id(Version::V1).map(|id| id.to_string()).map_err(|_| JobError::NoRandomness)
}
