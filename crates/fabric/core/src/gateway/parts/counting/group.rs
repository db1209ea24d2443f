//! The recent members of our region's queue group for replies.
//!
//! A broker discards replies while the group is empty. So if a gateway drains during a search, the
//! count is complete only if a *successor* was already in the group when that gateway left. The
//! census takes the siblings that its report names as present for such successors.
//!
//! Suppose that `us-1` drains, and `us-2` joins a second later. `us-2` may have taken replies, so its
//! report is needed, but it is not a successor. The same holds for a sibling that merely may have been
//! a member. The report of `us-1` therefore names these as having been in the group until just now.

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
    /// The last time at which replies may have been lost: a connection in the group ended uncleanly,
    /// the cluster may have been split, or the group was empty.
    broken: Option<Duration>,
    /// The time at which each sibling left, if it has. Limit: [`COUNTED_SIBLINGS_MAX`]; beyond it,
    /// the first to have left is forgotten.
    siblings: BTreeMap<Process, Option<Duration>>,
    /// The siblings that have announced that they are members. After a drain, only those that have
    /// been members ever since: the successors. Limit: [`crate::Limits::gateways_max`].
    announced: BTreeSet<Process>,
    /// The last time at which a forgotten sibling was in the group.
    forgotten: Option<Duration>,
}

impl Group {
    pub(super) fn on_inside(&mut self, now: Duration) {
        // After a cancelled drain, the earlier membership does not count.
        if std::mem::take(&mut self.has_left) || self.joined.is_none() {
            self.joined = Some(now);
        }
    }

    pub(super) fn on_outside(&mut self, now: Duration) {
        // A sibling that has drained may have named this gateway as its successor.
        if self.joined.take().is_some() && self.announced.is_empty() {
            self.on_broken(now);
        }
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

    /// Sets the siblings that may be in the group now, and those of them that have announced it.
    pub(crate) fn set_siblings(
        &mut self,
        members: BTreeSet<Process>,
        announced: &BTreeSet<GatewayId>,
        now: Duration,
    ) {
        let is_announced = |member: &&Process| {
            announced.contains(&member.0) && (!self.has_left || self.announced.contains(member))
        };
        self.announced = members.iter().filter(is_announced).cloned().collect();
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
        let siblings = self.siblings.iter().map(|(process, left)| {
            let is_no_successor = self.has_left && !self.announced.contains(process);
            let (gateway, incarnation) = process.clone();
            let absent_for = left.or(is_no_successor.then_some(now)).map(since);
            CountedSibling { gateway, incarnation, absent_for }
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

    fn set_sibling(group: &mut Group, has_announced: bool, now: Duration) {
        let name: GatewayId = "us-2".parse().unwrap();
        let announced = BTreeSet::from_iter(has_announced.then(|| name.clone()));
        group.set_siblings([(name, None)].into(), &announced, now);
    }

    fn report(group: &Group) -> CountReport {
        let reading = Reading { remembered_for: SECOND * 60, ..Reading::default() };
        group.report(Incarnation(1), reading, SECOND * 10)
    }

    #[test]
    fn successor_must_have_announced_its_membership_before_the_drain() {
        for (has_announced, absent_for) in [(true, None), (false, Some(Duration::ZERO))] {
            let mut group = Group::default();
            group.on_inside(Duration::ZERO);
            set_sibling(&mut group, has_announced, SECOND);
            group.on_left();
            set_sibling(&mut group, true, SECOND * 2);

            assert_eq!(report(&group).siblings[0].absent_for, absent_for);
        }
    }

    #[test]
    fn membership_begins_again_after_a_cancelled_drain() {
        let mut group = Group::default();
        group.on_inside(Duration::ZERO);
        group.on_left();
        group.on_inside(SECOND * 7);

        assert_eq!(report(&group).member_for, SECOND * 3);
    }

    #[test]
    fn last_member_breaks_the_count_if_it_leaves_without_a_drain() {
        let mut group = Group::default();
        group.on_inside(Duration::ZERO);
        group.on_outside(SECOND * 6);
        group.on_inside(SECOND * 7);

        assert_eq!(report(&group).unbroken_for, SECOND * 4);
    }
}
