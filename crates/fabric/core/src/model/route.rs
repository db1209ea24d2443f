//! The route to another gateway, or to a region.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::model::id::GatewayId;

/// Limit on the cost of a link that works, so that no sum of such costs reaches [`SUSPECT_COST`].
pub const LINK_COST_MAX: u32 = 100_000_000;
/// Extra cost of a suspect link. Any route over working links is better, but this one is better
/// than none.
pub const SUSPECT_COST: u32 = 1_000_000_000;

/// The route to a gateway or to a region.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Route {
    /// The total cost of the links.
    pub cost: u32,
    /// The peers through which the route has this cost. Flows are distributed over them. Never
    /// empty.
    pub next_hops: BTreeSet<GatewayId>,
    /// The nearest gateways at the destination.
    pub ends: BTreeSet<GatewayId>,
    /// The peer to use while none of the next hops can be used. `None` if every other peer might
    /// send frames back.
    #[serde(default)]
    pub backup: Option<Backup>,
}

impl Route {
    /// Returns true if the route leads over a suspect link, because there is no other.
    #[must_use]
    pub fn is_suspect(&self) -> bool {
        self.cost >= SUSPECT_COST
    }
}

/// A loop-free alternate: a peer whose own shortest paths to the destination avoid this gateway
/// (RFC 5286, inequality 1).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Backup {
    /// The peer. It is not one of the next hops.
    pub next_hop: GatewayId,
    /// The total cost of the links through this peer.
    pub cost: u32,
    /// True if the paths of this peer also avoid the next hops. Then the backup works even if a
    /// next hop is dead (RFC 5286, inequality 3).
    pub node_protecting: bool,
}
