//! Lets only nodes start that have just replied to a ping.
//!
//! A ping takes no slot. With one free slot and the queue `a b c`, the window pings `a`. If no reply comes
//! within [`EXPECTED_WITHIN`], it pings `b` and `c` too, and the first of the three that replies gets the
//! slot. So a row of offline nodes costs the others next to no time. When the ping of `a` has timed out, `a`
//! goes to the end of the queue. If it ignores its next ping too, it is *missed*.

use std::time::Duration;

use antiphon_wire::Identity;

use super::node::Phase;
use super::{Change, Window};

/// The time after which the window no longer counts on the reply to a ping.
const EXPECTED_WITHIN: Duration = Duration::from_millis(500);
/// The time by which a ping may precede the end of a slot's pause, so that it adds nothing to that pause.
const LEAD: Duration = Duration::from_secs(1);
/// The time for which a reply shows that a node is online.
const VALID_FOR: Duration = Duration::from_secs(3);
/// The shortest pause between the timeout of a node's first ping and its second one.
const SECOND_TRY_AFTER: Duration = Duration::from_secs(10);

impl Window {
    /// Notes the waiting nodes that have just replied to a discovery or a ping. If all nodes start at once,
    /// these need no further ping.
    pub(crate) fn on_discovered(&mut self, has_replied: impl Fn(&Identity) -> bool) {
        if self.settings.batches.is_none() {
            let names: Vec<_> = self.waiting().filter(|it| has_replied(it)).cloned().collect();
            names.iter().for_each(|name| self.start_without_ping(name));
        }
    }

    /// Returns the nodes to ping now, and notes that they were pinged. Those that `admit` refuses keep their turns.
    pub(in crate::run::rollout) fn take_pings(
        &mut self,
        now: Duration,
        mut admit: impl FnMut(&Identity) -> bool,
    ) -> Vec<Identity> {
        let resting = self.resting_slots.iter().filter(|until| **until > now + LEAD).count();
        let taken = self.tally.slots + resting + self.indexes.ready.len();
        let free = self.size().saturating_sub(taken);
        if free == 0 || !self.may_start() {
            return Vec::new();
        }
        let wanted = free.saturating_add(self.tally.late).saturating_sub(self.tally.pinged);
        let queue = self.indexes.queue.iter().map(|(_, name)| name);
        // Without batches, all nodes are pinged before the first starts.
        let queue = queue.filter(|name| self.settings.batches.is_none() || self.is_admitted(name));
        let queue = queue.filter(|name| admit(name));
        let names: Vec<_> = queue.take(wanted).cloned().collect();
        for name in &names {
            self.update(name, |node| {
                node.phase = Phase::Pinged { at: now, is_late: false };
                node.timer = Some(now + EXPECTED_WITHIN);
            });
        }
        names
    }

    /// Handles the reply to a ping, which may come after its timeout.
    pub(in crate::run::rollout) fn on_pong(&mut self, name: &Identity, now: Duration) {
        // Without batches, a node waits only for the pings of the others.
        let timer = self.settings.batches.map(|_| now + VALID_FOR);
        self.update(name, |node| {
            let is_absent = node.has_ignored_ping && node.is_waiting();
            if matches!(node.phase, Phase::Pinged { .. }) || is_absent {
                (node.phase, node.timer, node.has_ignored_ping) = (Phase::Ready, timer, false);
            }
        });
    }

    /// Returns true if a node has not replied to the ping that was sent at `sent_at`, and needs to.
    pub(in crate::run::rollout) fn awaits_pong(&self, name: &Identity, sent_at: Duration) -> bool {
        let phase = self.nodes.get(name).map(|node| &node.phase);
        matches!(phase, Some(Phase::Pinged { at, .. }) if *at == sent_at)
    }

    /// Handles the timeout of a ping whose reply the window awaits.
    pub(in crate::run::rollout) fn on_ping_timeout(&mut self, name: &Identity, now: Duration) {
        if self.has_ignored_ping(name) {
            self.update(name, |node| node.leave_for(Phase::Missed));
            return self.changes.push((name.clone(), Change::Missed));
        }
        let turn = self.next_turn();
        self.update(name, |node| {
            (node.phase, node.timer) = (Phase::Waiting, Some(now + SECOND_TRY_AFTER));
            (node.turn, node.has_ignored_ping) = (turn, true);
        });
    }

    /// Returns a node to its place in the queue, because its ping or the reply may have been lost.
    pub(in crate::run::rollout) fn ping_again(&mut self, name: &Identity) {
        self.update(name, |node| node.leave_for(Phase::Waiting));
    }

    /// Lets a waiting node start in its turn, although it may be offline.
    pub(in crate::run::rollout) fn start_without_ping(&mut self, name: &Identity) {
        self.update(name, |node| {
            node.leave_for(Phase::Ready);
            node.has_ignored_ping = false;
        });
    }

    /// Returns true if a node was offline when it was last tried.
    fn has_ignored_ping(&self, name: &Identity) -> bool {
        self.nodes.get(name).is_some_and(|node| node.has_ignored_ping)
    }

    /// Returns the nodes that have ignored two pings.
    pub(crate) fn missed(&self) -> impl Iterator<Item = &Identity> {
        let missed = self.nodes.iter().filter(|(_, node)| matches!(node.phase, Phase::Missed));
        missed.map(|(name, _)| name)
    }

    /// Returns true if all nodes start at once, and further replies are expected at any moment. Those of
    /// the client's region then share one request, whose replies can be spread over several connections to the broker.
    pub(super) fn is_gathering(&self) -> bool {
        self.settings.batches.is_none() && self.tally.pinged + self.indexes.queue.len() > 0
    }
}
