//! The nodes that a job takes over from another one, with `--from-job`.

use std::collections::BTreeSet;

use antiphon_wire::Identity;
use serde::{Deserialize, Serialize};

use super::file::JobFile;
use super::record::{Label, Names, Record};
use super::{Access, Job, JobError, JobSettings, Reason, Remark, Scope, State};

/// The message of a node on which the other job's action may have followed that of this job.
const OVERTAKEN: &str = "the job of --from-job may have changed it after this job had asked it";

/// The job whose nodes are taken over.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Origin {
    pub(crate) name: String,
    /// The time of its beginning, which tells it from a later job with its name. `None` for one of 0.5.0.
    pub(crate) begun_ms: Option<u64>,
}

/// The nodes that a job has taken over. Those that do not match its filter have no state in the job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Inheritance {
    pub(crate) origin: Origin,
    /// Limit: the nodes of the other job.
    pub(crate) nodes: BTreeSet<Identity>,
}

impl Inheritance {
    /// Returns the record that adds these nodes to a job's inheritance.
    pub(super) fn record(&self) -> Record {
        let nodes = Names(self.nodes.iter().cloned().collect());
        Record::Inherited { origin: self.origin.clone(), nodes }
    }
}

impl Job {
    /// Stores the nodes that the job has not taken over yet. If its search is over, they get the state
    /// `waiting`. Returns all nodes among which the command selects.
    pub(crate) fn inherit(
        &mut self,
        mut given: Inheritance,
        waiting: State,
    ) -> Result<Vec<Identity>, JobError> {
        let stored = self.progress.inheritance.as_ref();
        let mut all = given.nodes.clone();
        if let Some(stored) = stored.filter(|stored| stored.origin == given.origin) {
            all.extend(stored.nodes.iter().cloned());
            given.nodes.retain(|node| !stored.nodes.contains(node));
        }
        // With `--except`, the command may have further filters.
        let selects_differently = self.has_earlier_runs() && !self.has_same_selection;
        if selects_differently || self.progress.is_final() {
            return Ok(all.into_iter().collect());
        }
        if stored.is_none() || !given.nodes.is_empty() {
            // The inheritance comes last, because a crash may lose the end of the records.
            let mut records = self.admit(&given.nodes, waiting);
            records.extend(self.fail_overtaken(&given.nodes));
            records.push(given.record());
            self.store_and_apply_records(records)?;
        }
        // The user may have added nodes by giving the job's file and a list.
        all.extend(self.progress.in_states(State::is_waiting).cloned());
        Ok(all.into_iter().collect())
    }

    /// Returns the nodes on which the other job's action may have followed that of this job, until a
    /// person retries or dismisses them.
    pub(crate) fn overtaken(&self) -> impl Iterator<Item = &Identity> {
        self.progress.nodes_with(Remark::Overtaken)
    }

    /// Returns the records that reopen the job for those of the other job's new nodes that it has asked
    /// already. They count as failed, because only a person may let a node repeat an action.
    fn fail_overtaken(&self, new: &BTreeSet<Identity>) -> Vec<Record> {
        let is_closed = |node: &&Identity| {
            let state = self.progress.state(node);
            matches!(state, Some(State::Done | State::LeftOut(Reason::Dismissed)))
                && self.progress.was_asked(node)
        };
        let nodes = Names(new.iter().filter(is_closed).cloned().collect());
        if nodes.0.is_empty() {
            return Vec::new();
        }
        let label = Label { text: OVERTAKEN.to_owned(), nodes: nodes.clone() };
        let remark = Record::Remarked { remark: Remark::Overtaken, nodes: nodes.clone() };
        vec![Record::Failed(nodes), remark, Record::Message(label)]
    }

    /// Returns the difference if `--from-job` names another job than the one whose nodes this job has.
    /// Continuing would skip the nodes that both have changed.
    pub(super) fn other_origin(&self, settings: &JobSettings) -> Option<String> {
        let stored = &self.progress.inheritance.as_ref()?.origin.name;
        let given = settings.options().from_job.as_ref().filter(|given| *given != stored)?;
        Some(format!(
            "it selects the nodes of job {stored}, not those of job {given}; to select those, use --job with a new name"
        ))
    }

    /// Returns the records that add nodes to a job whose search would no longer accept them.
    fn admit(&self, nodes: &BTreeSet<Identity>, waiting: State) -> Vec<Record> {
        // A job that began with a limit and without a name consists of the nodes that the limit chose.
        let is_cut = self.definition().is_some_and(|stored| stored.selection.limit.is_some());
        if !self.has_earlier_runs() || is_cut || self.progress.scope == Scope::Everywhere {
            return Vec::new();
        }
        let nodes = nodes.iter().cloned().collect();
        let mut records = self.progress.change(nodes, waiting, |state| state.is_none());
        if !records.is_empty() && !self.progress.needed_lists.is_empty() {
            // Other cells of the user's lists may name the new nodes.
            let mut lists = self.progress.needed_lists.clone();
            lists.iter_mut().for_each(|list| list.covers_missed = false);
            records.insert(0, Record::NeededLists(lists));
        }
        records
    }
}

/// Returns the origin of the nodes that the job of `--job` or `--except` has taken over. Ignores errors,
/// because opening that job reports them.
pub(crate) fn stored_origin(settings: &JobSettings) -> Option<Origin> {
    let path = settings.stored_path()?;
    let (_, content) = JobFile::open(&path, Access::Read).ok()?;
    content.progress.inheritance.map(|inheritance| inheritance.origin)
}
