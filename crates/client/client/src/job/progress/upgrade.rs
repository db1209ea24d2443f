//! Recovers the facts that earlier releases have stored only as messages. Pure.

use antiphon_playbook::ActionRules;
use antiphon_wire::Identity;

use super::Progress;
use crate::job::header::Header;
use crate::job::open::Work;
use crate::job::remark::Remark;
use crate::job::state::State;

/// The message that 0.7.0 has stored for a node whose steps a playbook has only undone.
const UNDONE_MESSAGE: &str = "its steps were undone, because the run has failed or was stopped";
/// The message of a node that has refused to report the state of its task.
const OTHER_CALLER_MESSAGE: &str = "the task was started by another caller";
/// The message by which 0.10.0 has marked a node that keeps its cached catalog.
const CACHED_CATALOG_MESSAGE: &str = "Puppet applied its cached catalog, because of the node's puppet.conf. The input use_cached_catalog=false fetches a new one, and use_cached_catalog=true accepts the cached one";
/// The message by which it has marked a node that the job of `--from-job` may have changed again.
const OVERTAKEN_MESSAGE: &str =
    "the job of --from-job may have changed it after this job had asked it";
/// The beginning of the note that 0.10.0 has stored for an unconfirmed Puppet run.
const UNCONFIRMED_NOTE: &str = "unconfirmed";

impl Progress {
    /// Completes the state that was read from a file with this header.
    pub(in crate::job) fn upgrade(&mut self, header: &Header) {
        if header.definition().is_none_or(|definition| definition.revision.is_none()) {
            self.correct_failures(header);
            self.derive_remarks(header);
        }
    }

    fn derive_remarks(&mut self, header: &Header) {
        let (agent, action) = Work::request_in(header.action()).unwrap_or_default();
        let rules = ActionRules::of(agent, action);
        for (node, state) in self.nodes.iter() {
            let remark = self.messages.of(node).and_then(|message| {
                if state == State::Done {
                    message.starts_with(UNCONFIRMED_NOTE).then_some(Remark::Unconfirmed)
                } else if state != State::Failed {
                    None
                } else if message == CACHED_CATALOG_MESSAGE {
                    Some(Remark::CachedCatalog)
                } else if message == OVERTAKEN_MESSAGE {
                    Some(Remark::Overtaken)
                } else {
                    Remark::of_refusal(rules, message)
                }
            });
            self.remarks.extend(remark.map(|remark| (node.clone(), remark)));
        }
    }

    /// Gives their true state to the nodes that 0.7.0 has stored as failed, although they have not failed. The
    /// kind of job matters, because in a job of `req`, a node chooses its whole message.
    fn correct_failures(&mut self, header: &Header) {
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
