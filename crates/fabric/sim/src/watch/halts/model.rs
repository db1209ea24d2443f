//! The halts that should be in force, by the rules of the manual.
//!
//! The model sees the commands that a gateway has heard of, and their suppliers. It does not read the
//! names in orders, and leaves out halts with an end, because these depend on clocks.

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

/// One copy of a command, at a gateway or at its peer.
pub(super) struct Heard<'a> {
    pub(super) command: &'a Command,
    /// The regions that pass it on without a valid signature, and so could have invented it.
    pub(super) suppliers: Vec<RegionId>,
}

/// A gateway, and the commands about one subject that it has heard of.
pub(super) struct Observer<'a> {
    pub(super) region: &'a RegionId,
    pub(super) policy: &'a Policy,
    pub(super) sites: &'a Spokes,
    /// True if the gateway is in a site that is not declared, and has never heard all its seeds.
    pub(super) is_unaware_site: bool,
    /// The regions that the gateway's list has removed.
    pub(super) removed: BTreeSet<&'a RegionId>,
    pub(super) heard: Vec<Heard<'a>>,
}

impl Observer<'_> {
    /// Returns the halts without an end that should be in force.
    pub(super) fn in_force(&self) -> BTreeSet<OrderId> {
        let halts = self.accepted().map(|command| &command.entry);
        let halts = halts.filter(|halt| halt.order.is_stop && halt.order.is_forever());
        halts
            .map(OrderEntry::id)
            .filter(|halt| self.follows(&halt.region) && !self.has_ended(halt))
            .collect()
    }

    /// Returns the commands that a new one at this gateway should end.
    pub(super) fn ended_by(&self, given: &OrderGiven) -> BTreeSet<OrderId> {
        let mut ends = BTreeSet::new();
        for own in self.own() {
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

    /// Returns true if a first start decides about the effect of this site's lift. Either the site does
    /// not know its role yet, or it has got the halt from another site at that time.
    pub(super) fn is_undecided(&self) -> bool {
        self.own().flat_map(|command| &command.ends).any(|ended| {
            (self.is_unaware_site && ended.region != *self.region)
                || self.sites.separates(self.region, &ended.region)
        })
    }

    fn own(&self) -> impl Iterator<Item = &Command> {
        let commands = self.heard.iter().map(|heard| heard.command);
        commands.filter(|command| command.entry.region == *self.region)
    }

    /// Returns the commands whose suppliers are all followed.
    fn accepted(&self) -> impl Iterator<Item = &Command> {
        let is_accepted = |heard: &&Heard<'_>| heard.suppliers.iter().all(|it| self.follows(it));
        self.heard.iter().filter(is_accepted).map(|heard| heard.command)
    }

    fn follows(&self, region: &RegionId) -> bool {
        let ignores_sites =
            self.policy.follow_halts.leaves_out_sites() && !self.sites.contains(self.region);
        region == self.region
            || (self.policy.follow_halts.includes(region)
                && !(ignores_sites && self.sites.contains(region))
                && !self.policy.shut_out.contains(region)
                && !self.removed.contains(region))
    }

    fn has_ended(&self, halt: &OrderId) -> bool {
        self.accepted().filter(|command| command.ends.contains(halt)).any(|command| {
            let by = &command.entry.region;
            *by == halt.region
                || (self.policy.halts == Halts::Shared
                    && self.follows(by)
                    && !self.sites.contains(by))
        })
    }
}
