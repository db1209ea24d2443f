//! The regions that a gateway expects, and the state of those that it does not reach.

use std::{collections::BTreeSet, time::Duration};

use antiphon_wire::Collective;
use serde::{Deserialize, Serialize};

use crate::model::{
    advert::Offer,
    id::{GatewayId, RegionId},
};

/// Limit on the regions in one [`Control::Expected`](crate::Control::Expected).
pub const EXPECTED_MAX: usize = 64;

/// Another region that has joined, in the form that survives a restart.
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
    /// The hours for which it is expected unless it is a member. This is not a date, because the
    /// clock may be wrong at the next start.
    pub hours: u64,
    /// The other regions that have it as a spoke.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub hubs: BTreeSet<RegionId>,
    /// Its absence; `None` while it is reached, and in files of 0.2.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub absence: Option<Absence>,
}

impl ExpectedRegion {
    /// Returns an absent region of which only the collectives are known.
    pub fn absent(region: RegionId, absence: Absence, collectives: BTreeSet<Collective>) -> Self {
        let offer = Offer { collectives, ..Offer::default() };
        Self { offer, absence: Some(absence), ..Self::named(region) }
    }

    /// Returns a spoke of another hub that is no longer expected: it has no hours, and no absence.
    pub(crate) fn forgotten(site: &RegionId, hub: &RegionId) -> Self {
        Self { hubs: [hub.clone()].into(), ..Self::named(site.clone()) }
    }

    /// Returns the hub of a region that [`Self::forgotten`] has made.
    pub(crate) fn hub_if_forgotten(&self) -> Option<&RegionId> {
        self.hubs.first().filter(|_| self.hours == 0 && self.absence.is_none())
    }

    fn named(region: RegionId) -> Self {
        let (gateways, offer, native, hubs) = Default::default();
        Self { region, gateways, offer, native, hours: 0, hubs, absence: None }
    }
}

/// The state of an expected region that takes no messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Absence {
    /// The time when it was last reached, in whole seconds since 1970-01-01 UTC.
    pub since: Duration,
    /// The cause.
    pub cause: AbsenceCause,
    /// True if its hub allows it to be off. Otherwise it is lost.
    pub is_away: bool,
}

/// The reason why a region takes no messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AbsenceCause {
    /// Its gateways have stopped in order.
    Stopped,
    /// It was reached when this gateway last ran, and not since its start.
    Unseen,
    /// One of its gateways runs, but has no broker, or its links are out of use.
    Running,
    /// One of its gateways runs, but its links are refused.
    Refused,
    /// The hub has lost all its sites at once, so the hub's own line may have failed.
    Together,
    /// No working route leads there.
    #[serde(other)]
    Unreachable,
}
