//! Orders that operators give while the fabric runs: halts, and links that are taken out of use.
//!
//! An operator gives an order in one region. The adverts of that region's gateways carry it to all
//! other gateways, which keep it until it expires. A halt is in force in the region that gave it,
//! and where the policy follows that region. If several regions have given orders about the same
//! matter, the newest halt or resumption counts, unless the policy keeps halts separate.
//! A link that is taken out of use is not used by
//! either of its two regions until the region that gave the order lifts it. Whether gateways
//! forward the requests of a collective, or only observe them, is decided by each region for itself.
//!
//! Every gateway advertises all orders of its region, so a restarted gateway learns them again. For
//! a restart of all gateways, the driver stores them: see [`StoredOrder`].
//! Cost: a region that other regions follow can halt anything there, and each gateway uses its own
//! clock to decide when an order expires.

use std::{fmt, time::Duration};

use antiphon_wire::Collective;
use serde::{Deserialize, Serialize};

use crate::model::{id::RegionId, policy::Pattern};

/// Limit on the orders kept for one region, and so on the orders in one advert.
pub const ORDERS_MAX: usize = 256;
/// The number of orders at the start of an advert that gateways of 0.1.0 read.
pub const ORDERS_FIRST_MAX: usize = 32;
/// Longest duration of an order that expires, and the default.
pub const ORDER_LASTS_MAX: Duration = Duration::from_secs(30 * 24 * 3600);
/// The end of an order that does not expire: the last second of the year 9999. Gateways of 0.1.0
/// shorten it to [`ORDER_LASTS_MAX`], so the order is renewed for them.
pub const FOREVER: Duration = Duration::from_secs(253_402_300_799);
/// Longest reason of an order, and longest name of its operator, in bytes.
pub const ORDER_TEXT_MAX: usize = 256;

/// The matter of an order: what it stops.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "stop", rename_all = "kebab-case")]
pub enum Stop {
    /// Requests of this collective.
    Collective {
        /// The collective.
        collective: Collective,
    },
    /// Requests of this caller, as named in the request.
    Caller {
        /// The caller; `*` matches any characters.
        caller: Pattern,
    },
    /// Requests between two regions, in both directions.
    Pair {
        /// The first of the two regions, by name.
        one: RegionId,
        /// The other region.
        other: RegionId,
    },
    /// Links between the region that gives the order and this one. The links stay up, but no frames
    /// are sent over them.
    Link {
        /// The other region.
        with: RegionId,
    },
    /// Forwarding by the gateways of the region that gives the order, for one collective. They only
    /// observe its requests. An order that lifts this one makes them forward. A gateway that starts
    /// later follows its own configuration ([`crate::Config::observe`]) instead.
    Forwarding {
        /// The collective.
        collective: Collective,
    },
}

/// One order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    /// The matter of the order.
    #[serde(flatten)]
    pub stop: Stop,
    /// True if the order stops something, false if it lifts an earlier order.
    #[serde(rename = "stands")]
    pub is_stop: bool,
    /// The operator, and the gateway where the order was given; at most [`ORDER_TEXT_MAX`] bytes.
    pub by: String,
    /// The reason; at most [`ORDER_TEXT_MAX`] bytes.
    pub reason: String,
    /// The time when the order was given, since 1970-01-01 UTC. The newest order about a matter
    /// counts.
    pub made: Duration,
    /// The time when the order expires, since 1970-01-01 UTC. All gateways forget it then.
    /// [`FOREVER`] if it lasts until another order replaces it.
    pub until: Duration,
}

impl Order {
    /// Returns true if the order does not expire.
    #[must_use]
    pub fn is_forever(&self) -> bool {
        self.until == FOREVER
    }
}

/// An order that the driver keeps for the next start: a halt, an order about links, or the lift of
/// one. Without the lifts, a gateway that was off would bring a halt back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredOrder {
    /// The region that gave it.
    pub region: RegionId,
    /// The order.
    pub order: Order,
}

/// The orders of a region, as one of its gateways knows them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Orders {
    /// The orders, each about a different matter; at most [`ORDERS_MAX`].
    pub orders: Vec<Order>,
}

/// An order as an operator gives it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OrderGiven {
    /// The matter of the order.
    #[serde(flatten)]
    pub stop: Stop,
    /// True to stop something, false to lift an earlier order.
    #[serde(rename = "stands")]
    pub is_stop: bool,
    /// The operator. A longer text is cut to [`ORDER_TEXT_MAX`] bytes.
    pub by: String,
    /// The reason. A longer text is cut to [`ORDER_TEXT_MAX`] bytes.
    pub reason: String,
    /// The duration: [`FOREVER`], or at most [`ORDER_LASTS_MAX`], which is also the default.
    pub lasts: Option<Duration>,
}

/// The reason why an order is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OrderError {
    /// The region has as many orders in force as it may.
    #[error("region {0} already has {ORDERS_MAX} orders in force: lift some first")]
    Full(RegionId),
    /// Both ends of the pair or of the link are the same region.
    #[error("both ends are region {0}: name two different regions")]
    SameRegion(RegionId),
    /// There is nothing to lift: no such order is in force.
    #[error("{0}: no such order is in force here")]
    NothingHolds(Stop),
    /// Another region gave the order, and only that region can lift it.
    #[error("{0} were taken out of use by region {1}: only its operators can lift that")]
    TheirsToLift(Stop, RegionId),
    /// Another region gave the halt, and our policy lets only that region lift it.
    #[error(
        "{0}: halted by region {1}: only its operators can lift that, or remove {1} from follow_halts"
    )]
    TheirHalt(Stop, RegionId),
    /// Another region gave the halt, and a lift from this spoke would not reach the other spokes.
    #[error("{0}: halted by region {1}: lift it there or at a hub, because this region is a spoke")]
    AtSpoke(Stop, RegionId),
    /// The region does not export the collective.
    #[error("this region does not export the collective {0}")]
    NotExported(Collective),
}

/// An order, and whether it is in force here.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OrderView {
    /// The order.
    #[serde(flatten)]
    pub order: Order,
    /// The region that gave it.
    pub region: RegionId,
    /// True if our policy follows that region in this matter.
    pub followed: bool,
    /// True if the order stops something here: it is a stop, its region is followed, and it is the
    /// newest order about its matter.
    pub holds: bool,
}

impl Stop {
    /// Returns the matter of a halt between two regions.
    #[must_use]
    pub fn pair(region: RegionId, other: RegionId) -> Self {
        let (one, other) = if region <= other { (region, other) } else { (other, region) };
        Self::Pair { one, other }
    }

    /// Returns the other region, if the order takes links out of use.
    #[must_use]
    pub const fn link(&self) -> Option<&RegionId> {
        match self {
            Self::Link { with } => Some(with),
            Self::Collective { .. }
            | Self::Caller { .. }
            | Self::Pair { .. }
            | Self::Forwarding { .. } => None,
        }
    }

    /// Returns true if the order is a halt of requests. Other orders take links out of use, or make
    /// gateways observe.
    #[must_use]
    pub const fn is_halt(&self) -> bool {
        match self {
            Self::Collective { .. } | Self::Caller { .. } | Self::Pair { .. } => true,
            Self::Link { .. } | Self::Forwarding { .. } => false,
        }
    }
}

impl fmt::Display for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Collective { collective } => write!(f, "collective {collective}"),
            Self::Caller { caller } => write!(f, "caller {caller}"),
            Self::Pair { one, other } => write!(f, "requests between {one} and {other}"),
            Self::Link { with } => write!(f, "links with {with}"),
            Self::Forwarding { collective } => write!(f, "forwarding of collective {collective}"),
        }
    }
}
