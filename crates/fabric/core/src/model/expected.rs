//! The regions that a gateway expects, and the state of those that it does not reach.

use std::{collections::BTreeSet, time::Duration};

use antiphon_wire::Collective;
use serde::{Deserialize, Serialize};

use crate::model::{
    advert::Offer,
    id::{Endpoint, GatewayId, RegionId},
    spokes::Spokes,
    troubles::StoredCensus,
};

/// Limit on the regions in one [`Control::Expected`](crate::Control::Expected).
pub const EXPECTED_MAX: usize = 64;

/// Another region that has joined, in the form that survives a restart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpectedRegion {
    /// The region.
    pub region: RegionId,
    /// Its gateways. For our own region, these are the siblings that may be in the queue groups.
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
    /// Its role, if this gateway has more evidence than the word of another hub.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<RegionRole>,
    /// True if it is in [`Config::named_regions`](crate::Config::named_regions).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_named: bool,
    /// The seeds at which its gateways have answered.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub seeds: BTreeSet<Endpoint>,
    /// The patterns that these seeds have sent, if all seeds agree that our region is a site.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agreed_sites: Option<Spokes>,
    /// The patterns for sites that it advertises to data centres.
    #[serde(default, skip_serializing_if = "Spokes::is_empty")]
    pub advertised_sites: Spokes,
    /// The nodes that are expected. Only an entry for our own region has them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub census: Option<StoredCensus>,
}

/// The role of another region, as a gateway has come to know it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RegionRole {
    /// A region that is not a site.
    DataCentre,
    /// A data centre that another hub names as a spoke. It is remembered after it has left.
    Disputed,
    /// A spoke of another hub, which has agreed to that.
    Site,
}

impl ExpectedRegion {
    /// Returns an absent region of which only the collectives are known.
    pub fn absent(region: RegionId, absence: Absence, collectives: BTreeSet<Collective>) -> Self {
        let offer = Offer { collectives, ..Offer::default() };
        Self { offer, absence: Some(absence), ..Self::forgotten(region) }
    }

    /// Returns a region that is no longer expected: it has no hours, and no absence.
    pub(crate) fn forgotten(region: RegionId) -> Self {
        Self {
            region,
            gateways: BTreeSet::new(),
            offer: Offer::default(),
            native: BTreeSet::new(),
            hours: 0,
            hubs: BTreeSet::new(),
            absence: None,
            role: None,
            is_named: false,
            seeds: BTreeSet::new(),
            agreed_sites: None,
            advertised_sites: Spokes::default(),
            census: None,
        }
    }

    /// Returns true if only the role of the region is remembered.
    pub(crate) fn is_forgotten(&self) -> bool {
        self.hours == 0 && self.absence.is_none()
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
    /// The configuration names it, and this gateway has no other sign of it.
    NeverLinked,
    /// No working route leads there.
    #[serde(other)]
    Unreachable,
}
