//! The regions that a gateway expects, in the form that survives its restart.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::model::{
    advert::Offer,
    id::{GatewayId, RegionId},
};

/// Another region that has not left in order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpectedRegion {
    /// The region.
    pub region: RegionId,
    /// Its gateways.
    pub gateways: BTreeSet<GatewayId>,
    /// The union of their last offers.
    pub offer: Offer,
    /// The regions whose brokers were joined with its own.
    pub native: BTreeSet<RegionId>,
    /// The hours for which it is expected without a new advert. This is not a date, because the
    /// clock may be wrong at the next start.
    pub hours: u64,
}
