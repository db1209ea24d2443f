//! The addresses that represent gateways in chitchat, and the partners of this gateway.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{Ipv6Addr, SocketAddr},
    sync::{Mutex, MutexGuard, PoisonError},
};

use antiphon_core::GatewayId;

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

/// The peers with which this gateway gossips, by address. The shell sets them, and the socket looks
/// up receivers. Limit: one entry for each link.
#[derive(Debug, Default)]
pub(super) struct Partners {
    gateways: Mutex<BTreeMap<SocketAddr, GatewayId>>,
}

impl Partners {
    /// Replaces all partners. Returns the addresses of the new ones.
    pub(super) fn replace(&self, partners: BTreeSet<GatewayId>) -> Vec<SocketAddr> {
        let partners = partners.into_iter().map(|gateway| (literal(gateway.as_str()), gateway));
        let mut gateways = self.lock();
        let before = std::mem::replace(&mut *gateways, partners.collect());
        gateways.keys().copied().filter(|address| !before.contains_key(address)).collect()
    }

    pub(super) fn at(&self, address: SocketAddr) -> Option<GatewayId> {
        self.lock().get(&address).cloned()
    }

    pub(super) fn addresses(&self) -> Vec<SocketAddr> {
        self.lock().keys().copied().collect()
    }

    /// Returns the address after `last`, in order. Starts again after the last one.
    pub(super) fn after(&self, last: Option<SocketAddr>) -> Option<SocketAddr> {
        use std::ops::Bound::{Excluded, Unbounded};
        let gateways = self.lock();
        let next = last.and_then(|last| gateways.range((Excluded(last), Unbounded)).next());
        next.or_else(|| gateways.first_key_value()).map(|(address, _)| *address)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<SocketAddr, GatewayId>> {
        self.gateways.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(name: &str) -> GatewayId {
        name.parse().unwrap()
    }

    #[test]
    fn the_address_of_a_gateway_is_private_and_stable() {
        let SocketAddr::V6(address) = literal("eu-1") else { panic!("not IPv6") };
        assert!(address.ip().is_unique_local());
        assert_eq!(literal("eu-1"), literal("eu-1"));
        assert_ne!(literal("eu-1"), literal("eu-2"));
    }

    #[test]
    fn only_added_partners_are_new() {
        let partners = Partners::default();
        partners.replace([id("us-1"), id("ap-1")].into());
        assert_eq!(partners.replace([id("us-1"), id("eu-1")].into()), [literal("eu-1")]);
        assert_eq!(partners.at(literal("us-1")), Some(id("us-1")));
        assert_eq!(partners.at(literal("ap-1")), None);
    }

    #[test]
    fn partners_take_turns() {
        let linked = Partners::default();
        assert_eq!(linked.after(None), None);
        linked.replace(["a", "b", "c"].map(id).into());
        let mut turns = Vec::new();
        let mut last = None;
        for _ in 0..6 {
            last = linked.after(last);
            turns.push(linked.at(last.unwrap()).unwrap());
        }
        assert_eq!(turns[..3], turns[3..]);
        turns.sort();
        turns.dedup();
        assert_eq!(turns.len(), 3);
    }
}
