//! The reasons why messages are dropped: a closed list. Each reason is also a metric label.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

macro_rules! drop_reasons {
    ($($(#[$doc:meta])* $name:ident = $label:literal,)*) => {
        /// The reason why a message was dropped. The list is closed, and the labels are stable.
        #[derive(
            Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
        )]
        // Schemas do not list the labels, because later releases add some.
        #[derive(JsonSchema)]
        #[schemars(with = "String")]
        pub enum DropReason {
            $($(#[$doc])* #[serde(rename = $label)] $name,)*
        }

        impl DropReason {
            /// All reasons, in the order of declaration.
            pub const ALL: &[Self] = &[$(Self::$name,)*];

            /// Returns the label used in metrics, in receipts and on the command line.
            #[must_use]
            pub const fn label(self) -> &'static str {
                match self { $(Self::$name => $label,)* }
            }

            /// Returns the reason with this label, or `None` for a label that only a newer release
            /// knows.
            #[must_use]
            pub fn from_label(label: &str) -> Option<Self> {
                match label { $($label => Some(Self::$name),)* _ => None }
            }
        }
    };
}

impl DropReason {
    /// Returns true if a request that goes to no other region for this reason is not lost, because
    /// only its own region needs it. Such a request is counted as local, not as dropped.
    ///
    /// This does not hold for requests of federated clients, which reach no node in their region.
    #[must_use]
    pub const fn is_local(self) -> bool {
        matches!(
            self,
            Self::Registration
                | Self::AlreadyFederated
                | Self::NoRegion
                | Self::NativelyJoined
                | Self::LocalNode
                | Self::ServiceLocal
                | Self::ServiceStays
                | Self::ServiceNowhere
        )
    }
}

drop_reasons! {
    // Messages that are not valid Choria messages.
    /// The message is not JSON, not UTF-8, or has a field of the wrong type.
    NotTransport = "not-transport",
    /// The message has an unknown `protocol`.
    UnknownProtocol = "unknown-protocol",
    /// The transport has no object in `headers`. One such message crashes a real node.
    HeadersMissing = "headers-missing",
    /// A known key occurs twice, is escaped, or is written in another case. Different receivers
    /// would read the message differently.
    AmbiguousJson = "ambiguous-json",
    /// The message is nested more deeply than any Choria message.
    TooDeep = "too-deep",
    /// The transport is valid, but the signed request inside it cannot be read.
    RequestUnreadable = "request-unreadable",
    // Valid messages that this gateway does not carry.
    /// The subject and the signed envelope name different collectives or agents. Or a request has
    /// the subject of an event.
    SubjectMismatch = "subject-mismatch",
    /// The message has the header of Choria Federation but arrived on an ordinary subject.
    AlreadyFederated = "already-federated",
    /// The request came from another region, and was then published again in this one.
    Replayed = "replayed",
    /// The message contains registration data that no other region needs: the region does not send
    /// it, or the others have received the same data.
    Registration = "registration",
    /// The request has no reply subject, so nodes could not answer it.
    ReplyToMissing = "reply-to-missing",
    /// This region does not export the collective.
    NotExported = "not-exported",
    /// The request is for a service, and a local service may have taken it: the brokers did not
    /// answer, or a local service has just stopped.
    ServiceInterestUnknown = "service-interest-unknown",
    /// The request is for a service, and a service in our own region took it.
    ServiceLocal = "service-local",
    /// The request is for a service, and the configuration keeps such requests in their region.
    ServiceStays = "service-stays",
    /// The request is for a service, and no other region has it.
    ServiceNowhere = "service-nowhere",
    /// The request is for a node of our own region, or of a region whose broker is joined with
    /// ours. Complete hints show that no other region has the node.
    LocalNode = "local-node",
    /// No other region exports the collective, or wants the event.
    NoRegion = "no-region",
    /// The federated request lacks its targets, request id or reply subject.
    FederationIncomplete = "federation-incomplete",
    /// A target of the federated request is not a request subject of an exported collective.
    TargetRefused = "target-refused",
    /// The return address in the reply has our format but invalid content.
    ReturnAddressInvalid = "return-address-invalid",
    /// The reply names a region of origin that no gateway has advertised.
    OriginUnknown = "origin-unknown",
    /// The payload is larger than a frame may be. Or a federated request is too large for its number
    /// of targets.
    FrameTooLarge = "frame-too-large",
    /// The brokers of the origin and the destination are joined, so nodes would receive the message
    /// twice.
    NativelyJoined = "natively-joined",
    // Messages that were accepted and could not be delivered.
    /// The request is for a service that the destination's brokers no longer have. It was not
    /// published there.
    ServiceAbsent = "service-absent",
    /// The region does not allow replies on this reply subject.
    ReplySubjectRefused = "reply-subject-refused",
    /// There is no route to the destination region.
    NoRoute = "no-route",
    /// The destination is a site that is off, and its hub allows that.
    Away = "away",
    /// The queue for the destination was full.
    QueueFull = "queue-full",
    /// The lifetime of the message ended inside the fabric. Or the date of a gateway's advert is too
    /// old, or too far ahead.
    Expired = "expired",
    /// The message came through a third region and lacks a valid signature of the region that it
    /// names as its origin.
    OriginUnproved = "origin-unproved",
    /// The message has crossed too many links.
    HopLimit = "hop-limit",
    /// The message came back to a gateway that had already handled it.
    Visited = "visited",
    /// The region does not carry traffic between other regions.
    TransitRefused = "transit-refused",
    /// The gateway that should publish the message has no broker connection.
    BrokerAway = "broker-away",
    /// The message with its edited headers is larger than the region's broker accepts.
    PayloadTooLarge = "payload-too-large",
    /// The broker denies us permission to publish on the subject.
    PublishDenied = "publish-denied",
    /// The content of the frame is invalid.
    Malformed = "malformed",
    /// The frame contains a token that is not valid in a subject.
    TokenInvalid = "token-invalid",
    /// The destination region does not accept the collective, or does not want the event.
    NotAccepted = "not-accepted",
    /// The policy of the client's region does not allow the request to leave.
    PolicyExport = "policy-export",
    /// The policy of the nodes' region does not accept the request.
    PolicyAccept = "policy-accept",
    /// The policy of a region on the route does not allow the request to pass through.
    PolicyTransit = "policy-transit",
    /// A rule names callers, and the signature does not prove the caller of this request. Or nodes
    /// would take the caller for a different one than the id states.
    CallerUnproved = "caller-unproved",
    /// Too many requests wait for the verification of their signatures, or this one waited too
    /// long.
    VerifierBusy = "verifier-busy",
    /// The caller, the region of origin, or the events for the region have exceeded their rate
    /// limit.
    RateLimited = "rate-limited",
    /// A halt is in force for the collective, the caller, or requests between the two regions.
    Halted = "halted",
    /// The policy or the list of regions shuts out the region that the message comes from or is for.
    ShutOut = "shut-out",
    /// The answer or event names a node that the policy assigns to another region, or its node cannot
    /// be read.
    ForeignNode = "foreign-node",
    /// The account of this gateway is full: too many of its frames are in transit.
    AccountFull = "account-full",
    /// A receipt contains a reason that only a newer release knows.
    Unknown = "unknown",
    /// A bug in Antiphon.
    Internal = "internal",
}

impl std::fmt::Display for DropReason {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.label())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_drop_reason_can_be_parsed_from_its_label() {
        for reason in DropReason::ALL {
            assert_eq!(DropReason::from_label(reason.label()), Some(*reason));
        }
        assert_eq!(DropReason::from_label("no-such"), None);
    }
}
