//! The commands that the links take, and the events that they report.

use antiphon_admin::DialCause;
use antiphon_core::{
    Advert, DialFailure, DialTarget, Endpoint, GatewayId, Hello, LinkFact, LinkId, LinkOrder,
    OriginKey, Relayed,
};
use antiphon_proto::v1;
use bytes::Bytes;

use super::peer_certificates::PeerCertificates;

/// A command to the links, taken without waiting. The core sends only as much as its credit allows,
/// so a full queue is a bug, which is counted and logged as an error.
#[derive(Debug)]
pub enum LinkCommand {
    /// Dial a gateway. The result is [`LinkEvent::Up`] or [`LinkEvent::DialFailed`].
    Dial {
        /// The target. For [`DialTarget::Member`], only this gateway may answer.
        target: DialTarget,
        /// The address to dial, after configured overrides.
        endpoint: Endpoint,
        /// The way to that address.
        via: Via,
    },
    /// End the dials of this target, except those that the peer may already regard as a link.
    Abandon {
        /// The target.
        target: DialTarget,
    },
    /// Connect to a gateway that already has a link, and disconnect. The result is
    /// [`LinkEvent::Tried`].
    Try {
        /// The gateway.
        gateway: GatewayId,
        /// Its address.
        endpoint: Endpoint,
        /// The way to that address.
        via: Via,
    },
    /// Carry out an order of the core on a link. If it closes the link, the result is
    /// [`LinkEvent::Down`].
    Order(LinkOrder),
    /// Send gossip on the control connection. Without a link to that gateway it is dropped, as with
    /// UDP.
    Gossip {
        /// The link.
        link: LinkId,
        /// An encoded gossip message.
        message: Bytes,
    },
}

/// The way on which a gateway is dialled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Via {
    /// Directly, as all gateways of our region.
    Direct,
    /// Through the configured proxy, or directly if no proxy is configured for this address.
    Proxy,
}

/// An event of the links.
#[derive(Debug)]
pub enum LinkEvent {
    /// A link is up: both connections are open, the peer is authenticated, and both sides have sent
    /// a hello.
    Up {
        /// The number of the link, which is unique in this process.
        link: LinkId,
        /// The peer's hello. Region and gateway agree with its certificate.
        peer: Hello,
        /// The target that we dialled; `None`: the peer dialled.
        dialed: Option<DialTarget>,
        /// The peer's certificates, and when the first certificate of either side expires.
        certificates: PeerCertificates,
        /// The address of the other end, for people.
        address: String,
    },
    /// A link is down. It reports no further events.
    Down {
        /// The link.
        link: LinkId,
        /// The reason, for people.
        reason: String,
    },
    /// A dial failed.
    DialFailed {
        /// The target that was dialled.
        target: DialTarget,
        /// The reason.
        failure: DialFailure,
        /// The cause, for reports.
        cause: DialCause,
    },
    /// The result of [`LinkCommand::Try`].
    Tried {
        /// The gateway.
        gateway: GatewayId,
        /// The reason why it cannot be reached; `None` if it answered.
        failure: Option<String>,
    },
    /// This gateway rejected a peer, either as the dialling or as the accepting side.
    Refused {
        /// The reason as a stable word: `wrong-fabric`, `unknown-region`, `revoked`,
        /// `expired`, `untrusted`, `version` and others. It is also a metric label.
        kind: String,
        /// Details, for people: address and certificate names.
        detail: String,
        /// The region that a peer which dialled claims to be in. It is not proved.
        region: Option<antiphon_core::RegionId>,
    },
    /// This gateway rejected an authenticated peer, because it is more than one release behind.
    Outdated {
        /// The peer.
        gateway: GatewayId,
    },
    /// An incoming connection ended before it presented a certificate, as health checks do.
    Anonymous,
    /// An event for the core. Adverts in control messages have been verified; invalid ones are
    /// reported as [`LinkEvent::AdvertsRefused`] instead. There is at most one [`LinkFact::Heard`]
    /// for each connection and ping period.
    Fact(LinkFact),
    /// Adverts that could not be verified. They are neither used nor relayed.
    AdvertsRefused {
        /// The link on which they arrived.
        link: LinkId,
        /// The reason for each.
        refusals: Vec<AdvertRefusal>,
    },
    /// Gossip from a peer.
    Gossip {
        /// The peer, as named by its certificate.
        gateway: GatewayId,
        /// An encoded gossip message.
        message: Bytes,
    },
}

/// Signs our statements, and verifies those of other gateways. The daemon implements it with
/// [`antiphon_identity`].
pub trait Notary: Send + Sync {
    /// Verifies the signed bytes of an advert, and returns it decoded. Returns `None` if only newer
    /// gateways know this kind of advert. Such an advert is neither used nor rejected.
    fn verify_advert(&self, sealed: Bytes) -> Result<Option<Advert>, AdvertRefusal>;

    /// Returns the advert in these bytes if they were verified recently. This is cheap, and needs
    /// no thread of its own.
    fn known_advert(&self, sealed: &Bytes) -> Option<Advert>;

    /// Returns the gateway that signed an order; `None` without a valid signature.
    fn signer_of_order(&self, sealed: &Bytes) -> Option<GatewayId>;

    /// Adds our signature to an encoded end-to-end part, unless it already carries one.
    fn sign_origin(&self, end: Bytes) -> Bytes;

    /// Returns the key that signed an encoded end-to-end part; `None` without a valid signature.
    fn origin_of(&self, end: &Bytes) -> Option<OriginKey>;

    /// Adds our signature to a control message that a third region carries.
    fn sign_relayed(&self, relayed: v1::Relayed) -> v1::Relayed;

    /// Returns the key that signed such a message; `None` without a valid signature.
    fn origin_of_relayed(&self, relayed: &Relayed) -> Option<OriginKey>;
}

/// The reason why an advert is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdvertRefusal {
    /// A stable word: `untrusted`, `expired`, `not-its-own`, `malformed` and others.
    pub kind: &'static str,
    /// The reason for people, with the name or the CA that is unknown.
    pub detail: String,
}
