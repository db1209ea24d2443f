//! Rules for requests: the policy in force, the orders of operators, and verified callers.

pub(crate) mod facts;
pub(crate) mod node_events;
pub(crate) mod orders;
mod orders_log;
pub(crate) mod policing;
pub(crate) mod regions;
pub(crate) mod verification;

use self::{orders::OrderState, policing::Policing, regions::Inflow, verification::Verification};
use crate::{Now, RegionId};

/// The rules that decide about requests, besides routes.
#[derive(Debug)]
pub(crate) struct Rules {
    pub(crate) policing: Policing,
    pub(crate) orders: OrderState,
    pub(crate) verification: Verification,
    inflow: Inflow,
}

impl Rules {
    /// Creates the rules of a gateway that starts now. It allows everything.
    pub(crate) fn new(ours: RegionId, now: Now) -> Self {
        Self {
            policing: Policing::default(),
            orders: OrderState::new(ours, now.unix),
            verification: Verification::default(),
            inflow: Inflow::default(),
        }
    }

    /// Returns true if no frames may use the links with this region.
    pub(crate) fn avoids_links_with(&self, region: &RegionId, ours: &RegionId) -> bool {
        self.orders.has_disabled_links(region) || self.policing.policy.shuts_out(region, ours)
    }
}
