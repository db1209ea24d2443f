//! The size of the packets with which each address is dialled.
//!
//! Some lines, such as VPNs, drop large packets without notice (an MTU black hole). TCP connects
//! over them, and then hangs. A hello contains a packet of full size, so such a line makes the
//! setup hang, and the next attempt uses smaller packets.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
};

use antiphon_core::Endpoint;

/// A segment size that fits the least MTU of IPv6, 1280 bytes.
const SMALL: u32 = 1200;
/// A segment size that fits the datagrams which every IPv4 host accepts, 576 bytes.
const SMALLEST: u32 = 536;
/// Limit for the addresses that are remembered. Beyond it, another one is forgotten.
const ADDRESSES_MAX: usize = 4096;

/// The limits on TCP segments, for the addresses at which a setup hung.
#[derive(Debug, Default)]
pub(crate) struct PacketSizes(Mutex<BTreeMap<Endpoint, u32>>);

impl PacketSizes {
    /// Returns the largest segment for an address in bytes, or `None` for the system's choice.
    pub(crate) fn segment_bytes_max(&self, endpoint: &Endpoint) -> Option<u32> {
        self.limits().get(endpoint).copied()
    }

    /// Selects the next smaller size after a setup hung. The full size follows the smallest,
    /// because the cause is then another one.
    pub(crate) fn on_hung(&self, endpoint: &Endpoint) {
        let mut limits = self.limits();
        let next = match limits.remove(endpoint) {
            None => SMALL,
            Some(SMALL) => SMALLEST,
            Some(_) => return,
        };
        if limits.len() >= ADDRESSES_MAX {
            limits.pop_first();
        }
        limits.insert(endpoint.clone(), next);
    }

    /// Notes that packets of full size reach an address again.
    pub(crate) fn on_repaired(&self, endpoint: &Endpoint) {
        self.limits().remove(endpoint);
    }

    fn limits(&self) -> MutexGuard<'_, BTreeMap<Endpoint, u32>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packet_size_shrinks_with_each_hung_setup_of_that_address() {
        let sizes = PacketSizes::default();
        let endpoint: Endpoint = "us-1:7440".parse().unwrap();
        let after_hang = [(); 4].map(|()| {
            sizes.on_hung(&endpoint);
            sizes.segment_bytes_max(&endpoint)
        });
        assert_eq!(after_hang, [Some(1200), Some(536), None, Some(1200)]);
        assert_eq!(sizes.segment_bytes_max(&"ap-1:7440".parse().unwrap()), None);
        sizes.on_repaired(&endpoint);
        assert_eq!(sizes.segment_bytes_max(&endpoint), None);
    }
}
