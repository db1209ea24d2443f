//! The Puppet locks that a freeze has set, so that its thaw lifts no others.
//!
//! A job stores no inputs, and a node invents the message if the freeze has none. So the job keeps a digest of the
//! message in each reply.

use antiphon_wire::Identity;
use data_encoding::HEXLOWER;
use ring::digest::{SHA256, digest};

use super::labels::Labels;
use super::record::{Label, Names, Record};
use super::{Job, JobError, Reason, State};

/// The work of a freeze, and that of its thaw.
pub(crate) const FREEZE: &str = "req puppet disable";
const THAW: &str = "req puppet enable";

fn digest_of(message: &str) -> String {
    HEXLOWER.encode(digest(&SHA256, message.trim().as_bytes()).as_ref())
}

impl Job {
    /// Notes the lock that the output `status` of a node's success shows, if this job is a freeze.
    pub(crate) fn note_lock(&mut self, node: &str, status: &str) {
        // Choria's agent and ours both put the message after their own sentence.
        if self.action() == Some(FREEZE)
            && let Some((node, (_, message))) = self.current.get(node).zip(status.split_once(": "))
        {
            let label = Label { text: digest_of(message), nodes: Names(vec![node.clone()]) };
            self.unsaved.locks.insert(node.clone(), label.text.clone());
            self.progress.apply(&Record::Lock(label));
        }
    }

    pub(crate) fn is_thaw(&self) -> bool {
        self.action() == Some(THAW)
    }

    /// Stores the locks of the freeze that this job reverses.
    pub(crate) fn inherit_locks(&mut self, locks: &Labels) -> Result<(), JobError> {
        let new = locks.iter().filter(|(node, lock)| self.progress.locks.of(node) != Some(*lock));
        let records: Vec<_> = Label::for_all(new).map(Record::Lock).collect();
        // Any record would take the time from a finished job.
        if records.is_empty() || self.progress.is_finished() {
            return Ok(());
        }
        self.store_and_apply_records(records)
    }

    /// Returns true if a node's lock with this message is that of the freeze.
    pub(crate) fn is_own_lock(&self, node: &Identity, message: &str) -> bool {
        self.progress.locks.of(node) == Some(&digest_of(message))
    }

    /// Leaves out the nodes of a thaw that have another lock.
    pub(crate) fn spare_other_locks(&mut self, nodes: Vec<Identity>) -> Result<(), JobError> {
        self.has_found_other_locks = true;
        let text = "Puppet has another lock than that of the freeze".to_owned();
        let message = Record::Message(Label { text, nodes: Names(nodes.clone()) });
        self.store_and_apply_records(vec![
            Record::of(State::LeftOut(Reason::Unmatched), nodes),
            message,
        ])
    }

    pub(crate) fn has_found_other_locks(&self) -> bool {
        self.has_found_other_locks
    }
}
