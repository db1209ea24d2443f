//! The reasons why a node does not reply: a closed list, counted and logged by name.

use std::fmt;

/// The reason why a request got no reply.
///
/// Choria's nodes do not reply in these cases either, so to the client the node seems to be down.
/// Only the counters and the log show the reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RefusalReason {
    /// The payload is not a transport message of Choria, or it is one that would crash Choria's
    /// nodes.
    Transport,
    /// The message uses the other protocol version.
    Version,
    /// The transport has no reply subject, or an illegal one.
    ReplyTo,
    /// `data` does not contain a valid secure request.
    Request,
    /// The request does not match Choria's schema.
    Schema,
    /// The caller id does not have the form `kind=name`, or is not the one that the certificate or
    /// token proves.
    Caller,
    /// The certificate or token does not allow this caller to send requests.
    Credentials,
    /// The signature does not match the request.
    Signature,
    /// The filter does not match this node.
    Filtered,
    /// The request is for a collective that the node does not belong to.
    Collective,
    /// The time of the request differs from ours by more than its time to live.
    Expired,
    /// The node has no such agent.
    UnknownAgent,
    /// The node has accepted the same signed message before. Choria's nodes run it again.
    Copy,
    /// The payload for `discovery` is not a ping.
    NotPing,
    /// The limit for running actions is reached.
    Busy,
    /// The agent did not finish within its timeout.
    Timeout,
    /// The reply is larger than the broker accepts, or the connection was closed when the reply was
    /// ready.
    Unsent,
}

impl RefusalReason {
    /// All reasons, in the order of their checks.
    pub const ALL: [Self; 17] = [
        Self::Transport,
        Self::Version,
        Self::ReplyTo,
        Self::Request,
        Self::Schema,
        Self::Caller,
        Self::Credentials,
        Self::Signature,
        Self::Filtered,
        Self::Collective,
        Self::Expired,
        Self::UnknownAgent,
        Self::Copy,
        Self::NotPing,
        Self::Busy,
        Self::Timeout,
        Self::Unsent,
    ];

    /// Returns the name in logs and counters: lower case, with underscores between words.
    pub fn name(self) -> &'static str {
        match self {
            Self::Transport => "transport",
            Self::Version => "version",
            Self::ReplyTo => "reply_to",
            Self::Request => "request",
            Self::Schema => "schema",
            Self::Caller => "caller",
            Self::Credentials => "credentials",
            Self::Signature => "signature",
            Self::Filtered => "filtered",
            Self::Collective => "collective",
            Self::Expired => "expired",
            Self::UnknownAgent => "unknown_agent",
            Self::Copy => "copy",
            Self::NotPing => "not_ping",
            Self::Busy => "busy",
            Self::Timeout => "timeout",
            Self::Unsent => "unsent",
        }
    }

    /// Returns the position in [`Self::ALL`].
    pub(crate) fn index(self) -> usize {
        self as usize
    }
}

impl fmt::Display for RefusalReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_refusal_stands_at_its_index() {
        for (index, refusal) in RefusalReason::ALL.into_iter().enumerate() {
            assert_eq!(refusal.index(), index, "{refusal}");
        }
    }
}
