//! Ids. Each kind has its own type, so that swapping two of them is a compile error.

use antiphon_wire::token_id;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Checks that `text` is a valid name for a region or a gateway: 1 to 63 characters out of `A-Z a-z
/// 0-9 - _`. Such a name is a single NATS token, path segment of a certificate's URI, and label.
fn name(text: &str) -> Result<(), &'static str> {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
    if (1..=63).contains(&text.len()) && text.bytes().all(plain) {
        Ok(())
    } else {
        Err("1 to 63 characters out of A-Z a-z 0-9 - _")
    }
}

token_id!(
    /// The id of a region, as configured in each of its gateways.
    #[derive(JsonSchema)]
    RegionId,
    "a region",
    name
);

token_id!(
    /// The id of a gateway. It is unique in the fabric and stays the same after a restart.
    #[derive(JsonSchema)]
    GatewayId,
    "a gateway",
    name
);

token_id!(
    /// The name of a key-value bucket.
    #[derive(JsonSchema)]
    BucketName,
    "a bucket",
    name
);

macro_rules! number_id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(
            Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
        )]
        #[serde(transparent)]
        pub struct $name(pub u64);

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

number_id!(
    /// One run of a gateway process. It is the start time in microseconds since 1970, so it grows at
    /// every start unless a clock is wrong.
    Incarnation
);
number_id!(
    /// The id of a link: a pair of connections to a peer. The driver assigns it and never reuses it
    /// within a process.
    LinkId
);
number_id!(
    /// The number of one period in a session's sending direction. The sender chooses it and never
    /// reuses it.
    Epoch
);
number_id!(
    /// The first of several consecutive units. The gateway that creates the units counts them from
    /// 1.
    UnitId
);
number_id!(
    /// The id of a subscription on the region's broker.
    SubscriptionId
);
number_id!(
    /// The id of a signature verification by the driver.
    TicketId
);
number_id!(
    /// The id of a question to the region's broker: who subscribes to a subject?
    QuestionId
);
number_id!(
    /// The id of a barrier: a question to the broker whether it has processed everything sent
    /// before.
    BarrierId
);

/// The address of a gateway: `host:port`. The host is a DNS name or an IP address.
///
/// The host has at most 255 bytes, and the port is not 0.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Endpoint {
    host: String,
    port: u16,
}

/// The error for a text that is not an [`Endpoint`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not host:port (a DNS name, an IPv4 address or [IPv6], then a port from 1)")]
pub struct EndpointError {
    /// The invalid text.
    pub text: String,
}

impl Endpoint {
    /// Returns the host without brackets: a DNS name or an IP address.
    #[must_use]
    pub fn host(&self) -> &str {
        &self.host
    }

    /// Returns the TCP port, at least 1.
    #[must_use]
    pub fn port(&self) -> u16 {
        self.port
    }
}

impl TryFrom<String> for Endpoint {
    type Error = EndpointError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        parse_endpoint(&text).ok_or(EndpointError { text })
    }
}

impl std::str::FromStr for Endpoint {
    type Err = EndpointError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::try_from(text.to_owned())
    }
}

impl From<Endpoint> for String {
    fn from(endpoint: Endpoint) -> Self {
        endpoint.to_string()
    }
}

impl std::fmt::Display for Endpoint {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

fn parse_endpoint(text: &str) -> Option<Endpoint> {
    let (host, port) = text.rsplit_once(':')?;
    let host = match host.strip_prefix('[') {
        Some(rest) => {
            let inner = rest.strip_suffix(']')?;
            inner.parse::<std::net::Ipv6Addr>().ok()?;
            inner
        }
        None => host,
    };
    let named = text.starts_with('[')
        || host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte));
    let port = port.parse::<u16>().ok().filter(|port| *port != 0)?;
    (named && (1..=255).contains(&host.len())).then(|| Endpoint { host: host.to_owned(), port })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_one_token_of_plain_characters() {
        assert!("eu-1".parse::<GatewayId>().is_ok());
        for bad in ["", "a.b", "a b", "*", ">", "ü", &"x".repeat(64)] {
            assert!(bad.parse::<RegionId>().is_err(), "{bad:?}");
        }
    }

    #[test]
    fn an_endpoint_is_a_host_and_a_port() {
        for good in ["localhost:1", "10.0.0.1:7440", "[::1]:7440", "eu-1.example.net:65535"] {
            assert_eq!(good.parse::<Endpoint>().unwrap().to_string(), good);
        }
        for bad in ["", "localhost", "localhost:0", "::1:5", "a b:1", "x:70000", "[zz]:1"] {
            assert!(bad.parse::<Endpoint>().is_err(), "{bad:?}");
        }
    }
}
