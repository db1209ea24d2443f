//! The conditions under which this gateway belongs in the queue groups.

use std::time::Duration;

use super::Profile;
use crate::{GatewayState, Now, gateway::parts::broker::queue_groups::JoinConditions};

impl Profile<'_> {
    /// Returns when this gateway may join although it has exchanged no adverts.
    pub(crate) fn join_deadline(&self) -> Option<Duration> {
        let waits = self.broker.is_up()
            && self.broker.queue_groups().is_apart()
            && self.state != GatewayState::Draining;
        if !waits || self.is_synchronised() {
            return None;
        }
        let due = self.broker.since() + self.join_wait();
        // A gateway that stays out in favour of a sibling need not be woken.
        self.join_conditions(Now { mono: due, ..Now::default() }).should_be_in(false).then_some(due)
    }

    pub(crate) fn join_conditions(&self, now: Now) -> JoinConditions {
        let cut_off = self.view.reachable_regions() == 0;
        // A new gateway does not know yet which regions hear its clients without the fabric.
        let is_listening = self.state == GatewayState::Starting && self.siblings.is_listening();
        JoinConditions {
            broker: self.broker.is_up(),
            draining: self.state == GatewayState::Draining
                || self.view.config.is_standby
                || self.rules.exclusion().is_some(),
            synchronised: self.is_synchronised()
                && !is_listening
                && !self.rules.start().is_waiting(),
            waited: now.mono.saturating_sub(self.broker.since()),
            join_alone: self.join_wait(),
            cut_off,
            sibling_connected: cut_off
                && self
                    .siblings
                    .sibling_is_connected(self.view.adverts.database(), self.view.peers),
        }
    }

    /// Returns the longest time for which this gateway waits before it joins. A hub waits until each
    /// spoke has had time to dial it again.
    fn join_wait(&self) -> Duration {
        let periods = &self.view.config.periods;
        let spokes = if self.siblings.lacks_links_to_spokes_of_sibling(self.view) {
            periods.dial_backoff_max
        } else {
            Duration::ZERO
        };
        periods.join_alone + spokes
    }

    /// Returns true if adverts have been exchanged with another region, or with a sibling if no
    /// other region is known. Otherwise a sibling is not enough: messages that this gateway took
    /// because of the sibling's links would have no route if the sibling left next, as in a rolling
    /// restart. Cost: if only siblings can be reached, joining waits for
    /// [`crate::Periods::join_alone`].
    fn is_synchronised(&self) -> bool {
        let mut peers = self.view.peers.values().filter(|peer| peer.is_synchronised()).peekable();
        let ours = self.view.region();
        let alone =
            || !self.view.adverts.database().topologies().any(|(_, region, _)| region != ours);
        peers.peek().is_some()
            && (peers.any(|peer| peer.region() != ours) || alone())
            && !self.siblings.lacks_links_to_spokes_of_sibling(self.view)
    }
}
