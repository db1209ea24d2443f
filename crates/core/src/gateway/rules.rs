//! Rules for requests: the policy in force, the orders of operators, and verified callers.

pub(crate) mod disputes;
pub(crate) mod facts;
pub(crate) mod membership;
pub(crate) mod node_events;
pub(crate) mod orders;
mod orders_log;
pub(crate) mod policing;
pub(crate) mod regions;
pub(crate) mod verification;

use self::{
    membership::Membership, orders::OrderState, policing::Policing, regions::Inflow,
    verification::Verification,
};
use crate::{Config, Now, RegionId};

/// The rules that decide about requests, besides routes.
#[derive(Debug)]
pub(crate) struct Rules {
    pub(crate) policing: Policing,
    pub(crate) orders: OrderState,
    pub(crate) verification: Verification,
    pub(crate) membership: Membership,
    inflow: Inflow,
}

impl Rules {
    /// Creates the rules of a gateway that starts now. It allows everything.
    pub(crate) fn new(config: &Config, now: Now) -> Self {
        Self {
            policing: Policing::new(config.region.clone()),
            orders: OrderState::new(config.region.clone(), now),
            verification: Verification::default(),
            membership: Membership::new(config),
            inflow: Inflow::default(),
        }
    }

    /// Returns true if no frames may use the links with this region.
    pub(crate) fn avoids_links_with(&self, region: &RegionId, ours: &RegionId) -> bool {
        self.orders.has_disabled_links(region) || self.shuts_out(region, ours)
    }

    /// Returns true if the policy or the list of regions shuts a region out.
    pub(crate) fn shuts_out(&self, region: &RegionId, ours: &RegionId) -> bool {
        self.policing.policy().shuts_out(region, ours) || self.membership.shuts_out(region, ours)
    }
}
