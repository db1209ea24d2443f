//! The versions of Choria's protocol.

use serde::{Deserialize, Serialize};

use crate::{v1, v2};

/// The protocol version of a message. In practice, a collective uses only one version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Version {
    /// Protocol v1. Requests are signed with RSA keys and X.509 certificates.
    V1,
    /// Protocol v2. Requests are signed with ed25519 keys and JWTs.
    V2,
}

impl Version {
    /// Returns the version whose transports have this `protocol`.
    pub(crate) fn of_transport(protocol: &str) -> Option<Self> {
        match protocol {
            v1::TRANSPORT => Some(Self::V1),
            v2::TRANSPORT => Some(Self::V2),
            _ => None,
        }
    }

    /// Returns the `protocol` of this version's transports.
    pub(crate) fn transport_protocol(self) -> &'static str {
        match self {
            Self::V1 => v1::TRANSPORT,
            Self::V2 => v2::TRANSPORT,
        }
    }

    /// Returns the names of the transport headers in this version.
    pub(crate) fn header_keys(self) -> &'static HeaderKeys {
        match self {
            Self::V1 => &v1::HEADERS,
            Self::V2 => &v2::HEADERS,
        }
    }
}

/// The names of the members of `headers` in one version.
pub(crate) struct HeaderKeys {
    pub(crate) reply_to: &'static str,
    pub(crate) sender: &'static str,
    pub(crate) seen_by: &'static str,
    pub(crate) federation: &'static str,
    pub(crate) all: &'static [&'static str],
    pub(crate) in_federation: FederationKeys,
}

/// The names of the members of `headers.federation` in one version.
pub(crate) struct FederationKeys {
    pub(crate) request: &'static str,
    pub(crate) reply_to: &'static str,
    pub(crate) targets: &'static str,
    pub(crate) all: &'static [&'static str],
}
