//! Messages of the control connection after the hello.

use std::time::Duration;

use antiphon_core::{
    ADVERTS_MAX, Accept, Ack, AdvertKey, AdvertKind, ArrivedRequest, Control, EXPECTED_MAX, Epoch,
    Incarnation, Open, OrderEntry, OrderKey, Pace, RECEIPTS_MAX, RegionId, Stamp,
    regions::SealedEntry,
};
use antiphon_wire::Fingerprint;
use bytes::Bytes;

use crate::{
    DIGEST_MAX, FieldError,
    field::{each, list, micros, name, nested},
    v1::{self, control_message::Body},
};

/// A message from a control connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ControlIn {
    /// A ping from the peer. The answer must contain the same number.
    Ping(u64),
    /// The peer's answer to a ping.
    Pong(u64),
    /// An encoded gossip message.
    Gossip(Bytes),
    /// A message that is complete after decoding. Never [`Control::Adverts`].
    Message(Control),
    /// Adverts, each an encoded `Sealed`. Their signatures are not verified yet.
    Adverts {
        /// The adverts, at most [`ADVERTS_MAX`].
        sealed: Vec<Bytes>,
        /// True if these are the last adverts of the answer to our digest.
        answered: bool,
    },
    /// The entries of one region for the list of regions. Their signatures are not verified yet.
    Entries {
        /// The region.
        region: RegionId,
        /// The entries.
        sealed: Vec<SealedEntry>,
    },
    /// The orders with one key. Their signatures are not verified yet.
    Orders {
        /// The key.
        key: OrderKey,
        /// The orders, without signers.
        entries: Vec<OrderEntry>,
    },
    /// A hello after the handshake, which violates the protocol.
    Greeting,
    /// A message that only newer gateways know. The receiver ignores it.
    Unknown,
}

/// Encodes a control message for a peer. Adverts are sent exactly as they were received.
#[must_use]
pub fn encode_control(message: &Control) -> v1::ControlMessage {
    let body = match message {
        Control::Open(open) => Body::Open((*open).into()),
        Control::Accept(accept) => Body::Accept((*accept).into()),
        Control::Ack(ack) => Body::Ack((*ack).into()),
        Control::Digest(entries) => Body::Digest(v1::Digest {
            entries: entries.iter().map(|(key, stamp)| digest_entry(key, *stamp)).collect(),
        }),
        Control::Adverts { adverts, answered } => Body::Adverts(v1::Adverts {
            sealed: adverts.iter().map(|advert| advert.sealed.clone()).collect(),
            answered: *answered,
            chains: Vec::new(),
        }),
        Control::Checksum(checksum) => Body::Checksum(*checksum),
        Control::Renew(keys) => Body::Renew(v1::Digest {
            entries: keys.iter().map(|key| digest_entry(key, Stamp::default())).collect(),
        }),
        Control::Pace(Pace { ping, timeout }) => {
            Body::Pace(v1::Pace { ping_us: micros(*ping), timeout_us: micros(*timeout) })
        }
        Control::Receipts(receipts) => Body::Receipts(receipts.into()),
        Control::DrainRequest => Body::DrainRequest(v1::DrainRequest {}),
        Control::LastFrame { epoch, next } => {
            Body::LastFrame(v1::LastFrame { epoch: epoch.0, next: *next })
        }
        Control::Spokes(notice) => Body::Spokes(notice.into()),
        Control::Unheard(unheard) => Body::Unheard(*unheard),
        Control::Expected(regions) => Body::Expected(v1::ExpectedRegions {
            regions: regions.iter().map(Into::into).collect(),
        }),
        Control::Goodbye => Body::Goodbye(v1::Goodbye {}),
        Control::Undrain => Body::Undrain(v1::Undrain {}),
        Control::Registered(nodes) => {
            Body::Registered(v1::Registered { nodes: nodes.iter().map(Into::into).collect() })
        }
        Control::Arrived(requests) => Body::Arrived(v1::Arrived {
            requests: requests.iter().copied().map(Into::into).collect(),
        }),
        Control::ArrivedAck => Body::ArrivedAck(v1::ArrivedAck {}),
        Control::List(message) => Body::RegionList(message.into()),
        Control::Orders(message) => Body::Orders(message.into()),
        Control::Probe(probe) => Body::Probe((&**probe).into()),
        Control::Question(question) => Body::Question(question.into()),
        Control::Answer(answer) => Body::Answer(answer.into()),
        Control::Count(message) => crate::count::encode(message),
        Control::NodeQuery(query) => Body::RollCall(query.into()),
        Control::NodeQueryAnswer(answer) => Body::RollAnswer(answer.into()),
        Control::Relayed(relayed) => Body::Relayed(relayed.into()),
    };
    v1::ControlMessage { body: Some(body) }
}

impl TryFrom<v1::ControlMessage> for ControlIn {
    type Error = FieldError;

    fn try_from(message: v1::ControlMessage) -> Result<Self, FieldError> {
        let Some(body) = message.body else { return Ok(Self::Unknown) };
        let message = match body {
            Body::Ping(ping) => return Ok(Self::Ping(ping.nonce)),
            Body::Pong(pong) => return Ok(Self::Pong(pong.nonce)),
            Body::Gossip(gossip) => return Ok(Self::Gossip(gossip)),
            // The link has already put the certificates back.
            Body::Adverts(v1::Adverts { sealed, answered, chains: _ }) => {
                let sealed = list("adverts.sealed", sealed, ADVERTS_MAX)?;
                // Adverts are kept for long. A copy does not keep the whole received message in
                // memory.
                let sealed = sealed.iter().map(|advert| Bytes::copy_from_slice(advert)).collect();
                return Ok(Self::Adverts { sealed, answered });
            }
            Body::RegionList(message) => return nested("region_list", message),
            Body::Orders(message) => return nested("orders", message),
            Body::Hello(_) | Body::Welcome(_) | Body::Refusal(_) => return Ok(Self::Greeting),
            Body::Ack(ack) => Control::Ack(ack.into()),
            Body::Open(open) => Control::Open(open.into()),
            Body::Accept(accept) => Control::Accept(accept.into()),
            Body::Digest(digest) => Control::Digest(digest_entries(digest)?),
            Body::Checksum(checksum) => Control::Checksum(checksum),
            Body::Renew(wanted) => {
                Control::Renew(digest_entries(wanted)?.into_iter().map(|(key, _)| key).collect())
            }
            Body::Pace(v1::Pace { ping_us, timeout_us }) => Control::Pace(Pace {
                ping: Duration::from_micros(ping_us),
                timeout: Duration::from_micros(timeout_us),
            }),
            Body::Receipts(receipts) => Control::Receipts(nested("receipts", receipts)?),
            Body::DrainRequest(v1::DrainRequest {}) => Control::DrainRequest,
            Body::LastFrame(v1::LastFrame { epoch, next }) => {
                Control::LastFrame { epoch: Epoch(epoch), next }
            }
            Body::Spokes(notice) => Control::Spokes(notice.try_into()?),
            Body::Unheard(unheard) => Control::Unheard(unheard),
            Body::Expected(v1::ExpectedRegions { regions }) => Control::Expected(each(
                "expected.regions",
                regions,
                EXPECTED_MAX,
                TryInto::try_into,
            )?),
            Body::Goodbye(v1::Goodbye {}) => Control::Goodbye,
            Body::Undrain(v1::Undrain {}) => Control::Undrain,
            Body::Registered(v1::Registered { nodes }) => Control::Registered(each(
                "registered.nodes",
                nodes,
                RECEIPTS_MAX,
                TryInto::try_into,
            )?),
            Body::Arrived(arrived) => {
                let requests = list("arrived.requests", arrived.requests, RECEIPTS_MAX)?;
                Control::Arrived(requests.into_iter().map(Into::into).collect())
            }
            Body::ArrivedAck(v1::ArrivedAck {}) => Control::ArrivedAck,
            Body::Probe(probe) => Control::Probe(Box::new(nested("probe", probe)?)),
            Body::Question(question) => Control::Question(nested("question", question)?),
            Body::Answer(answer) => Control::Answer(nested("answer", answer)?),
            Body::Count(count) => Control::Count(Box::new(nested("count", count)?)),
            Body::Attendance(count) => Control::Count(Box::new(nested("attendance", count)?)),
            Body::RollCall(query) => Control::NodeQuery(nested("roll_call", query)?),
            Body::RollAnswer(answer) => Control::NodeQueryAnswer(nested("roll_answer", answer)?),
            Body::Relayed(relayed) => Control::Relayed(nested("relayed", relayed)?),
        };
        Ok(Self::Message(message))
    }
}

impl From<Open> for v1::Open {
    fn from(Open { epoch, base, fresh }: Open) -> Self {
        Self { epoch: epoch.0, base, fresh }
    }
}

impl From<v1::Open> for Open {
    fn from(v1::Open { epoch, base, fresh }: v1::Open) -> Self {
        Self { epoch: Epoch(epoch), base, fresh }
    }
}

impl From<Accept> for v1::Accept {
    fn from(Accept { epoch, next, granted }: Accept) -> Self {
        Self { epoch: epoch.0, next, granted }
    }
}

impl From<v1::Accept> for Accept {
    fn from(v1::Accept { epoch, next, granted }: v1::Accept) -> Self {
        Self { epoch: Epoch(epoch), next, granted }
    }
}

impl From<Ack> for v1::Ack {
    fn from(Ack { epoch, next, granted }: Ack) -> Self {
        Self { epoch: epoch.0, next, granted }
    }
}

impl From<v1::Ack> for Ack {
    fn from(v1::Ack { epoch, next, granted }: v1::Ack) -> Self {
        Self { epoch: Epoch(epoch), next, granted }
    }
}

impl From<ArrivedRequest> for v1::ArrivedRequest {
    fn from(ArrivedRequest { fingerprint, seconds }: ArrivedRequest) -> Self {
        Self { fingerprint: fingerprint.0, seconds }
    }
}

impl From<v1::ArrivedRequest> for ArrivedRequest {
    fn from(v1::ArrivedRequest { fingerprint, seconds }: v1::ArrivedRequest) -> Self {
        Self { fingerprint: Fingerprint(fingerprint), seconds }
    }
}

fn digest_entry(key: &AdvertKey, stamp: Stamp) -> v1::DigestEntry {
    let (kind, part) = match key.kind {
        AdvertKind::Topology => (v1::AdvertKind::Topology, 0),
        AdvertKind::Offer => (v1::AdvertKind::Offer, 0),
        AdvertKind::Hints => (v1::AdvertKind::Hints, 0),
        AdvertKind::HintsPart(part) => (v1::AdvertKind::HintsPart, part.into()),
        AdvertKind::Orders => (v1::AdvertKind::Orders, 0),
        AdvertKind::SpokeLinks => (v1::AdvertKind::SpokeLinks, 0),
    };
    v1::DigestEntry {
        gateway: key.gateway.to_string(),
        kind: kind.into(),
        incarnation: stamp.incarnation.0,
        version: stamp.version,
        part,
    }
}

/// Reads a digest. Skips kinds of adverts that only newer gateways know, because we could not ask
/// for them.
fn digest_entries(digest: v1::Digest) -> Result<Vec<(AdvertKey, Stamp)>, FieldError> {
    let mut entries = Vec::new();
    for entry in list("digest.entries", digest.entries, DIGEST_MAX)? {
        let kind = match entry.kind() {
            v1::AdvertKind::Topology => AdvertKind::Topology,
            v1::AdvertKind::Offer => AdvertKind::Offer,
            v1::AdvertKind::Hints => AdvertKind::Hints,
            v1::AdvertKind::Orders => AdvertKind::Orders,
            v1::AdvertKind::SpokeLinks => AdvertKind::SpokeLinks,
            v1::AdvertKind::HintsPart => match u16::try_from(entry.part) {
                Ok(part) => AdvertKind::HintsPart(part),
                Err(_) => continue,
            },
            v1::AdvertKind::Unspecified => continue,
        };
        let gateway = name("digest.entries.gateway", &entry.gateway)?;
        let stamp = Stamp { incarnation: Incarnation(entry.incarnation), version: entry.version };
        entries.push((AdvertKey { gateway, kind }, stamp));
    }
    Ok(entries)
}
