//! The regions whose orders count at one gateway.

use std::collections::BTreeSet;

use crate::{
    Spokes,
    model::{
        id::RegionId,
        order::{OrderEntry, Stop},
        policy::{Halts, Policy},
    },
};

/// The settings that decide whose orders count.
#[derive(Clone, Copy, Debug)]
pub(super) struct Following<'a> {
    pub(super) ours: &'a RegionId,
    pub(super) policy: &'a Policy,
    /// The spokes of this hub.
    pub(super) spokes: &'a Spokes,
    /// The spokes of other hubs.
    pub(super) sites: &'a BTreeSet<RegionId>,
    /// The spokes that the seeds of this site name. It is empty at other gateways.
    pub(super) notices: &'a [Spokes],
}

impl Following<'_> {
    /// Returns true if an order counts here. An order about links counts at both of its ends, and a
    /// halt counts where its region is followed. A region that supplies an order without a valid
    /// signature may have invented it, so that region must be followed too.
    pub(super) fn follows(self, entry: &OrderEntry) -> bool {
        let is_followed =
            |region: &RegionId| region == self.ours || self.policy.follows_halts_of(region);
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

    /// Returns true if an order can end the halts of other regions here. That of a spoke cannot,
    /// because it does not reach the other spokes.
    pub(super) fn lifts_for_all(self, entry: &OrderEntry) -> bool {
        self.is_shared(&entry.order.stop)
            && self.follows(entry)
            && !entry.sources().any(|region| self.is_other_spoke(region))
    }

    fn is_other_spoke(self, region: &RegionId) -> bool {
        self.spokes.contains(region)
            || self.sites.contains(region)
            || Spokes::all_separate(self.notices, self.ours, region)
    }

    /// Returns true if the orders of all regions about this matter count together.
    pub(super) fn is_shared(self, stop: &Stop) -> bool {
        stop.is_halt() && self.policy.halts == Halts::Shared
    }
}
