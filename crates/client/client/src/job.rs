//! A job: one action on a fleet, which may take several commands to reach all nodes.
//!
//! Requests are not queued, so an offline node or an unreachable region misses them. Repeating the
//! command would run the action twice on all other nodes. So the client stores a job before its
//! first batch, with a state for each node, and the regions that it has yet to search.
//!
//! # Example
//!
//! `antiphon req puppet disable --job freeze` runs while `us` is cut off and `n10.eu` is offline.
//! The first complete search of a region *fixes* its nodes, both found and missed. So the job now
//! has all nodes of `eu`, with `n10.eu` as missed, and `us` remains to be searched. A later run
//! pings the missed nodes by name, and searches only if a node or a region is back
//! (`cli/job/revisit.rs`). A node that was added to `eu` in the meantime is not part of the job.
//!
//! # Invariants
//!
//! - **A node that may have run the action is not sent it again, unless a person retries it.**
//!   `Exchange::send` records each batch on the disk before it publishes the batch. In the other
//!   order, a crash in between would make the next run send it again. The cost is that such a crash
//!   leaves nodes which count as asked, although they never received the request.
//! - **No node leaves a job without a trace.** It is done, still open, or left out with a reason
//!   ([`state`]). Otherwise, a job could be reported as finished because it had forgotten a node.
//! - **A rerun does not undo a stop.** A failed playbook *holds* its job until a person releases
//!   it, and a named job counts `--limit` and `--stop-at` over all its runs ([`brakes`]).
//!   Otherwise, cron would roll out a bad change a few nodes at a time.
//!
//! With `--from-job`, a job stores the successful nodes of another job ([`inheritance`]). It does
//! so only once the other job can no longer send a request, and keeps it that way ([`successor`]).
//!
//! # Structure
//!
//! [`progress`], [`scope`] and [`selection`] make the decisions, and are pure. A [`Job`] connects
//! them to a stored [`mod@file`], and [`folder`] limits these files. `cli/job/sequence.rs` defines
//! the order of the steps that `req` and `tasks run` take in each run.

mod amend;
mod brakes;
mod debts;
mod error;
mod file;
mod folder;
mod header;
mod holder;
mod inheritance;
mod labels;
mod locks;
mod name;
mod nodes;
mod open;
mod overview;
mod preview;
mod progress;
mod record;
mod remark;
mod reservation;
mod results;
mod scope;
mod selection;
mod starts;
mod state;
mod stop_rule;
mod successor;
mod summary;
mod undos;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, SystemTime};

use antiphon_playbook::Revision;
use antiphon_wire::Identity;

use brakes::Brakes;
pub(crate) use error::JobError;
use file::JobFile;
pub(crate) use file::{Access, Content};
pub(crate) use folder::{Folder, has_chosen_name, is_stored, name_of_stored};
pub(crate) use header::{Definition, Header, Inputs};
pub(crate) use holder::Locks;
pub(crate) use inheritance::{Inheritance, Origin, stored_origin};
pub(crate) use labels::Labels;
pub(crate) use locks::FREEZE;
pub(crate) use name::JobName;
pub(crate) use open::{JobSettings, Work};
use overview::CacheEntry;
pub(crate) use overview::Overview;
use progress::is_askable;
pub(crate) use progress::{Progress, Search, Standing};
pub(crate) use record::NeededList;
use record::{Label, NODES_MAX, Names, Record};
pub(crate) use remark::Remark;
pub(crate) use reservation::RunSoFar;
use results::Unsaved;
pub(crate) use results::{Acting, NodeResult, RunEnd};
pub(crate) use scope::{Coverage, Gap, Scope};
pub(crate) use selection::{FabricMarks, Selection};
pub(crate) use starts::{Acceptance, AcceptedRun, Start};
pub(crate) use state::{Reason, State};
pub(crate) use stop_rule::{MajorityRule, StopAt, StopRule};
pub(crate) use successor::{JobExtent, Successor};
pub(crate) use summary::JobSummary;
pub(crate) use undos::{NotUndone, Review};

use crate::shortfall::missed::Missed;

/// The last millisecond of the year 9999. Later dates cannot be printed.
const DATE_MS_MAX: u64 = 253_402_300_799_999;

/// A job, as one command has opened or created it.
#[derive(Debug, Default)]
pub(crate) struct Job {
    kind: JobKind,
    /// The header of the stored file that the command has opened.
    header: Option<Header>,
    /// The work of the command. `None` for one that does not act, or does not know its work.
    work: Option<Work>,
    /// True if the command selects nodes exactly as the job does. Only then can its search fix the
    /// nodes of a region.
    has_same_selection: bool,
    progress: Progress,
    file: Option<JobFile>,
    unsaved: Unsaved,
    /// The distinct messages from nodes that this command has stored. Their number is limited.
    messages: BTreeSet<String>,
    /// The details that the command has stored, by the kind of failure.
    details: BTreeMap<String, String>,
    /// The nodes that the command has chosen to ask.
    current: BTreeSet<Identity>,
    acting: Acting,
    brakes: Brakes,
    /// True if a node has refused or failed to report the state of an earlier task to this command.
    has_unreported_task: bool,
    /// True if the command has left out nodes of a thaw, because they have another lock than the freeze's.
    has_found_other_locks: bool,
    /// True if the command has sent its action to a node.
    has_sent: bool,
    /// True if the command has finished the job.
    has_just_finished: bool,
}

/// The option with which the command refers to its job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum JobKind {
    /// The command begins a job without a name. It runs even if the job cannot be stored.
    #[default]
    Unnamed,
    /// `--except` names the stored file. The command asks all nodes that it finds, apart from those in it.
    Continued,
    /// `--job` names the job. The command asks only its nodes.
    Named {
        /// True if the command has created the job.
        is_new: bool,
    },
}

impl Job {
    pub(crate) fn kind(&self) -> JobKind {
        self.kind
    }

    pub(crate) fn is_named_by_job_option(&self) -> bool {
        matches!(self.kind, JobKind::Named { .. })
    }

    /// Returns true if the user has named the job, so that cron may repeat the command: with
    /// `--job`, or with `--except` and the file of such a job. Only then do failures in earlier
    /// runs stop a later one.
    pub(crate) fn has_user_chosen_name(&self) -> bool {
        self.is_named_by_job_option() || self.path().is_some_and(has_chosen_name)
    }

    /// Returns true if an earlier command has worked on the job.
    pub(crate) fn has_earlier_runs(&self) -> bool {
        matches!(self.kind, JobKind::Continued | JobKind::Named { is_new: false })
    }

    pub(crate) fn definition(&self) -> Option<&Definition> {
        self.header.as_ref()?.definition()
    }

    /// Returns the action without its inputs, such as `req puppet disable`.
    pub(crate) fn action(&self) -> Option<&str> {
        self.header.as_ref().map(Header::action).or(self.work.as_ref().map(|work| &*work.action))
    }

    /// Returns false for a job that began before 0.12.0. Such a job keeps the order of its nodes, and its stop rule.
    pub(crate) fn is_of_0_12(&self) -> bool {
        self.header.is_none()
            || self.definition().is_some_and(|it| it.revision >= Some(Revision::V0_12))
    }

    pub(crate) fn is_playbook(&self) -> bool {
        self.header.as_ref().is_some_and(Header::is_playbook)
    }

    pub(crate) fn progress(&self) -> &Progress {
        &self.progress
    }

    /// Returns the path of the stored file to which the job adds its nodes.
    pub(crate) fn path(&self) -> Option<&Path> {
        self.file.as_ref().map(JobFile::path)
    }

    /// Returns the state of the job, if it is stored.
    pub(crate) fn summary(&self) -> Option<JobSummary> {
        Some(JobSummary::new(self.path()?, &self.progress))
    }

    /// Returns true if the command can skip its search, because it could not send the action to any
    /// node.
    pub(crate) fn can_skip_search(&self) -> bool {
        let progress = &self.progress;
        if progress.hold.is_some() || self.stays_stopped() {
            return true;
        }
        // A job at its limit must still search while regions are open, because their nodes would
        // raise a limit that is a percentage.
        let stays_at_limit =
            self.is_at_limit() && progress.scope.is_empty() && progress.retried().next().is_none();
        self.is_named_by_job_option() && (!progress.needs_search() || stays_at_limit)
    }

    pub(crate) fn must_skip_node(&self, node: &Identity) -> bool {
        self.must_skip_node_named(node.as_str())
    }

    fn must_skip_node_named(&self, node: &str) -> bool {
        let state = self.progress.state_by_name(node);
        // A named job sends the action only to its own waiting nodes. Other jobs also accept new
        // nodes.
        if self.is_named_by_job_option() {
            !state.is_some_and(State::is_waiting)
        } else {
            !is_askable(state)
        }
    }

    /// Returns true if the command continues the job, and looks for exactly its nodes.
    pub(crate) fn is_rerun_with_same_selection(&self) -> bool {
        self.has_earlier_runs() && self.has_same_selection
    }

    /// Removes the nodes that this command would have skipped anyway from a search's missed nodes.
    pub(crate) fn remove_skipped_from_missed(&self, missed: &mut Missed) {
        missed.retain(|node| !self.must_skip_node_named(node));
        if self.is_named_by_job_option() {
            missed.retain_numbers(|region| self.progress.scope.contains(region));
        }
    }

    /// Removes the nodes that must not be asked, and returns them.
    pub(crate) fn take_nodes_to_skip(&self, nodes: &mut Vec<Identity>) -> Vec<Identity> {
        nodes.extract_if(.., |node| self.must_skip_node(node)).collect()
    }

    /// Adds the nodes that a search has found or missed, and fixes the regions that it has covered.
    pub(crate) fn record_search_result(&mut self, search: &Search<'_>) -> Result<(), JobError> {
        if !self.has_same_selection {
            return Ok(());
        }
        self.store_and_apply_records(self.progress.after_search(search))
    }

    /// Leaves out nodes that are online, but to which the command does not apply, for example
    /// because they do not match its filter. Returns them.
    pub(crate) fn leave_out_inapplicable(
        &mut self,
        nodes: &BTreeSet<String>,
        reason: Reason,
    ) -> Result<Vec<Identity>, JobError> {
        // If this command selects differently, a node that it does not match may still match the
        // job.
        if self.has_earlier_runs() && !self.has_same_selection {
            return Ok(Vec::new());
        }
        let leaving = self.progress.leaving(nodes, reason);
        self.store_and_apply_records(self.progress.change(
            leaving.clone(),
            State::LeftOut(reason),
            |_| true,
        ))?;
        Ok(leaving)
    }

    /// Makes the job search all regions again, after a search that no gateway answered. Nodes keep
    /// their states.
    pub(crate) fn reopen_all_regions(&mut self) -> Result<(), JobError> {
        self.store_and_apply_records(vec![Record::Reopened])
    }

    /// Notes further regions that the job has reached.
    pub(crate) fn record_regions_reached(
        &mut self,
        regions: BTreeSet<&str>,
    ) -> Result<(), JobError> {
        self.store_and_apply_records(Vec::from_iter(self.progress.cover(regions.into_iter())))
    }

    /// Stores the regions of the nodes that are still open, so that they can be dismissed with their region.
    /// A job with a name also stores those of the command's other nodes, to report where they are done.
    pub(crate) fn record_node_regions<'a>(
        &mut self,
        region_of: impl Fn(&str) -> Option<&'a str>,
    ) -> Result<(), JobError> {
        let has_name = self.has_user_chosen_name();
        let done = self.current.iter();
        let done = done.filter(|node| has_name && self.progress.state(node) == Some(State::Done));
        let moved = self.progress.in_states(State::is_open).chain(done).filter_map(|node| {
            let region = region_of(node.as_str())?;
            (self.progress.regions.of(node) != Some(region)).then_some((node, region))
        });
        self.store_and_apply_records(Label::for_all(moved).map(Record::Located).collect())
    }

    /// Leaves out the nodes of a user's list, which also dismisses failed, silent and missed ones.
    /// `entries` has the names that a person has written, and may have misspelt.
    pub(crate) fn leave_out_listed_nodes(
        &mut self,
        nodes: Vec<Identity>,
        mut entries: Vec<Identity>,
    ) -> Result<(), JobError> {
        let is_unsettled = |state: State| state.is_open() || state.has_dropped_out();
        let mut records = self
            .progress
            .change(nodes, State::LeftOut(Reason::Listed), |state| state.is_none_or(is_unsettled));
        entries.retain(|entry| self.progress.state(entry).is_none());
        if !entries.is_empty() {
            records.push(Record::Unchecked(Names(entries)));
        }
        self.store_and_apply_records(records)
    }

    /// Replaces the exclusion lists that later commands may need again.
    pub(crate) fn record_needed_exclusion_lists(
        &mut self,
        lists: Vec<NeededList>,
    ) -> Result<(), JobError> {
        let has_changed = lists != self.progress.needed_lists;
        self.store_and_apply_records(Vec::from_iter(
            has_changed.then_some(Record::NeededLists(lists)),
        ))
    }

    /// Notes that later commands need not compare these entries with similar names.
    pub(crate) fn mark_spelling_checked(
        &mut self,
        mut entries: Vec<Identity>,
    ) -> Result<(), JobError> {
        entries.retain(|entry| self.progress.unchecked.contains(entry));
        self.store_and_apply_records(Vec::from_iter(
            (!entries.is_empty()).then_some(Record::Checked(Names(entries))),
        ))
    }

    /// Copies a state that another command has recorded to those of the nodes that could still be
    /// asked.
    pub(crate) fn import_node_state(
        &mut self,
        nodes: Vec<Identity>,
        state: State,
    ) -> Result<(), JobError> {
        self.store_and_apply_records(self.progress.change(nodes, state, is_askable))
    }

    /// Adds nodes to the job. They count as missed until the request is sent to them.
    pub(crate) fn add_nodes_as_missed(&mut self, nodes: &[Identity]) -> Result<(), JobError> {
        self.store_and_apply_records(self.progress.change(
            nodes.to_vec(),
            State::Missed,
            is_askable,
        ))
    }

    /// Sets the nodes that the command is about to ask, and the requests that count as asking them.
    pub(crate) fn begin_run_on_nodes(
        &mut self,
        nodes: &[Identity],
        acting: Acting,
    ) -> Result<(), JobError> {
        self.current = nodes.iter().cloned().collect();
        self.acting = acting;
        self.add_nodes_as_missed(nodes)?;
        self.update_allowed_failures();
        Ok(())
    }

    /// Returns true if the command has not asked all of its nodes.
    pub(crate) fn has_pending_nodes(&self) -> bool {
        self.current.iter().any(|node| !self.must_skip_node(node))
    }

    /// Returns the nodes in a state, except for those that this command has chosen.
    pub(crate) fn other_nodes_in_state(&self, state: State) -> impl Iterator<Item = &Identity> {
        self.progress.in_state(state).filter(|node| !self.current.contains(*node))
    }

    /// Writes the latest results to the stored file, if there is one.
    pub(crate) fn save_pending_results(&mut self) -> Result<(), JobError> {
        self.store_and_apply_records(Vec::new())
    }

    /// Writes the latest results, and the time if they have finished the job.
    pub(crate) fn save_and_mark_if_finished(&mut self) -> Result<(), JobError> {
        let has_finished = self.progress.finished_ms.is_none() && self.progress.is_finished();
        self.has_just_finished |= has_finished;
        self.store_and_apply_records(
            has_finished.then(|| Record::FinishedMs(now_ms())).into_iter().collect(),
        )?;
        let stored = self.path().filter(|path| name_of_stored(path).is_some());
        let entry =
            stored.zip(self.header.as_ref()).and_then(|(path, it)| CacheEntry::of(path, it));
        entry.inspect(|entry| entry.write(&self.progress));
        Ok(())
    }

    /// Removes the stored file.
    pub(crate) fn delete_stored_file(&mut self) {
        self.file.take().map(JobFile::remove);
    }

    /// Stores records, and then applies them. In this order, the command never acts on a state that
    /// a stored job lacks.
    fn store_and_apply_records(&mut self, records: Vec<Record>) -> Result<(), JobError> {
        let nodes = records.iter().filter_map(Record::nodes).flat_map(|(_, nodes)| nodes);
        let new = nodes.filter(|node| self.progress.state(node).is_none()).count();
        if self.progress.len() + new > NODES_MAX {
            return Err(JobError::TooLarge { max: NODES_MAX as u64, unit: "nodes" });
        }
        if let Some(file) = &mut self.file {
            match file.append(self.unsaved.records().iter().chain(&records)) {
                Ok(()) => {}
                // An unnamed job continues without its file. The file must then be removed, because
                // it would show nodes as missed that have since received the action, and `--except`
                // would send it again.
                Err(error) if self.kind == JobKind::Unnamed => {
                    self.file.take().map_or(Ok(()), JobFile::remove).map_err(|_| error)?;
                }
                Err(error) => return Err(error),
            }
        }
        self.unsaved = Unsaved::default();
        records.iter().for_each(|record| self.progress.apply(record));
        Ok(())
    }
}

/// Returns the current time in milliseconds since 1970.
pub(crate) fn now_ms() -> u64 {
    millis(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default())
}

/// Formats a time, given in milliseconds since 1970, as RFC 3339.
pub(crate) fn format_rfc3339(at_ms: u64) -> String {
    let at = SystemTime::UNIX_EPOCH + Duration::from_millis(at_ms.min(DATE_MS_MAX));
    humantime::format_rfc3339_seconds(at).to_string()
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
