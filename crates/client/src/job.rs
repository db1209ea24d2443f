//! A job: one action on a fleet, which may take several commands to reach all nodes.
//!
//! [`progress`], [`scope`] and [`selection`] make the decisions, and are pure. A [`Job`] connects them
//! to a stored [`mod@file`], in which each node is marked as asked before its request is published.
//! [`folder`] limits these files.

mod error;
mod file;
mod folder;
mod header;
mod name;
mod open;
mod progress;
mod record;
mod scope;
mod selection;
mod summary;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, SystemTime};

use antiphon_wire::{Identity, RequestId};

pub use error::JobError;
use file::JobFile;
pub(crate) use file::{Access, Content};
pub(crate) use folder::{Folder, is_stored};
pub(crate) use header::Definition;
use header::Header;
pub(crate) use name::JobName;
pub(crate) use open::{JobSettings, Work};
pub(crate) use progress::{Progress, Search, Standing};
pub use record::NodeCounts;
pub(crate) use record::State;
use record::{NODES_MAX, Names, Record};
pub(crate) use scope::{Coverage, Gap, Scope};
pub(crate) use selection::{FabricMarks, Selection};
pub use summary::{JobSummary, OpenRegion};

use crate::missed::Missed;

/// The last millisecond of the year 9999. Later dates cannot be printed.
const DATE_MS_MAX: u64 = 253_402_300_799_999;

/// A job in the hands of one command.
#[derive(Debug, Default)]
pub(crate) struct Job {
    kind: Kind,
    /// The header of the stored file that the command has opened.
    header: Option<Header>,
    /// The work of the command. `None` for one that does not act, or does not know its work.
    work: Option<Work>,
    /// True if the command looks for exactly the job's nodes, so that its search can fix regions.
    has_same_selection: bool,
    progress: Progress,
    file: Option<JobFile>,
    /// The results that are not in the file yet. Limit: the nodes in `current`.
    unsaved: BTreeMap<Identity, State>,
    /// The nodes for which the command is meant.
    current: BTreeSet<Identity>,
    acting: Acting,
}

/// The way in which a command has come to its job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Kind {
    /// The command begins a job without a name. It runs even if it cannot store that.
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

/// The requests of a command that make nodes act.
#[derive(Debug, Default)]
pub(crate) enum Acting {
    #[default]
    None,
    /// All requests. A node's reply is its result.
    Action,
    /// The start of a task. A node that has only downloaded its files may be asked again.
    Task(RequestId),
    /// All requests. The results are known when the run ends.
    Playbook,
}

impl Job {
    pub(crate) fn kind(&self) -> Kind {
        self.kind
    }

    pub(crate) fn is_named(&self) -> bool {
        matches!(self.kind, Kind::Named { .. })
    }

    /// Returns true if an earlier command has worked on the job.
    pub(crate) fn has_history(&self) -> bool {
        matches!(self.kind, Kind::Continued | Kind::Named { is_new: false })
    }

    pub(crate) fn definition(&self) -> Option<&Definition> {
        self.header.as_ref()?.definition()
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

    /// Returns true if the command has no reason to look for nodes.
    pub(crate) fn is_idle(&self) -> bool {
        self.is_named() && !self.progress.needs_search()
    }

    pub(crate) fn excludes(&self, node: &Identity) -> bool {
        self.excludes_name(node.as_str())
    }

    fn excludes_name(&self, node: &str) -> bool {
        self.progress.state_by_name(node).map_or(self.is_named(), |state| state != State::Missed)
    }

    /// Returns true if the command continues the job, and looks for exactly its nodes.
    pub(crate) fn is_repeated(&self) -> bool {
        self.has_history() && self.has_same_selection
    }

    /// Removes the missed nodes of a search that the command would not have asked.
    pub(crate) fn narrow(&self, missed: &mut Missed) {
        missed.retain(|node| !self.excludes_name(node));
        if self.is_named() {
            missed.retain_numbers(|region| self.progress.scope.contains(region));
        }
    }

    /// Removes the nodes that must not be asked, and returns them.
    pub(crate) fn take_excluded(&self, nodes: &mut Vec<Identity>) -> Vec<Identity> {
        nodes.extract_if(.., |node| self.excludes(node)).collect()
    }

    /// Adds the nodes that a search has found or missed, and fixes the regions that it has covered.
    pub(crate) fn add_search(&mut self, search: &Search<'_>) -> Result<(), JobError> {
        if !self.has_same_selection {
            return Ok(());
        }
        self.write(self.progress.after_search(search))
    }

    /// Stops waiting for missed nodes that are alive, but for which the command is not meant.
    pub(crate) fn settle(&mut self, unmeant: &BTreeSet<String>) -> Result<(), JobError> {
        // A narrower command shows nothing about the job's filter.
        if self.has_history() && !self.has_same_selection {
            return Ok(());
        }
        self.write(self.progress.without(unmeant))
    }

    /// Leaves out the nodes of a user's list, which also dismisses failed, silent and missed ones.
    /// `entries` has the names that a person has written, and may have misspelt.
    pub(crate) fn leave_out(
        &mut self,
        nodes: Vec<Identity>,
        mut entries: Vec<Identity>,
    ) -> Result<(), JobError> {
        let mut records =
            self.progress.change(nodes, State::LeftOut, |state| state != Some(State::Done));
        entries.retain(|entry| self.progress.state(entry).is_none());
        if !entries.is_empty() {
            records.push(Record::Unchecked(Names(entries)));
        }
        self.write(records)
    }

    /// Notes that later commands need not compare these entries with similar names.
    pub(crate) fn mark_checked(&mut self, mut entries: Vec<Identity>) -> Result<(), JobError> {
        entries.retain(|entry| self.progress.unchecked.contains(entry));
        self.write(Vec::from_iter((!entries.is_empty()).then_some(Record::Checked(Names(entries)))))
    }

    /// Gives a state to those of the nodes that could be asked, because another command has done so.
    pub(crate) fn import(&mut self, nodes: Vec<Identity>, state: State) -> Result<(), JobError> {
        self.write(self.progress.change(nodes, state, is_askable))
    }

    /// Lets the next command ask the nodes in a state. Returns their number.
    pub(crate) fn release(&mut self, state: State) -> Result<usize, JobError> {
        let nodes: Vec<_> = self.progress.in_state(state).cloned().collect();
        let count = nodes.len();
        self.write(self.progress.change(nodes, State::Missed, |_| true))?;
        Ok(count)
    }

    /// Adds nodes that have not been asked, unless the job has them already.
    pub(crate) fn add(&mut self, nodes: &[Identity]) -> Result<(), JobError> {
        self.write(self.progress.change(nodes.to_vec(), State::Missed, |state| state.is_none()))
    }

    /// Sets the nodes that the command is about to ask, and the requests that count as asking them.
    pub(crate) fn begin(&mut self, nodes: &[Identity], acting: Acting) -> Result<(), JobError> {
        self.current = nodes.iter().cloned().collect();
        self.acting = acting;
        self.add(nodes)
    }

    /// Returns true if the command has not asked all of its nodes.
    pub(crate) fn has_unasked(&self) -> bool {
        self.current.iter().any(|node| !self.excludes(node))
    }

    /// Returns the nodes that earlier commands have left in a state.
    pub(crate) fn earlier(&self, state: State) -> impl Iterator<Item = &Identity> {
        self.progress.in_state(state).filter(|node| !self.current.contains(*node))
    }

    /// Returns true if a request makes the nodes of this job act.
    pub(crate) fn is_acting(&self, id: &RequestId) -> bool {
        match &self.acting {
            Acting::None => false,
            Acting::Action | Acting::Playbook => true,
            Acting::Task(start) => start == id,
        }
    }

    /// Returns true if a request starts the task that is this job.
    pub(crate) fn is_task(&self, id: &RequestId) -> bool {
        matches!(&self.acting, Acting::Task(start) if start == id)
    }

    /// Notes a request that is about to be published, and waits until that is on the disk. The request
    /// must not be published after an error.
    pub(crate) fn on_send(
        &mut self,
        id: &RequestId,
        nodes: &[Identity],
        ttl: Duration,
    ) -> Result<(), JobError> {
        if !self.is_acting(id) {
            return Ok(());
        }
        let mut records = vec![Record::RequestsExpireMs(now_ms().saturating_add(millis(ttl)))];
        records.extend(self.progress.change(nodes.to_vec(), State::Silent, is_askable));
        self.write(records)
    }

    /// Notes the reply to a request. `result` is what the reply shows by itself.
    pub(crate) fn on_reply(&mut self, id: &RequestId, sender: &str, result: State) {
        match &self.acting {
            Acting::Action => self.set_result(sender, result),
            // A node also refuses a task that it has started already.
            Acting::Task(start) if start == id && result == State::Done => {
                self.set_result(sender, State::Running);
            }
            Acting::None | Acting::Task(_) | Acting::Playbook => {}
        }
    }

    /// Notes the result of a node, which the next write includes. It counts only if the command has asked
    /// that node, because names in replies are not verified.
    pub(crate) fn set_result(&mut self, node: &str, result: State) {
        let Some(node) = self.current.get(node) else { return };
        let may_change = match self.progress.state(node) {
            Some(State::Silent | State::Running) => true,
            // Two machines may answer with one name.
            Some(State::Done) => result == State::Failed,
            Some(State::Failed | State::Missed | State::LeftOut) | None => false,
        };
        if may_change {
            self.progress.apply(&Record::of(result, vec![node.clone()]));
            self.unsaved.insert(node.clone(), result);
        }
    }

    /// Marks all nodes of the command as asked, on behalf of the run of a playbook.
    pub(crate) fn reserve(&mut self, run: &str) -> Result<(), JobError> {
        let nodes = self.current.iter().cloned().collect();
        let mut records = vec![Record::RunBegun(run.to_owned())];
        records.extend(self.progress.change(nodes, State::Silent, is_askable));
        self.write(records)
    }

    /// Returns true if the silent nodes may be those of this run. Files of 0.5.0 do not name it.
    pub(crate) fn has_reserved(&self, run: &str) -> bool {
        self.definition().is_none() || self.progress.runs.contains(run)
    }

    /// Replaces the reservation of the command's nodes by their results.
    pub(crate) fn end_run(
        &mut self,
        run: &str,
        result: impl Fn(&Identity) -> State,
    ) -> Result<(), JobError> {
        let reserved = self.progress.in_state(State::Silent);
        let results = reserved.filter(|node| self.current.contains(*node));
        let mut records = Record::for_all(results.map(|node| (node.clone(), result(node))));
        records.push(Record::RunEnded(run.to_owned()));
        self.write(records)
    }

    /// Writes the latest results to the stored file, if there is one.
    pub(crate) fn save(&mut self) -> Result<(), JobError> {
        self.write(Vec::new())
    }

    /// Writes the latest results, and the time if they have finished the job.
    pub(crate) fn close(&mut self) -> Result<(), JobError> {
        let has_finished = self.progress.finished_ms.is_none() && self.progress.is_finished();
        self.write(has_finished.then(|| Record::FinishedMs(now_ms())).into_iter().collect())
    }

    /// Removes the stored file.
    pub(crate) fn discard(&mut self) {
        self.file.take().map(JobFile::remove);
    }

    /// Stores records, and then applies them.
    fn write(&mut self, mut records: Vec<Record>) -> Result<(), JobError> {
        let nodes = records.iter().filter_map(Record::nodes).flat_map(|(_, nodes)| nodes);
        let new = nodes.filter(|node| self.progress.state(node).is_none()).count();
        if self.progress.len() + new > NODES_MAX {
            return Err(JobError::TooLarge { max: NODES_MAX as u64, unit: "nodes" });
        }
        if let Some(file) = &mut self.file {
            let results = self.unsaved.iter().map(|(node, state)| (node.clone(), *state));
            records.splice(..0, Record::for_all(results));
            match file.append(&records) {
                Ok(()) => {}
                // The command goes on, so the file would soon show asked nodes as missed.
                Err(error) if self.kind == Kind::Unnamed => {
                    self.file.take().map_or(Ok(()), JobFile::remove).map_err(|_| error)?;
                }
                Err(error) => return Err(error),
            }
        }
        self.unsaved.clear();
        records.iter().for_each(|record| self.progress.apply(record));
        Ok(())
    }
}

/// Returns the current time in milliseconds since 1970.
pub(crate) fn now_ms() -> u64 {
    millis(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default())
}

/// Formats a time, given in milliseconds since 1970, as RFC 3339.
pub(crate) fn date(at_ms: u64) -> String {
    let at = SystemTime::UNIX_EPOCH + Duration::from_millis(at_ms.min(DATE_MS_MAX));
    humantime::format_rfc3339_seconds(at).to_string()
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

fn is_askable(state: Option<State>) -> bool {
    state.is_none_or(|state| state == State::Missed)
}
