//! The options `--job` and `--except`: opens the job of a command, and chooses its nodes.

mod first;
mod lists;
mod named;
mod notes;
mod revisit;
mod search;
mod selection;
mod sequence;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use antiphon_output::human;
use antiphon_playbook::Count;
use antiphon_text::read_text;
use antiphon_wire::Identity;

pub(super) use first::command_for_list;
pub(super) use revisit::Revisit;
pub(super) use search::{add_retried, add_search};
pub(super) use selection::{selection, selection_of_command};
pub(super) use sequence::{ChosenNodes, CommandSpecificSteps, JobRunPlan};

use self::first::FirstJob;
use super::region;
use super::{BatchArgs, CommandError};
use crate::cli::console::Console;
use crate::cli::discovery::DiscoveryMethod;
use crate::cli::session::Session;
use crate::connection::client::Client;
use crate::discovery::{
    DiscoveryError, Excluded, ListFormat, OwnEntries, Source, Wanted, near_matches,
};
use crate::environment::options::Options;
use crate::job::{
    Access, Acting, Job, JobName, JobSettings, State, Work, has_chosen_name, is_stored,
    name_of_stored,
};
use crate::text::some_nodes;

pub(super) const EXCEPT: &str = "--except";
pub(super) const FROM_JOB: &str = "--from-job";
pub(super) const JOB: &str = "--job";
pub(super) const STOP_AT: &str = "--stop-at";

/// The maximum number of entries without a match to name.
const UNMATCHED_NAMED: usize = 5;

/// The job of a command, with the entries of the user's own lists, which its nodes must not resemble.
#[derive(Default)]
pub(super) struct OpenJob {
    pub(super) job: Job,
    entries: OwnEntries,
    /// The nodes among which `--from-job` lets the command select.
    inherited: Vec<Identity>,
    /// The lines about the nodes of the job of `--from-job` that need a person's attention.
    pub(super) warning: Vec<String>,
}

impl OpenJob {
    /// Gives a discovery method the nodes of `--from-job`, if that option has chosen the method.
    pub(super) fn supply_nodes(&self, method: &mut DiscoveryMethod) {
        if let Some(Source::Job { nodes, .. }) = &mut method.source {
            nodes.clone_from(&self.inherited);
        }
    }
}

/// The files of `--except`.
struct Exceptions<'a> {
    stored: Option<&'a Path>,
    lists: Vec<Excluded>,
}

/// Returns the job of a command that acts, or that plans to. It takes over the nodes of the job of
/// `--from-job`, as far as they can be `wanted`.
pub(super) async fn open(
    work: Work,
    wanted: &Wanted,
    access: Access,
    session: &mut Session<'_>,
) -> Result<OpenJob, CommandError> {
    let mut first = Box::pin(FirstJob::read(&work, wanted, session)).await?;
    let mut open = open_after(first.as_mut(), work, access, session).await?;
    let Some(mut first) = first else { return Ok(open) };
    let note = first.note_on_unchecked_locks(&open.job, session.console);
    open.inherited = first.take_selected();
    if matches!(access, Access::Append) {
        Box::pin(first.seal(session)).await?;
    }
    first.drop_note_if_quiet(&open.job, session.console);
    open.warning = first.warning(&open.job);
    if !open.job.progress().is_finished() {
        open.warning.extend(note);
    }
    Ok(open)
}

/// Opens the job itself, and hands it the nodes of the job of `--from-job`.
async fn open_after(
    first: Option<&mut FirstJob>,
    work: Work,
    access: Access,
    session: &mut Session<'_>,
) -> Result<OpenJob, CommandError> {
    let Some(settings) = &session.client.job_settings.clone() else {
        return Ok(OpenJob { job: Job::unnamed(work), ..OpenJob::default() });
    };
    let exceptions = Exceptions::read(settings, session.console)?;
    exceptions.check_selections(&work)?;
    let mut job = match (&settings.options().job, exceptions.stored) {
        (Some(_), Some(path)) => {
            let problem =
                format!("{} is a job's file, which cannot be combined with {JOB}", path.display());
            return Err(CommandError::Option { option: EXCEPT, problem });
        }
        (Some(name), None) => {
            Box::pin(named::open(&name.parse()?, &work, settings, session)).await?
        }
        (None, Some(path)) => continue_by_file(path, &work, access, settings, session.console)?,
        (None, None) => Job::unnamed(work),
    };
    // Further nodes may reopen a finished job, and the user's lists must apply to them.
    first.map_or(Ok(()), |first| first.hand_over(&mut job))?;
    session.dismissed_regions.clone_from(&job.progress().dismissed_regions);
    // A finished job keeps its time, and has no node to dismiss.
    if job.is_named_by_job_option() && job.progress().is_finished() {
        session.console.say(
            "Nothing was sent, because this job is already finished. To run the action again, give --job a new name.",
        );
        return Ok(OpenJob { job, ..OpenJob::default() });
    }
    let mut open = exceptions.add_lists_to(job)?;
    lists::require_lists(&mut open)?;
    Ok(open)
}

/// Opens the job whose file `--except` names.
fn continue_by_file(
    path: &Path,
    work: &Work,
    access: Access,
    settings: &JobSettings,
    console: &mut Console,
) -> Result<Job, CommandError> {
    let (mut job, has_other_inputs) = Job::continued(path, work, access, settings)?;
    let name = name_of_stored(path);
    if let (Some(name), Ok(folder)) = (&name, settings.folder()) {
        job.seal_if_succeeded(name, folder)?;
    }
    // Cron may repeat this form too, and a generated list of nodes changes without a person.
    if job.progress().is_final() {
        if job.is_rerun_with_same_selection() {
            return Ok(job.into_named());
        }
        let problem = format!(
            "the job in {} stays finished, because a later job has taken its nodes and may have reversed it; to run the action on other nodes, begin a new job",
            path.display()
        );
        return Err(CommandError::Option { option: EXCEPT, problem });
    }
    if let Some(name) = &name {
        warn_of_successor(name, settings, console);
    }
    if has_other_inputs {
        console.warn(&format!(
            "{EXCEPT} {}: the job was created with different inputs; check that this is the right file",
            path.display()
        ));
    }
    Ok(job)
}

/// Warns if a later job may have reversed the one that the command continues.
fn warn_of_successor(name: &JobName, settings: &JobSettings, console: &mut Console) {
    if let Some(warning) = settings.folder().ok().and_then(|it| it.successor_warning(name)) {
        console.warn(&warning);
    }
}

/// Returns the nodes that a search leaves out, as a job. It accepts the file of any action.
pub(super) fn open_for_search(
    settings: Option<&JobSettings>,
    console: &mut Console,
) -> Result<OpenJob, CommandError> {
    let Some(settings) = settings else { return Ok(OpenJob::default()) };
    let exceptions = Exceptions::read(settings, console)?;
    let stored = exceptions.stored.map(|path| Job::load(path, Access::Read));
    exceptions.add_lists_to(stored.transpose()?.unwrap_or_default())
}

impl<'a> Exceptions<'a> {
    fn read(settings: &'a JobSettings, console: &mut Console) -> Result<Self, CommandError> {
        // A user may add the printed option to a command line that has it already.
        let paths: BTreeSet<&PathBuf> = settings.options().except.iter().collect();
        let (stored, lists): (Vec<_>, Vec<_>) = paths.into_iter().partition(|path| is_stored(path));
        if let [first, second, ..] = stored.as_slice() {
            let problem = format!(
                "{} and {} were stored by different jobs; name only one",
                first.display(),
                second.display()
            );
            return Err(CommandError::Option { option: EXCEPT, problem });
        }
        let lists: Result<Vec<_>, _> = lists.into_iter().map(|path| read(path, console)).collect();
        let lists = lists?;
        lists.iter().flat_map(|list| &list.troubles).for_each(|trouble| console.warn(trouble));
        Ok(Self { stored: stored.first().map(|path| path.as_path()), lists })
    }

    /// Refuses a result of the command's own action that `--show-if` has narrowed.
    fn check_selections(&self, work: &Work) -> Result<(), CommandError> {
        let mut selections = self.lists.iter().flat_map(|list| &list.selections);
        if !selections.any(|(agent, action)| work.is_request(agent, action)) {
            return Ok(());
        }
        let problem = format!(
            "this result of {} has only the replies that --show-if selected, so the other nodes would run the action again; use a complete result, or --job",
            work.action
        );
        Err(CommandError::Option { option: EXCEPT, problem })
    }

    fn add_lists_to(self, mut job: Job) -> Result<OpenJob, CommandError> {
        let mut entries = OwnEntries::default();
        for Excluded { nodes, silent, own, .. } in self.lists {
            job.import_node_state(silent, State::Silent)?;
            job.leave_out_listed_nodes(nodes, own.names())?;
            entries.extend(own);
        }
        Ok(OpenJob { job, entries, ..OpenJob::default() })
    }
}

fn read(path: &Path, console: &mut Console) -> Result<Excluded, CommandError> {
    let unreadable =
        |source| CommandError::Read { name: format!("{EXCEPT} {}", path.display()), source };
    let (text, format) = if path.as_os_str() == "-" {
        (console.read_input().map_err(unreadable)?, ListFormat::Guess)
    } else if let Some(excluded) = Excluded::of_result_file(path) {
        return Ok(excluded);
    } else {
        (read_text(path).map_err(unreadable)?.content, ListFormat::of_file(path))
    };
    // A failed command leaves nothing in its pipe or its export, and all nodes would be asked.
    let is_pipe = !path.is_file() && path != Path::new("/dev/null");
    if text.trim().is_empty() && (is_pipe || format != ListFormat::Text) {
        let problem = format!("nothing was read from {}; an empty list is []", path.display());
        return Err(CommandError::Option { option: EXCEPT, problem });
    }
    Ok(Excluded::parse(text, format, path).map_err(DiscoveryError::from)?)
}

/// Returns the option with which the command names a job or leaves out nodes, if it has one.
pub(super) fn given_option(client: &Client) -> Option<&'static str> {
    let settings = client.job_settings.as_ref()?;
    let except = (!settings.options().except.is_empty()).then_some(EXCEPT);
    settings.options().job.as_ref().map(|_| JOB).or(except)
}

/// Returns the value of `--from-job`.
pub(super) fn from_job(client: &Client) -> Option<&str> {
    client.job_settings.as_ref()?.options().from_job.as_deref()
}

/// Removes the nodes that must not be asked from those that were found, and from those that were only
/// named. Fails if an entry of the user's lists nearly matches a remaining node.
pub(super) fn leave_out(
    open: &mut OpenJob,
    nodes: &mut Vec<Identity>,
    absent: &mut Vec<Identity>,
) -> Result<LeftOut, CommandError> {
    let job = &open.job;
    let left_out = [job.take_nodes_to_skip(nodes), job.take_nodes_to_skip(absent)].concat();
    let remaining = [nodes.as_slice(), absent].concat();
    // An entry may also be meant for a node that a named job will ask when it returns.
    let awaited =
        job.progress().in_states(State::is_waiting).filter(|_| job.is_named_by_job_option());
    let askable: Vec<_> = remaining.iter().chain(awaited).cloned().collect();
    let unmatched = check_entries(open, &left_out, &askable)?;
    let has_history = open.job.has_earlier_runs();
    Ok(LeftOut { nodes: left_out, remaining: remaining.len(), unmatched, has_history })
}

/// Checks that no entry of the user's lists, in this command or an earlier one, nearly matches a node
/// that would be asked. Returns this command's first entries that match no node.
fn check_entries(
    OpenJob { job, entries, .. }: &mut OpenJob,
    left_out: &[Identity],
    askable: &[Identity],
) -> Result<String, CommandError> {
    job.mark_spelling_checked(left_out.to_vec())?;
    let slips = near_matches(&job.progress().unchecked, askable);
    let unmatched = match entries.check(left_out, askable) {
        Ok(unmatched) => some_nodes(unmatched, UNMATCHED_NAMED),
        Err(error) => {
            // The error offers to remove the entry from its list, so the job must not insist on it.
            let mut reported = entries.names();
            reported.retain(|entry| slips.contains_key(entry));
            job.mark_spelling_checked(reported)?;
            return Err(DiscoveryError::from(error).into());
        }
    };
    let Some((entry, node)) = slips.first_key_value() else { return Ok(unmatched) };
    let problem = format!(
        "the list of an earlier run had {entry}, which matches no node, but resembles {node}; correct \
         the name, and pass that list again"
    );
    Err(CommandError::Option { option: EXCEPT, problem })
}

/// The effect of `--except` and `--job` on the nodes of a discovery.
pub(super) struct LeftOut {
    pub(super) nodes: Vec<Identity>,
    remaining: usize,
    /// The first entries of the user's lists that match no node.
    unmatched: String,
    /// True if earlier runs have worked on the job, so that some of the nodes may be done.
    has_history: bool,
}

impl LeftOut {
    /// Prints the effect, if the command has `--except`. With only `--job`, the closing lines show it.
    pub(super) fn report(&self, session: &mut Session<'_>) {
        let has_except =
            session.client.job_settings.iter().any(|it| !it.options().except.is_empty());
        if !has_except || (self.nodes.is_empty() && self.remaining == 0) {
            return;
        }
        let all = human::count((self.nodes.len() + self.remaining) as u64, "node");
        let effect = if self.has_history { "This run skips" } else { "--except leaves out" };
        let mut text = format!("{effect} {} of {all}", self.nodes.len());
        if self.remaining == 0 {
            text.push_str("; no node is left to ask");
        }
        if !self.unmatched.is_empty() {
            text.push_str(&format!("; these listed names match none of them: {}", self.unmatched));
        }
        session.console.say(&text);
    }
}

/// Returns the value of `--stop-at`. Fails if it could stop nothing.
pub(super) fn stop_at(batch: &BatchArgs, client: &Client) -> Result<Option<Count>, CommandError> {
    let (Some(text), Some(settings)) = (&batch.stop_at, &client.job_settings) else {
        return Ok(None);
    };
    let Options { job, except, .. } = settings.options();
    let count =
        text.parse().map_err(|problem| CommandError::Option { option: STOP_AT, problem })?;
    let continues_named_job = job.is_some() || except.iter().any(|path| has_chosen_name(path));
    if !continues_named_job && !batch.is_batched() {
        return Err(CommandError::Needs { needing: STOP_AT, missing: "--batch or --job" });
    }
    Ok(Some(count))
}

/// Sets the nodes that a command is about to ask, and notes their regions. A list or a source of nodes
/// does not show which regions a job covers.
pub(super) async fn begin(
    job: &mut Job,
    nodes: &[Identity],
    acting: Acting,
    client: &mut Client,
) -> Result<(), CommandError> {
    // A command without a name may end before it needs the gateways, so it does not wait for them here.
    let has_local =
        job.is_named_by_job_option() && nodes.iter().any(|node| client.is_local(node.as_str()));
    let mut own = if has_local { region::of_gateways(client).await } else { None };
    // If no later search learns the name, the job's regions must still not omit these nodes.
    if has_local && job.progress().scope.is_empty() && !job.progress().is_blind {
        own.get_or_insert_with(|| region::LOCAL.to_owned());
    }
    let regions = nodes.iter().filter_map(|node| client.region(node.as_str()));
    job.record_regions_reached(regions.chain(own.as_deref()).collect())?;
    job.begin_run_on_nodes(nodes, acting)?;
    // If the command is killed, no later one learns the regions of the nodes that are done by then.
    if job.is_named_by_job_option() {
        let own = |node: &str| own.as_deref().filter(|_| client.is_local(node));
        job.record_node_regions(|node| client.region(node).or(own(node)))?;
    }
    Ok(())
}

/// Stores an unnamed job before its first batch. A failure is ignored, because commands must work with
/// a read-only home directory. It is reported at the end, if the file is missed then.
pub(super) fn store(job: &mut Job, client: &Client) {
    if let Some(settings) = client.job_settings.as_ref().filter(|_| client.stores_unnamed_jobs) {
        job.store(settings).ok();
    }
}
