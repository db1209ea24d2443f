//! The done nodes whose Puppet run only looks successful, because its log was missing.
//!
//! Such a node stays done, so that the job finishes and nothing stops. Its message is the mark.

use antiphon_wire::Identity;

use super::{Job, Progress, State};

impl Progress {
    /// The beginning of the message of such a node. Stored jobs are recognised by it.
    pub(crate) const UNCONFIRMED: &str = "unconfirmed";

    pub(crate) fn unconfirmed(&self) -> impl Iterator<Item = &Identity> {
        self.in_state(State::Done).filter(|node| {
            self.messages.of(node).is_some_and(|message| message.starts_with(Self::UNCONFIRMED))
        })
    }
}

impl Job {
    /// Returns true if this command has obtained an unconfirmed result.
    pub(crate) fn has_new_unconfirmed_nodes(&self) -> bool {
        self.progress.unconfirmed().any(|node| self.current.contains(node))
    }

    /// Returns the nodes for which earlier commands have obtained one.
    pub(crate) fn earlier_unconfirmed_nodes(&self) -> impl Iterator<Item = &Identity> {
        self.progress.unconfirmed().filter(|node| !self.current.contains(*node))
    }
}
