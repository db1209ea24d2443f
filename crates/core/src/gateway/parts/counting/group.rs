//! The recent members of our region's queue group for replies.
//!
//! A broker discards replies while the group is empty. A report lists the siblings that are members
//! now, and the census takes them for the successors of a gateway that has left. That is wrong if
//! `us-1` drains, and `us-2` joins only some seconds later. So a gateway that has seen the group
//! empty reports the arrival of the next member like a broken connection.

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
    occupancy: Occupancy,
    /// The last time at which replies may have been lost: a connection in the group ended uncleanly,
    /// the cluster may have been split, or the group was empty.
    broken: Option<Duration>,
    /// The time at which each sibling left, if it has. Limit: [`COUNTED_SIBLINGS_MAX`]; beyond it,
    /// the first to have left is forgotten.
    siblings: BTreeMap<Process, Option<Duration>>,
    /// The last time at which a forgotten sibling was in the group.
    forgotten: Option<Duration>,
}

/// Whether the group has a member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Occupancy {
    /// This gateway has not joined on its current connection, and may not have heard all siblings yet.
    #[default]
    Unknown,
    Occupied,
    Empty,
}

impl Group {
    pub(super) fn on_inside(&mut self, now: Duration) {
        self.joined.get_or_insert(now);
        self.has_left = false;
        self.review_occupancy(now);
    }

    pub(super) fn on_outside(&mut self, now: Duration) {
        self.joined = None;
        self.has_left = false;
        self.review_occupancy(now);
    }

    /// Notes that this gateway has no broker, and so cannot see the group.
    pub(super) fn on_disconnected(&mut self) {
        self.occupancy = Occupancy::Unknown;
    }

    /// Notes that this gateway drains, and gets no further reply.
    pub(super) fn on_left(&mut self, now: Duration) {
        self.has_left = true;
        self.review_occupancy(now);
    }

    fn review_occupancy(&mut self, now: Duration) {
        let is_inside = self.joined.is_some() && !self.has_left;
        if self.occupancy == Occupancy::Unknown && !is_inside {
            return;
        }
        let has_member = is_inside || self.siblings.values().any(Option::is_none);
        if has_member && self.occupancy == Occupancy::Empty {
            self.on_broken(now);
        }
        self.occupancy = if has_member { Occupancy::Occupied } else { Occupancy::Empty };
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
        self.review_occupancy(now);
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

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Returns `unbroken_for` at second 10, for a gateway that drains at second 5.
    fn unbroken_for(sibling_joins: Duration) -> Duration {
        let mut group = Group::default();
        let sibling = BTreeSet::from([("us-2".parse().unwrap(), None)]);
        group.on_inside(Duration::ZERO);
        if sibling_joins < SECOND * 5 {
            group.set_siblings(sibling.clone(), sibling_joins);
        }
        group.on_left(SECOND * 5);
        group.set_siblings(sibling, sibling_joins.max(SECOND * 5));
        let reading = Reading { remembered_for: SECOND * 60, ..Reading::default() };
        group.report(Incarnation(1), reading, SECOND * 10).unbroken_for
    }

    #[test]
    fn handover_breaks_the_count_only_if_the_group_was_empty() {
        assert_eq!(unbroken_for(SECOND * 4), SECOND * 60);
        assert_eq!(unbroken_for(SECOND * 7), SECOND * 3);
    }
}
