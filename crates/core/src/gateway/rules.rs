//! Rules for requests: the policy in force, the orders of operators, and verified callers.

pub(crate) mod disputes;
pub(crate) mod facts;
pub(crate) mod halts;
mod listing;
pub(crate) mod membership;
pub(crate) mod node_events;
mod ordering;
pub(crate) mod orders;
pub(crate) mod policing;
pub(crate) mod regions;
pub(crate) mod verification;

use self::{
    membership::Membership, orders::OrderState, policing::Policing, regions::Inflow,
    verification::Verification,
};
use crate::{
    Config, Now, RegionId, Rejection,
    gateway::{
        message::decide::{DecisionInput, OperatorIntent},
        rules::halts::check_halts,
    },
};

/// The rules that decide about requests, besides routes.
#[derive(Debug)]
pub(crate) struct Rules {
    ours: RegionId,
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
            ours: config.region.clone(),
            policing: Policing::new(config.region.clone()),
            orders: OrderState::new(config.region.clone(), now),
            verification: Verification::default(),
            membership: Membership::new(config),
            inflow: Inflow::default(),
        }
    }

    /// Returns true if no frames may use the links with this region.
    pub(crate) fn avoids_links_with(&self, region: &RegionId) -> bool {
        self.orders.has_disabled_links(region) || self.shuts_out(region)
    }

    /// Returns true if the policy or the list of regions shuts a region out.
    pub(crate) fn shuts_out(&self, region: &RegionId) -> bool {
        self.policing.policy().shuts_out(region, &self.ours)
            || self.membership.shuts_out(region, &self.ours)
    }

    /// Returns the policy and the orders in force.
    pub(crate) fn intent(&self) -> OperatorIntent<'_> {
        OperatorIntent { policy: self.policing.policy(), orders: self.orders.in_force() }
    }

    /// Checks whether the request may leave this region at all, whatever its destination.
    ///
    /// Checks that look only at the request belong here: halts of a caller or a collective, and
    /// rate limits (checked, not spent). Whether a local service took the request is checked last,
    /// in [`crate::Gateway::choose_service`].
    pub(crate) fn check_departure(&self, asked: &DecisionInput<'_>) -> Result<(), Rejection> {
        // Only another region itself knows which halts it follows, and its rules.
        if *asked.origin != self.ours {
            return Ok(());
        }
        check_halts(asked.intent.orders, asked.head)?;
        self.policing.check_rate(asked)
    }
}
