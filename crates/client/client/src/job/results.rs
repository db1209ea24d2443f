//! Notes the requests of a command in its job, and the results of its nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use antiphon_playbook::Debts;
use antiphon_wire::{Identity, RequestId};

use super::record::{Hold, Label, Names, Record};
use super::remark::{self, Remark};
use super::starts::{self, Start};
use super::{Job, JobError, Review, State, is_askable, millis, now_ms};
use crate::text::{cut_middle, message_line};

/// The number of characters that are stored from the start of a long message.
const START_CHARS: usize = 200;
/// The same for its end. Package managers print the cause there, followed by a few lines of summary.
const END_CHARS: usize = 400;
/// Limit on the different messages that one command stores, and again on their details. Further nodes have none.
const MESSAGES_MAX: usize = 1000;

/// The requests of a command that make nodes act.
#[derive(Debug, Default)]
pub(crate) enum Acting {
    #[default]
    None,
    /// All requests. A node's reply is its result.
    Action,
    /// The start of a task. A node that has only downloaded its files may be asked again.
    Task(RequestId),
    /// The latest request that starts work for `--wait`. Polls bring the results, and do not count as asking.
    Followed(Option<RequestId>),
    /// All requests. The results are known when the run ends.
    Playbook,
}

/// The result of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NodeResult {
    pub(crate) state: State,
    /// The reason for a failure, without secrets. Empty if no reason was given.
    pub(crate) message: String,
    pub(crate) remark: Option<Remark>,
}

/// The facts with which the run of a playbook ends, besides the results of the nodes that it has reserved.
#[derive(Debug, Default)]
pub(crate) struct RunEnd {
    /// The nodes that are to blame, which may be none. `None` unless the run holds its job.
    pub(crate) to_blame: Option<BTreeSet<Identity>>,
    /// The nodes that have not passed a check or a final step. They get a result even if they were done.
    pub(crate) unverified: BTreeSet<Identity>,
    pub(crate) debts: Debts,
}

/// The results that are not in the file yet. Limit: the nodes of the job.
#[derive(Debug, Default)]
pub(super) struct Unsaved {
    states: BTreeMap<Identity, State>,
    /// The failed nodes on which Puppet is disabled. They are not among the `states`.
    disabled: BTreeSet<Identity>,
    messages: BTreeMap<Identity, String>,
    details: BTreeMap<Identity, String>,
    remarks: BTreeMap<Identity, Remark>,
    pub(super) starts: BTreeMap<Identity, Start>,
    pub(super) locks: BTreeMap<Identity, String>,
}

impl NodeResult {
    pub(crate) fn new(state: State, message: impl Into<String>) -> Self {
        Self { state, message: message.into(), remark: None }
    }

    pub(crate) fn with_remark(self, remark: Option<Remark>) -> Self {
        Self { remark, ..self }
    }
}

impl From<State> for NodeResult {
    fn from(state: State) -> Self {
        Self::new(state, "")
    }
}

impl Unsaved {
    pub(super) fn records(&self) -> Vec<Record> {
        let states = self.states.iter().map(|(node, state)| (node.clone(), *state));
        // Starts come first, because a crash may lose the end of the records, and a running node needs its start.
        let mut records: Vec<_> = starts::records(&self.starts).collect();
        let locks = self.locks.iter().map(|(node, digest)| (node, digest.as_str()));
        records.extend(Label::for_all(locks).map(Record::Lock));
        records.extend(Record::for_all(states));
        if !self.disabled.is_empty() {
            records.push(Record::Disabled(Names(self.disabled.iter().cloned().collect())));
        }
        records.extend(remark::records(&self.remarks));
        let messages = self.messages.iter().map(|(node, text)| (node, text.as_str()));
        records.extend(Label::for_all(messages).map(Record::Message));
        let details = self.details.iter().map(|(node, text)| (node, text.as_str()));
        records.extend(Label::for_all(details).map(Record::Details));
        records
    }

    pub(super) fn set_disabled(&mut self, node: &Identity) {
        self.states.remove(node);
        self.remarks.remove(node);
        self.disabled.insert(node.clone());
    }
}

impl Job {
    /// Returns true if a request makes the nodes of this job act.
    pub(crate) fn is_acting(&self, id: &RequestId) -> bool {
        match &self.acting {
            Acting::None => false,
            Acting::Action | Acting::Playbook => true,
            Acting::Task(start) => start == id,
            Acting::Followed(start) => start.as_ref() == Some(id),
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
        if self.is_task(id) {
            records
                .push(Record::Task(Label { text: id.to_string(), nodes: Names(nodes.to_vec()) }));
        }
        if matches!(self.acting, Acting::Followed(_)) {
            records.push(Record::Started { start: Start::now(), nodes: Names(nodes.to_vec()) });
        }
        self.store_and_apply_records(records)?;
        self.has_sent |= !nodes.is_empty();
        Ok(())
    }

    /// Returns true if the command has sent its action to a node, or has run the steps of a playbook.
    pub(crate) fn has_started_nodes(&self) -> bool {
        self.has_sent || matches!(self.acting, Acting::Playbook)
    }

    pub(crate) fn has_just_finished(&self) -> bool {
        self.has_just_finished
    }

    /// Notes the reply to a request. `result` is what the reply shows by itself.
    pub(crate) fn on_reply(&mut self, id: &RequestId, sender: &str, result: NodeResult) {
        match &self.acting {
            Acting::Action => self.set_result(sender, result),
            // A node also refuses a task that it has started already.
            Acting::Task(start) if start == id && result.state == State::Done => {
                self.set_result(sender, State::Running.into());
            }
            Acting::None | Acting::Task(_) | Acting::Followed(_) | Acting::Playbook => {}
        }
    }

    /// Notes the result of a node, which the next write includes. It counts only if the command has asked
    /// that node, because names in replies are not verified.
    pub(crate) fn set_result(&mut self, node: &str, result: NodeResult) {
        let Some(node) = self.current.get(node).cloned() else { return };
        let state = self.progress.state(&node);
        // Two machines may answer with one name.
        let is_second_answer = state == Some(State::Done) && result.state == State::Failed;
        if matches!(state, Some(State::Silent | State::Running)) || is_second_answer {
            self.note(node, result);
        }
    }

    /// Notes why a node that the command has chosen cannot be asked. The next write includes that.
    pub(crate) fn set_hindrance(&mut self, node: &Identity, message: &str) {
        let text = self.shorten(message);
        let is_new = self.progress.messages.of(node) != text.as_deref();
        if is_new && self.current.contains(node) && self.progress.state(node) == Some(State::Missed)
        {
            self.note(node.clone(), NodeResult::new(State::Missed, message));
        }
    }

    /// Notes the result of a task that an earlier command has started. The next write includes it.
    pub(crate) fn set_late_result(&mut self, node: Identity, result: NodeResult) {
        // A node that has never confirmed the start is silent already, but has no message yet.
        let adds_message = !result.message.is_empty() && self.progress.messages.of(&node).is_none();
        if self.progress.tasks.of(&node).is_some()
            && (self.progress.state(&node) != Some(result.state) || adds_message)
        {
            self.note(node, result);
        }
    }

    /// Notes that a node has not reported the state of a task that an earlier command has started.
    pub(crate) fn note_unreported_task(&mut self) {
        self.has_unreported_task = true;
    }

    pub(crate) fn has_unreported_task(&self) -> bool {
        self.has_unreported_task
    }

    /// Marks all nodes of the command as asked, on behalf of the run of a playbook that may leave these debts.
    pub(crate) fn reserve(&mut self, run: &str, debts: Debts) -> Result<(), JobError> {
        let nodes = self.current.iter().cloned().collect();
        let mut records = vec![Record::RunBegun(run.to_owned())];
        records.extend(self.progress.change(nodes, State::Silent, is_askable));
        records.extend(self.progress.change_debts(debts));
        self.store_and_apply_records(records)
    }

    /// Returns true if the silent nodes may be those of this run. Files of 0.5.0 do not name it.
    pub(crate) fn has_reserved(&self, run: &str) -> bool {
        self.definition().is_none() || self.progress.runs.contains(run)
    }

    /// Replaces the reservation of the command's nodes by their results.
    pub(crate) fn end_run(
        &mut self,
        run: &str,
        RunEnd { to_blame, unverified, debts }: RunEnd,
        result: impl Fn(&Identity) -> NodeResult,
    ) -> Result<(), JobError> {
        let reserved = self.progress.in_state(State::Silent);
        let reserved = reserved.filter(|node| self.current.contains(*node));
        let reopened = unverified.iter().filter(|it| self.progress.state(it) == Some(State::Done));
        let nodes: Vec<_> = reserved.chain(reopened).cloned().collect();
        let mut results = Unsaved::default();
        for node in nodes {
            let NodeResult { state, message, remark } = result(&node);
            results.remarks.extend(remark.map(|remark| (node.clone(), remark)));
            results.messages.extend(self.shorten(&message).map(|text| (node.clone(), text)));
            results.states.insert(node, state);
        }
        // The hold and the debts come first, so that a crash cannot release the nodes without them.
        let hold = to_blame
            .filter(|_| self.has_user_chosen_name())
            .map(|failed| Hold { run: run.to_owned(), failed });
        let mut records = Vec::from_iter(hold.map(Record::Held));
        records.extend(self.progress.change_debts(debts));
        records.extend(results.records());
        records.push(Record::RunEnded(run.to_owned()));
        self.store_and_apply_records(records)
    }

    /// Stores what the journals of the job's runs show. A finished job keeps its time.
    pub(crate) fn add_review(&mut self, review: Review) -> Result<(), JobError> {
        let records = review.into_records();
        if records.is_empty() {
            return Ok(());
        }
        self.store_and_apply_records(records)?;
        self.store_and_apply_records(Vec::from_iter(
            self.progress.finished_ms.map(Record::FinishedMs),
        ))
    }

    pub(super) fn note(&mut self, node: Identity, result: NodeResult) {
        let NodeResult { state, message, remark } = result;
        self.progress.apply(&Record::of(state, vec![node.clone()]));
        self.note_message(&node, &message);
        self.unsaved.remarks.remove(&node);
        if let Some(remark) = remark {
            self.progress.apply(&Record::Remarked { remark, nodes: Names(vec![node.clone()]) });
            self.unsaved.remarks.insert(node.clone(), remark);
        }
        self.unsaved.states.insert(node, state);
    }

    /// Gives a node the message for the state that it has just got.
    pub(super) fn note_message(&mut self, node: &Identity, message: &str) {
        self.unsaved.messages.remove(node);
        self.unsaved.details.remove(node);
        if let Some(text) = self.shorten(message) {
            let label = Label { text: text.clone(), nodes: Names(vec![node.clone()]) };
            self.progress.apply(&Record::Message(label));
            self.unsaved.messages.insert(node.clone(), text);
        }
    }

    /// Adds details to the failure that a node has just got. Nodes with the same `kind` of failure share the
    /// text of the first one, so that a job has one example of each.
    pub(crate) fn set_details(&mut self, node: &Identity, kind: String, text: String) {
        if self.details.len() >= MESSAGES_MAX && !self.details.contains_key(&kind) {
            return;
        }
        let text = self.details.entry(kind).or_insert(text).clone();
        let label = Label { text: text.clone(), nodes: Names(vec![node.clone()]) };
        self.progress.apply(&Record::Details(label));
        self.unsaved.details.insert(node.clone(), text);
    }

    /// Returns a message as it is stored. Returns `None` if it is empty, or if there are too many.
    fn shorten(&mut self, message: &str) -> Option<String> {
        let text = cut_middle(message_line(message).trim(), START_CHARS, END_CHARS);
        if !text.is_empty() && self.messages.len() < MESSAGES_MAX {
            self.messages.insert(text.clone());
        }
        self.messages.contains(&text).then_some(text)
    }
}
