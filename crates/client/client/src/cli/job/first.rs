//! The option `--from-job`: reads the first job, whose successful nodes a second one selects.

mod settled;
mod unselected;

use std::collections::BTreeSet;
use std::time::Duration;

use antiphon_wire::Identity;
use tokio::time::{Instant, sleep};

use self::unselected::Unselected;
pub(in crate::cli) use self::unselected::command_for_list;
use super::{FROM_JOB, JOB};
use crate::cli::CommandError;
use crate::cli::console::Console;
use crate::cli::playbook::review_content;
use crate::cli::session::Session;
use crate::discovery::Wanted;
use crate::job::{
    Content, FREEZE, Inheritance, Job, JobError, JobExtent, JobName, JobSettings, Labels, Origin,
    Selection, State, Work, stored_origin,
};
use crate::one_line;
use crate::request::filter::{has_conditions, matcher_for};
use crate::text::some_nodes;

/// The maximum number of nodes to name in a warning. Once they are dealt with, the next run names further ones.
const NAMED: usize = 100;
/// The same for the first job's failed nodes, most of which it has not changed.
const FAILED_NAMED: usize = 20;
/// The time to wait for the first job's lock. If cron starts both jobs in the same minute, the first
/// holds it for a moment, even if it is finished.
const LOCK_PATIENCE: Duration = Duration::from_secs(2);
const LOCK_PAUSE: Duration = Duration::from_millis(50);

/// The job of `--from-job`.
pub(super) struct FirstJob {
    origin: Origin,
    /// The nodes on which it has succeeded, as far as their names match the filter.
    succeeded: BTreeSet<Identity>,
    /// The nodes that the second job has taken over, in this run or an earlier one.
    selected: Vec<Identity>,
    /// Its locks, if it is a freeze.
    locks: Option<Labels>,
    /// The state in which the second job waits for a node.
    waiting: State,
    unselected: Unselected,
    /// The nodes on which it has failed. Empty if the second job only reads, and so cannot be a reversal.
    failed: Vec<Identity>,
    /// Its extent when it was read, if the command has to seal it.
    unsealed: Option<JobExtent>,
    /// The nodes that it has gained since the second job became final, which that job no longer takes.
    too_late: Vec<Identity>,
}

impl FirstJob {
    /// Reads the job, if the command has the option. Fails if its action could still follow this one.
    /// This comes before the second job is created, so that a refusal leaves no job behind.
    pub(super) async fn read(
        work: &Work,
        wanted: &Wanted,
        session: &mut Session<'_>,
    ) -> Result<Option<Self>, CommandError> {
        let Some(settings) = &session.client.job_settings.clone() else { return Ok(None) };
        let Some(name) = &settings.options().from_job else { return Ok(None) };
        if settings.options().job.as_ref() == Some(name) {
            return Err(refusal(format!("{JOB} has the same name; the second job needs its own")));
        }
        let name: JobName = name.parse()?;
        let (origin, content) = find(&name, settings, session).await?;
        let mut first = Self {
            origin,
            succeeded: BTreeSet::new(),
            selected: Vec::new(),
            locks: None,
            waiting: if has_conditions(&wanted.filter) { State::Absent } else { State::Missed },
            unselected: Unselected::new(&name, work, settings),
            failed: Vec::new(),
            unsealed: None,
            too_late: Vec::new(),
        };
        let Some(mut content) = content else { return Ok(Some(first)) };
        review_content(&mut content, &settings.environment);
        check_fabric(&name, &content, work, session)?;
        settled::check(&name, &content, &settings.environment, session.console)?;

        let progress = &content.progress;
        let may_match = matcher_for(&wanted.filter.identity);
        let is_wanted = |node: &&Identity| may_match(node.as_str());
        first.succeeded = progress.succeeded().filter(is_wanted).cloned().collect();
        if content.header.action() == FREEZE {
            first.locks = Some(progress.locks.clone());
        }
        first.unselected.nodes = progress.may_have_changed().filter(is_wanted).cloned().collect();
        if Work::may_change(&work.action) {
            first.failed = progress.failed_with_reply().filter(is_wanted).cloned().collect();
            first.unsealed = (!progress.is_sealed).then(|| progress.extent());
        }
        if progress.succeeded().next().is_none() {
            first.warning(&Job::default()).iter().for_each(|line| session.console.say(line));
            return Err(JobError::NoSuccess { name: name.to_string() }.into());
        }
        Ok(Some(first))
    }

    /// Stores the nodes in the second job, which then no longer depends on the first.
    pub(super) fn hand_over(&mut self, second: &mut Job) -> Result<(), JobError> {
        let nodes = std::mem::take(&mut self.succeeded);
        let progress = second.progress();
        let stays_finished = second.is_named_by_job_option() && progress.is_final();
        if let Some(taken) = progress.inheritance.as_ref().filter(|_| stays_finished) {
            self.too_late = nodes.difference(&taken.nodes).cloned().collect();
        }
        self.selected =
            second.inherit(Inheritance { origin: self.origin.clone(), nodes }, self.waiting)?;
        if second.is_thaw()
            && let Some(locks) = &self.locks
        {
            second.inherit_locks(locks)?;
        }
        let selected: BTreeSet<_> = self.selected.iter().collect();
        self.unselected.nodes.retain(|node| !selected.contains(node));
        Ok(())
    }

    /// Seals the first job, unless the command only reads.
    pub(super) async fn seal(&self, session: &mut Session<'_>) -> Result<(), JobError> {
        let (Some(extent), Some(settings)) = (self.unsealed, &session.client.job_settings) else {
            return Ok(());
        };
        let (name, folder) = (self.origin.name.parse()?, settings.folder()?);
        match when_idle(&name, || folder.seal(&name, extent)).await {
            // A thaw must also work with a read-only home directory, in which the freeze cannot run.
            Err(error @ JobError::File { .. }) => {
                if session.console.progress {
                    let cause = one_line(&error);
                    session.console.warn(&format!(
                        "{cause}; job {name} could reopen, so remove any cron entry that repeats it"
                    ));
                }
                Ok(())
            }
            result => result,
        }
    }

    /// Drops the note about failed nodes if it could make cron send mail. A named job that is not finished
    /// writes to standard error anyway.
    pub(super) fn drop_note_if_quiet(&mut self, second: &Job, console: &Console) {
        let is_at_terminal = console.progress;
        let is_unfinished = second.is_named_by_job_option() && !second.progress().is_finished();
        if !is_at_terminal && !is_unfinished {
            self.failed.clear();
        }
    }

    /// Returns the note for a thaw of a freeze that has stored no locks, unless it could make cron send mail.
    pub(super) fn note_on_unchecked_locks(
        &self,
        second: &Job,
        console: &Console,
    ) -> Option<String> {
        let locks = self.locks.as_ref()?;
        let is_read = console.progress || second.is_named_by_job_option();
        if !is_read
            || !second.is_thaw()
            || self.selected.iter().all(|node| locks.of(node).is_some())
        {
            return None;
        }
        Some(format!(
            "note: job {} has not stored all its locks, so this command does not check whether they have been replaced",
            self.origin.name
        ))
    }

    pub(super) fn take_selected(&mut self) -> Vec<Identity> {
        std::mem::take(&mut self.selected)
    }

    /// Returns the lines about the nodes that the first job may have changed, and the second lacks or has
    /// asked too early.
    pub(super) fn warning(&self, second: &Job) -> Vec<String> {
        let mut lines = self.unselected.lines(second);
        let failed = self.failed.iter().filter(|node| second.progress().state(node).is_none());
        let failed = some_nodes(failed.map(Identity::as_str), FAILED_NAMED);
        if !failed.is_empty() {
            lines.push(format!(
                "note: job {} failed on these nodes, so this command skips them; check whether it changed them before it failed: {failed}",
                self.origin.name
            ));
        }
        if !self.too_late.is_empty() {
            lines.push(format!(
                "warning: this job stays finished, because a later one has taken its nodes, so it skips these, on which job {} has succeeded since: {}",
                self.origin.name,
                some_nodes(self.too_late.iter().map(Identity::as_str), NAMED)
            ));
        }
        let overtaken: Vec<_> = second.overtaken().map(Identity::as_str).collect();
        if !overtaken.is_empty()
            && let Some(summary) = second.summary()
        {
            lines.push(format!(
                "warning: job {} may have changed these nodes after this job had asked them, so they count as failed: {}",
                self.origin.name,
                some_nodes(overtaken.iter().copied(), NAMED)
            ));
            lines.push(format!(
                "  Check them. To let the next run repeat this action on one: antiphon jobs retry {} NODE",
                summary.name
            ));
        }
        lines
    }
}

/// Returns the first job with its content. The content is `None` if the job is gone, and the second one
/// has stored its nodes.
async fn find(
    name: &JobName,
    settings: &JobSettings,
    session: &mut Session<'_>,
) -> Result<(Origin, Option<Content>), CommandError> {
    let earlier = stored_origin(settings).filter(|origin| origin.name == name.to_string());
    let folder = settings.folder()?;
    let content = match (folder.read(name), &earlier) {
        (Err(JobError::Unknown { .. }), Some(earlier)) => return Ok((earlier.clone(), None)),
        (content, _) => content?,
    };
    let begun_ms = content.header.definition().map(|definition| definition.begun_ms);
    let origin = Origin { name: name.to_string(), begun_ms };
    match earlier {
        // Otherwise a cron entry that was left behind would reverse next month's freeze too.
        Some(earlier) if earlier != origin => {
            session.console.warn(&format!(
                "job {name} was forgotten and created again; this command keeps the nodes of the earlier one, so give {JOB} a new name to select the present nodes"
            ));
            Ok((earlier, None))
        }
        Some(earlier) if content.progress.is_shrunk() => Ok((earlier, None)),
        None if content.progress.is_shrunk() => Err(refusal(format!(
            "an earlier release removed the names of the nodes of job {name} after it had expired; select the nodes with a filter or --nodes"
        ))),
        Some(_) | None => Ok((origin, Some(when_idle(name, || folder.read_unused(name)).await?))),
    }
}

/// Accesses a job at a moment at which no command runs it.
async fn when_idle<T>(
    name: &JobName,
    access: impl Fn() -> Result<T, JobError>,
) -> Result<T, JobError> {
    let deadline = Instant::now() + LOCK_PATIENCE;
    loop {
        match access() {
            Err(JobError::InUse { .. }) if Instant::now() < deadline => sleep(LOCK_PAUSE).await,
            Err(JobError::InUse { .. }) => {
                let reason = "is running; try again when its command has ended".to_owned();
                return Err(JobError::StillActing { name: name.to_string(), reason });
            }
            result => return result,
        }
    }
}

/// Checks that the first job ran in this fabric, because another one may have nodes with the same names.
fn check_fabric(
    name: &JobName,
    content: &Content,
    work: &Work,
    session: &mut Session<'_>,
) -> Result<(), CommandError> {
    let Some(definition) = content.header.definition() else {
        session.console.warn(&format!(
            "job {name} was created by 0.5.0, which did not store its fabric; check that this is the same one"
        ));
        return Ok(());
    };
    let Some(difference) = definition.selection.other_fabric(&work.selection) else {
        return check_federations(name, &definition.selection, work);
    };
    Err(refusal(format!(
        "job {name} may belong to another fabric: {difference}; use the configuration that created it, or list its nodes for --nodes"
    )))
}

/// Checks that the command reaches the first job's regions, because it would wait for their nodes for ever.
fn check_federations(name: &JobName, first: &Selection, work: &Work) -> Result<(), CommandError> {
    if first.is_reached_by(&work.selection) {
        return Ok(());
    }
    Err(refusal(format!(
        "job {name} may have nodes outside --federations, which this command could never reach; omit that option, and narrow the nodes with a filter"
    )))
}

fn refusal(problem: String) -> CommandError {
    CommandError::Option { option: FROM_JOB, problem }
}
