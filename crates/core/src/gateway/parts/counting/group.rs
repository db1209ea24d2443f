//! The recent members of our region's queue group for replies.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::taken::Reading;
use crate::{COUNTED_SIBLINGS_MAX, CountReport, CountedSibling, GatewayId, Incarnation};

/// A gateway, with its incarnation if that is known.
pub(super) type Process = (GatewayId, Option<Incarnation>);

/// The history of the group, as this gateway has seen it.
#[derive(Debug, Default)]
pub(crate) struct Group {
    /// The time at which this gateway joined. It stays during a drain.
    joined: Option<Duration>,
    has_left: bool,
    /// The last time that a connection in the group has ended in disorder, or a split was possible.
    broken: Option<Duration>,
    /// The time at which each sibling left, if it has. Limit: [`COUNTED_SIBLINGS_MAX`]; beyond it,
    /// the first to have left is forgotten.
    siblings: BTreeMap<Process, Option<Duration>>,
    /// The last time at which a forgotten sibling was in the group.
    forgotten: Option<Duration>,
}

impl Group {
    pub(super) fn on_inside(&mut self, now: Duration) {
        self.joined.get_or_insert(now);
        self.has_left = false;
    }

    pub(super) fn on_outside(&mut self) {
        self.joined = None;
        self.has_left = false;
    }

    /// Notes that this gateway drains, and gets no further reply.
    pub(super) fn on_left(&mut self) {
        self.has_left = true;
    }

    pub(super) fn has_left(&self) -> bool {
        self.has_left
    }

    pub(crate) fn on_broken(&mut self, now: Duration) {
        self.broken = Some(now);
    }

    /// Sets the siblings that may be in the group now.
    pub(crate) fn set_siblings(&mut self, members: BTreeSet<Process>, now: Duration) {
        for left in self.siblings.values_mut() {
            left.get_or_insert(now);
        }
        self.siblings.extend(members.into_iter().map(|member| (member, None)));
        while self.siblings.len() > COUNTED_SIBLINGS_MAX {
            let first = self.siblings.values().map(|left| left.unwrap_or(now)).min();
            self.siblings.retain(|_, left| Some(left.unwrap_or(now)) != first);
            self.forgotten = first;
        }
    }

    pub(super) fn report(
        &self,
        incarnation: Incarnation,
        reading: Reading,
        now: Duration,
    ) -> CountReport {
        let longest = reading.remembered_for;
        let since = |at: Duration| now.saturating_sub(at).min(longest);
        let siblings = self.siblings.iter().map(|((gateway, incarnation), left)| CountedSibling {
            gateway: gateway.clone(),
            incarnation: *incarnation,
            absent_for: left.map(since),
        });
        CountReport {
            incarnation,
            senders: reading.senders,
            remembered_for: self.forgotten.map_or(longest, since),
            unbroken_for: self.broken.map_or(longest, since),
            member_for: self.joined.map_or(Duration::ZERO, since),
            has_left: self.has_left,
            tally: None,
            siblings: siblings.filter(|sibling| sibling.absent_for != Some(longest)).collect(),
        }
    }
}
