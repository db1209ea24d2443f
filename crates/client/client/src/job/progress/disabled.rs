//! The failed nodes on which Puppet is disabled, which a person may want to leave out. Pure.

use antiphon_wire::Identity;

use super::Progress;
use crate::job::state::State;

/// The beginnings of the messages with which such a node refuses `puppet runonce` and `puppet disable`.
/// Without `--wait`, the job has no other sign of the lock.
const REFUSALS: [&str; 2] = ["Puppet is disabled", "Could not disable Puppet: Already disabled"];

impl Progress {
    /// Returns the nodes that have failed only because Puppet is disabled.
    pub(crate) fn disabled_nodes(&self) -> impl Iterator<Item = &Identity> {
        self.in_state(State::Failed).filter(|node| {
            let message = self.messages.of(node).unwrap_or_default();
            // A retried node may hold the lock that this job's own unanswered request has set.
            let has_refused = REFUSALS.iter().any(|refusal| message.starts_with(refusal))
                && !self.nodes.may_have_changed(node);
            self.nodes.is_disabled(node) || has_refused
        })
    }
}
