//! The traffic of a gateway's links.

use std::time::Duration;

use antiphon_core::{GatewayId, RegionId};
use antiphon_identity::Lifetime;
use serde::{Deserialize, Serialize};

/// Traffic of one link.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LinkTraffic {
    /// The number of the link in this process.
    pub link: u64,
    /// The peer.
    pub gateway: GatewayId,
    /// The peer's region.
    pub region: RegionId,
    /// The control connection.
    pub control: Connection,
    /// The data connection.
    pub data: Connection,
    /// Number of frames sent.
    pub frames_out: u64,
    /// Number of batches in which they were sent.
    pub batches_out: u64,
    /// Number of frames received.
    pub frames_in: u64,
    /// The size to which TCP segments are limited, if the line drops larger ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub small_segment_bytes: Option<u32>,
    /// Bytes received per second, averaged over the last ten seconds.
    #[serde(default)]
    pub rate_in: u64,
    /// Bytes sent per second, averaged over the last ten seconds.
    #[serde(default)]
    pub rate_out: u64,
    /// When the first of the peer's certificates expires, since 1970-01-01 UTC.
    pub certificate_end: Option<Duration>,
    /// Length of the lifetime of that certificate.
    pub certificate_life: Option<Duration>,
}

impl LinkTraffic {
    /// Returns the lifetime of the peer's certificate that expires first.
    pub fn peer_certificate(&self) -> Option<Lifetime> {
        Some(Lifetime { end: self.certificate_end?, length: self.certificate_life })
    }
}

/// Traffic of one connection, TLS included.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Connection {
    /// Number of bytes received.
    pub bytes_in: u64,
    /// Number of bytes sent.
    pub bytes_out: u64,
    /// Number of messages that wait to be sent.
    pub queued: u64,
}
