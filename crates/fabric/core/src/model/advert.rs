//! Adverts: signed messages that a gateway sends over links to all other gateways.

use std::{
    collections::{BTreeMap, BTreeSet},
    num::NonZeroU32,
    sync::Arc,
    time::Duration,
};

use antiphon_wire::{Collective, EventSubject};
use bytes::Bytes;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::model::{
    bucket::CopiedBuckets,
    config::{Contact, Reach},
    frame::OriginKey,
    hints::{Hints, HintsPart},
    id::{GatewayId, Incarnation, RegionId},
    node_event::WantedEvents,
    order::Orders,
    policy::{AnnouncedLimits, Carriers},
    release::Release,
    route::SUSPECT_COST,
    spokes::SpokeReport,
    troubles::BrokerTroubles,
};

/// One advert: its decoded content, and the signed bytes, which are relayed verbatim.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Advert {
    /// The decoded content.
    pub draft: AdvertDraft,
    /// The signed bytes with the certificate chain. The core does not read them.
    pub sealed: Bytes,
}

/// The content of an advert, before it is signed and after it is verified.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdvertDraft {
    /// The gateway that made the advert, proved by the certificate of the signature.
    pub gateway: GatewayId,
    /// The region of that gateway, proved by the certificate of the signature.
    pub region: RegionId,
    /// The version of the advert.
    pub stamp: Stamp,
    /// The time when the advert was made, by the gateway's wall clock. `None` in recordings of
    /// 0.1.0, and in the adverts of such gateways, which are refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub made: Option<Duration>,
    /// The content.
    pub content: AdvertContent,
}

/// The version of an advert. Of two adverts of the same gateway and kind, the one with the greater
/// stamp replaces the other.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Stamp {
    /// The incarnation in which the advert was made.
    pub incarnation: Incarnation,
    /// A counter within that incarnation.
    pub version: u64,
}

/// The content of an advert. The kinds are separate adverts because they differ in size and in how
/// often they change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AdvertContent {
    /// The gateway's place in the topology.
    Topology(Arc<Topology>),
    /// The collectives that its region exports.
    Offer(Offer),
    /// A summary of the nodes, agents and services in its region.
    Hints(Arc<Hints>),
    /// Some of the filters that belong to this summary.
    HintsPart(Arc<HintsPart>),
    /// The orders given by operators of its region.
    Orders(Orders),
    /// Its links with spokes, and the absent ones. Spokes do not get this advert.
    SpokeLinks(Arc<SpokeReport>),
}

/// The kind of an advert.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum AdvertKind {
    /// [`AdvertContent::Topology`].
    Topology,
    /// [`AdvertContent::Offer`].
    Offer,
    /// [`AdvertContent::Hints`].
    Hints,
    /// [`AdvertContent::HintsPart`], with its index.
    HintsPart(u16),
    /// [`AdvertContent::Orders`].
    Orders,
    /// [`AdvertContent::SpokeLinks`].
    SpokeLinks,
}

/// A gateway's place in the topology.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Topology {
    /// The lifecycle state of the gateway.
    pub state: GatewayState,
    /// True if its broker connection is up.
    pub broker: bool,
    /// True if it carries traffic between other regions. Its policy may still reject some of it.
    pub transit: bool,
    /// True if its policy rejects some of that traffic. Routes ignore this field: a routing table
    /// has one route to a region for all requests, and replies, which no policy checks, need that
    /// route too.
    #[serde(default)]
    pub transit_ruled: bool,
    /// The public key for what its region sends through other regions. `None` in recordings of
    /// 0.1.0, and in the adverts of such gateways, which are refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin_key: Option<OriginKey>,
    /// True if it can read frames with several replies. All gateways can. The field stays because
    /// the digests in recordings cover it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub grouped_replies: bool,
    /// Its open links with their costs. A link is used only if both ends advertise it. A link that
    /// flaps or is suspect has a very high cost.
    pub adjacencies: BTreeMap<GatewayId, u32>,
    /// The peers with an open link on which it hears nothing.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub silent: BTreeSet<GatewayId>,
    /// Regions whose brokers are joined with its own: messages pass between them without the
    /// fabric.
    pub native: BTreeSet<RegionId>,
    /// The regions that may carry messages from and to its region.
    #[serde(default, skip_serializing_if = "Carriers::is_all")]
    pub carriers: Carriers,
    /// Its address and its release; `None` in recordings and refused adverts of 0.1.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub presence: Option<Presence>,
    /// True if links with spokes may be missing here. [`AdvertContent::SpokeLinks`] has them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hub: bool,
    /// True if it acts as a spoke, because all its seeds name it as one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub spoke: bool,
    /// The faults that it has found in its region's broker.
    #[serde(default, skip_serializing_if = "BrokerTroubles::is_empty")]
    pub troubles: BrokerTroubles,
    /// The number of times that it has seen a broker connection end in disorder, its own or a
    /// sibling's. Each time, answers may have been lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub broken_connections: Option<NonZeroU32>,
}

/// The part of a topology that replaces refreshes. The adverts of a gateway that has it
/// are kept for as long as links lead to the gateway.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Presence {
    /// The address and the release of the gateway.
    pub contact: Contact,
    /// The gateways that can dial it.
    pub reach: Reach,
    /// The peers with a working link that carries adverts, but that routes must not use.
    pub unrouted: BTreeSet<GatewayId>,
    /// True if the gateway takes part in gossip.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub gossips: bool,
}

impl Topology {
    /// Returns true if the gateway takes part in gossip.
    pub(crate) fn gossips(&self) -> bool {
        self.presence.as_ref().is_some_and(|presence| presence.gossips)
    }

    /// Returns the adjacencies that are not suspect, with their costs.
    pub(crate) fn working_adjacencies(&self) -> impl Iterator<Item = (&GatewayId, u32)> {
        let all = self.adjacencies.iter().map(|(peer, cost)| (peer, *cost));
        all.filter(|(_, cost)| *cost < SUSPECT_COST)
    }
}

/// The collectives that a region exports, as one of its gateways advertises them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    /// The exported collectives.
    pub collectives: BTreeSet<Collective>,
    /// The events that the region wants from others.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub events: Option<WantedEvents>,
    /// The collectives that the gateway would export, but only observes. Requests of other regions
    /// are not accepted for them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub observed: BTreeSet<Collective>,
    /// The buckets that the gateway copies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub buckets: Option<CopiedBuckets>,
    /// The gateway's limits on requests.
    #[serde(default, skip_serializing_if = "AnnouncedLimits::is_unlimited")]
    pub limits: AnnouncedLimits,
}

impl Offer {
    /// Returns true if the region wants an event of another one.
    pub(crate) fn wants(&self, event: &EventSubject, from: &RegionId) -> bool {
        let wanted = self.events.as_ref();
        wanted.is_some_and(|wanted| wanted.accepts(event, from, &self.collectives))
    }
}

/// The lifecycle state of a gateway.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum GatewayState {
    /// The gateway has not joined the queue groups yet.
    #[default]
    Starting,
    /// The gateway receives and delivers messages.
    Active,
    /// The gateway is shutting down, and other gateways take over its messages.
    Draining,
    /// The gateway has said goodbye.
    Left,
}

impl GatewayState {
    /// Returns true if frames may be routed to or through a gateway in this state.
    #[must_use]
    pub const fn takes_frames(self) -> bool {
        matches!(self, Self::Starting | Self::Active)
    }

    /// Returns the word used in tables and JSON.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::Active => "active",
            Self::Draining => "draining",
            Self::Left => "left",
        }
    }
}

/// The key of an advert: its gateway and its kind.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AdvertKey {
    /// The gateway that made the advert.
    pub gateway: GatewayId,
    /// The kind of the advert.
    pub kind: AdvertKind,
}

impl AdvertDraft {
    /// Returns true if the advert shows that its gateway is too old for a link.
    #[must_use]
    pub fn is_of_refused_release(&self) -> bool {
        let is_refused = |topology: &Topology| {
            let presence = topology.presence.as_ref();
            presence.is_none_or(|presence| Release::is_refused(&presence.contact.version))
        };
        self.made.is_none()
            || matches!(&self.content, AdvertContent::Topology(topology) if is_refused(topology))
    }

    /// Returns the key of the advert that this is a version of.
    #[must_use]
    pub fn key(&self) -> AdvertKey {
        AdvertKey { gateway: self.gateway.clone(), kind: self.content.kind() }
    }
}

impl AdvertKind {
    /// Returns true for hints, which have no influence on routes.
    #[must_use]
    pub const fn is_hint(self) -> bool {
        matches!(self, Self::Hints | Self::HintsPart(_))
    }
}

impl AdvertContent {
    /// Returns the kind of this content.
    #[must_use]
    pub fn kind(&self) -> AdvertKind {
        match self {
            Self::Topology(_) => AdvertKind::Topology,
            Self::Offer(_) => AdvertKind::Offer,
            Self::Hints(_) => AdvertKind::Hints,
            Self::HintsPart(part) => AdvertKind::HintsPart(part.index),
            Self::Orders(_) => AdvertKind::Orders,
            Self::SpokeLinks(_) => AdvertKind::SpokeLinks,
        }
    }

    pub(crate) fn topology(&self) -> Option<&Topology> {
        if let Self::Topology(topology) = self { Some(topology) } else { None }
    }

    pub(crate) fn offer(&self) -> Option<&Offer> {
        if let Self::Offer(offer) = self { Some(offer) } else { None }
    }
}
