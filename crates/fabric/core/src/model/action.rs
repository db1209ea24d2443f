//! Actions: what the driver has to do after an event.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use antiphon_wire::{
    Collective,
    reach::{ReachAnswer, ReachQuestion, Scope},
};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{
    DropReason,
    model::{
        advert::AdvertDraft,
        audit::AuditedRequest,
        bucket::BucketMessage,
        event::Beacon,
        frame::Creator,
        hints::IdentityHash,
        id::{BarrierId, Endpoint, GatewayId, QuestionId, RegionId, SubscriptionId, TicketId},
        link::LinkOrder,
        order::{OrderEntry, OrderView},
        probe::Trace,
        question::{AskFailure, QuestionKey},
        regions::EntryRefusal,
    },
};

/// An action for the driver. The driver executes actions in the order given.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// Subscribe to a subject on the region's broker.
    Subscribe {
        /// The id of the subscription.
        subscription: SubscriptionId,
        /// A NATS subject, wildcards allowed.
        subject: String,
        /// The queue group to join, if any.
        group: Option<String>,
    },
    /// Unsubscribe without losing messages, then report [`crate::Event::Unsubscribed`].
    Unsubscribe {
        /// The subscription to end.
        subscription: SubscriptionId,
    },
    /// Publish on the region's broker, with the NATS header [`crate::MARK`].
    Publish {
        /// The subject. It is built from parsed tokens and valid for publishing.
        subject: String,
        /// The value of the header.
        mark: Arc<str>,
        /// The payload.
        payload: Bytes,
    },
    /// Ask the broker to confirm that it has processed everything sent before, then report
    /// [`crate::Event::BarrierPassed`].
    Barrier {
        /// The id to report.
        barrier: BarrierId,
        /// True if the barrier must pass on every connection that reads replies, because a count waits
        /// for it. Recordings leave it out, so that their digests stay valid.
        #[serde(skip)]
        covers_readers: bool,
    },
    /// Publish the answer to [`crate::Event::ClientAsked`], without the header [`crate::MARK`].
    AnswerClient {
        /// The subject that the event has named.
        reply_to: String,
        /// The question, which shows the encodings that the client reads.
        question: Box<ReachQuestion>,
        /// This gateway's knowledge of the request.
        answer: Box<ReachAnswer>,
    },
    /// Read the subscription lists of all servers of the region's broker, then report
    /// [`crate::Event::InterestRead`]. This may take a minute.
    ReadInterest {
        /// The collectives whose nodes, agents and services are wanted.
        collectives: BTreeSet<Collective>,
        /// Nodes whose names are wanted too. Usually empty.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        names: BTreeSet<IdentityHash>,
    },
    /// Ask every server of the region's broker whether a client subscribes to exactly this subject,
    /// then report [`crate::Event::InterestAnswered`]. The answer is needed within a second.
    AskInterest {
        /// The id to report.
        question: QuestionId,
        /// A subject without wildcards.
        subject: String,
    },
    /// Compare the subscribers on the servers that this gateway reads with its list of nodes, then report
    /// [`crate::Event::AttendanceChecked`]. The result is needed within a second.
    CheckAttendance {
        /// The id to report.
        check: QuestionId,
        /// The nodes that a discovery looks for.
        scope: Scope,
    },
    /// Sign a beacon and publish it on the region's broker.
    PublishBeacon {
        /// The subject: `antiphon.beacon.<fabric>.<region>.<gateway>`.
        subject: String,
        /// The beacon to sign.
        beacon: Beacon,
    },
    /// Ping a gateway of our region through the broker, and report [`crate::Event::BrokerPing`].
    PingOnBroker {
        /// The gateway. With our own name, the ping goes to our earlier connections.
        gateway: GatewayId,
    },

    /// Open a link to another gateway.
    Dial {
        /// The gateway or address to dial.
        target: DialTarget,
    },
    /// End an attempt to open a link, unless the peer may already regard the link as up. The
    /// attempt has a result in either case: [`crate::DialFailure::Abandoned`], or its usual one.
    AbandonDial {
        /// The target of the attempt.
        target: DialTarget,
    },
    /// Exchange gossip with these peers from now on, and with no others. Records with a valid
    /// signature become [`crate::Event::MemberSeen`].
    GossipWith {
        /// The peers, each with the link to use. If both ends have dialled, there are two for a moment.
        partners: BTreeMap<GatewayId, crate::LinkId>,
    },
    /// No links have led to a gateway for some time. This action is for reports.
    MemberLost {
        /// The gateway.
        gateway: GatewayId,
    },
    /// Sign an advert, then report [`crate::Event::Originated`].
    Originate {
        /// The advert to sign.
        draft: AdvertDraft,
    },
    /// Sign an order that an operator has given here, then report [`crate::Event::OrderSigned`].
    SignOrder {
        /// The order.
        entry: Box<OrderEntry>,
    },

    /// Verify that the signature of a request proves the caller that the request names, then report
    /// [`crate::Event::Verified`].
    Verify {
        /// The id to report.
        ticket: TicketId,
        /// The client's transport message.
        payload: Bytes,
        /// The region of the caller, if our region vouches for its callers. The driver then
        /// verifies the request with that region's CA or issuer, and signs it again for our nodes.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        vouch_for: Option<RegionId>,
    },
    /// Compute the answer to an operator's question, then report [`crate::Event::Answer`].
    Answer {
        /// The question.
        asked: QuestionKey,
        /// The topic of the question; see [`crate::Question::topic`].
        topic: String,
        /// Details of the question.
        body: Bytes,
    },
    /// Handle a message about a bucket that this gateway sends or receives.
    AboutBucket {
        /// The gateway at the other end of the copy. Its region is verified.
        from: Creator,
        /// The message.
        message: BucketMessage,
    },
    /// The result of [`crate::Event::Ask`].
    Answered {
        /// The driver's id for the question.
        ticket: u64,
        /// The answer, or the reason why there is none.
        answer: Result<Bytes, AskFailure>,
    },

    /// A message was dropped. It has already been counted; this action is for logs and examples.
    Dropped(Box<Dropped>),
    /// A request stays in its region, because no other region needs it. It has already been
    /// counted; this action is for logs.
    StaysLocal(Box<Dropped>),
    /// Write an entry to the audit log. There are none without [`crate::Config::audit`].
    Audit(Box<AuditedRequest>),
    /// Write to the audit log that this gateway follows an order of another region.
    AuditOrder(Box<OrderView>),
    /// Store the list of regions, derive trust from it, and report [`crate::Event::TrustChanged`].
    ListChanged {
        /// The regions with new entries or signatures; none if only the settings have changed.
        regions: BTreeSet<RegionId>,
    },
    /// Report that an entry for the list of regions was refused.
    EntryRefused {
        /// The peer that sent it.
        from: GatewayId,
        /// The reason.
        refusal: EntryRefusal,
    },
    /// An alarm was raised or cleared.
    Alarm {
        /// The alarm.
        alarm: Alarm,
        /// True if the alarm was raised, false if it was cleared.
        raised: bool,
    },
    /// The link with a peer has become suspect, or works again. This action is for logs.
    Suspect {
        /// The peer.
        gateway: GatewayId,
        /// True if the link has become suspect.
        suspect: bool,
    },
    /// The readiness of the gateway changed. A gateway is ready while it is in its region's queue
    /// groups.
    Ready {
        /// True if the gateway is ready.
        ready: bool,
    },
    /// The result of [`crate::Event::Trace`].
    Traced {
        /// The question that this answers.
        asked: QuestionKey,
        /// The trace, as far as the route could be followed.
        trace: Box<Trace>,
    },
    /// The drain is complete: the process may exit.
    Stop,

    /// A command for one link. It is serialized as if [`LinkOrder`]'s variants were variants of
    /// this enum.
    #[serde(untagged)]
    Link(LinkOrder),
}

/// One of the two connections of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Connection {
    /// The connection for hellos, pings, acknowledgements, credit, adverts, receipts and gossip.
    Control,
    /// The connection for frames.
    Data,
}

/// The target of a dial attempt.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum DialTarget {
    /// A configured address. Any gateway may answer there.
    Seed {
        /// The address as configured.
        endpoint: Endpoint,
    },
    /// A gateway whose address is known. Only this gateway may answer.
    Member {
        /// The id of the gateway.
        gateway: GatewayId,
        /// The address that the gateway announces.
        endpoint: Endpoint,
    },
}

/// A dropped message, or a request that stays in its region, for logs and examples. It never
/// includes the payload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dropped {
    /// The reason.
    pub reason: DropReason,
    /// The destination region; `None` if the message was rejected before routing.
    pub to: Option<RegionId>,
    /// The subject on which the message arrived or was to be published, at most 256 characters.
    pub subject: String,
    /// The request id, if it could be read.
    pub request: Option<String>,
    /// The size of the payload in bytes.
    pub size: u64,
    /// The number of messages: more than one for a frame with several identities.
    pub count: u64,
}

/// A condition that an operator should know about.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "alarm", rename_all = "kebab-case")]
pub enum Alarm {
    /// Our broker receives beacons of another region, so the two brokers are joined. Nodes there
    /// would receive every request twice, so nothing is forwarded between the two regions.
    NativelyJoined {
        /// The other region.
        region: RegionId,
    },
    /// Our broker receives the beacons of one gateway of another region, and of no other gateway
    /// there. Most likely that gateway was configured with our broker's address by mistake.
    MisplacedGateway {
        /// The gateway.
        gateway: GatewayId,
        /// Its region.
        region: RegionId,
    },
    /// A gateway of our region has a link with us and a broker, but our broker does not receive its
    /// beacons: the brokers of the region are not one cluster.
    TwoClusters {
        /// The gateway whose beacons are missing.
        gateway: GatewayId,
    },
    /// Two gateways use the same id: adverts exist in our name that we did not make, or a region
    /// uses the id of a gateway in another region.
    DuplicateGateway {
        /// The id that is used twice.
        gateway: GatewayId,
        /// The region that uses the id of another region's gateway; `None` if both gateways are in
        /// the same region.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        region: Option<RegionId>,
        /// The addresses from which both have opened links, if the driver knows them.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        addresses: Vec<String>,
    },
    /// A node of our region has the same identity as a node of another region. Both nodes act on
    /// requests for that identity.
    IdentityInTwoRegions {
        /// The identity. Until its name is known, `#` and its hash in 16 hexadecimal digits.
        identity: String,
        /// The other region.
        region: RegionId,
    },
    /// Messages of a region arrived through a third region without a signature and were accepted,
    /// because one of the gateways involved does not sign. Only archives of 0.2.0 have this.
    OriginUnsigned {
        /// The region.
        region: RegionId,
    },
    /// A peer violated the link protocol.
    PeerMisbehaves {
        /// The peer.
        gateway: GatewayId,
        /// The violation.
        what: String,
    },
    /// A halt given by an operator is in force here.
    Halted {
        /// A description of what is halted, such as `collective mcollective`.
        what: String,
        /// The region whose operator gave the order.
        region: RegionId,
        /// The operator, and the gateway where the order was given.
        by: String,
        /// The reason that the operator gave.
        reason: String,
    },
    /// An operator has ordered that links between our region and another one are not used.
    LinkOrderedDown {
        /// Our region and the other.
        between: [RegionId; 2],
        /// The region whose operator gave the order.
        region: RegionId,
        /// The operator, and the gateway where the order was given.
        by: String,
        /// The reason that the operator gave.
        reason: String,
    },
    /// The broker denies us permission to publish or subscribe on a subject that we need.
    PermissionDenied {
        /// `publish` or `subscribe`.
        operation: String,
        /// The subject.
        subject: String,
    },
}

impl Alarm {
    /// Returns the alarm for an id that two gateways use, without their addresses.
    #[must_use]
    pub const fn duplicate_gateway(gateway: GatewayId, region: Option<RegionId>) -> Self {
        Self::DuplicateGateway { gateway, region, addresses: Vec::new() }
    }

    /// Returns the stable name of this kind of alarm, used in documentation and as a metric label.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::NativelyJoined { .. } => "natively-joined",
            Self::MisplacedGateway { .. } => "misplaced-gateway",
            Self::TwoClusters { .. } => "two-clusters",
            Self::DuplicateGateway { .. } => "duplicate-gateway",
            Self::IdentityInTwoRegions { .. } => "identity-in-two-regions",
            Self::OriginUnsigned { .. } => "origin-unsigned",
            Self::PeerMisbehaves { .. } => "peer-misbehaves",
            Self::Halted { .. } => "halted",
            Self::LinkOrderedDown { .. } => "link-ordered-down",
            Self::PermissionDenied { .. } => "permission-denied",
        }
    }
}
