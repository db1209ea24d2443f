//! Creation of frames: one for each region that a message goes to, each with its units in the
//! account.

use std::time::Duration;

use antiphon_wire::Collective;

use crate::{
    Body, DropReason, EndToEnd, Frame, Gateway, GatewayId, Hop, RegionId, RequestBody, TallyKey,
    UnitId, UnitKind,
    delivery::{queued::Queued, records::RecordId, request_batches::CopyId},
    gateway::{message::read::IncomingRequest, parts::ledger::drops::Undelivered, view},
    model::hash,
};

/// The content that all frames of one message have in common.
#[derive(Debug)]
pub(crate) struct Draft {
    pub(crate) kind: UnitKind,
    pub(crate) collective: Option<Collective>,
    pub(crate) prefer: Option<GatewayId>,
    pub(crate) flow: u64,
    pub(crate) lifetime: Duration,
    /// When the message arrived.
    pub(crate) since: Duration,
    /// The record of the request that the message belongs to.
    pub(crate) record: Option<RecordId>,
    pub(crate) body: Body,
}

/// A request that is sent to one or more regions.
#[derive(Clone, Debug)]
pub(crate) struct OutgoingRequest {
    pub(crate) collective: Collective,
    pub(crate) ttl: Duration,
    /// When the request, or the first of its copies, arrived.
    pub(crate) since: Duration,
    /// Its record.
    pub(crate) record: RecordId,
    pub(crate) body: RequestBody,
    /// The units that are kept for a second attempt, with their positions in the frame.
    pub(crate) kept: Vec<(u64, CopyId)>,
}

impl OutgoingRequest {
    pub(crate) fn new(request: IncomingRequest, since: Duration, record: RecordId) -> Self {
        let IncomingRequest { head, target, reply_to, payload } = request;
        let body = RequestBody {
            request: head.id,
            collective: head.collective.to_string(),
            target,
            reply_to,
            federated: None,
            payload,
        };
        Self { collective: head.collective, ttl: head.ttl, since, record, body, kept: Vec::new() }
    }
}

impl Gateway {
    /// Creates the frame of a request for one region. The caller must first send everything that
    /// arrived earlier with the same reply subject.
    pub(crate) fn send_request(&mut self, request: OutgoingRequest, region: RegionId) {
        let OutgoingRequest { collective, ttl, since, record, body, kept } = request;
        // Other requests name their nodes, so their client notices a missing answer itself.
        if body.target.is_discovery() {
            self.counting.note_discovery(&body, &region, view!(self));
            self.ping_return_paths(&region);
        }
        let flow = flow_of(&self.me.gateway, &body.reply_to);
        let body = Body::Request(body);
        self.rules.charge_outflow(&region, body.units(), view!(self));
        let draft = Draft {
            kind: UnitKind::Request,
            collective: Some(collective),
            prefer: None,
            flow,
            lifetime: ttl.min(self.config.periods.lifetime_max),
            since,
            record: Some(record),
            body,
        };
        // The frame may be dropped at once, so its units must be known before it is created.
        self.ledger.assign_next_units(&kept, &region);
        if self.create(draft, region).is_none() {
            kept.into_iter().for_each(|(_, copy)| self.ledger.discard_fallback(copy));
        }
    }

    /// Creates one frame for one region, enters its units in the account, and forwards the frame.
    /// Returns the first unit, or `None` if the account is full.
    pub(crate) fn create(&mut self, draft: Draft, to: RegionId) -> Option<UnitId> {
        let Draft { kind, collective, prefer, flow, lifetime, since, record, body } = draft;
        let key = TallyKey { to: to.clone(), kind, collective };
        let expires = since + lifetime;
        // The units are pending while this gateway holds the frame. The time for their receipt
        // begins again when the next gateway acknowledges it.
        let deadline = expires + self.config.periods.receipt_timeout;
        let unit = self.ledger.create_units(key, body.units(), deadline, record);
        let end = EndToEnd {
            creator: self.me.clone(),
            unit: unit.unwrap_or_default(),
            to,
            prefer,
            flow,
            lifetime,
            body,
        };
        let hop = Hop::new(self.config.limits.hops, vec![self.me.gateway.clone()]);
        let frame = Frame { hop, end, verbatim: None, origin: None };
        if unit.is_none() {
            self.drop_message(Undelivered::Frame(&frame), DropReason::AccountFull);
            return None;
        }
        self.forward(Queued::new(frame, since, expires));
        unit
    }
}

/// Returns the flow of a client's reply subject. Frames of one flow take the same path, and so stay
/// in order.
pub(crate) fn flow_of(entry: &GatewayId, reply_to: &str) -> u64 {
    hash::fnv1a_of(&[entry.as_str().as_bytes(), b"/", reply_to.as_bytes()])
}
