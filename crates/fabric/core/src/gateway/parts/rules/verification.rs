//! Requests whose signatures have to be verified before the policy can decide.
//!
//! The driver verifies signatures, because that needs keys and time: [`Action::Verify`] requests
//! it, and [`crate::Event::Verified`] returns the result. Until then the request waits, and later
//! messages of the same flow wait behind it, so that they stay in order. Copies of a request that
//! was recently verified are not verified again. Cost: a verification for each request that a rule
//! about callers could concern.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use bytes::Bytes;

use crate::{
    Action, FromBroker, GatewayId, Interest, RegionId, TicketId,
    delivery::queued::Queued,
    gateway::message::ingress::Purpose,
    model::{expiring_map::ExpiringMap, policy::CallerProof},
};

/// Limit on waiting messages, in bytes of payload.
const WAITING_BYTES_MAX: usize = 16 << 20;
/// The memory of a waiting message without its subject and payload.
const COPY_BYTES: usize = 128;
/// Limit on signatures that are verified at a time, each for one waiting flow.
pub(crate) const TICKETS_MAX: usize = crate::VERIFYING_MAX;
/// Longest wait. Verifying takes less than a millisecond, so this is enough for a queue of
/// thousands.
const PATIENCE: Duration = Duration::from_secs(5);
/// Limits on the flows whose last verified request is remembered, and on the bytes of those
/// requests without the latest.
const REMEMBERED_MAX: usize = 1024;
const REMEMBERED_BYTES_MAX: usize = 8 << 20;
/// Time for which a verified request is remembered. If its certificate expires meanwhile, the nodes
/// reject the request.
const REMEMBERED_FOR: Duration = Duration::from_secs(60);

/// The key of a flow: the messages of one client here, or some of those that one gateway created.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FlowKey {
    /// The gateway that created the frames, and the region that they are proved to come from. With
    /// the region in the key, a gateway that uses the name of another region's gateway shares
    /// nothing with it. `None`: the messages enter the fabric here.
    pub(crate) creator: Option<(RegionId, GatewayId)>,
    pub(crate) flow: u64,
}

impl FlowKey {
    /// Returns the region of the frames, or `None` for messages that enter the fabric here.
    fn region(&self) -> Option<&RegionId> {
        self.creator.as_ref().map(|(region, _)| region)
    }
}

/// The result of a verification.
#[derive(Debug)]
pub(crate) struct VerifiedCaller {
    pub(crate) proof: CallerProof,
    /// The request as our region has signed it for its nodes, if our region vouches for the caller.
    pub(crate) signed: Option<Bytes>,
}

/// A message that waits.
#[derive(Debug)]
pub(crate) enum HeldMessage {
    /// A message from our broker, which enters the fabric here, with the brokers' answer about a
    /// local service.
    Entering(FromBroker, Purpose, Option<Interest>),
    /// A frame with a request that is to be published here.
    Leaving(Box<Queued>),
}

/// Requests that wait for the result of a verification. The constants above limit them.
#[derive(Debug, Default)]
pub(crate) struct Verification {
    flows: BTreeMap<FlowKey, WaitingFlow>,
    tickets: BTreeMap<TicketId, FlowKey>,
    bytes: usize,
    next_ticket: u64,
    remembered: ExpiringMap<FlowKey, VerifiedRequest>,
    remembered_bytes: usize,
    /// The end of the certificate to vouch with, since 1970-01-01 UTC.
    pub(super) vouches_until: Option<Duration>,
}

/// A flow with waiting messages, the first of which is being verified.
#[derive(Debug)]
pub(crate) struct WaitingFlow {
    ticket: TicketId,
    until: Duration,
    /// The messages, each with the bytes that it counts towards the limit.
    held: VecDeque<(HeldMessage, usize)>,
    /// The bytes of all its messages.
    bytes: usize,
}

/// The last verified request of a flow.
#[derive(Debug)]
struct VerifiedRequest {
    payload: Bytes,
    proof: CallerProof,
    /// The request as our region has signed it for its nodes, if our region vouches for the caller.
    signed: Option<Bytes>,
}

impl VerifiedRequest {
    fn bytes(&self) -> usize {
        self.payload.len() + self.signed.as_ref().map_or(0, Bytes::len)
    }
}

impl HeldMessage {
    fn payload(&self) -> &Bytes {
        match self {
            Self::Entering(message, ..) => &message.payload,
            Self::Leaving(queued) => queued.frame.end.body.payload(),
        }
    }

    /// Shares the payload of the message before it, if they are equal, as the copies of a request to
    /// many nodes are. Returns the bytes that this message adds.
    fn follow(&mut self, before: Option<&Self>) -> usize {
        match (&mut *self, before.map(Self::payload)) {
            (Self::Entering(message, ..), Some(payload)) if message.payload == *payload => {
                message.payload = payload.clone();
                message.subject.len() + COPY_BYTES
            }
            _ => self.payload().len(),
        }
    }
}

impl Verification {
    pub(crate) fn set_vouches_until(&mut self, until: Option<Duration>) {
        self.vouches_until = until;
    }

    /// Returns true if messages of this flow are waiting. Later ones must then wait too.
    pub(crate) fn holds(&self, flow: &FlowKey) -> bool {
        !self.flows.is_empty() && self.flows.contains_key(flow)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.flows.is_empty()
    }

    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        // Tickets are numbered in order and all wait equally long, so the lowest is the oldest.
        let flow = self.tickets.values().next()?;
        self.flows.get(flow).map(|waiting| waiting.until)
    }

    /// Returns the result of a recent verification of the same bytes.
    pub(crate) fn recall(&self, flow: &FlowKey, payload: &Bytes, now: Duration) -> CallerProof {
        let verified = self.remembered.get(flow, now).filter(|request| request.payload == *payload);
        verified.map_or(CallerProof::Unasked, |request| request.proof)
    }

    /// Returns the request that our nodes get instead of this one, if our region has recently
    /// signed one.
    pub(crate) fn signed(&self, flow: &FlowKey, payload: &Bytes, now: Duration) -> Option<Bytes> {
        let verified = self.remembered.get(flow, now).filter(|request| request.payload == *payload);
        verified.and_then(|request| request.signed.clone())
    }

    /// Holds a message behind the waiting ones of its flow, or until its own signature is verified.
    /// In the second case, returns the action that verifies it. Returns the message in `Err` if
    /// there is no room.
    pub(crate) fn hold(
        &mut self,
        flow: FlowKey,
        mut held: HeldMessage,
        vouch_for: Option<RegionId>,
        now: Duration,
    ) -> Result<Option<Action>, HeldMessage> {
        let before = self.flows.get(&flow).and_then(|waiting| waiting.held.back());
        let bytes = held.follow(before.map(|(before, _)| before));
        let known = self.flows.contains_key(&flow);
        let full =
            self.bytes + bytes > WAITING_BYTES_MAX || (!known && self.flows.len() >= TICKETS_MAX);
        if full || self.has_its_share(&flow) {
            return Err(held);
        }
        self.bytes += bytes;
        if let Some(waiting) = self.flows.get_mut(&flow) {
            waiting.bytes += bytes;
            waiting.held.push_back((held, bytes));
            return Ok(None);
        }
        self.next_ticket += 1;
        let ticket = TicketId(self.next_ticket);
        let verify = Action::Verify { ticket, payload: held.payload().clone(), vouch_for };
        self.tickets.insert(ticket, flow.clone());
        let held = VecDeque::from([(held, bytes)]);
        let waiting = WaitingFlow { ticket, until: now + PATIENCE, held, bytes };
        self.flows.insert(flow, waiting);
        Ok(Some(verify))
    }

    /// Returns true if a region has used up its share of the room: a quarter, once half of the room
    /// is taken. Our own region has three quarters, because any of its nodes can publish requests.
    fn has_its_share(&self, flow: &FlowKey) -> bool {
        if self.flows.len() < TICKETS_MAX / 2 && self.bytes < WAITING_BYTES_MAX / 2 {
            return false;
        }
        let theirs = self.flows.iter().filter(|(other, _)| other.region() == flow.region());
        let (flows, bytes) =
            theirs.fold((0, 0), |(flows, bytes), (_, waiting)| (flows + 1, bytes + waiting.bytes));
        let quarters = if flow.region().is_some() { 1 } else { 3 };
        flows >= TICKETS_MAX / 4 * quarters || bytes >= WAITING_BYTES_MAX / 4 * quarters
    }

    /// Returns the region whose gateway created the messages that wait with this ticket.
    pub(super) fn region_of(&self, ticket: TicketId) -> Option<&RegionId> {
        self.tickets.get(&ticket)?.region()
    }

    /// Removes and returns the flow that waits with this ticket, and remembers the result for its
    /// first message.
    pub(super) fn take(
        &mut self,
        ticket: TicketId,
        VerifiedCaller { proof, signed }: VerifiedCaller,
        now: Duration,
    ) -> Option<(FlowKey, WaitingFlow)> {
        let flow = self.tickets.remove(&ticket)?;
        let waiting = self.flows.remove(&flow)?;
        self.bytes -= waiting.bytes;
        let proof = if proof == CallerProof::Verified { proof } else { CallerProof::Refused };
        if let Some((first, _)) = waiting.held.front() {
            // Copy the payload, because the buffer that holds it may be much larger.
            let payload = Bytes::copy_from_slice(first.payload());
            self.remember(flow.clone(), VerifiedRequest { payload, proof, signed }, now);
        }
        Some((flow, waiting))
    }

    /// Returns the next message of a flow that was taken. If the one before it waits again, for its
    /// own signature, puts all remaining ones behind it instead. Parsing them after each
    /// verification would take quadratic time.
    pub(super) fn next_of(
        &mut self,
        flow: &FlowKey,
        taken: &mut WaitingFlow,
    ) -> Option<HeldMessage> {
        let Some(waiting) = self.flows.get_mut(flow) else {
            let (held, bytes) = taken.held.pop_front()?;
            taken.bytes -= bytes;
            return Some(held);
        };
        let earlier = std::mem::replace(&mut waiting.held, std::mem::take(&mut taken.held));
        earlier.into_iter().rev().for_each(|held| waiting.held.push_front(held));
        waiting.bytes += taken.bytes;
        self.bytes += std::mem::take(&mut taken.bytes);
        None
    }

    fn remember(&mut self, flow: FlowKey, request: VerifiedRequest, now: Duration) {
        self.remembered_bytes += request.bytes();
        if let Some(before) = self.remembered.insert(flow, request, now + REMEMBERED_FOR) {
            self.remembered_bytes -= before.bytes();
        }
        // The latest request stays whatever its size, because messages that waited for its result
        // need it.
        while self.remembered.len() > 1
            && (self.remembered.next_deadline().is_some_and(|until| until <= now)
                || self.remembered.len() > REMEMBERED_MAX
                || self.remembered_bytes > REMEMBERED_BYTES_MAX)
        {
            let Some(oldest) = self.remembered.pop_first() else { return };
            self.remembered_bytes -= oldest.bytes();
        }
    }

    /// Removes and returns the messages that have waited too long.
    pub(super) fn expire(&mut self, now: Duration) -> Vec<HeldMessage> {
        let mut expired = Vec::new();
        for (_, waiting) in self.flows.extract_if(.., |_, waiting| waiting.until <= now) {
            self.tickets.remove(&waiting.ticket);
            self.bytes -= waiting.bytes;
            expired.extend(waiting.held.into_iter().map(|(held, _)| held));
        }
        expired
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entering(payload: impl Into<Bytes>) -> HeldMessage {
        let (subject, payload) = ("mcollective.node.web-1.example.net".to_owned(), payload.into());
        let message = FromBroker { subject, mark: None, payload, more: false, subscription: None };
        HeldMessage::Entering(message, Purpose::Forward, None)
    }

    /// Returns how many flows of a region, or of our own clients, find room.
    fn flows_held(verification: &mut Verification, region: Option<&str>) -> usize {
        let held = |flow: &u64| {
            let creator = region.map(|name| (name.parse().unwrap(), "gw-1".parse().unwrap()));
            let flow = FlowKey { creator, flow: *flow };
            verification.hold(flow, entering("x"), None, Duration::ZERO).is_ok()
        };
        (0..).take_while(held).count()
    }

    #[test]
    fn a_flooding_region_leaves_room_for_other_regions_and_for_our_clients() {
        let mut verification = Verification::default();
        assert_eq!(flows_held(&mut verification, Some("us")), TICKETS_MAX / 2);
        assert_eq!(flows_held(&mut verification, Some("ap")), TICKETS_MAX / 4);
        assert_eq!(flows_held(&mut verification, None), TICKETS_MAX / 4);
        assert_eq!(verification.expire(PATIENCE).len(), TICKETS_MAX);
        assert_eq!(verification.bytes, 0);
    }

    #[test]
    fn a_flooding_node_leaves_room_for_other_regions() {
        let mut verification = Verification::default();
        assert_eq!(flows_held(&mut verification, None), TICKETS_MAX / 4 * 3);
        assert_eq!(flows_held(&mut verification, Some("us")), TICKETS_MAX / 4);
    }

    #[test]
    fn messages_behind_one_that_waits_again_are_not_handed_out() {
        let (mut verification, flow) =
            (Verification::default(), FlowKey { creator: None, flow: 1 });
        for payload in ["a", "b", "c", "d"] {
            verification.hold(flow.clone(), entering(payload), None, Duration::ZERO).unwrap();
        }
        let result = VerifiedCaller { proof: CallerProof::Verified, signed: None };
        let (_, mut taken) = verification.take(TicketId(1), result, Duration::ZERO).unwrap();
        assert_eq!(verification.next_of(&flow, &mut taken).unwrap().payload(), "a");
        let second = verification.next_of(&flow, &mut taken).unwrap();
        verification.hold(flow.clone(), second, None, Duration::ZERO).unwrap();
        assert!(verification.next_of(&flow, &mut taken).is_none());
        assert_eq!(verification.bytes, 3);
        let waiting = verification.expire(PATIENCE);
        assert_eq!(waiting.iter().map(HeldMessage::payload).collect::<Vec<_>>(), ["b", "c", "d"]);
        assert_eq!(verification.bytes, 0);
    }

    #[test]
    fn a_request_to_50_000_nodes_finds_room_while_its_first_group_is_verified() {
        let (mut verification, flow) =
            (Verification::default(), FlowKey { creator: None, flow: 1 });
        for node in 0..50_000 {
            let held = entering(format!("{:03}", node / 100).repeat(2400));
            assert!(verification.hold(flow.clone(), held, None, Duration::ZERO).is_ok(), "{node}");
        }
        assert!(size_of::<(HeldMessage, usize)>() <= COPY_BYTES);
    }

    #[test]
    fn verified_requests_are_limited_in_bytes_and_expire() {
        const SIZE: usize = 3 << 20;
        let mut verification = Verification::default();
        let flow = |flow| FlowKey { creator: None, flow };
        let payload = Bytes::from(vec![0; SIZE]);
        let known = |verification: &Verification, second: u64| {
            let now = Duration::from_secs(second);
            let known = |number: &u64| {
                verification.recall(&flow(*number), &payload, now) == CallerProof::Verified
            };
            (0..9).filter(known).collect::<Vec<_>>()
        };
        let verify = |verification: &mut Verification, number: u64, second: u64| {
            let (payload, proof) = (payload.clone(), CallerProof::Verified);
            let request = VerifiedRequest { payload, proof, signed: None };
            verification.remember(flow(number), request, Duration::from_secs(second));
        };
        let large = Bytes::from(vec![0; REMEMBERED_BYTES_MAX + 1]);
        let (payload, proof) = (large.clone(), CallerProof::Verified);
        verification.remember(
            flow(9),
            VerifiedRequest { payload, proof, signed: None },
            Duration::ZERO,
        );
        let recalled = verification.recall(&flow(9), &large, Duration::ZERO);
        assert_eq!(
            recalled,
            CallerProof::Verified,
            "otherwise the messages that wait for it would be verified again and again"
        );
        (0..4).for_each(|number| verify(&mut verification, number, 0));
        assert_eq!(
            (known(&verification, 0), verification.remembered_bytes),
            (vec![2, 3], 2 * SIZE)
        );
        verify(&mut verification, 2, 30);
        assert_eq!(
            (known(&verification, 30), verification.remembered_bytes),
            (vec![2, 3], 2 * SIZE)
        );
        verify(&mut verification, 4, 60);
        assert_eq!(
            (known(&verification, 60), verification.remembered_bytes),
            (vec![2, 4], 2 * SIZE)
        );
    }
}
