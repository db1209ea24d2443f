//! The lines of the audit log. Every later release can read them, so new fields must have defaults.

use std::{
    collections::BTreeMap,
    time::{Duration, UNIX_EPOCH},
};

use antiphon_core::{AuditedRequest, GatewayId, RegionId};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The version of the format.
pub const FORMAT: u32 = 1;

/// A line of the audit log. Each event has only some of the keys, and later releases may add values
/// of `event`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "antiphon.audit-log.v1")]
pub struct AuditLine {
    /// The version of the format.
    #[schemars(extend("const" = FORMAT))]
    pub format: u32,
    /// The time of the event, as RFC 3339 in UTC. For requests, at most two seconds after they
    /// arrived.
    #[schemars(extend("format" = "date-time"))]
    pub timestamp: String,
    /// The region of the gateway.
    pub region: RegionId,
    /// The gateway that wrote the line.
    pub gateway: GatewayId,
    /// The event.
    #[serde(flatten)]
    pub event: AuditEvent,
}

/// An event in the audit log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub enum AuditEvent {
    /// A client of the region published messages of a request.
    Request(Box<AuditedRequest>),
    /// Something happened to messages or answers of an earlier request.
    Outcome(Box<AuditedRequest>),
    /// An operator changed something.
    Command {
        /// The operator.
        operator: String,
        /// The command.
        command: String,
        /// Details of the command, for people.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        detail: String,
    },
    /// The region signed a request for a caller of another region.
    Signature(SignedCaller),
    /// The region did not sign a request of another region.
    SignatureRefused {
        /// The region of the caller.
        from: RegionId,
        /// The reason why a request was not signed, as a stable word.
        kind: String,
        /// The reason, for people.
        reason: String,
    },
    /// From now on, the gateway receives requests of its region.
    Listening,
    /// The gateway no longer receives requests. If there are other gateways, they receive them.
    NotListening,
    /// The process of the gateway ended.
    Ended {
        /// True if the gateway was killed or crashed. Requests of its last second may be missing.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        unexpected: bool,
    },
    /// Lines are missing, because the disk was full or too slow.
    Missing {
        /// The number of lines.
        #[schemars(range(min = 1))]
        lines: u64,
    },
    /// The gateway published a request of another region, or refused it.
    Received(Box<AuditedRequest>),
    /// A request on the region's broker had the header that gateways set. If no other gateway of the
    /// region has received it, a client or node has set the header.
    Claimed(Box<AuditedRequest>),
    /// The gateway follows an order of another region.
    Order {
        /// The region of the caller.
        from: RegionId,
        /// The operator.
        operator: String,
        /// The command.
        command: String,
        /// Details of the command, for people.
        detail: String,
        /// When the order was given, by the clock of its region.
        #[schemars(extend("$comment" = "since 0.2.0"))]
        given: String,
    },
    /// The first line of a file that is not the first of the main files.
    Continued {
        /// The time of the first line of the file before this one.
        #[schemars(extend("$comment" = "since 0.2.0"))]
        #[serde(default, skip_serializing_if = "Option::is_none")]
        previous: Option<String>,
    },
    /// Lines went to the overflow since the last such event.
    Overflow {
        /// The number of lines.
        #[schemars(range(min = 1))]
        lines: u64,
        /// The numbers of these lines for the first 16 callers.
        #[schemars(extend("$comment" = "since 0.2.0"))]
        callers: BTreeMap<String, u64>,
    },
    /// A file was deleted before the time `keep` had passed, because the log was full.
    Removed {
        /// The time of the last line of the deleted file.
        #[schemars(extend("$comment" = "since 0.2.0"))]
        until: String,
        /// The size of the deleted file.
        #[schemars(extend("$comment" = "since 0.2.0"))]
        bytes: u64,
    },
    /// The clock of the gateway jumped.
    ClockJump {
        /// The size of the jump; negative if the clock was set back.
        #[schemars(extend("$comment" = "since 0.2.0"))]
        by_ms: i64,
    },
    /// The copy of a key-value bucket has changed since the last such event.
    Bucket {
        /// The region of the caller.
        from: RegionId,
        /// The name of the bucket. `from` is its home region.
        #[schemars(extend("$comment" = "since 0.2.0"))]
        bucket: antiphon_core::BucketName,
        /// The changes.
        #[serde(flatten)]
        changes: antiphon_buckets::Changes,
    },
    /// An event of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

impl AuditEvent {
    /// Returns the entry of an event about a request.
    #[must_use]
    #[expect(clippy::wildcard_enum_match_arm, reason = "other events have no entry")]
    pub fn request(&self) -> Option<&AuditedRequest> {
        match self {
            Self::Request(entry)
            | Self::Outcome(entry)
            | Self::Received(entry)
            | Self::Claimed(entry) => Some(entry),
            _ => None,
        }
    }

    /// Returns the entry of an event about a request, to change it.
    #[expect(clippy::wildcard_enum_match_arm, reason = "other events have no entry")]
    pub fn request_mut(&mut self) -> Option<&mut AuditedRequest> {
        match self {
            Self::Request(entry)
            | Self::Outcome(entry)
            | Self::Received(entry)
            | Self::Claimed(entry) => Some(entry),
            _ => None,
        }
    }
}

/// A caller of another region whose request the region signed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SignedCaller {
    /// The region of the caller.
    pub from: RegionId,
    /// The caller.
    pub caller: String,
    /// The caller as the nodes of this region see it.
    pub vouched_as: String,
    /// The certificate or token that proved the caller.
    pub credential: String,
    /// The id of the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request_id: Option<String>,
    /// The agent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent: Option<String>,
    /// The action; `None` for agents without actions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub action: Option<String>,
}

/// Returns a time since 1970-01-01 UTC as text. Later years than 9999 have no form in RFC 3339, so
/// they become the end of that year: queries of other gateways contain any time.
pub fn timestamp(unix: Duration) -> String {
    const LAST: Duration = Duration::from_millis(253_402_300_799_999);
    humantime::format_rfc3339_millis(UNIX_EPOCH + unix.min(LAST)).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lines as released gateways write them. They must stay readable, so none is ever changed.
    #[test]
    fn released_lines_can_be_read() {
        let later = include_str!("since-0.2.0.jsonl").lines();
        for text in include_str!("released.jsonl").lines().chain(later) {
            let line: AuditLine = serde_json::from_str(text).unwrap();
            assert_ne!(line.event, AuditEvent::Unknown, "{text}");
            assert_eq!(serde_json::to_string(&line).unwrap(), text);
        }
    }

    #[test]
    fn every_time_can_be_written() {
        assert_eq!(timestamp(Duration::from_millis(1_500)), "1970-01-01T00:00:01.500Z");
        assert_eq!(timestamp(Duration::MAX), "9999-12-31T23:59:59.999Z");
    }

    #[test]
    fn events_of_later_releases_are_not_errors() {
        let line =
            r#"{"format":1,"timestamp":"","region":"eu","gateway":"eu-1","event":"new","x":1}"#;
        let line: AuditLine = serde_json::from_str(line).unwrap();
        assert_eq!(line.event, AuditEvent::Unknown);
    }
}
