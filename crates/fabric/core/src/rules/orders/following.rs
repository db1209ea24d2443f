//! Decides whose orders a gateway follows, and whose lifts can end the halts of other regions
//! there.

use crate::model::{
    id::RegionId,
    order::{OrderEntry, Stop},
    policy::{Halts, Policy},
    sites::Sites,
};

/// The settings that decide whose orders count.
#[derive(Clone, Copy, Debug)]
pub(super) struct FollowRules<'a> {
    pub(super) ours: &'a RegionId,
    pub(super) policy: &'a Policy,
    pub(super) sites: &'a Sites,
}

impl FollowRules<'_> {
    /// Returns true if an order counts here. An order about links counts at both of its ends, and a
    /// halt counts where its region is followed. A region that supplies an order without a valid
    /// signature may have invented it, so that region must be followed too.
    pub(super) fn follows(self, entry: &OrderEntry) -> bool {
        let ignores_sites =
            self.policy.follow_halts.leaves_out_sites() && !self.sites.contains(self.ours);
        let is_followed = |region: &RegionId| {
            self.policy.counts_halts_of(region, self.ours)
                && !(ignores_sites && self.sites.contains(region))
        };
        let counts = match &entry.order.stop {
            _ if entry.region == *self.ours => true,
            Stop::Link { with } => {
                with == self.ours && !self.policy.shut_out.contains(&entry.region)
            }
            Stop::Forwarding { .. } => false,
            Stop::Collective { .. } | Stop::Caller { .. } | Stop::Pair { .. } => {
                is_followed(&entry.region)
            }
        };
        counts && entry.suppliers.iter().all(is_followed)
    }

    /// Returns true if a lift can end another region's halt at this gateway. A site's lift cannot,
    /// because it does not reach the other sites, which would then disagree with the rest.
    pub(super) fn may_lift(self, lift: &OrderEntry, halt: &OrderEntry) -> bool {
        // A site may have received another site's halt before it learnt that they are both sites.
        // The other site's lift can no longer reach it, so its own lift has to count.
        let is_stranded = self.sites.is_apart(&halt.region);
        let counts = |region| !self.sites.contains(region) || (region == self.ours && is_stranded);
        self.is_shared(&lift.order.stop) && self.follows(lift) && lift.sources().all(counts)
    }

    /// Returns true if this is a kind of order that one region may lift for another.
    pub(super) fn is_shared(self, stop: &Stop) -> bool {
        stop.is_halt() && self.policy.halts == Halts::Shared
    }
}
