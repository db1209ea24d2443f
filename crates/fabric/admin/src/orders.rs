//! The queries of `halt` and `resume`, and the words in which halts are named.

use antiphon_core::{
    GatewayId, Order, OrderEffect, OrderGiven, OrderId, OrderView, RegionId, Stop,
};
use antiphon_identity::{Date, UnixTime};
use serde::{Deserialize, Serialize};

/// Schema of the effects of orders.
pub const EFFECTS_SCHEMA: &str = "antiphon.order-effects.v1";

/// An order whose terms are not the usual ones. A gateway that lacks those terms refuses this form.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OrderWithTerms {
    /// The order with its terms.
    pub order: OrderGiven,
}

/// Names a halt by its subject, region, reason and end.
#[must_use]
pub fn name_halt(region: &RegionId, halt: &Order) -> String {
    let reason = if halt.reason.is_empty() { "no reason given" } else { &halt.reason };
    let end = if halt.is_forever() {
        "forever".to_owned()
    } else {
        format!("until {}", Date(UnixTime::since_unix_epoch(halt.until)))
    };
    format!("the halt of {} by region {region} ({reason}; {end})", halt.stop)
}

/// Returns the warning that a change puts a halt in force.
#[must_use]
pub fn warn_of_return(halt: &OrderView) -> String {
    let name = name_halt(&halt.region, &halt.order);
    match &halt.lifted_by {
        Some(lift) => format!(
            "with this change, {name} returns, because the lift by region {} no longer counts",
            lift.id.region
        ),
        None => format!("with this change, {name} comes into force here"),
    }
}

/// A query for the effects of orders at one gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EffectsQuery {
    /// The orders, each with its matter. Without any, a gateway of the same region names the
    /// gateways to ask.
    pub orders: Vec<(Stop, OrderId)>,
}

/// The effects of orders at one gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct EffectsView {
    /// The effect of each order, in the order of the query.
    pub effects: Vec<OrderEffect>,
    /// True if the gateway has stored its orders for the next start.
    pub is_stored: bool,
    /// The gateways that it knows, with their regions.
    pub gateways: Vec<(GatewayId, RegionId)>,
    /// The regions that it expects, and of which it knows no gateway.
    pub lost: Vec<RegionId>,
    /// The sites that are away. They are in no other field.
    pub away: Vec<RegionId>,
    /// The pairs of regions whose brokers are joined, so that no halt separates them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub joined: Vec<(RegionId, RegionId)>,
}
