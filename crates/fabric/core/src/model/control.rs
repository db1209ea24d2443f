//! Messages that two gateways exchange on the control connection.

use std::time::Duration;

use antiphon_wire::Fingerprint;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{
    DropReason,
    model::{
        advert::{Advert, AdvertKey, Stamp},
        count::CountMessage,
        frame::OriginKey,
        id::{Epoch, GatewayId, Incarnation, RegionId, UnitId},
        node_event::Registered,
        node_query::NodeQuery,
        order::OrdersMessage,
        probe::Probe,
        question::{Answer, Question},
        regions::ListComparisonMessage,
        spokes::SpokeNotice,
    },
};

/// One control message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Control {
    /// The sender offers to resume its sending direction, or begins a new one. This is the first
    /// message on a link.
    Open(Open),
    /// The answer to [`Control::Open`]. The sender of `Open` may send frames after it.
    Accept(Accept),
    /// An acknowledgement of frames, with new credit.
    Ack(Ack),
    /// The versions of all adverts that the sender has. The answer is [`Control::Adverts`].
    Digest(Vec<(AdvertKey, Stamp)>),
    /// Adverts, relayed verbatim. At most [`crate::ADVERTS_MAX`].
    Adverts {
        /// The adverts. As far as the sender knows, they are newer than those of the receiver.
        adverts: Vec<Advert>,
        /// True if this is the last part of the answer to the receiver's digest.
        answered: bool,
    },
    /// A hash of the adverts that both ends should have. If the receiver's hash differs, it sends a
    /// [`Control::Digest`].
    Checksum(u64),
    /// A request for copies of these adverts with a current date. The answer is
    /// [`Control::Adverts`].
    Renew(Vec<AdvertKey>),
    /// The slower pace that the sender wants for this link, in both directions.
    Pace(Pace),
    /// The outcomes of units, on their way to the gateway that created them.
    Receipts(Receipts),
    /// A probe that records the route a message would take. Gateways pass it on as they would a
    /// frame.
    Probe(Box<Probe>),
    /// The sender is draining. It asks for no more frames, and for the number of the last one.
    DrainRequest,
    /// The answer to [`Control::DrainRequest`].
    LastFrame {
        /// The epoch of the sending direction.
        epoch: Epoch,
        /// The number that the next frame would have had. All frames with smaller numbers have been
        /// sent.
        next: u64,
    },
    /// The sender has cancelled its drain and accepts frames again.
    Undrain,
    /// The sender leaves for good, and its session ends.
    Goodbye,
    /// A question of an operator, on its way to the gateway that answers it.
    Question(Question),
    /// A part of the answer, on its way back.
    Answer(Answer),
    /// A question about nodes: which of them does the region of the receiving gateway have?
    #[serde(rename = "RollCall")]
    NodeQuery(NodeQuery),
    /// The answer to [`Control::NodeQuery`], on its way back.
    #[serde(rename = "RollAnswer")]
    NodeQueryAnswer(NodeQuery),
    /// A part of the count of the replies to a discovery.
    Count(Box<CountMessage>),
    /// Registration data that other regions have received. The gateways of a region report this to
    /// each other, so that none of them sends the same data again.
    Registered(Vec<Registered>),
    /// Requests of other regions that are published in ours, at most [`crate::RECEIPTS_MAX`]. The
    /// gateways of a region report them to each other, so that none lets them enter the fabric again.
    Arrived(Vec<ArrivedRequest>),
    /// The answer to [`Control::Arrived`]. The next report on the link follows only after it.
    ArrivedAck,
    /// A part of the exchange of the list of regions.
    List(ListComparisonMessage),
    /// A part of the exchange of orders.
    Orders(OrdersMessage),
    /// Receipts, a count, a question, a roll call or one of their answers, signed because a third region
    /// carries it.
    Relayed(Relayed),
    /// One end of the link is a spoke. It precedes the first digest, and follows each change.
    Spokes(SpokeNotice),
    /// True while a hub hears nothing on this link with a spoke. It replaces
    /// [`Topology::silent`](crate::Topology::silent), which all spokes would get.
    Unheard(bool),
    /// Members that are away or lost, at most [`crate::EXPECTED_MAX`]. The gateways of a region send
    /// them to each other when their link comes up.
    Expected(Vec<crate::ExpectedRegion>),
}

/// The pace at which the two ends of a link check each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pace {
    /// The interval between pings.
    pub ping: Duration,
    /// The least silence after which the link is suspect.
    pub timeout: Duration,
}

/// A request of another region that is published in ours.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArrivedRequest {
    /// The fingerprint of the request as our nodes get it.
    pub fingerprint: Fingerprint,
    /// The seconds for which nodes may still accept it.
    pub seconds: u32,
}

/// A signed message. The gateways of other regions that carry it can neither forge nor change it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Relayed {
    /// The gateway that the message is for.
    pub to: GatewayId,
    /// The number of links that it may still cross.
    pub limit: u8,
    /// The message; `None` if only a newer release can read it.
    pub message: Option<Box<Control>>,
    /// The key of the signature by its region of origin; `None` if there is no valid signature.
    pub origin: Option<OriginKey>,
    /// The message and its signature as received; `None` at the gateway that signs.
    pub sealed: Option<SealedMessage>,
}

/// An encoded message and the signature under it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealedMessage {
    /// The encoded message.
    pub message: Bytes,
    /// The key that the signature claims to be made with.
    pub key: OriginKey,
    /// The signature, 64 bytes.
    pub signature: Bytes,
}

/// The state of the sender's side of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Open {
    /// The epoch of this sending direction.
    pub epoch: Epoch,
    /// The lowest frame number that is not acknowledged.
    pub base: u64,
    /// True if no frame was ever sent in this epoch.
    pub fresh: bool,
}

/// The state of the receiver's side of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Accept {
    /// The epoch that the sender offered.
    pub epoch: Epoch,
    /// The frame number that the receiver expects next. `None` if the receiver does not know the
    /// epoch: the frames that were sent in it and not acknowledged are then in doubt.
    pub next: Option<u64>,
    /// The total weight granted since the epoch began, in bytes.
    pub granted: u64,
}

/// The progress of one receiving direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ack {
    /// The epoch of that direction.
    pub epoch: Epoch,
    /// The next frame number. All frames with smaller numbers have been received.
    pub next: u64,
    /// The total weight granted since the epoch began, in bytes.
    pub granted: u64,
}

/// Receipts for one creator of units. Gateways on the way pass them on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipts {
    /// The gateway that created the units.
    pub to: GatewayId,
    /// The incarnation in which it created them.
    pub incarnation: Incarnation,
    /// The number of links that the message may still cross.
    pub limit: u8,
    /// The region that reported the outcomes; `None` for the region of the sender. Another region
    /// than the sender's is accepted only from a sibling of the receiver.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub said_by: Option<RegionId>,
    /// The receipts, at most [`crate::RECEIPTS_MAX`].
    pub receipts: Vec<Receipt>,
}

/// The outcome of consecutive units.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt {
    /// The first unit.
    pub unit: UnitId,
    /// The number of units, at least 1. They belong to one frame or to consecutive frames.
    pub count: u64,
    /// The outcome.
    pub outcome: Outcome,
}

/// The outcome of a unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Outcome {
    /// The unit was published, and the broker confirmed it.
    Delivered,
    /// The unit was delivered, but it is a request for a node that the region's list lacks. It
    /// counts as delivered, and its creator may try other regions.
    Unlisted,
    /// The unit was dropped for this reason.
    Dropped(DropReason),
    /// The outcome is unknown, because the connection ended after the message was sent and before
    /// it was confirmed.
    InDoubt,
}
