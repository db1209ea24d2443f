//! Corrects the states that 0.7.0 has stored as failures, by their messages. Pure.

use antiphon_wire::Identity;

use super::Progress;
use crate::job::header::Header;
use crate::job::state::State;

/// The message that 0.7.0 has stored for a node whose steps a playbook has only undone.
const UNDONE_MESSAGE: &str = "its steps were undone, because the run has failed or was stopped";
/// The message of a node that has refused to report the state of its task.
const OTHER_CALLER_MESSAGE: &str = "the task was started by another caller";

impl Progress {
    /// Gives their true state to the failed nodes that have not failed. The kind of job matters, because
    /// in a job of `req`, a node chooses its whole message.
    pub(in crate::job) fn upgrade(&mut self, header: &Header) {
        if header.is_playbook() {
            for node in self.failed_with(UNDONE_MESSAGE) {
                self.nodes.set(&node, State::Undone);
            }
        } else if header.is_task() {
            for node in self.failed_with(OTHER_CALLER_MESSAGE) {
                self.nodes.set(&node, State::Running);
                self.messages.remove(&node);
            }
        }
    }

    fn failed_with(&self, message: &str) -> Vec<Identity> {
        let failed = self.in_state(State::Failed);
        failed.filter(|node| self.messages.of(node) == Some(message)).cloned().collect()
    }
}
