//! The addresses that represent gateways in chitchat, and the partners of this gateway.

use std::{
    collections::BTreeMap,
    net::{Ipv6Addr, SocketAddr},
    sync::{Mutex, MutexGuard, PoisonError},
};

use antiphon_core::{GatewayId, LinkId};

/// The port in each of these addresses. chitchat requires one, but no socket uses it.
const PORT: u16 = 7440;

/// Returns the address that represents a gateway in chitchat.
///
/// It is an IPv6 address in the private range `fd00::/8` (RFC 4193). Its other 120 bits are the
/// beginning of the SHA-256 of the gateway's name. The chance that two of a thousand gateways share
/// an address is 1 in 10^30.
pub(super) fn literal(gateway: &str) -> SocketAddr {
    let digest = ring::digest::digest(&ring::digest::SHA256, gateway.as_bytes());
    let mut octets = [0xfd; 16];
    octets.iter_mut().skip(1).zip(digest.as_ref()).for_each(|(octet, byte)| *octet = *byte);
    SocketAddr::from((Ipv6Addr::from(octets), PORT))
}

/// The links over which this gateway gossips, by address. The shell sets them, and the socket looks
/// up receivers. Limit: one entry for each link.
#[derive(Debug, Default)]
pub(super) struct Partners {
    links: Mutex<BTreeMap<SocketAddr, LinkId>>,
}

impl Partners {
    /// Replaces all partners. Returns the addresses of the new ones, and of those with a new link,
    /// because the old one may have lost an exchange.
    pub(super) fn replace(&self, partners: &BTreeMap<GatewayId, LinkId>) -> Vec<SocketAddr> {
        let partners = partners.iter().map(|(gateway, link)| (literal(gateway.as_str()), *link));
        let mut links = self.lock();
        let before = std::mem::replace(&mut *links, partners.collect());
        links.keys().copied().filter(|address| before.get(address) != links.get(address)).collect()
    }

    pub(super) fn at(&self, address: SocketAddr) -> Option<LinkId> {
        self.lock().get(&address).copied()
    }

    pub(super) fn addresses(&self) -> Vec<SocketAddr> {
        self.lock().keys().copied().collect()
    }

    /// Returns the address after `last`, in order. Starts again after the last one.
    pub(super) fn after(&self, last: Option<SocketAddr>) -> Option<SocketAddr> {
        use std::ops::Bound::{Excluded, Unbounded};
        let links = self.lock();
        let next = last.and_then(|last| links.range((Excluded(last), Unbounded)).next());
        next.or_else(|| links.first_key_value()).map(|(address, _)| *address)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<SocketAddr, LinkId>> {
        self.links.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn linked<const N: usize>(peers: [(&str, u64); N]) -> BTreeMap<GatewayId, LinkId> {
        peers.map(|(name, link)| (name.parse().unwrap(), LinkId(link))).into()
    }

    #[test]
    fn the_address_of_a_gateway_is_private_and_stable() {
        let SocketAddr::V6(address) = literal("eu-1") else { panic!("not IPv6") };
        assert!(address.ip().is_unique_local());
        assert_eq!(literal("eu-1"), literal("eu-1"));
        assert_ne!(literal("eu-1"), literal("eu-2"));
    }

    #[test]
    fn only_added_partners_and_links_are_new() {
        let partners = Partners::default();
        partners.replace(&linked([("us-1", 2), ("ap-1", 3)]));
        assert_eq!(partners.replace(&linked([("us-1", 2), ("eu-1", 4)])), [literal("eu-1")]);
        assert_eq!(partners.replace(&linked([("us-1", 1), ("eu-1", 4)])), [literal("us-1")]);
        assert_eq!(partners.at(literal("us-1")), Some(LinkId(1)));
        assert_eq!(partners.at(literal("ap-1")), None);
    }

    #[test]
    fn partners_take_turns() {
        let partners = Partners::default();
        assert_eq!(partners.after(None), None);
        partners.replace(&linked([("a", 1), ("b", 2), ("c", 3)]));
        let mut turns = Vec::new();
        let mut last = None;
        for _ in 0..6 {
            last = partners.after(last);
            turns.push(partners.at(last.unwrap()).unwrap());
        }
        assert_eq!(turns[..3], turns[3..]);
        turns.sort();
        turns.dedup();
        assert_eq!(turns.len(), 3);
    }
}
