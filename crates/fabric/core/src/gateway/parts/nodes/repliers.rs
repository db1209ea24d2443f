//! The nodes whose replies have passed this gateway recently. Each sibling gets a share of the
//! replies and all shutdown events, so a region expects nodes while any of its gateways does.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_wire::Collective;

use crate::{IdentityHash, model::hints::identity_map::IdentityMap};

/// Limit on the nodes, over all collectives. Beyond it, a node is noted only if no other one runs in its
/// collective, and replaces the stopped ones there.
const NODES_MAX: usize = 65_536;
/// Time after a shutdown event within which the node's last replies may still arrive.
const LATE_REPLY: Duration = Duration::from_secs(5);
/// Least time between two searches for old entries.
const EXPIRY_SPACING: Duration = Duration::from_secs(600);

#[derive(Debug, Default)]
pub(super) struct Repliers {
    /// The nodes of the exported collectives. An entry stays when its nodes are gone.
    collectives: BTreeMap<Collective, Group>,
    len: usize,
    /// A time that is not later than the last reply of any of the nodes.
    oldest_reply: Option<Duration>,
    /// The earliest time for the next search for old entries.
    spaced_until: Duration,
}

#[derive(Debug, Default)]
struct Group {
    nodes: IdentityMap<Replier>,
    /// The number of those that have not announced their stop.
    running: usize,
}

#[derive(Clone, Copy, Debug)]
struct Replier {
    replied: Duration,
    stopped: Option<Duration>,
}

impl Repliers {
    /// Returns the state in which no node is expected in these collectives.
    pub(super) fn none_in(collectives: &BTreeSet<Collective>) -> Self {
        let collectives = collectives.iter().map(|name| (name.clone(), Group::default())).collect();
        Self { collectives, ..Self::default() }
    }

    /// Returns whether nodes should answer in a collective, or `None` if none has ever replied here.
    pub(super) fn are_expected(&self, collective: &Collective) -> Option<bool> {
        self.collectives.get(collective).map(|group| group.running > 0)
    }

    pub(super) fn next_deadline(&self, known_for: Duration) -> Option<Duration> {
        self.oldest_reply.map(|replied| (replied + known_for).max(self.spaced_until))
    }

    /// Notes a reply. Returns true if no node was expected in the collective before.
    pub(super) fn on_reply(
        &mut self,
        collective: &Collective,
        node: IdentityHash,
        now: Duration,
    ) -> bool {
        let group = self.collectives.entry(collective.clone()).or_default();
        let was_idle = group.running == 0;
        if let Some(known) = group.nodes.get_mut(node) {
            known.replied = now;
            let runs_again =
                known.stopped.take_if(|stopped| *stopped + LATE_REPLY <= now).is_some();
            group.running += usize::from(runs_again);
        } else if self.len < NODES_MAX || was_idle {
            if self.len >= NODES_MAX {
                self.len -= std::mem::take(&mut group.nodes).len();
            }
            group.nodes.insert(node, Replier { replied: now, stopped: None });
            group.running += 1;
            self.len += 1;
            self.oldest_reply.get_or_insert(now);
        }
        was_idle && group.running > 0
    }

    /// Notes the time of a node's stop, or its start, in the collectives in which it has replied. Returns
    /// true if that changes whether nodes are expected in one of them.
    pub(super) fn set_stopped(&mut self, node: IdentityHash, stopped: Option<Duration>) -> bool {
        let mut has_changed = false;
        for group in self.collectives.values_mut() {
            let Some(known) = group.nodes.get_mut(node) else { continue };
            let others = group.running - usize::from(known.stopped.is_none());
            has_changed |= others == 0 && known.stopped.is_none() != stopped.is_none();
            known.stopped = stopped;
            group.running = others + usize::from(stopped.is_none());
        }
        has_changed
    }

    /// Forgets the nodes that have not replied for `known_for`. Returns true if that was due.
    pub(super) fn expire(&mut self, known_for: Duration, now: Duration) -> bool {
        if self.next_deadline(known_for).is_none_or(|due| now < due) {
            return false;
        }
        for group in self.collectives.values_mut() {
            group.nodes.retain(|_, node| now < node.replied + known_for);
            group.running = group.nodes.values().filter(|node| node.stopped.is_none()).count();
        }
        let nodes = self.collectives.values().flat_map(|group| group.nodes.values());
        self.len = nodes.clone().count();
        self.oldest_reply = nodes.map(|node| node.replied).min();
        self.spaced_until = now + EXPIRY_SPACING;
        true
    }
}
