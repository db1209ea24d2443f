//! Parsing of messages from the broker, and the checks that come before any decision. Signatures
//! are not verified here, and no state changes.

use antiphon_wire::{
    Collective, FaultKind, Federation, ReplySubject, RequestHead, RequestId, Subject, Transport,
    legal_publish_subject,
};
use bytes::Bytes;

use crate::{
    Config, DropReason, Now, RegionId, Target,
    fabric::database::Database,
    gateway::{
        message::{Traffic, replays::Replays},
        parts::view::FabricView,
    },
    model::return_address::{ClientKind, ReturnAddress, Unpacked},
};

/// A parsed request. Its signature is not verified.
#[derive(Clone, Debug)]
pub(crate) struct IncomingRequest {
    pub(crate) head: RequestHead,
    pub(crate) target: Target,
    pub(crate) reply_to: String,
    pub(crate) payload: Bytes,
}

/// A parsed request of a federated client. Its signature is not verified.
#[derive(Debug)]
pub(crate) struct IncomingFederated {
    pub(crate) head: RequestHead,
    pub(crate) targets: Vec<String>,
    pub(crate) reply_to: String,
    pub(crate) payload: Bytes,
}

/// The parts of a client's request that decide whether its caller has to be verified.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SignedRequest<'a> {
    pub(crate) head: &'a RequestHead,
    pub(crate) payload: &'a Bytes,
    pub(crate) reply_to: &'a str,
}

impl IncomingRequest {
    pub(crate) fn signed(&self) -> SignedRequest<'_> {
        SignedRequest { head: &self.head, payload: &self.payload, reply_to: &self.reply_to }
    }
}

impl IncomingFederated {
    pub(crate) fn signed(&self) -> SignedRequest<'_> {
        SignedRequest { head: &self.head, payload: &self.payload, reply_to: &self.reply_to }
    }
}

/// The request id and return address that a node echoes in its reply. They are the same in all
/// replies to one request.
#[derive(Clone, Debug)]
pub(crate) struct EchoedAddress {
    pub(crate) request: String,
    pub(crate) address: ReturnAddress,
}

/// The settings and the recent requests against which messages from the broker are checked.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reader<'a> {
    pub(crate) config: &'a Config,
    pub(crate) replays: &'a Replays,
    pub(crate) now: Now,
}

impl Reader<'_> {
    /// Parses a message on a request subject, and checks that it is a request that may leave this
    /// region.
    pub(crate) fn request(
        &self,
        parsed: &Subject,
        payload: Bytes,
    ) -> Result<IncomingRequest, MessageRejection> {
        let (collective, target) = addressed(parsed)?;
        self.check_exported(collective, &payload)?;
        let transport = read_transport(payload)?;
        let head = read_head(&transport)?;
        let reject = |reason| MessageRejection::of(&head, reason);
        self.replays.check(&head, self.now).map_err(reject)?;
        if transport.federation().is_some() {
            return Err(reject(DropReason::AlreadyFederated));
        }
        check_caller(&head).map_err(reject)?;
        check_matches_subject(&head, collective, &target).map_err(reject)?;
        let reply_to = transport.reply_to().unwrap_or_default().to_owned();
        // Without a reply subject a node might still act on the request, but its reply would be
        // lost.
        if reply_to.is_empty() {
            return Err(reject(DropReason::ReplyToMissing));
        }
        // A subject that the client chose itself passes, even if no reply can return on it: with
        // `choria req --reply-to`, the client does not wait for replies.
        check_reply_subject(&reply_to).map_err(reject)?;
        Ok(IncomingRequest { head, target, reply_to, payload: transport.into_payload() })
    }

    /// Checks that messages of this collective and size may leave this region.
    pub(crate) fn check_exported(
        &self,
        collective: &Collective,
        payload: &Bytes,
    ) -> Result<(), DropReason> {
        if !self.config.export.contains(collective) {
            return Err(DropReason::NotExported);
        }
        self.check_size(payload)
    }

    /// Parses a message on a federated subject that this gateway serves.
    pub(crate) fn federated(&self, payload: Bytes) -> Result<IncomingFederated, MessageRejection> {
        self.check_size(&payload)?;
        let transport = read_transport(payload)?;
        let head = read_head(&transport)?;
        let reject = |reason| MessageRejection::of(&head, reason);
        self.replays.check(&head, self.now).map_err(reject)?;
        check_caller(&head).map_err(reject)?;
        let federation = transport.federation().cloned().unwrap_or_default();
        let reply_to = transport.reply_to().unwrap_or_default().to_owned();
        if federation.request.is_empty() || federation.targets.is_empty() || reply_to.is_empty() {
            return Err(reject(DropReason::FederationIncomplete));
        }
        check_reply_subject(&reply_to).map_err(reject)?;
        let (targets, payload) = (federation.targets, transport.into_payload());
        Ok(IncomingFederated { head, targets, reply_to, payload })
    }

    /// Parses a message on one of our region's reply subjects.
    pub(crate) fn reply(&self, payload: Bytes) -> Result<Transport, MessageRejection> {
        self.check_size(&payload)?;
        Ok(read_transport(payload)?)
    }

    fn check_size(&self, payload: &Bytes) -> Result<(), DropReason> {
        let fits = payload.len() as u64 <= self.config.limits.frame_bytes_max;
        if fits { Ok(()) } else { Err(DropReason::FrameTooLarge) }
    }
}

impl EchoedAddress {
    /// Parses the return address of a reply. Returns `None` if the reply is not for a request of
    /// this fabric.
    pub(crate) fn read(
        federation: &Federation,
        ours: &RegionId,
        database: &Database,
    ) -> Result<Option<Self>, MessageRejection> {
        let address = match ReturnAddress::unpack(&federation.reply_to) {
            Unpacked::Ours(address) => Some(address),
            Unpacked::Invalid => None,
            Unpacked::Foreign => return Ok(None),
        };
        // A gateway wrote a valid request id here. Anything else may be of any length.
        let request = RequestId::try_from(federation.request.as_str())
            .map_err(|_| MessageRejection::from(DropReason::ReturnAddressInvalid))?;
        let request = request.to_string();
        let reject = |reason: DropReason| MessageRejection {
            request: Some(request.clone()),
            ..reason.into()
        };
        let address = address.ok_or_else(|| reject(DropReason::ReturnAddressInvalid))?;
        let home = address.region == *ours;
        if home && address.client == ClientKind::Plain {
            // Clients of our own region get replies from our nodes directly, not through a gateway.
            return Err(reject(DropReason::ReturnAddressInvalid));
        }

        if !home && database.gateways_of(&address.region).all(|it| database.topology(it).is_none())
        {
            return Err(reject(DropReason::OriginUnknown));
        }
        Ok(Some(Self { request, address }))
    }
}

/// The rejection of a message before routing: the reason and, if it could be read, the request id.
#[derive(Debug)]
pub(crate) struct MessageRejection {
    pub(crate) reason: DropReason,
    pub(crate) request: Option<String>,
    /// True if the record of the request contains the message already.
    pub(crate) is_recorded: bool,
}

impl MessageRejection {
    /// Returns the rejection of a request whose head could be read.
    pub(crate) fn of(head: &RequestHead, reason: DropReason) -> Self {
        Self { request: Some(head.id.to_string()), ..reason.into() }
    }
}

impl From<DropReason> for MessageRejection {
    fn from(reason: DropReason) -> Self {
        Self { reason, request: None, is_recorded: false }
    }
}

impl Traffic {
    pub(crate) fn reader<'a>(&'a self, view: FabricView<'a>) -> Reader<'a> {
        Reader { config: view.config, replays: &self.replays, now: view.now }
    }
}

/// Parses a transport message.
pub(crate) fn read_transport(payload: Bytes) -> Result<Transport, DropReason> {
    Transport::decode(payload).map_err(|error| transport_fault(error.kind()))
}

/// Parses the head of the signed request in a transport message.
pub(crate) fn read_head(transport: &Transport) -> Result<RequestHead, DropReason> {
    transport.request_head().map_err(|error| request_fault(error.kind()))
}

fn transport_fault(fault: FaultKind) -> DropReason {
    match fault {
        FaultKind::TooLarge => DropReason::FrameTooLarge,
        FaultKind::NotJson | FaultKind::BadField | FaultKind::HashMismatch => {
            DropReason::NotTransport
        }
        FaultKind::TooDeep => DropReason::TooDeep,
        FaultKind::AmbiguousKey => DropReason::AmbiguousJson,
        FaultKind::UnknownProtocol => DropReason::UnknownProtocol,
        FaultKind::HeadersMissing => DropReason::HeadersMissing,
    }
}

/// Returns the drop reason for a fault in the signed request inside a transport message.
pub(crate) fn request_fault(fault: FaultKind) -> DropReason {
    let reason = transport_fault(fault);
    if reason == DropReason::NotTransport { DropReason::RequestUnreadable } else { reason }
}

/// Returns the collective and the target of a request subject, or why its messages stay in the
/// region.
pub(crate) fn addressed(subject: &Subject) -> Result<(&Collective, Target), DropReason> {
    match subject {
        Subject::Broadcast { agent, .. } if agent.as_str() == "registration" => {
            Err(DropReason::Registration)
        }
        Subject::Broadcast { collective, agent } => {
            Ok((collective, Target::Broadcast { agent: agent.to_string() }))
        }
        Subject::Service { collective, agent } => {
            Ok((collective, Target::Service { agent: agent.to_string() }))
        }
        Subject::Node { collective, identity } => {
            Ok((collective, Target::Directed { identities: vec![identity.to_string()] }))
        }
        Subject::Reply(_)
        | Subject::FederationRequest { .. }
        | Subject::FederationReply { .. }
        | Subject::Lifecycle { .. }
        | Subject::Other(_) => Err(DropReason::NotExported),
    }
}

/// Rejects caller ids such as `choria=alice/x.ops`: v1 nodes read them as `choria=alice`, so our
/// rules would check another name than the nodes do.
pub(crate) fn check_caller(head: &RequestHead) -> Result<(), DropReason> {
    if head.is_disguised() { Err(DropReason::CallerUnproved) } else { Ok(()) }
}

/// Rejects reply subjects on which no gateway publishes an answer: invalid subjects, and those that
/// are reserved for requests, the broker itself, streams, inboxes and federation.
pub(crate) fn check_reply_subject(subject: &str) -> Result<(), DropReason> {
    let is_legal = ReplySubject::is_legal(subject)
        || (legal_publish_subject(subject).is_ok() && !is_reserved(subject));
    if is_legal { Ok(()) } else { Err(DropReason::ReplySubjectRefused) }
}

fn is_reserved(subject: &str) -> bool {
    let request = match Subject::parse(subject) {
        Ok(Subject::Broadcast { .. } | Subject::Service { .. } | Subject::Node { .. }) => true,
        Ok(Subject::FederationRequest { .. } | Subject::FederationReply { .. }) => true,
        Ok(Subject::Reply(_) | Subject::Lifecycle { .. } | Subject::Other(_)) | Err(_) => false,
    };
    let first = subject.split('.').next().unwrap_or_default();
    let second = subject.split('.').nth(1).unwrap_or_default();
    let own = first == "antiphon" || (first == "choria" && second == "federation");
    let addressed = second == "broadcast" || second == "node";
    request || own || addressed || first.starts_with('$') || first == "_INBOX"
}

/// Checks that a request's envelope names the collective and the agent of its subject, because
/// nodes dispatch by the envelope.
pub(crate) fn check_matches_subject(
    head: &RequestHead,
    collective: &Collective,
    target: &Target,
) -> Result<(), DropReason> {
    let same = head.collective == *collective
        && match target {
            Target::Broadcast { agent } | Target::Service { agent } => head.agent.as_str() == agent,
            Target::Directed { .. } => true,
        };
    if same { Ok(()) } else { Err(DropReason::SubjectMismatch) }
}
