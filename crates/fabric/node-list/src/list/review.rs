//! The changes that follow from the cluster's servers and from time.
//!
//! Each gateway derives them itself, and they hardly advance a node's date. So a gateway that was cut
//! off from its region cannot convince its siblings that their nodes are gone.

use std::{sync::Arc, time::Duration};

use antiphon_core::{KNOWN_FOR_MAX, Now};

use super::NodeList;
use crate::{
    Ending, NodeCounts,
    node::{State, Twice},
};

/// Time for which a node that has left is remembered.
pub(crate) const KEPT_FOR: Duration = KNOWN_FOR_MAX;
/// Longest time for which a node may be away without a shutdown event before operators see that it has
/// left. Nodes reconnect within this time when their server restarts.
const RETURN_TIME_MAX: Duration = Duration::from_secs(60);
/// Time after its start in which a gateway links with its siblings, and a server that has started with it
/// gets its routes.
const START_TIME: Duration = Duration::from_secs(5);

impl NodeList {
    /// Makes the changes that are due. A driver calls this about once a second.
    pub fn tick(&mut self, now: Now) {
        if self.cluster.expire(now.mono) || self.review_at.is_some_and(|due| due <= now.mono) {
            self.review(now);
        }
    }

    pub(super) fn is_starting(&self, now: Duration) -> bool {
        now < self.started.mono + START_TIME
    }

    pub(super) fn review(&mut self, now: Now) {
        let now = self.correct_for_clock_jump(now);
        self.revision += 1;
        self.follow_servers(now);
        let start_ends = self.is_starting(now.mono).then_some(self.started.mono + START_TIME);
        self.review_at = self.give_up_missed(now.mono).into_iter().chain(start_ends).min();
        if self.cluster.is_whole() {
            self.read_secs = self.cluster.read_secs().min(now.unix.as_secs());
            self.problem.clear();
        } else {
            self.problem = self.cluster.problem().unwrap_or_default();
        }
        self.forget(now.unix);
        self.count();
    }

    /// Misses the nodes of servers that no longer exist, and takes that back for those that do after all.
    fn follow_servers(&mut self, now: Now) {
        let names_all = self.cluster.names_all() && !self.is_starting(now.mono);
        let is_whole = self.cluster.is_whole();
        let reads = self.cluster.own().is_some();
        for node in self.nodes.values_mut().filter(|node| !node.is_seen_to_be_absent()) {
            let server = node.profile.server_id.as_str();
            node.is_unread = !server.is_empty() && self.cluster.is_neglected(server);
            if self.cluster.exists(server) {
                if !node.is_unread {
                    node.seen_secs = now.unix.as_secs();
                }
                node.state = State::Connected;
                continue;
            }
            // An entry of 0.5.0 names no server id. It gets one from any reading that finds the node.
            let was_looked_for = is_whole && (!reads || node.changed_ms <= self.last_begun_ms);
            let is_gone = names_all && (!server.is_empty() || was_looked_for);
            if !is_gone || node.state != State::Connected || node.reading > self.last_reading {
                continue;
            }
            if reads && node.reading == self.last_reading {
                // It has another connection on a server of ours.
                self.schedule.want(now.mono);
            } else {
                node.miss(Ending::ServerGone, now.mono);
                node.twice = Twice::default();
                node.mark_for_copies(&mut self.version);
            }
        }
    }

    /// Shows operators the missed nodes that have stopped, or have not returned in time. Returns when the
    /// next one is due.
    fn give_up_missed(&mut self, now: Duration) -> Option<Duration> {
        let return_time = self.poll.min(RETURN_TIME_MAX);
        let mut next = None;
        for node in self.nodes.values_mut() {
            let State::Missed { ending, since } = node.state else { continue };
            if node.has_stopped() || since + return_time <= now {
                node.state = State::Left(ending);
                // Siblings prefer the entry with the later date.
                node.changed_ms = node.changed_ms.saturating_add(1);
                node.mark_for_copies(&mut self.version);
            } else {
                next = next.into_iter().chain([since + return_time]).min();
            }
        }
        next
    }

    /// Forgets nodes that left long ago and, if the list was full, as many more as there was no room for.
    fn forget(&mut self, now: Duration) {
        if self.calendar.is_trusted() {
            let oldest = now.saturating_sub(KEPT_FOR).as_secs();
            self.nodes.retain(|_, node| !node.has_left() || node.seen_secs >= oldest);
        }
        let omitted = usize::try_from(self.cluster.omitted()).unwrap_or(usize::MAX);
        let excess = self.nodes.len().saturating_add(omitted).saturating_sub(self.nodes_max);
        if excess > 0 {
            let left = self.nodes.iter().filter(|(_, node)| node.has_left());
            let mut left: Vec<_> =
                left.map(|(name, node)| (node.seen_secs, name.clone())).collect();
            left.sort_unstable();
            for (_, name) in left.into_iter().take(excess) {
                self.nodes.remove(&name);
            }
        }
        self.profiles.retain(|profile| Arc::strong_count(profile) > 1);
    }

    fn count(&mut self) {
        let mut counts = NodeCounts { omitted: self.cluster.omitted(), ..NodeCounts::default() };
        for node in self.nodes.values() {
            match node.state {
                State::Connected => counts.connected += 1,
                State::Missed { .. } => {
                    counts.connected += 1;
                    counts.disconnected += 1;
                }
                State::Left(Ending::Silent) => counts.silent += 1,
                State::Left(Ending::Closed | Ending::ServerGone) => counts.left += 1,
            }
            counts.duplicates += u64::from(node.twice.is_lasting());
        }
        self.counts = counts;
    }
}
