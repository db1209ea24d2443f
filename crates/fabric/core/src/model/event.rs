//! Events: the input of the gateway state machine.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use antiphon_wire::{
    Agent, Collective, RequestId,
    reach::{ConfirmedServers, ReachQuestion, Scope},
};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{
    DropReason,
    model::{
        action::DialTarget,
        advert::{Advert, GatewayState},
        bucket::BucketMessage,
        config::{Config, Reach},
        frame::{Creator, Hello},
        hints::{InterestAnswer, InterestRead},
        id::{
            BarrierId, Endpoint, GatewayId, Incarnation, LinkId, QuestionId, RegionId,
            SubscriptionId, TicketId,
        },
        link::LinkFact,
        order::{OrderEntry, OrderGiven},
        policy::{CallerProof, Policy},
        question::QuestionKey,
        regions::{SignedEntry, Source, UnverifiedEntriesBySibling},
    },
};

/// An event that the driver reports. The driver makes no decisions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// Time has passed. The state machine does what is due.
    Tick,
    /// A command to drain: the gateway leaves the fabric without losing messages.
    Drain {
        /// The time limit. After it, the gateway leaves even if it still holds messages.
        grace: Duration,
    },

    /// A command to cancel the drain, if it has not progressed too far; see
    /// [`crate::Gateway::can_undrain`].
    Undrain,

    /// A client asks which regions have got its request. [`crate::Action::AnswerClient`] follows at once.
    ClientAsked {
        /// The question, which may also ask for a count of the replies.
        question: Box<ReachQuestion>,
        /// The subject for the answer. The driver has checked that an answer may go there.
        reply_to: String,
    },
    /// A client wants the replies to its discovery counted. [`Self::ClientAsked`] includes this event,
    /// so only recordings of 0.5.0 contain it.
    CountWanted {
        /// The id of the discovery.
        request: RequestId,
        /// The time after its publication for which the client listens.
        listen: Duration,
        /// The known nodes whose tally it wants.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        scope: Option<Scope>,
    },

    /// The broker connection is up.
    BrokerUp(BrokerInfo),
    /// Another server of the broker has taken over the connection, with all subscriptions,
    /// publications and barriers.
    BrokerMoved(BrokerInfo),
    /// The broker connection is lost. Messages that were not confirmed are in doubt.
    BrokerDown,
    /// A further connection for replies is lost, and with it the replies that the broker gave it.
    ReaderLost,
    /// A message from the region's broker.
    FromBroker(FromBroker),
    /// The gateway has fallen further behind its broker, or has caught up.
    BrokerLag(Lag),
    /// A subscription has ended: no more messages will arrive from it.
    Unsubscribed {
        /// The subscription that ended.
        subscription: SubscriptionId,
    },
    /// The broker has processed everything that was sent before this barrier.
    BarrierPassed {
        /// The barrier.
        barrier: BarrierId,
    },
    /// One publication on this subject was refused, so the message was certainly not delivered.
    PublishRefused {
        /// The subject.
        subject: String,
        /// The reason.
        reason: DropReason,
    },
    /// [`crate::Action::ReadInterest`] has finished. There is exactly one such event for each of
    /// these actions.
    InterestRead(InterestRead),
    /// [`crate::Action::AskInterest`] has finished. There is one such event for each of these
    /// actions, or none if the driver cannot ask.
    InterestAnswered(InterestAnswer),
    /// [`crate::Action::CheckAttendance`] has finished.
    AttendanceChecked {
        /// The id in that action.
        check: QuestionId,
        /// The servers that this gateway reads; `None` unless all are confirmed.
        servers: Option<ConfirmedServers>,
    },
    /// The latest connections of our brokers offer these services. The driver looks at them when a
    /// host has announced its start.
    ServicesFound(Vec<(Collective, Agent)>),
    /// The summary of the driver's list of our nodes has changed. `None`: there is no list.
    NodesListed(Option<crate::NodeSummary>),
    /// An event that only recordings of 0.5.0 have. It has no effect.
    DisconnectedCounted(BTreeMap<Collective, u64>),
    /// A beacon with a valid signature arrived on our broker.
    BeaconHeard(Beacon),
    /// A report about pings on our broker.
    BrokerPing(crate::BrokerPing),
    /// The monitored servers of our broker that run without their routes have changed.
    ServersSplit(BTreeSet<String>),

    /// A link to a peer is up: both connections are open, and both sides have sent their hello.
    LinkUp {
        /// The id of the link.
        link: LinkId,
        /// The hello of the peer.
        peer: Hello,
        /// The target that this gateway dialled; `None` if the peer dialled.
        dialed: Option<DialTarget>,
    },
    /// A link is down.
    LinkDown {
        /// The id of the link.
        link: LinkId,
        /// The reason, as text for people.
        reason: String,
    },

    /// Gossip has a new record of a gateway, with a valid signature.
    MemberSeen(Member),
    /// Gossip has no valid record of a gateway any more. The links decide whether it is gone.
    MemberGone {
        /// The gateway.
        gateway: GatewayId,
    },
    /// A dial attempt ended without a link.
    DialFailed {
        /// The target of the attempt.
        target: DialTarget,
        /// The reason for the failure.
        failure: DialFailure,
    },
    /// A command to trace the route to a region. The result is [`crate::Action::Traced`].
    Trace {
        /// The question that this answers.
        asked: QuestionKey,
        /// The region whose broker is to be reached.
        to: RegionId,
        /// The time limit.
        timeout: Duration,
    },
    /// [`crate::Action::Originate`] has finished.
    Originated {
        /// The draft and its signed bytes.
        advert: Advert,
    },
    /// [`crate::Action::Verify`] has finished.
    Verified {
        /// The id of the verification.
        ticket: TicketId,
        /// The result. [`CallerProof::Unasked`] counts as [`CallerProof::Refused`].
        proof: CallerProof,
        /// The same transport message with a request that our nodes accept, if it was to be signed
        /// again.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        signed: Option<Bytes>,
    },

    /// An operator gave an order: to stop something, or to lift an earlier order. See
    /// [`crate::Gateway::may_order`].
    Ordered {
        /// The order.
        order: Box<OrderGiven>,
    },
    /// [`crate::Action::SignOrder`] has finished.
    OrderSigned {
        /// The order, without signer and signature if the driver could not sign.
        entry: Box<OrderEntry>,
    },
    /// The driver has replaced or removed signatures of [`crate::Gateway::own_orders`].
    OrdersRenewed {
        /// The orders with their new signatures.
        orders: Vec<OrderEntry>,
    },
    /// The orders that the driver stored before the start; see [`crate::Gateway::stored_orders`].
    OrdersRestored {
        /// The orders.
        orders: Vec<OrderEntry>,
    },
    /// The regions that the driver stored before the start; see [`crate::Gateway::expected_regions`].
    RegionsRestored {
        /// The regions.
        regions: Vec<crate::ExpectedRegion>,
    },
    /// The driver has refused a link with a peer that claims to be in this region.
    RegionRefused {
        /// The region.
        region: RegionId,
    },
    /// An operator no longer expects a region; see [`crate::Gateway::may_forget`].
    Forget {
        /// The region.
        region: RegionId,
    },
    /// An operator no longer expects the nodes of our region that are not connected.
    ForgetNodes,
    /// A node of our region has published its shutdown event.
    NodeStopped {
        /// The node that the event names.
        node: crate::IdentityHash,
    },
    /// The broker denies shutdown events on the current connection.
    ShutdownsDenied,
    /// An operator no longer expects a gateway; see [`crate::Gateway::may_forget_gateway`].
    ForgetGateway {
        /// The gateway that is gone.
        gateway: GatewayId,
        /// The region to which it must belong.
        region: RegionId,
    },
    /// A new policy is in force from now on.
    PolicyApplied {
        /// The policy.
        policy: Box<Policy>,
    },
    /// A new configuration is in force from now on.
    Reconfigured {
        /// The configuration. Names, incarnation and origin key stay as they were at the start.
        config: Box<Config>,
    },
    /// The certificates of these gateways are no longer trusted, so their adverts no longer count.
    /// The driver closes their links.
    Distrusted {
        /// The gateways.
        gateways: Vec<GatewayId>,
    },
    /// The trusted CAs or our own certificate may have changed.
    CredentialsChanged {
        /// True if this gateway has a new certificate.
        is_renewed: bool,
    },
    /// The known adverts of these gateways no longer verify. They expire unless they are replaced.
    Unverified {
        /// The gateways.
        gateways: Vec<GatewayId>,
    },
    /// Entries that only a sibling holds revoke the certificates of these gateways.
    Disputed {
        /// The gateways.
        gateways: Vec<GatewayId>,
    },
    /// These entries replace all disputed ones: the stored ones at the start, or none if an operator
    /// ends the disputes.
    DisputesReplaced {
        /// The entries, by sibling.
        entries: UnverifiedEntriesBySibling,
    },
    /// Entries for the list of regions, from the state directory or from an operator.
    Listed {
        /// The entries.
        entries: Vec<Arc<SignedEntry>>,
        /// Their origin.
        source: Source,
    },
    /// The driver trusts other certificates than before, after [`crate::Action::ListChanged`] or a
    /// reload.
    TrustChanged {
        /// True if the list revokes our own certificate.
        is_revoked: bool,
        /// The listed regions whose callers our region vouches for, besides [`Config::vouch_for`].
        vouch_for: BTreeSet<RegionId>,
    },
    /// The driver has taken another certificate to vouch with into use.
    VouchCertificate {
        /// The end of its validity, since 1970-01-01 UTC; `None` if there is no certificate.
        until: Option<Duration>,
    },

    /// A command to send a message about a bucket. It may be lost without notice.
    AboutBucket {
        /// The gateway at the other end of the copy.
        to: Creator,
        /// The message.
        message: BucketMessage,
    },

    /// A question to a gateway. The result is [`crate::Action::Answered`].
    Ask {
        /// The driver's id for the question.
        ticket: u64,
        /// The gateway to ask. It may be this gateway.
        to: GatewayId,
        /// The topic of the question; see [`crate::Question::topic`].
        topic: String,
        /// Details of the question.
        body: Bytes,
        /// The time to wait for the answer, at most 30 s. A slow link adds up to 4 s.
        #[serde(rename = "patience")]
        timeout: Duration,
    },
    /// [`crate::Action::Answer`] has finished.
    Answer {
        /// The question.
        asked: QuestionKey,
        /// The answer, or the reason why there is no answer, as text for people.
        answer: Result<Bytes, String>,
    },

    /// An event from an established link. It is serialized as if [`LinkFact`]'s variants were
    /// variants of this enum.
    #[serde(untagged)]
    Link(LinkFact),
}

/// The description of the broker server that this gateway is connected to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerInfo {
    /// Its URL as configured or discovered: `nats://host:port`. Choria shows it in `seen-by`.
    pub url: String,
    /// Its name.
    pub name: String,
    /// Its release.
    pub version: String,
    /// The largest payload that it accepts, including NATS headers, in bytes.
    pub max_payload: u64,
}

/// The extent to which a gateway is behind the messages of its broker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Lag {
    /// It keeps up.
    #[default]
    None,
    /// Many messages wait for it. It sends its backlogs slowly, so that it has time for these.
    Behind,
    /// The broker may soon disconnect it. It also drops replies instead of compressing them.
    Overloaded,
}

/// One message from the region's broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FromBroker {
    /// The subject it was published on.
    pub subject: String,
    /// The value of the NATS header [`crate::MARK`], if the message has one.
    pub mark: Option<String>,
    /// The payload.
    pub payload: Bytes,
    /// True if more messages from the broker are waiting already. Copies of a directed request are
    /// gathered only while this is true.
    #[serde(default)]
    pub more: bool,
    /// The subscription that received it; `None` in recordings of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subscription: Option<SubscriptionId>,
}

/// The remains of a frame with an invalid end-to-end part.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Malformed {
    /// The reason, for the log. It names the invalid field.
    pub reason: String,
}

/// A signed message that a gateway publishes on its own broker at regular intervals. Siblings find
/// each other by it, and it reveals regions whose brokers are joined.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Beacon {
    /// The region of the gateway, proved by its certificate.
    pub region: RegionId,
    /// The id of the gateway.
    pub gateway: GatewayId,
    /// The incarnation of the gateway.
    pub incarnation: Incarnation,
    /// The lifecycle state of the gateway.
    pub state: GatewayState,
    /// True if the gateway is in the queue groups of its region, perhaps with a dead connection, or is
    /// about to join them.
    pub joined: bool,
    /// The number of other regions to which the gateway has a route.
    pub regions: u32,
    /// The time when the beacon was made, since 1970-01-01 UTC. An old beacon is rejected, because
    /// it may be replayed.
    pub made: Duration,
}

/// A gateway as its record in gossip or its advert describes it. This only suggests which gateways to dial.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Its id.
    pub gateway: GatewayId,
    /// Its region, from its signed endpoint record.
    pub region: RegionId,
    /// Its incarnation.
    pub incarnation: Incarnation,
    /// The address where it can be dialled.
    pub endpoint: Endpoint,
    /// The gateways that can dial it there.
    #[serde(default, skip_serializing_if = "Reach::is_all")]
    pub reach: Reach,
    /// Its lifecycle state.
    pub state: GatewayState,
    /// Its release.
    pub version: String,
}

/// The reason why a dial attempt failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DialFailure {
    /// We reached ourselves. This happens if a seed is a name that several gateways share.
    Ourselves,
    /// The attempt was ended by [`crate::Action::AbandonDial`].
    Abandoned,
    /// No gateway answered, or the connection broke.
    Unreachable {
        /// The reason, as text for people.
        reason: String,
    },
    /// A gateway answered, but one side rejected the other.
    Refused {
        /// The reason, as text for people.
        reason: String,
    },
}
