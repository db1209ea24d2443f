//! The question by which `halt` and `resume` learn where an order is in force.

use antiphon_core::{GatewayId, OrderEffect, OrderId, RegionId, Stop};
use serde::{Deserialize, Serialize};

/// Schema of the effects of orders.
pub const EFFECTS_SCHEMA: &str = "antiphon.order-effects.v1";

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
}
