//! Orders that operators give while the fabric runs: halts, and links that are taken out of use.
//!
//! An operator gives an order in one region. The gateway signs it, and any gateway can pass it on. A
//! halt is in force in the region that gave it, and where the policy follows that region. An order
//! names the orders that it ends, so that no date decides between them. A link that is taken out of
//! use is not used by either of its two regions until the region that gave the order lifts it.
//! Each region decides for itself whether its gateways forward the requests of a collective, or only
//! observe them.
//!
//! Cost: a region that other regions follow can halt anything there, and each gateway uses its own
//! clock to decide when an order expires.

pub(crate) mod signature;

use std::{collections::BTreeSet, fmt, time::Duration};

use antiphon_wire::Collective;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::{
    comparison::ComparisonMessage,
    id::{GatewayId, RegionId},
    policy::{Pattern, Policy},
    spokes::Spokes,
};

/// Limit on the orders of one region that are in force, and on the orders in one advert.
pub const ORDERS_MAX: usize = 256;
/// Limit on the orders that one order names.
pub const ORDERS_NAMED_MAX: usize = 512;
/// Limit on the regions through which an order passes without a valid signature.
pub const SUPPLIERS_MAX: usize = 4;
/// Limit on the entries with one [`OrderKey`] that peers get.
pub const ORDER_ENTRIES_MAX: usize = 32;
/// Longest duration of an order that expires.
pub const ORDER_LASTS_MAX: Duration = Duration::from_secs(30 * 24 * 3600);
/// Time for which gateways remember that a region has lifted its own halt without an end.
pub const LIFT_KEPT: Duration = Duration::from_secs(400 * 24 * 3600);
/// Limit on how far the clock of another gateway may be ahead of ours, where dates decide: between
/// two signatures, and between the orders that release 0.2.0 has stored.
pub(crate) const AHEAD_MAX: Duration = Duration::from_secs(24 * 3600);
/// The end of an order that does not expire: the last second of the year 9999.
pub const FOREVER: Duration = Duration::from_secs(253_402_300_799);
/// Longest reason of an order, and longest name of its operator, in bytes.
pub const ORDER_TEXT_MAX: usize = 256;

/// The target of an order: what it stops.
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
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Order {
    /// The target of the order.
    #[serde(flatten)]
    pub stop: Stop,
    /// True if the order stops something, false if it lifts an earlier order.
    #[serde(rename = "stands")]
    pub is_stop: bool,
    /// The operator, and the gateway where the order was given; at most [`ORDER_TEXT_MAX`] bytes.
    pub by: String,
    /// The reason; at most [`ORDER_TEXT_MAX`] bytes.
    pub reason: String,
    /// The time when the order was given, since 1970-01-01 UTC.
    pub made: Duration,
    /// The time when the order expires, since 1970-01-01 UTC. [`FOREVER`] if it lasts until another
    /// order ends it.
    pub until: Duration,
    /// The orders that it ends. `None` in an order of release 0.2.0, which ends those with an earlier
    /// date.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ends: Option<EndedOrders>,
}

/// The orders with the same target that an order ends.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct EndedOrders {
    /// The orders; at most [`ORDERS_NAMED_MAX`]. They include those that the earlier orders of the
    /// same region have named, so that gateways can forget these.
    pub orders: BTreeSet<OrderId>,
    /// The time until which gateways remember this, since 1970-01-01 UTC.
    pub kept: Duration,
}

/// The name of an order among those with one target.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct OrderId {
    /// The region that gave the order.
    pub region: RegionId,
    /// See [`Order::made`].
    pub made: Duration,
}

/// A target and a region. Gateways exchange all orders with the same key together.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct OrderKey {
    /// The target of the orders.
    pub stop: Stop,
    /// The region that gave them.
    pub region: RegionId,
}

/// A message by which two gateways compare their orders.
pub type OrdersMessage = ComparisonMessage<OrderKey, OrderEntry>;

impl Order {
    /// Returns true if this order names another among those that it ends.
    #[must_use]
    pub fn names(&self, other: &OrderId) -> bool {
        self.ends.as_ref().is_some_and(|ends| ends.orders.contains(other))
    }

    /// Returns true if the order does not expire.
    #[must_use]
    pub fn is_forever(&self) -> bool {
        self.until == FOREVER
    }
}

/// An order with the evidence of its origin, as gateways store it and pass it on.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct OrderEntry {
    /// The region that gave it.
    pub region: RegionId,
    /// The order.
    pub order: Order,
    /// The gateway that signed it, if the driver could verify the signature when the order arrived.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signer: Option<GatewayId>,
    /// The signed bytes with the certificate chain, or none. The core does not read them.
    #[serde(default, skip_serializing_if = "Bytes::is_empty", with = "as_base64")]
    pub sealed: Bytes,
    /// The time when its region signed it again, since 1970-01-01 UTC; `None` for the first
    /// signature. It is part of the signed bytes, and gateways keep the latest valid signature.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renewed: Option<Duration>,
    /// The regions that have passed it on without a valid signature, the latest last; at most
    /// [`SUPPLIERS_MAX`]. The order counts only where all of them are followed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub suppliers: Vec<RegionId>,
    /// The last day on which this gateway had the order and could have learnt of a lift, since
    /// 1970-01-01 UTC. Peers do not get it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compared: Option<Duration>,
    /// This gateway's own knowledge about the order. Peers do not get it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub notes: OrderNotes,
}

/// The facts about an order that one gateway has observed. They do not change its effect.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub struct OrderNotes {
    /// True if this gateway took the order from an operator.
    pub is_given_here: bool,
    /// See [`OrderView::lifted_by`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lifted_by: Option<Box<Lift>>,
    /// See [`OrderView::replaced`].
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub replaced: Vec<ReplacedHalt>,
}

/// A halt that a later order of its own region has ended.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ReplacedHalt {
    /// The halt, without the orders that it had ended.
    #[serde(flatten)]
    pub order: Order,
    /// The earlier lift of another region. The halt still held where that lift does not count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lifted_by: Option<Box<Lift>>,
}

/// The command that has ended a halt.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Lift {
    /// Its region and its date.
    pub id: OrderId,
    /// Its operator; empty if the gateway knows only a later halt of that region.
    pub by: String,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl OrderEntry {
    /// Returns the entry for an order without a signature.
    #[must_use]
    pub fn unsigned(region: RegionId, order: Order) -> Self {
        Self {
            region,
            order,
            signer: None,
            sealed: Bytes::new(),
            renewed: None,
            suppliers: Vec::new(),
            compared: None,
            notes: OrderNotes::default(),
        }
    }

    /// Returns the name by which other orders end this one.
    #[must_use]
    pub fn id(&self) -> OrderId {
        OrderId { region: self.region.clone(), made: self.order.made }
    }

    /// Returns the target and the region of the order.
    #[must_use]
    pub fn key(&self) -> OrderKey {
        OrderKey { stop: self.order.stop.clone(), region: self.region.clone() }
    }

    /// Returns the region that gave the order, and those that have supplied it.
    pub(crate) fn sources(&self) -> impl Iterator<Item = &RegionId> {
        std::iter::once(&self.region).chain(&self.suppliers)
    }
}

/// Writes bytes as base64, because JSON would take four characters for each.
mod as_base64 {
    use base64_simd::STANDARD;
    use bytes::Bytes;
    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    pub(super) fn serialize<S: Serializer>(bytes: &Bytes, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&STANDARD.encode_to_string(bytes))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Bytes, D::Error> {
        let text = String::deserialize(from)?;
        STANDARD.decode_to_vec(text).map(Bytes::from).map_err(Error::custom)
    }
}

/// The orders of a region about forwarding, as its adverts carry them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Orders {
    /// The orders, each with a different target; at most [`ORDERS_MAX`].
    pub orders: Vec<Order>,
}

/// An order as an operator gives it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OrderGiven {
    /// The target of the order.
    #[serde(flatten)]
    pub stop: Stop,
    /// True to stop something, false to lift an earlier order.
    #[serde(rename = "stands")]
    pub is_stop: bool,
    /// The operator. A longer text is cut to [`ORDER_TEXT_MAX`] bytes.
    pub by: String,
    /// The reason. A longer text is cut to [`ORDER_TEXT_MAX`] bytes.
    pub reason: String,
    /// The duration: [`FOREVER`], or at most [`ORDER_LASTS_MAX`]. `None` means that limit.
    pub lasts: Option<Duration>,
    /// The halts that it leaves in force.
    #[serde(default, skip_serializing_if = "is_default")]
    pub terms: OrderTerms,
}

/// The halts with the same target that a new order leaves in force.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OrderTerms {
    /// A halt replaces those of its region. A lift ends all that its region may lift.
    #[default]
    Usual,
    /// A lift leaves the halts of other regions.
    OwnOnly,
    /// A halt leaves those of its region that last longer.
    NoShorten,
    /// A lift ends only the halts of this region, and so leaves those of its own. Since 0.12.0.
    IssuedBy(RegionId),
}

impl OrderTerms {
    /// Returns true if a lift that the region `lifting` gives with these terms is meant to end the
    /// halts of `issuer`.
    #[must_use]
    pub fn lifts_halts_of(&self, issuer: &RegionId, lifting: &RegionId) -> bool {
        match self {
            Self::Usual | Self::NoShorten => true,
            Self::OwnOnly => issuer == lifting,
            Self::IssuedBy(region) => issuer == region,
        }
    }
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
    #[error("{0}: no such order is in force here: see antiphon halt list")]
    NothingHolds(Stop),
    /// Only our region's halt was to be lifted, but our region has no such halt.
    #[error("{0}: this region has no such halt: see antiphon halt list")]
    NoOwnHalt(Stop),
    /// Only the halt of this other region was to be lifted, but it has none in force here.
    #[error("{0}: no such halt of region {1} is in force here: see antiphon halt list")]
    NoHaltOf(Stop, RegionId),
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
    /// True if our policy follows that region for this target.
    pub followed: bool,
    /// True if the order stops something here: it is a stop, its region is followed, and no order
    /// has ended it. Archives before 0.4.0 mark only the newest such order with a target.
    pub holds: bool,
    /// True if only this gateway applies the halt, because it had no link with another region for
    /// [`LIFT_KEPT`], and other gateways may have forgotten a lift.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_outdated: bool,
    /// The lift of another region that has ended the halt here. The halt still holds where that lift
    /// does not count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lifted_by: Option<Box<Lift>>,
    /// The halts of its own region that the order has ended, as far as this gateway had them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replaced: Vec<ReplacedHalt>,
    /// See [`OrderEntry::suppliers`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub suppliers: Vec<RegionId>,
}

impl OrderView {
    /// Returns the view of an order that counts here, and that no other order has touched.
    #[must_use]
    pub const fn new(region: RegionId, order: Order) -> Self {
        Self {
            holds: order.is_stop,
            order,
            region,
            followed: true,
            is_outdated: false,
            lifted_by: None,
            replaced: Vec::new(),
            suppliers: Vec::new(),
        }
    }

    /// Returns the name of the order among those with its target.
    #[must_use]
    pub fn id(&self) -> OrderId {
        OrderId { region: self.region.clone(), made: self.order.made }
    }
}

/// The settings that decide which halts are in force, as a change would leave them.
#[derive(Clone, Copy, Debug)]
pub struct HaltSettings<'a> {
    /// The name of our region.
    pub region: &'a RegionId,
    /// The policy, with the regions that it follows or shuts out.
    pub policy: &'a Policy,
    /// The spokes of this hub, or those that the hubs of this site have named.
    pub spokes: &'a Spokes,
    /// True if our region is declared a site.
    pub is_site: bool,
    /// The other regions that are removed or refused.
    pub removed: &'a BTreeSet<RegionId>,
}

impl HaltSettings<'_> {
    /// Returns true if the halts of a region reach a gateway with these settings, and count there.
    #[must_use]
    pub fn follows(&self, region: &RegionId) -> bool {
        self.policy.counts_halts_of(region, self.region)
            && !self.spokes.separates(self.region, region)
            && !self.removed.contains(region)
    }
}

/// The effect of one order at one gateway.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OrderEffect {
    /// The order stops its target, or the lift has ended all halts of it.
    InForce,
    /// The gateway does not have the order.
    Missing,
    /// The order does not apply there, for example because the policy does not follow its region.
    NotFollowed,
    /// The halt has been lifted, or has expired by that gateway's clock.
    Ended,
    /// The lift counts, but an order of this region still stops the target.
    StillStopped(RegionId),
}

impl Stop {
    /// Returns the target of a halt between two regions.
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

impl fmt::Display for OrderKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the order of region {} about {}", self.region, self.stop)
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
