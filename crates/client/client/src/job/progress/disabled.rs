//! The failed nodes on which Puppet is disabled, which a person may want to leave out. Pure.

use antiphon_wire::Identity;

use super::Progress;
use crate::job::{Remark, State};

impl Progress {
    /// Returns the nodes that have failed only because Puppet is disabled.
    pub(crate) fn disabled_nodes(&self) -> impl Iterator<Item = &Identity> {
        self.in_state(State::Failed).filter(|node| {
            // A retried node may hold the lock that this job's own unanswered request has set.
            let has_refused = self.remarks.get(*node) == Some(&Remark::PuppetLocked)
                && !self.nodes.may_have_changed(node);
            self.nodes.is_disabled(node) || has_refused
        })
    }
}
