//! Recent problems, with time and reason. Counters alone do not show whether a problem is recent.

use std::{collections::BTreeMap, time::Duration};

use antiphon_core::{GatewayId, RegionId};
use serde::{Deserialize, Serialize};

/// Recent problems.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TroubleFacts {
    /// Dial targets that failed and have not succeeded since.
    pub dials: Vec<DialFacts>,
    /// Gateways that this one cannot reach, although they have opened a link to it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub one_way: Vec<DialFacts>,
    /// Gateways that are refused because they are more than one release behind.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub outdated: Vec<GatewayId>,
    /// The latest certificate or statement of each kind that was rejected, and of each unknown host.
    pub refusals: Vec<RefusalFacts>,
    /// The ids of the latest requests whose callers have a revoked certificate.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub revoked_requests: Vec<String>,
    /// True if the gateway has had a link with a sibling since it started. Since 0.4.0.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub had_sibling: bool,
    /// The requests and replies of the last five minutes, by destination. Since 0.5.0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recent_units: Option<BTreeMap<RegionId, UnitCounts>>,
    /// Jumps of the system's clock.
    pub clock: ClockFacts,
    /// The server and the reason of the last failed attempt to connect to the broker; `None` while
    /// connected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub broker: Option<String>,
    /// The broker's error, if the gateway has closed its readers at a limit on connections. Since 0.6.0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connection_limit: Option<String>,
    /// When the broker last disconnected this gateway for reading too slowly, since 1970-01-01 UTC.
    pub lagged: Option<Duration>,
    /// True if the broker denies the subjects on which the gateways of a region ping each other.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub are_pings_denied: bool,
    /// Set if the gateway keeps failing to confirm which nodes have got a discovery. Since 0.8.0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delayed_searches: Option<DelayedSearches>,
}

/// The latest searches, which all had to wait for their timeout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DelayedSearches {
    /// The time since the latest one.
    pub age: Duration,
    /// The reason for the latest one, for people.
    pub reason: String,
}

/// The latest failed attempt to dial one target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DialFacts {
    /// The gateway; `None` for a seed, of which only the address is known.
    pub gateway: Option<GatewayId>,
    /// The address.
    pub endpoint: String,
    /// True if a peer answered, and one side rejected the other.
    pub refused: bool,
    /// The reason, for people.
    pub reason: String,
    /// The reason, for programs. Archives of 0.4.0 lack it.
    #[serde(default, skip_serializing_if = "DialCause::is_other")]
    pub cause: DialCause,
    /// Number of failures in a row.
    pub count: u64,
    /// Time of the latest one, since 1970-01-01 UTC.
    pub last: Duration,
}

/// The cause of a failed dial, where it has a cure of its own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DialCause {
    /// The name has no address. A running gateway reports this as `Unreachable`.
    UnknownHost,
    /// The host refuses the connection. A running gateway reports this as `Unreachable`.
    NotListening,
    /// The host does not answer, or the connection broke.
    Unreachable,
    /// Another program answers.
    NotAGateway,
    /// This gateway does not trust the CA of the peer.
    OtherCa,
    /// This gateway knows no region for the names in the peer's certificate.
    OtherName,
    /// The peer does not trust the CA of this gateway.
    OurCaRejected,
    /// The peer knows no region for the names in this gateway's certificate.
    OurNameRejected,
    /// One end claims another region than the other end expects of its certificate.
    RegionNames,
    /// The ends belong to different fabrics.
    FabricNames,
    /// The seed of another region leads to this gateway itself.
    OwnAddress,
    /// Any other cause, including those of later releases.
    #[default]
    #[serde(other)]
    Other,
}

impl DialCause {
    fn is_other(&self) -> bool {
        *self == Self::Other
    }
}

impl DialFacts {
    /// The reason if the peer trusts our CA, but no name in our certificate admits us there.
    pub const NAME_REJECTED: &str = "it knows no region for the names in our certificate";

    /// Returns true if the look-up of the host's name has failed.
    #[must_use]
    pub fn is_unresolved(&self) -> bool {
        !self.refused && self.reason.contains("DNS: ")
    }
}

/// The latest certificate or statement of one kind that was rejected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefusalFacts {
    /// The place: `link`, `advert`, `gossip`, `beacon` or `caller`.
    pub place: String,
    /// The reason as a stable word.
    pub kind: String,
    /// The peer and the reason, for people.
    pub detail: String,
    /// Time of the refusal, since 1970-01-01 UTC.
    pub last: Duration,
}

impl RefusalFacts {
    /// The time within which a refusal is repeated if its cause lasts, because gateways dial again
    /// and adverts are sent again.
    pub const REPEATED: Duration = Duration::from_secs(180);

    /// Returns the host of a peer whose link was refused because no region has its name.
    #[must_use]
    pub fn unknown_host(&self) -> Option<&str> {
        if self.place != "link" || self.kind != "unknown-region" {
            return None;
        }
        // In all releases, the text ends with the certificate's names: `(DNS:a, DNS:b, CN:b)`.
        let names = self.detail.split_once('(')?.1.strip_suffix(')')?.split(", ");
        let common_name = names.clone().find_map(|name| name.strip_prefix("CN:"));
        let mut hosts = names.filter_map(|name| name.strip_prefix("DNS:"));
        // A Puppet Server's certificate also has aliases, such as `puppet`.
        hosts.clone().find(|host| Some(*host) == common_name).or_else(|| hosts.next())
    }
}

/// Jumps of the system's clock that were noticed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClockFacts {
    /// Number of jumps.
    pub jumps: u64,
    /// Time of the last one, since 1970-01-01 UTC, as the clock showed it afterwards.
    pub last: Option<Duration>,
    /// Size of the last one, in milliseconds. It is negative if the clock was set back.
    pub last_millis: i64,
}

/// The numbers of units within some period.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnitCounts {
    /// The units that were created.
    pub created: u64,
    /// The units that came into doubt. They may have been created earlier.
    pub in_doubt: u64,
}
