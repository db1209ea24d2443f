//! Gateways that this one cannot reach, although they reach it and have opened a link.
//!
//! Such a link works, but it comes back only when the peer dials. A dial may also have failed
//! because the peer was still starting, so the address is tried again before it is reported.

use std::{collections::BTreeMap, time::Duration};

use antiphon_admin::DialFacts;
use antiphon_core::{Endpoint, GatewayId};

/// Interval between two attempts to reach the same gateway.
const RETRY: Duration = Duration::from_secs(60);

/// The peers that opened their links after a dial from here had failed.
///
/// Limit: one entry for each gateway with a link.
#[derive(Debug, Default)]
pub(super) struct OneWayPeers(BTreeMap<GatewayId, Peer>);

#[derive(Debug)]
struct Peer {
    /// The latest failure.
    dial: DialFacts,
    /// True if an attempt failed while the link was up.
    confirmed: bool,
    /// When to try again, in core time.
    next: Duration,
}

impl OneWayPeers {
    /// Adds a gateway whose link is up, although this dial failed.
    pub(super) fn suspect(&mut self, gateway: GatewayId, dial: DialFacts) {
        let next = Duration::ZERO;
        self.0.entry(gateway).or_insert(Peer { dial, confirmed: false, next });
    }

    /// Removes a gateway that could be reached, or that is gone.
    pub(super) fn remove(&mut self, gateway: &GatewayId) {
        self.0.remove(gateway);
    }

    /// Returns the gateways to try now, with their current addresses. One may have moved since it failed.
    pub(super) fn due<'a>(
        &mut self,
        now: Duration,
        address: impl Fn(&GatewayId) -> Option<&'a Endpoint>,
    ) -> Vec<(GatewayId, Endpoint)> {
        let due = self.0.iter_mut().filter(|(_, peer)| peer.next <= now);
        let due = due.filter_map(|(gateway, peer)| {
            peer.next = now + RETRY;
            if let Some(address) = address(gateway) {
                peer.dial.endpoint = address.to_string();
            }
            Some((gateway.clone(), peer.dial.endpoint.parse().ok()?))
        });
        due.collect()
    }

    /// Records the result of an attempt: the reason of the failure, or `None` if the gateway
    /// answered. `now` is the time since 1970-01-01 UTC.
    pub(super) fn tried(&mut self, gateway: &GatewayId, failure: Option<String>, now: Duration) {
        let Some(reason) = failure else { return self.remove(gateway) };
        if let Some(peer) = self.0.get_mut(gateway) {
            peer.confirmed = true;
            peer.dial.count += 1;
            (peer.dial.reason, peer.dial.last) = (reason, now);
        }
    }

    /// Returns the failures that were confirmed.
    pub(super) fn facts(&self) -> Vec<DialFacts> {
        let confirmed = self.0.values().filter(|peer| peer.confirmed);
        confirmed.map(|peer| peer.dial.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::from_secs(100);

    fn suspected() -> (OneWayPeers, GatewayId) {
        let gateway: GatewayId = "us-1".parse().unwrap();
        let dial = DialFacts {
            gateway: Some(gateway.clone()),
            endpoint: "us-1.example.net:7440".to_owned(),
            refused: false,
            reason: "connection refused".to_owned(),
            cause: antiphon_admin::DialCause::Unreachable,
            count: 1,
            last: NOW,
        };
        let mut peers = OneWayPeers::default();
        peers.suspect(gateway.clone(), dial);
        (peers, gateway)
    }

    #[test]
    fn a_peer_is_reported_once_it_fails_to_answer_while_its_link_is_up() {
        let (mut peers, gateway) = suspected();
        assert_eq!(peers.facts(), []);
        assert_eq!(peers.due(NOW, |_| None).len(), 1);
        assert_eq!(peers.due(NOW, |_| None), [], "an attempt is under way");
        peers.tried(&gateway, Some("timed out".to_owned()), NOW);
        assert_eq!(peers.facts()[0].reason, "timed out");
        assert_eq!(peers.due(NOW + RETRY, |_| None).len(), 1);
        peers.tried(&gateway, None, NOW + RETRY);
        assert_eq!(peers.facts(), []);
    }

    #[test]
    fn a_peer_that_has_moved_is_tried_at_its_new_address() {
        let (mut peers, gateway) = suspected();
        let moved: Endpoint = "us-1.example.net:7450".parse().unwrap();
        assert_eq!(peers.due(NOW, |_| Some(&moved)), [(gateway, moved.clone())]);
    }

    #[test]
    fn a_peer_that_was_only_starting_is_never_reported() {
        let (mut peers, gateway) = suspected();
        peers.due(NOW, |_| None);
        peers.tried(&gateway, None, NOW);
        assert_eq!(peers.facts(), []);
        assert_eq!(peers.due(NOW + RETRY, |_| None), []);
    }
}
