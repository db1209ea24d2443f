//! The lines of the audit log. Every later release can read them, so new fields must have defaults.

use std::time::{Duration, UNIX_EPOCH};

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
    /// The time of the event, as RFC 3339 in UTC. For requests, at most a second after they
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
        /// The number of missing lines.
        #[schemars(range(min = 1))]
        lines: u64,
    },
    /// An event of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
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
#[must_use]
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
        for text in include_str!("released.jsonl").lines() {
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
