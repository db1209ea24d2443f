//! Frames: the messages that cross links. A frame has a hop header, which each gateway rewrites,
//! and an end-to-end part, which gateways on the way pass on verbatim.

use std::time::Duration;

use antiphon_wire::{EventKind, RequestId};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::{
    bucket::BucketMessage,
    id::{Endpoint, GatewayId, Incarnation, RegionId, UnitId},
    node_event::NodeEvent,
    priority::Priority,
};

/// One message on its way through the fabric.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Frame {
    /// The hop header. Each gateway rewrites it.
    pub hop: Hop,
    /// The end-to-end part, set by the gateway that creates the frame and read by the gateway that
    /// publishes it.
    pub end: EndToEnd,
    /// The end-to-end part as received, so that fields unknown to this release are preserved.
    /// `None` at the gateway that creates the frame.
    pub verbatim: Option<Bytes>,
    /// The key with which the region of origin signed the end-to-end part; see [`OriginKey`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<OriginKey>,
}

/// The public key for what a region sends through a third region (Ed25519, RFC 8032). Each gateway
/// has its own key and states it in its topology advert.
///
/// On a received frame, this is the key of the valid signature. On a frame to be sent, it is the
/// key to sign with. The state machine only compares keys: the driver signs and verifies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct OriginKey(pub [u8; 32]);

/// The hop header.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hop {
    /// The number of links that the frame may still cross after this one.
    pub limit: u8,
    /// The gateways that have handled the frame, the creator first; at most 255.
    pub visited: Vec<GatewayId>,
    /// The time spent in the fabric so far, measured by each gateway on its own clock.
    pub age: Duration,
    /// The earliest time at which a request can have been sent over this link, by the monotonic
    /// clock of the receiver. `None` for other frames, and from earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sent: Option<Duration>,
}

/// The end-to-end part.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndToEnd {
    /// The gateway that created the frame and keeps its account.
    pub creator: Creator,
    /// The first unit of the frame. A frame has one unit for each of its identities or replies,
    /// otherwise one.
    pub unit: UnitId,
    /// The region in which the frame is to be published.
    pub to: RegionId,
    /// The gateway that should publish a reply, because it is nearest to the client's connection.
    pub prefer: Option<GatewayId>,
    /// A hash of the entry gateway and the reply subject. All frames of one flow take the same
    /// path.
    pub flow: u64,
    /// The time that the frame may spend in the fabric.
    pub lifetime: Duration,
    /// The message to publish.
    pub body: Body,
}

/// The gateway that created a frame, in one incarnation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Creator {
    /// Its region.
    pub region: RegionId,
    /// Its id.
    pub gateway: GatewayId,
    /// Its incarnation. Receipts for an earlier incarnation are useless.
    pub incarnation: Incarnation,
}

/// The content of a frame.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Body {
    /// A request for the nodes of the destination region.
    Request(RequestBody),
    /// A reply for a client of the destination region, or several replies to one request.
    Reply(ReplyBody),
    /// An event of a node, for the destination region. Gateways of the first releases cannot read
    /// it.
    NodeEvent(NodeEvent),
    /// A message about a key-value bucket. Only gateways with [`crate::Offer::buckets`] can read it.
    Bucket(BucketMessage),
}

/// A request. Text from a peer is parsed into typed tokens and never used as a subject.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestBody {
    /// The request id in the signed request.
    pub request: RequestId,
    /// The collective. It may not be a valid token.
    pub collective: String,
    /// The nodes that the request is for.
    pub target: Target,
    /// The client's reply subject.
    pub reply_to: String,
    /// The URL of the broker that the client published on. Set only for clients of Choria
    /// Federation.
    pub federated: Option<String>,
    /// The client's transport message, byte for byte.
    pub payload: Bytes,
}

/// The nodes that a request is for. The names may not be valid tokens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Target {
    /// Every node with this agent.
    Broadcast {
        /// The agent.
        agent: String,
    },
    /// One node of the agent's queue group.
    Service {
        /// The agent.
        agent: String,
    },
    /// Each of these nodes, at most [`crate::IDENTITIES_MAX`]. The identities are a plain list:
    /// compression of the link removes what the names have in common, and a denser format would be
    /// one more to decode from untrusted peers. Cost: on a link without compression, each name
    /// takes its full length.
    Directed {
        /// The nodes' identities, in the order of publication.
        identities: Vec<String>,
    },
}

/// A reply of a node, with replies of other nodes to the same client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplyBody {
    /// The request id that the node returned.
    pub request: String,
    /// The client's reply subject that the node returned.
    pub subject: String,
    /// The URL of the broker that the node is connected to. Set only for clients of Choria
    /// Federation.
    pub federated: Option<String>,
    /// The node's transport message without its `federation` header.
    pub payload: Bytes,
    /// The replies of other nodes, fewer than [`crate::REPLIES_MAX`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub more: Vec<Bytes>,
}

impl Frame {
    /// Returns the number of units: one for each message that the last gateway will publish.
    #[must_use]
    pub fn units(&self) -> u64 {
        self.end.body.units()
    }

    /// Returns the weight of the frame in queues and credit, in bytes: its content plus a fixed
    /// amount for headers.
    #[must_use]
    pub fn weight(&self) -> u64 {
        const HEADERS: usize = 256;
        let body = match &self.end.body {
            Body::Request(request) => request.payload.len() + request.target.weight(),
            Body::Reply(reply) => {
                let more: usize = reply.more.iter().map(|reply| reply.len() + 4).sum();
                reply.payload.len() + more + reply.subject.len()
            }
            Body::NodeEvent(event) => event.payload.len() + event.subject.as_str().len(),
            Body::Bucket(message) => message.payload.len(),
        };
        (HEADERS + body) as u64
    }

    /// Returns the priority of the message.
    #[must_use]
    pub fn priority(&self) -> Priority {
        match &self.end.body {
            Body::Request(_) | Body::Reply(_) => Priority::Message,
            Body::Bucket(_) => Priority::Event,
            Body::NodeEvent(event) => match event.subject.kind() {
                EventKind::Lifecycle | EventKind::Machine => Priority::Event,
                EventKind::Registration => Priority::Registration,
            },
        }
    }

    /// Returns true if the frame contains an event or travels like one. Some releases cannot read it.
    #[must_use]
    pub fn has_event(&self) -> bool {
        matches!(self.end.body, Body::NodeEvent(_) | Body::Bucket(_))
    }
}

impl Hop {
    /// Returns the header of a frame that has just been created.
    #[must_use]
    pub fn new(limit: u8, visited: Vec<GatewayId>) -> Self {
        Self { limit, visited, age: Duration::ZERO, sent: None }
    }

    /// Updates the header for the next gateway, as `gateway` sends the frame on.
    pub(crate) fn leave(&mut self, gateway: &GatewayId) {
        self.limit = self.limit.saturating_sub(1);
        if self.visited.last() != Some(gateway) {
            self.visited.push(gateway.clone());
        }
    }
}

impl Body {
    /// Returns the number of messages that the last gateway will publish.
    #[must_use]
    pub fn units(&self) -> u64 {
        match self {
            Self::Request(RequestBody { target: Target::Directed { identities }, .. }) => {
                identities.len() as u64
            }
            Self::Request(_) | Self::NodeEvent(_) | Self::Bucket(_) => 1,
            Self::Reply(reply) => 1 + reply.more.len() as u64,
        }
    }

    /// Returns the payload that the last gateway will publish: the first one if there are several
    /// replies.
    #[must_use]
    pub fn payload(&self) -> &Bytes {
        match self {
            Self::Request(request) => &request.payload,
            Self::Reply(reply) => &reply.payload,
            Self::NodeEvent(event) => &event.payload,
            Self::Bucket(message) => &message.payload,
        }
    }

    /// Returns the subject of the message, as text for people.
    #[must_use]
    pub fn describe(&self) -> String {
        match self {
            Self::Request(RequestBody { collective, target, .. }) => target.describe(collective),
            Self::Reply(reply) => reply.subject.clone(),
            Self::NodeEvent(event) => event.subject.to_string(),
            Self::Bucket(message) => format!("bucket {}", message.bucket),
        }
    }

    /// Returns the request id, for records. Events have none.
    #[must_use]
    pub fn request_id(&self) -> Option<&str> {
        match self {
            Self::Request(request) => Some(request.request.as_str()),
            Self::Reply(reply) => Some(&reply.request),
            Self::NodeEvent(_) | Self::Bucket(_) => None,
        }
    }
}

impl ReplyBody {
    /// Returns the payloads to publish, in the order of the frame's units.
    pub fn payloads(&self) -> impl Iterator<Item = &Bytes> {
        std::iter::once(&self.payload).chain(&self.more)
    }
}

impl Target {
    /// Returns true if the request searches for nodes.
    pub(crate) fn is_discovery(&self) -> bool {
        matches!(self, Self::Broadcast { agent } if agent == "discovery")
    }

    /// Returns the subject, as text for people.
    pub(crate) fn describe(&self, collective: &str) -> String {
        match self {
            Self::Broadcast { agent } => format!("{collective}.broadcast.agent.{agent}"),
            Self::Service { agent } => format!("{collective}.broadcast.service.{agent}"),
            Self::Directed { identities } => match identities.as_slice() {
                [identity] => format!("{collective}.node.{identity}"),
                many => format!("{collective}.node.({} identities)", many.len()),
            },
        }
    }

    /// Returns the node of a request for exactly one.
    pub(crate) fn only_node(&self) -> Option<&str> {
        let Self::Directed { identities } = self else { return None };
        let [identity] = identities.as_slice() else { return None };
        Some(identity)
    }

    pub(crate) fn weight(&self) -> usize {
        match self {
            Self::Broadcast { agent } | Self::Service { agent } => agent.len(),
            Self::Directed { identities } => {
                identities.iter().map(|identity| identity.len() + 4).sum()
            }
        }
    }
}

/// The part of a peer's hello that the state machine needs. Peers exchange hellos when a link
/// begins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// The region, from the peer's certificate.
    pub region: RegionId,
    /// The gateway id, from the peer's certificate, or from its hello if the certificate names
    /// none.
    pub gateway: GatewayId,
    /// The incarnation of the peer.
    pub incarnation: Incarnation,
    /// The version of the peer: see [`crate::Release::is_refused`].
    pub version: String,
    /// The address for the data connection, and for other gateways that dial the peer.
    pub endpoint: Endpoint,
}
