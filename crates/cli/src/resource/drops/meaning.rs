//! Short explanations of the drop reasons, and which of them mean a loss.

use antiphon_core::DropReason;

/// Returns true if a message with this drop reason was lost on its way. With any other reason, a
/// rule, a limit or a check refused it.
#[must_use]
pub const fn is_loss(reason: DropReason) -> bool {
    matches!(
        reason,
        DropReason::ServiceInterestUnknown
            | DropReason::OriginUnknown
            | DropReason::NoRoute
            | DropReason::QueueFull
            | DropReason::Expired
            | DropReason::HopLimit
            | DropReason::Visited
            | DropReason::BrokerAway
            | DropReason::VerifierBusy
            | DropReason::AccountFull
            | DropReason::Malformed
            | DropReason::Unknown
            | DropReason::Internal
    )
}

/// Returns the meaning of a drop reason.
#[must_use]
pub const fn meaning(reason: DropReason) -> &'static str {
    match reason {
        DropReason::NotTransport => "not a Choria message",
        DropReason::UnknownProtocol => "a protocol version that we do not know",
        DropReason::HeadersMissing => "a message without headers, which would crash a node",
        DropReason::AmbiguousJson => "a key twice or misspelt: receivers would disagree",
        DropReason::TooDeep => "nested deeper than any Choria message",
        DropReason::RequestUnreadable => "the signed request cannot be read",
        DropReason::SubjectMismatch => "subject and signed request disagree",
        DropReason::AlreadyFederated => "belongs to Choria's own Federation Broker",
        DropReason::Replayed => "a node or client repeated a request of another region",
        DropReason::Registration => "registration data that no other region needs",
        DropReason::ReplyToMissing => "no reply subject, so nodes could not answer",
        DropReason::NotExported => "this region does not export the collective",
        DropReason::ServiceLocal => "a service of our own region took it",
        DropReason::ServiceStays => "service requests are configured to stay",
        DropReason::ServiceNowhere => "no other region has the service",
        DropReason::ServiceAbsent => "the service has stopped there; the next region is tried",
        DropReason::LocalNode => "for a node of its own region",
        DropReason::ServiceInterestUnknown => "a local service may have taken it",
        DropReason::NoRegion => "no other region exports the collective, or wants the event",
        DropReason::FederationIncomplete => {
            "federated without targets, request id or reply subject"
        }
        DropReason::TargetRefused => "a federated target that is not exported",
        DropReason::ReturnAddressInvalid => "an answer with a broken return address",
        DropReason::OriginUnknown => "an answer to an unknown region",
        DropReason::FrameTooLarge => "too large for a link, or for so many targets",
        DropReason::NativelyJoined => "the brokers are joined: it arrived there already",
        DropReason::ReplySubjectRefused => "its reply subject is not allowed",
        DropReason::NoRoute => "no route to the region",
        DropReason::Away => "the site is away, which its hub allows",
        DropReason::QueueFull => "the region's queue was full",
        DropReason::Expired => "its time to live expired on the way, or an advert has a wrong date",
        DropReason::OriginUnproved => "not signed by the region that it claims to come from",
        DropReason::HopLimit => "too many gateways on the way",
        DropReason::Visited => "came back to a gateway that had handled it",
        DropReason::TransitRefused => "the region carries no traffic of others",
        DropReason::BrokerAway => "the last gateway had no broker connection",
        DropReason::PayloadTooLarge => "larger than the region's broker accepts",
        DropReason::PublishDenied => "the broker's permissions deny it",
        DropReason::Malformed => "a malformed frame",
        DropReason::TokenInvalid => "a name that cannot be part of a subject",
        DropReason::NotAccepted => "the region does not accept the collective, or the event",
        DropReason::PolicyExport => "the policy of the client's region denies it",
        DropReason::PolicyAccept => "the policy of the nodes' region denies it",
        DropReason::PolicyTransit => "the policy of a region on the route denies it",
        DropReason::CallerUnproved => {
            "the signature does not prove the caller, or its certificate is revoked"
        }
        DropReason::VerifierBusy => "too many signatures wait to be verified",
        DropReason::Halted => "an operator has halted it",
        DropReason::RateLimited => "the caller, its region or its events exceed the rate limit",
        DropReason::ShutOut => "the other region is shut out or removed",
        DropReason::ForeignNode => "the policy assigns its node to another region",
        DropReason::AccountFull => "too many messages under way",
        DropReason::Unknown => "a reason that only a newer gateway knows",
        DropReason::Internal => "a bug: please report it",
    }
}
