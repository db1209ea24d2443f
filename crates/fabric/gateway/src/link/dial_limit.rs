//! The limit on the addresses that other gateways can make this one dial.

use std::{
    net::{IpAddr, SocketAddr},
    str::FromStr,
};

use antiphon_core::Endpoint;
use ipnet::IpNet;

/// The advertised addresses that may be dialled: `[link] dial_only`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DialLimit(Vec<AddressPattern>);

/// Hosts, and their port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddressPattern {
    hosts: HostPattern,
    /// `None` for every port.
    port: Option<u16>,
}

/// A set of hosts. Names are in lower case, without a dot at the end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum HostPattern {
    Any,
    Name(String),
    /// The names with this ending, which begins with a dot.
    Domain(String),
    Network(IpNet),
}

impl DialLimit {
    /// Returns true if the endpoint is allowed as it is written, whatever its name resolves to.
    pub(crate) fn allows(&self, endpoint: &Endpoint) -> bool {
        let name = normalised(endpoint.host());
        let address = name.parse::<IpAddr>().ok();
        self.hosts(endpoint.port()).any(|hosts| match (hosts, address) {
            (HostPattern::Any, _) => true,
            (HostPattern::Name(listed), None) => name == *listed,
            (HostPattern::Domain(ending), None) => name.ends_with(ending.as_str()),
            (HostPattern::Network(network), Some(address)) => contains(network, address),
            (HostPattern::Name(_) | HostPattern::Domain(_), Some(_))
            | (HostPattern::Network(_), None) => false,
        })
    }

    /// Returns true if an address that a name resolved to is in a listed network.
    pub(crate) fn allows_address(&self, address: SocketAddr) -> bool {
        self.networks(address.port()).any(|network| contains(network, address.ip()))
    }

    /// Returns true if a name that is not listed could still have an allowed address.
    pub(crate) fn has_networks(&self, port: u16) -> bool {
        self.networks(port).next().is_some()
    }

    fn networks(&self, port: u16) -> impl Iterator<Item = &IpNet> {
        self.hosts(port).filter_map(|hosts| match hosts {
            HostPattern::Network(network) => Some(network),
            HostPattern::Any | HostPattern::Name(_) | HostPattern::Domain(_) => None,
        })
    }

    fn hosts(&self, port: u16) -> impl Iterator<Item = &HostPattern> {
        let patterns = self.0.iter().filter(move |one| one.port.is_none_or(|own| own == port));
        patterns.map(|pattern| &pattern.hosts)
    }
}

impl FromIterator<AddressPattern> for DialLimit {
    fn from_iter<I: IntoIterator<Item = AddressPattern>>(patterns: I) -> Self {
        Self(patterns.into_iter().collect())
    }
}

impl FromStr for AddressPattern {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        // The last colon of an IPv6 address without brackets is not that of a port.
        let with_port = text.rsplit_once(':');
        let with_port = with_port.filter(|(hosts, _)| hosts.ends_with(']') || !hosts.contains(':'));
        let Some((hosts, port)) = with_port else {
            return Ok(Self { hosts: text.parse()?, port: None });
        };
        let port = port.parse().ok().filter(|port| *port != 0);
        let port =
            port.ok_or_else(|| format!("{text:?} has no port from 1 to 65535 after \":\""))?;
        Ok(Self { hosts: hosts.parse()?, port: Some(port) })
    }
}

impl FromStr for HostPattern {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let bare = unbracketed(text);
        let address = bare.parse::<IpAddr>().map(|address| address.to_canonical().into());
        if let Some(network) = address.ok().or_else(|| bare.parse().ok()) {
            return Ok(Self::Network(network));
        }
        if text == "*" {
            return Ok(Self::Any);
        }
        let name = text.strip_prefix('*').filter(|rest| rest.starts_with('.')).unwrap_or(text);
        let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
        if name.is_empty() || !name.bytes().all(plain) {
            return Err(format!("{text:?} is not a host name, a .domain, an address or a network"));
        }
        let name = normalised(name);
        Ok(if name.starts_with('.') { Self::Domain(name) } else { Self::Name(name) })
    }
}

/// Removes the brackets around an IPv6 address or network.
pub(crate) fn unbracketed(text: &str) -> &str {
    let inner = text.strip_prefix('[').and_then(|text| text.strip_suffix(']'));
    inner.filter(|inner| inner.contains(':')).unwrap_or(text)
}

fn normalised(name: &str) -> String {
    name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase()
}

/// Returns true if the address is in the network. `::ffff:10.0.0.1` counts as `10.0.0.1`, because
/// it leads there.
fn contains(network: &IpNet, address: IpAddr) -> bool {
    network.contains(&address.to_canonical())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_allow_only_their_hosts_and_ports() {
        for (pattern, allowed, refused) in [
            ("us-1.example.net", "US-1.example.net.:22", "a.us-1.example.net:22"),
            (".example.net:7440", "a.b.example.net:7440", "badexample.net:7440"),
            ("*.example.net:7440", "a.example.net:7440", "a.example.net:22"),
            (".2.1", "a.2.1:1", "192.0.2.1:1"),
            ("192.0.2.0/24:7440", "192.0.2.9:7440", "192.0.3.9:7440"),
            ("192.0.2.1", "[::ffff:192.0.2.1]:1", "192.0.2.1.example.net:1"),
            ("::/0", "[2001:db8::1]:1", "[::ffff:192.0.2.1]:1"),
            ("2001:db8::1", "[2001:db8:0::1]:9", "[2001:db8::]:1"),
            ("[2001:db8::/32]:443", "[2001:db8::1]:443", "[2001:db8::1]:7440"),
            ("*:7440", "a.example.org:7440", "a.example.org:22"),
        ] {
            let limit = DialLimit(vec![pattern.parse().unwrap()]);
            assert!(limit.allows(&allowed.parse().unwrap()), "{pattern}: {allowed}");
            assert!(!limit.allows(&refused.parse().unwrap()), "{pattern}: {refused}");
        }
    }

    #[test]
    fn invalid_patterns_are_refused() {
        for text in ["", ":1", "a:0", "a:65536", "a:", "a*", "192.0.2.0/33", "http://a", "[a]:1"] {
            assert!(text.parse::<AddressPattern>().is_err(), "{text:?}");
        }
    }
}
