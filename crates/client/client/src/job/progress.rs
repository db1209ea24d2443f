//! The state of a job, which is the sum of its records. Pure.
//!
//! A decision returns [`Record`]s, which the caller stores and then applies.

mod disabled;
mod search;
mod upgrade;

use std::collections::{BTreeMap, BTreeSet};

use antiphon_playbook::Debts;
use antiphon_wire::Identity;

pub(crate) use search::Search;

use super::inheritance::Inheritance;
use super::labels::Labels;
use super::nodes::{Nodes, Past};
use super::record::{Hold, Names, NeededList, Record};
use super::remark::{self, Remark};
use super::scope::Scope;
use super::starts::{self, Start};
use super::state::{NodeCounts, State};
use super::undos::{Review, Undos};

/// The sum of a job's records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    nodes: Nodes,
    /// The nodes among those left out whose names may be misspelt.
    pub(crate) unchecked: BTreeSet<Identity>,
    /// Limit: the size of the job's file.
    pub(crate) needed_lists: Vec<NeededList>,
    pub(crate) inheritance: Option<Inheritance>,
    /// True if nodes were retried while their failures held the job.
    pub(crate) has_retried_hold: bool,
    /// The reasons why nodes have failed or could not be asked, and the steps that passed nodes have got.
    pub(crate) messages: Labels,
    /// The lines that explain failures beyond their messages.
    pub(crate) details: Labels,
    pub(super) remarks: BTreeMap<Identity, Remark>,
    /// The ids of the tasks that have failed, or whose results are not known.
    pub(crate) tasks: Labels,
    /// The starts of the silent and running nodes whose work `--wait` follows.
    pub(super) starts: BTreeMap<Identity, Start>,
    /// The digests of the Puppet locks that a freeze has set. A thaw has those of its freeze.
    pub(crate) locks: Labels,
    /// The regions of nodes, as far as they are known.
    pub(crate) regions: Labels,
    pub(crate) scope: Scope,
    /// The regions that the job has reached. Limit: those that gateways report.
    pub(crate) covered: BTreeSet<String>,
    pub(crate) dismissed_regions: BTreeSet<String>,
    /// True if no gateway has answered the search that has fixed the nodes. There may be further regions.
    pub(crate) is_blind: bool,
    /// True if a later job may have reversed this one, which therefore searches no further regions.
    pub(crate) is_sealed: bool,
    pub(crate) hold: Option<Hold>,
    /// The time after which no silent node can begin to act.
    pub(crate) requests_expire_ms: u64,
    /// The runs of a playbook that have not ended. Each holds some of the silent nodes.
    pub(crate) runs: BTreeSet<String>,
    pub(crate) undos: Undos,
    pub(crate) debts: Debts,
    pub(crate) finished_ms: Option<u64>,
    /// The numbers that a job has instead of its nodes, if it has expired under 0.6.0 or 0.7.0.
    shrunk: Option<NodeCounts>,
}

/// The result of a job so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// Each node has acted or is left out, no region is left to search, and nothing is owed.
    Finished,
    /// Only nodes that were not asked, open regions and debts remain.
    Waiting,
    /// A node has failed or may have, or has a step left to undo, or the job is held, or a run has not ended.
    Troubled,
}

impl Progress {
    pub(super) fn apply(&mut self, record: &Record) {
        let finished_ms = self.finished_ms.take();
        let is_known = |node: &Identity| self.nodes.state(node.as_str()).is_some();
        match record {
            Record::Done(_)
            | Record::Failed(_)
            | Record::Undone(_)
            | Record::Passed(_)
            | Record::Asked(_)
            | Record::Running(_)
            | Record::Missed(_)
            | Record::Absent(_)
            | Record::LeftOut(_)
            | Record::Dismissed(_)
            | Record::Unmatched(_)
            | Record::Unexported(_) => {
                let Some((state, nodes)) = record.nodes() else { return };
                for node in nodes {
                    self.nodes.set(node, state);
                    self.on_new_state(node, state);
                }
            }
            Record::Retried(Names(nodes)) => {
                self.has_retried_hold |= self.hold.is_some();
                for node in nodes {
                    self.nodes.retry(node, self.counts_as_failure(node));
                    self.on_new_state(node, State::Missed);
                }
            }
            Record::Disabled(Names(nodes)) => {
                for node in nodes {
                    self.nodes.set_disabled(node);
                    self.on_new_state(node, State::Failed);
                }
            }
            Record::Started { start, nodes: Names(nodes) } => {
                for node in nodes {
                    if matches!(self.state(node), Some(State::Silent | State::Running)) {
                        self.starts.insert(node.clone(), start.clone());
                    }
                }
            }
            Record::Removed(Names(nodes)) => nodes.iter().for_each(|node| self.nodes.forget(node)),
            Record::Unchecked(Names(entries)) => {
                self.unchecked.extend(entries.iter().filter(|entry| is_known(entry)).cloned());
            }
            Record::Checked(Names(entries)) => {
                for entry in entries {
                    self.unchecked.remove(entry);
                }
            }
            Record::NeededLists(lists) => self.needed_lists.clone_from(lists),
            Record::Inherited { origin, nodes: Names(nodes) } => {
                let empty = || Inheritance { origin: origin.clone(), nodes: BTreeSet::new() };
                self.inheritance.get_or_insert_with(empty).nodes.extend(nodes.iter().cloned());
            }
            Record::Message(label) => self.messages.set(label, is_known),
            Record::Details(label) => self.details.set(label, is_known),
            Record::Remarked { remark, nodes: Names(nodes) } => {
                let known = nodes.iter().filter(|node| is_known(node));
                self.remarks.extend(known.map(|node| (node.clone(), *remark)));
            }
            Record::Task(label) => self.tasks.set(label, is_known),
            // A thaw gets the locks before its search has found their nodes.
            Record::Lock(label) => self.locks.set(label, |_| true),
            Record::Located(label) => self.regions.set(label, is_known),
            Record::Regions(changes) => self.scope.apply(changes),
            Record::Covered(regions) => self.covered.extend(regions.iter().cloned()),
            Record::RegionDismissed(region) => drop(self.dismissed_regions.insert(region.clone())),
            Record::Blind => self.is_blind = true,
            Record::Reopened => {
                self.is_blind = false;
                self.scope = Scope::Everywhere;
            }
            Record::Sealed => self.is_sealed = true,
            Record::Held(hold) => self.hold = Some(hold.clone()),
            Record::HoldEnded => self.hold = None,
            Record::RequestsExpireMs(at) => {
                self.requests_expire_ms = self.requests_expire_ms.max(*at);
            }
            Record::RunBegun(run) => drop(self.runs.insert(run.clone())),
            Record::RunEnded(run) => {
                self.runs.remove(run);
                let troubled = self.count(|state| state.is_open() && !state.is_waiting());
                self.undos.on_run_ended(run, troubled > 0 || self.hold.is_some());
            }
            Record::Debts(debts) => self.debts.clone_from(debts),
            Record::NotUndone(left) => {
                self.undos.set(left);
                self.finished_ms = finished_ms.filter(|_| self.is_finished());
            }
            Record::FinishedMs(at) => self.finished_ms = Some(*at),
            Record::Shrunk(counts) => self.shrunk = Some(*counts),
        }
    }

    /// Adds the facts of a review without storing them.
    pub(crate) fn add_review(&mut self, review: Review) {
        review.into_records().iter().for_each(|record| self.apply(record));
    }

    /// Removes what belonged to the earlier state of a node.
    fn on_new_state(&mut self, node: &Identity, state: State) {
        self.messages.remove(node);
        self.details.remove(node);
        self.remarks.remove(node);
        if !matches!(state, State::Running | State::Silent | State::Failed) {
            self.tasks.remove(node);
        }
        if !matches!(state, State::Running | State::Silent) {
            self.starts.remove(node);
        }
        if matches!(state, State::Failed | State::Undone | State::LeftOut(_)) {
            self.debts.remove_node(node.as_str());
        }
        // A failed node becomes missed only by a retry, and left out only by a dismissal or a list.
        if let Some(hold) = &mut self.hold
            && matches!(state, State::Missed | State::LeftOut(_))
            && hold.failed.remove(node)
            && hold.failed.is_empty()
        {
            self.hold = None;
        }
    }

    /// Returns records whose sum is this state. There is at least one.
    pub(super) fn records(&self) -> Vec<Record> {
        let mut records = vec![Record::RequestsExpireMs(self.requests_expire_ms)];
        records.extend(self.nodes.records());
        if !self.unchecked.is_empty() {
            records.push(Record::Unchecked(Names(self.unchecked.iter().cloned().collect())));
        }
        if !self.needed_lists.is_empty() {
            records.push(Record::NeededLists(self.needed_lists.clone()));
        }
        records.extend(self.inheritance.as_ref().map(Inheritance::record));
        records.extend(self.messages.to_labels().map(Record::Message));
        records.extend(self.details.to_labels().map(Record::Details));
        records.extend(remark::records(&self.remarks));
        records.extend(self.tasks.to_labels().map(Record::Task));
        records.extend(starts::records(&self.starts));
        records.extend(self.regions.to_labels().map(Record::Located));
        records.extend(self.locks.to_labels().map(Record::Lock));
        records.extend(self.is_blind.then_some(Record::Blind));
        records.extend(self.is_sealed.then_some(Record::Sealed));
        if let Scope::Regions(open) = &self.scope {
            let gaps = open.iter().map(|(region, gap)| (region.clone(), Some(*gap)));
            records.push(Record::Regions(gaps.collect()));
        }
        if !self.covered.is_empty() {
            records.push(Record::Covered(self.covered.clone()));
        }
        records.extend(self.dismissed_regions.iter().cloned().map(Record::RegionDismissed));
        records.extend(self.hold.clone().map(Record::Held));
        records.extend(self.runs.iter().cloned().map(Record::RunBegun));
        records.extend(self.undos.records());
        records.extend(Self::default().change_debts(self.debts.clone()));
        records.extend(self.shrunk.map(Record::Shrunk));
        records.extend(self.finished_ms.map(Record::FinishedMs));
        records
    }

    /// Returns true if an earlier release has replaced the nodes by their numbers.
    pub(crate) fn is_shrunk(&self) -> bool {
        self.shrunk.is_some()
    }

    pub(crate) fn len(&self) -> usize {
        self.nodes.len()
    }

    pub(crate) fn state(&self, node: &Identity) -> Option<State> {
        self.nodes.state(node.as_str())
    }

    pub(crate) fn state_by_name(&self, node: &str) -> Option<State> {
        self.nodes.state(node)
    }

    pub(crate) fn in_state(&self, wanted: State) -> impl Iterator<Item = &Identity> {
        self.in_states(move |state| state == wanted)
    }

    pub(crate) fn in_states(
        &self,
        is_wanted: impl Fn(State) -> bool,
    ) -> impl Iterator<Item = &Identity> {
        self.nodes.iter().filter(move |(_, state)| is_wanted(*state)).map(|(node, _)| node)
    }

    /// Returns the nodes that some run has asked, even if they were retried or dismissed since.
    pub(crate) fn asked(&self) -> impl Iterator<Item = &Identity> {
        self.nodes.iter().map(|(node, _)| node).filter(|node| self.was_asked(node))
    }

    pub(crate) fn was_asked(&self, node: &Identity) -> bool {
        self.nodes.past(node) != Past::NeverAsked
    }

    /// Returns the number of nodes on which `--wait` has started no run, because Puppet is disabled.
    pub(crate) fn disabled(&self) -> usize {
        self.nodes.disabled()
    }

    /// Returns true if the latest request to a node has no result, so that it may still make the node act.
    pub(crate) fn is_unanswered(&self, node: &Identity) -> bool {
        self.nodes.past(node) == Past::Unanswered
    }

    /// Returns the nodes on which the job has succeeded, and has left no step to undo.
    pub(crate) fn succeeded(&self) -> impl Iterator<Item = &Identity> {
        self.in_state(State::Done).filter(|node| !self.undos.contains(node))
    }

    /// Returns the nodes that the job may have changed without succeeding: those that are silent, running,
    /// passed or not undone, even if they were retried or dismissed since.
    pub(crate) fn may_have_changed(&self) -> impl Iterator<Item = &Identity> {
        self.nodes
            .iter()
            .map(|(node, _)| node)
            .filter(|node| self.nodes.may_have_changed(node) || self.undos.contains(node))
    }

    /// Returns the other nodes that have replied without succeeding, even if they were retried or dismissed
    /// since. An agent can fail after it has made its change.
    pub(crate) fn failed_with_reply(&self) -> impl Iterator<Item = &Identity> {
        self.in_states(|state| state != State::Done).filter(|node| {
            self.nodes.past(node) == Past::Answered
                && !self.nodes.may_have_changed(node)
                && !self.undos.contains(node)
        })
    }

    /// Returns the nodes that have a step left to undo, whatever their state.
    pub(crate) fn not_undone_nodes(&self) -> BTreeSet<&Identity> {
        self.undos.open.iter().flat_map(|run| &run.nodes).collect()
    }

    /// Returns the number of nodes that keep the job open only because they have a step left to undo.
    /// A retry does not undo a step whose effect it finds already in place.
    pub(crate) fn done_but_not_undone(&self) -> usize {
        let nodes = self.not_undone_nodes().into_iter();
        nodes.filter(|node| self.state(node) == Some(State::Done)).count()
    }

    /// Returns true if a node keeps the job from being finished.
    pub(crate) fn is_open(&self, node: &Identity) -> bool {
        self.state(node).is_some_and(|state| {
            state.is_open() || (state == State::Done && self.undos.contains(node))
        })
    }

    /// Returns the nodes that keep the job from being finished.
    pub(crate) fn open_nodes(&self) -> impl Iterator<Item = &Identity> {
        self.nodes.iter().map(|(node, _)| node).filter(|node| self.is_open(node))
    }

    /// Returns the nodes that a person wants to be asked once more.
    pub(crate) fn retried(&self) -> impl Iterator<Item = &Identity> {
        self.in_state(State::Missed).filter(|node| self.was_asked(node))
    }

    /// Returns true if a node was retried after a failure, and has not been asked again.
    pub(crate) fn is_retried_failure(&self, node: &Identity) -> bool {
        self.nodes.waits_for_retry(node)
    }

    /// Returns the number of such nodes.
    pub(crate) fn retried_failures(&self) -> usize {
        self.nodes.retried_failures()
    }

    /// Returns true if the result of a node shows that the action itself may fail.
    fn counts_as_failure(&self, node: &Identity) -> bool {
        let is_excused = self.remarks.get(node).is_some_and(|remark| remark.excuses_failure());
        matches!(self.state(node), Some(State::Failed | State::Silent | State::Running))
            && !self.nodes.is_disabled(node)
            && !is_excused
    }

    pub(crate) fn has(&self, wanted: State) -> bool {
        self.count(|state| state == wanted) > 0
    }

    /// Returns true if the job has started work whose results a later run can fetch.
    pub(crate) fn has_results_to_fetch(&self) -> bool {
        self.followable(State::Running) + self.followable(State::Silent) > 0
    }

    pub(crate) fn has_running_task(&self) -> bool {
        self.counts().running > self.followable(State::Running)
    }

    /// Returns the number of nodes in some states.
    pub(crate) fn count(&self, is_wanted: impl Fn(State) -> bool) -> usize {
        self.nodes.counts().filter(|(state, _)| is_wanted(*state)).map(|(_, count)| count).sum()
    }

    pub(crate) fn counts(&self) -> NodeCounts {
        let mut counts = self.shrunk.unwrap_or_default();
        self.nodes.counts().for_each(|(state, count)| counts.add(state, count));
        counts
    }

    /// Returns true if some node must not be asked.
    pub(crate) fn excludes_any(&self) -> bool {
        self.count(|state| !is_askable(Some(state))) > 0
    }

    /// Returns true if a search may find a node to ask.
    pub(crate) fn needs_search(&self) -> bool {
        !self.scope.is_empty() || self.counts().missed > 0
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.standing() == Standing::Finished
    }

    pub(crate) fn standing(&self) -> Standing {
        let NodeCounts { failed, silent, running, .. } = self.counts();
        let passed = self.count(|state| state == State::Passed);
        if failed + silent + running + passed + self.done_but_not_undone() + self.runs.len() > 0 {
            Standing::Troubled
        } else if !self.needs_search() && !self.has_debts() {
            Standing::Finished
        } else if self.hold.is_some() {
            Standing::Troubled
        } else {
            Standing::Waiting
        }
    }

    /// Returns the record that gives a state to those nodes whose present one is accepted by `from`.
    /// Returns none if no node changes.
    pub(super) fn change(
        &self,
        mut nodes: Vec<Identity>,
        state: State,
        from: impl Fn(Option<State>) -> bool,
    ) -> Vec<Record> {
        nodes.retain(|node| {
            let present = self.state(node);
            present != Some(state) && from(present)
        });
        if nodes.is_empty() { Vec::new() } else { vec![Record::of(state, nodes)] }
    }
}

/// Returns true if neither an earlier request nor a person keeps a command from asking a node.
pub(super) fn is_askable(state: Option<State>) -> bool {
    state.is_none_or(|state| state.is_waiting() || state.has_dropped_out())
}

#[cfg(test)]
mod tests;
