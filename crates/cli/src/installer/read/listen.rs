//! The address on which the gateway listens for links.

use std::{
    fs,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    time::Duration,
};

use antiphon_core::Endpoint;
use antiphon_https::tcp;

const LOOK_UP_TIMEOUT: Duration = Duration::from_secs(5);
/// The kernel's list of IPv6 addresses. Each line begins with one, as 32 hexadecimal digits.
const IPV6_ADDRESSES: &str = "/proc/net/if_inet6";

/// Returns all interfaces, and with IPv6 if peers may dial such an address.
pub(super) async fn address(advertise: &Endpoint) -> SocketAddr {
    let is_ipv6 = if let Ok(literal) = advertise.host().parse::<IpAddr>() {
        literal.is_ipv6()
    } else {
        let found = tcp::resolve((advertise.host(), advertise.port()), 0, LOOK_UP_TIMEOUT).await;
        let found: Vec<_> = found.iter().flatten().map(SocketAddr::ip).collect();
        needs_ipv6(&found, &fs::read_to_string(IPV6_ADDRESSES).unwrap_or_default())
    };
    let all: IpAddr =
        if is_ipv6 { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };
    SocketAddr::new(all, advertise.port())
}

fn needs_ipv6(resolved: &[IpAddr], interfaces: &str) -> bool {
    let own = interfaces.lines().filter_map(|line| u128::from_str_radix(line.get(..32)?, 16).ok());
    let has_routable =
        own.map(Ipv6Addr::from).any(|ip| !ip.is_loopback() && !ip.is_unicast_link_local());
    // Debian's /etc/hosts gives the machine's name the address 127.0.1.1, which hides what peers find.
    let is_hidden = resolved.iter().all(IpAddr::is_loopback);
    resolved.iter().any(IpAddr::is_ipv6) || (is_hidden && has_routable)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interfaces_decide_if_the_name_leads_to_loopback() {
        let local = "00000000000000000000000000000001 01 80 10 80       lo\n\
                     fe800000000000000000000000000007 02 40 20 80     eth0\n";
        let routable = "20010db8000000000000000000000007 02 40 00 80     eth0\n";
        for (address, interfaces, expected) in [
            ("127.0.1.1", routable, true),
            ("127.0.1.1", local, false),
            ("192.0.2.7", routable, false),
            ("2001:db8::7", local, true),
        ] {
            assert_eq!(needs_ipv6(&[address.parse().unwrap()], interfaces), expected, "{address}");
        }
    }
}
