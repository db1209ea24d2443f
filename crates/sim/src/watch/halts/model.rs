//! The halts that should be in force, by the rules of the manual.
//!
//! The model sees which commands a gateway has heard of. It reads neither signatures nor the names in
//! orders, and leaves out halts with an end, because these depend on clocks.

use std::collections::BTreeSet;

use antiphon_core::{
    OrderEntry, OrderGiven, OrderId, OrderTerms, RegionId, Spokes,
    policy::{Halts, Policy},
};

/// A command that a gateway has accepted.
#[derive(Clone, Debug)]
pub(super) struct Command {
    pub(super) entry: OrderEntry,
    /// The commands that it should end, with those that its region had ended before.
    pub(super) ends: BTreeSet<OrderId>,
}

/// A gateway, and the commands about one subject that it has heard of.
pub(super) struct Observer<'a> {
    pub(super) region: &'a RegionId,
    pub(super) policy: &'a Policy,
    pub(super) sites: &'a Spokes,
    /// The regions that the gateway's list has removed.
    pub(super) removed: BTreeSet<&'a RegionId>,
    pub(super) heard: Vec<&'a Command>,
}

impl Observer<'_> {
    /// Returns the halts without an end that should be in force.
    pub(super) fn in_force(&self) -> BTreeSet<OrderId> {
        let halts = self.heard.iter().map(|command| &command.entry);
        let halts = halts.filter(|halt| halt.order.is_stop && halt.order.is_forever());
        halts
            .map(OrderEntry::id)
            .filter(|halt| self.follows(&halt.region) && !self.has_ended(halt))
            .collect()
    }

    /// Returns the commands that a new one at this gateway should end.
    pub(super) fn ended_by(&self, given: &OrderGiven) -> BTreeSet<OrderId> {
        let mut ends = BTreeSet::new();
        for own in self.heard.iter().filter(|command| command.entry.region == *self.region) {
            ends.insert(own.entry.id());
            ends.extend(own.ends.iter().cloned());
        }
        if !given.is_stop
            && given.terms != OrderTerms::OwnOnly
            && self.policy.halts == Halts::Shared
        {
            ends.extend(self.in_force());
        }
        ends
    }

    /// Returns true if this is a site that has tried to lift another region's halt. That succeeds, for
    /// the site alone, only while it does not know that it is one.
    pub(super) fn is_undecided(&self) -> bool {
        let own = self.heard.iter().filter(|command| command.entry.region == *self.region);
        self.sites.contains(self.region)
            && own.flat_map(|command| &command.ends).any(|ended| ended.region != *self.region)
    }

    fn follows(&self, region: &RegionId) -> bool {
        region == self.region
            || (self.policy.follow_halts.includes(region)
                && !self.policy.shut_out.contains(region)
                && !self.removed.contains(region))
    }

    fn has_ended(&self, halt: &OrderId) -> bool {
        self.heard.iter().filter(|command| command.ends.contains(halt)).any(|command| {
            let by = &command.entry.region;
            *by == halt.region
                || (self.policy.halts == Halts::Shared
                    && self.follows(by)
                    && !self.sites.contains(by))
        })
    }
}
