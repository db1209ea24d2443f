//! Gateways that this one cannot reach, although they reach it and have opened a link.
//!
//! Such a link works, but it comes back only when the peer dials. A dial may also have failed
//! because the peer was still starting, so the address is tried again before it is reported.

use std::{collections::BTreeMap, time::Duration};

use antiphon_admin::DialFacts;
use antiphon_core::{Endpoint, GatewayId, Now};

/// The shortest and the longest pause between two attempts to reach the same gateway.
const RETRY_MIN: Duration = Duration::from_secs(2);
const RETRY_MAX: Duration = Duration::from_secs(60);
/// Time that DNS gets to learn the address of a new pod. CoreDNS caches an answer for 30 s in Kubernetes.
const DNS_DELAY: Duration = Duration::from_secs(40);

/// The peers that opened their links after a dial from here had failed.
///
/// Limit: one entry for each gateway with a link.
#[derive(Debug, Default)]
pub(super) struct OneWayPeers(BTreeMap<GatewayId, Peer>);

/// A failed dial to a gateway whose link is up.
#[derive(Debug)]
pub(super) struct Suspicion {
    /// The latest failure.
    pub(super) dial: DialFacts,
    pub(super) is_sibling: bool,
    /// Its start, in core time.
    pub(super) since: Duration,
}

#[derive(Debug)]
struct Peer {
    suspicion: Suspicion,
    /// True if an attempt failed while the link was up, and DNS does not excuse that.
    confirmed: bool,
    /// When to try again, in core time.
    next: Duration,
}

impl OneWayPeers {
    /// Adds a gateway whose link is up, although a dial failed.
    pub(super) fn suspect(&mut self, gateway: GatewayId, suspicion: Suspicion) {
        let next = Duration::ZERO;
        self.0.entry(gateway).or_insert(Peer { suspicion, confirmed: false, next });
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
            // The result of the attempt brings the next one forward.
            peer.next = now + RETRY_MAX;
            let dial = &mut peer.suspicion.dial;
            if let Some(address) = address(gateway) {
                dial.endpoint = address.to_string();
            }
            Some((gateway.clone(), dial.endpoint.parse().ok()?))
        });
        due.collect()
    }

    /// Records the result of an attempt: the reason of the failure, or `None` if the gateway
    /// answered.
    pub(super) fn tried(&mut self, gateway: &GatewayId, failure: Option<String>, now: Now) {
        let Some(reason) = failure else { return self.remove(gateway) };
        let Some(peer) = self.0.get_mut(gateway) else { return };
        let Suspicion { dial, is_sibling, since } = &mut peer.suspicion;
        dial.count += 1;
        (dial.reason, dial.last) = (reason, now.unix);
        let lasted = now.mono.saturating_sub(*since);
        // Siblings dial the name of a pod, which may also still lead to the previous pod.
        let may_be_dns = *is_sibling || dial.is_unresolved();
        peer.confirmed |= !may_be_dns || lasted >= DNS_DELAY;
        peer.next = now.mono + (lasted / 4).clamp(RETRY_MIN, RETRY_MAX);
    }

    /// Returns the failures that were confirmed.
    pub(super) fn facts(&self) -> Vec<DialFacts> {
        let confirmed = self.0.values().filter(|peer| peer.confirmed);
        confirmed.map(|peer| peer.suspicion.dial.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::from_secs(100);

    fn at(time: Duration) -> Now {
        Now { mono: time, unix: time }
    }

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
        peers.suspect(gateway.clone(), Suspicion { dial, is_sibling: false, since: NOW });
        (peers, gateway)
    }

    #[test]
    fn a_peer_is_reported_once_it_fails_to_answer_while_its_link_is_up() {
        let (mut peers, gateway) = suspected();
        assert_eq!(peers.facts(), []);
        assert_eq!(peers.due(NOW, |_| None).len(), 1);
        assert_eq!(peers.due(NOW, |_| None), [], "an attempt is under way");
        peers.tried(&gateway, Some("timed out".to_owned()), at(NOW));
        assert_eq!(peers.facts()[0].reason, "timed out");
        assert_eq!(peers.due(NOW + RETRY_MIN, |_| None).len(), 1);
        peers.tried(&gateway, None, at(NOW + RETRY_MIN));
        assert_eq!(peers.facts(), []);
    }

    #[test]
    fn unknown_name_is_reported_only_after_dns_had_time() {
        let (mut peers, gateway) = suspected();
        for (lasted, reported) in [(Duration::from_secs(30), 0), (DNS_DELAY, 1)] {
            let reason = "cannot connect to us-1.example.net:7440: DNS: no such name".to_owned();
            peers.tried(&gateway, Some(reason), at(NOW + lasted));
            assert_eq!(peers.facts().len(), reported);
        }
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
        peers.tried(&gateway, None, at(NOW));
        assert_eq!(peers.facts(), []);
        assert_eq!(peers.due(NOW + RETRY_MIN, |_| None), []);
    }
}
