//! The links that are up, and when their certificates expire.
//!
//! A link does not outlive its certificates. The gateway that dialled it sets up a new one as soon
//! as its own certificate is renewed. It also does so when the peer's certificate should have been
//! renewed, because only a handshake shows the new certificate. The new link takes over, then the
//! old one is closed.
//!
//! A message from the peer about its renewal would be faster, but it would be one more message that
//! can be lost or forged. Cost: reports may show a peer's certificate of a year for months after
//! its renewal. If the new one is revoked, the peer's adverts show that.

use std::{collections::BTreeMap, time::Duration};

use antiphon_core::{Endpoint, GatewayId, Hello, LinkId, RegionId};
use antiphon_identity::{CertificateDer, Lifetime};

use crate::link::PeerCertificates;

/// Longest time before the expiry of its certificates at which a link is replaced.
const MARGIN: Duration = Duration::from_secs(60);
/// Divisor of the lifetime: when a quarter is left, the peer is asked for its next certificate. By
/// then it should have renewed the certificate, because renewal is due at a third.
const SHOULD_BE_RENEWED: u32 = 4;
/// Divisor of the remaining time: while the peer shows the same certificate, it is asked again each
/// time that a third of the remaining time has passed. The next time is when a sixth of the
/// lifetime is left, and there are some 40 in a year.
const ASK_AGAIN: u32 = 3;
/// Pause after the first failed attempt to replace a link. It doubles with each attempt.
const PAUSE: Duration = Duration::from_secs(5);
/// Remaining time below which no further attempt is made.
const TOO_LATE: Duration = Duration::from_secs(2);
/// Time for which a link may stay up after its peer's certificate is no longer trusted. Meanwhile,
/// the gateway that dialled asks for the current certificate.
const GRACE: Duration = Duration::from_secs(10);
/// Interval between links that are replaced together. Each costs a handshake on both sides.
const STAGGER: Duration = Duration::from_millis(20);

/// The links that are up, as many as the links' adapter has.
#[derive(Debug, Default)]
pub(super) struct OpenLinks {
    links: BTreeMap<LinkId, OpenLink>,
    handovers: u64,
    /// When the next link needs an action. It is stored, because the shell asks after each input.
    next_deadline: Option<Duration>,
}

/// One of these links.
#[derive(Debug)]
pub(super) struct OpenLink {
    pub(super) hello: Hello,
    /// True if this gateway dialled, and so has to dial again.
    pub(super) dialled: bool,
    pub(super) certificates: PeerCertificates,
    /// When to dial again, since 1970-01-01 UTC; `None`: this gateway does not dial.
    renewal: Option<Duration>,
    /// Number of times that it was dialled again.
    dials: u32,
    /// When to close it, since 1970-01-01 UTC; `None` once the close has been requested.
    end: Option<Duration>,
}

/// The links that need an action now.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct DueActions {
    /// Gateways to dial again, with their endpoints.
    pub(super) renew: Vec<(GatewayId, Endpoint)>,
    /// Links whose certificates have expired.
    pub(super) close: Vec<LinkId>,
}

impl OpenLink {
    /// Ends the link within [`GRACE`], unless the gateway that dialled replaces it.
    fn demand_handshake(&mut self, now: Duration) {
        if let Some(end) = self.end {
            self.renewal = self.dialled.then_some(now);
            self.end = Some(end.min(now + GRACE));
        }
    }
}

impl OpenLinks {
    /// Adds a link that came up at `now`.
    pub(super) fn add(
        &mut self,
        link: LinkId,
        hello: Hello,
        dialled: bool,
        certificates: PeerCertificates,
        now: Duration,
    ) {
        self.handovers += u64::from(self.contains(&hello.gateway));
        let end = Some(certificates.not_after);
        let renewal = dialled.then(|| renewal(&certificates, now));
        self.links.insert(link, OpenLink { hello, dialled, certificates, renewal, dials: 0, end });
        self.review_deadline();
    }

    pub(super) fn remove(&mut self, link: LinkId) -> Option<GatewayId> {
        let removed = self.links.remove(&link)?;
        self.review_deadline();
        Some(removed.hello.gateway)
    }

    /// Returns true if a link to this gateway is up.
    pub(super) fn contains(&self, gateway: &GatewayId) -> bool {
        self.links.values().any(|peer| peer.hello.gateway == *gateway)
    }

    /// Returns the gateways of a region to which a link is up.
    pub(super) fn gateways_of(&self, region: &RegionId) -> impl Iterator<Item = &GatewayId> {
        let peers = self.links.values().map(|peer| &peer.hello);
        peers.filter(move |hello| hello.region == *region).map(|hello| &hello.gateway)
    }

    /// Returns the region of a gateway, or `None` if no link to it is up.
    pub(super) fn region_of(&self, gateway: &GatewayId) -> Option<&RegionId> {
        let mut peers = self.links.values().map(|peer| &peer.hello);
        peers.find(|hello| hello.gateway == *gateway).map(|hello| &hello.region)
    }

    /// Returns how often a link came up beside another one to the same gateway.
    pub(super) fn handovers(&self) -> u64 {
        self.handovers
    }

    /// Returns the lifetime of the peer's certificate that expires first.
    pub(super) fn certificate(&self, link: LinkId) -> Option<Lifetime> {
        self.links.get(&link)?.certificates.peer
    }

    pub(super) fn links(&self) -> impl Iterator<Item = LinkId> {
        self.links.keys().copied()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.links.is_empty()
    }

    /// Schedules the replacement of all links that this gateway dialled, one after the other.
    /// Called when our certificate has been renewed.
    pub(super) fn renew_all(&mut self, now: Duration) {
        let mut at = now;
        for peer in self.links.values_mut().filter(|peer| peer.dialled && peer.end.is_some()) {
            peer.renewal = Some(at);
            at += STAGGER;
        }
        self.review_deadline();
    }

    /// Closes the links that this gateway has dialled to these peers, unless it can replace them within
    /// [`GRACE`]. Such a link may rest on a certificate from before the one that is no longer trusted.
    pub(super) fn demand_handshakes(&mut self, gateways: &[GatewayId], now: Duration) {
        for peer in self.links.values_mut().filter(|peer| peer.dialled) {
            if gateways.contains(&peer.hello.gateway) {
                peer.demand_handshake(now);
            }
        }
        self.review_deadline();
    }

    /// Returns when the next link needs an action, since 1970-01-01 UTC.
    pub(super) fn next_deadline(&self) -> Option<Duration> {
        self.next_deadline
    }

    fn review_deadline(&mut self) {
        let deadlines = self.links.values().flat_map(|peer| [peer.renewal, peer.end]);
        self.next_deadline = deadlines.flatten().min();
    }

    /// Returns the links that need an action at `now`. A link to close is returned once. A link to
    /// replace is returned again and again, after growing pauses, as long as it is up and has
    /// enough time left.
    pub(super) fn due(&mut self, now: Duration) -> DueActions {
        let mut due = DueActions::default();
        if self.next_deadline.is_none_or(|deadline| now < deadline) {
            return due;
        }
        for (link, peer) in &mut self.links {
            if peer.end.is_some_and(|end| end <= now) {
                (peer.end, peer.renewal) = (None, None);
                due.close.push(*link);
            } else if peer.renewal.is_some_and(|renewal| renewal <= now) {
                let left = peer.end.unwrap_or(peer.certificates.not_after).saturating_sub(now);
                peer.renewal = (left > TOO_LATE).then(|| now + pause(peer.dials).min(left / 2));
                peer.dials += 1;
                due.renew.push((peer.hello.gateway.clone(), peer.hello.endpoint.clone()));
            }
        }
        self.review_deadline();
        due
    }

    /// Returns the links whose peer is no longer trusted, according to the certificates that it has
    /// presented, and that must end `at_once`. Each is returned once.
    ///
    /// The certificates of the other untrusted links may have been renewed since. The gateway that
    /// dialled has [`GRACE`] to replace these links.
    pub(super) fn untrusted<E>(
        &mut self,
        now: Duration,
        verify: impl Fn(&Hello, &[CertificateDer<'static>]) -> Result<(), E>,
        at_once: impl Fn(&E) -> bool,
    ) -> Vec<(LinkId, GatewayId, E)> {
        let mut untrusted = Vec::new();
        for (link, peer) in &mut self.links {
            if peer.end.is_none() {
                continue;
            }
            let mut chains = peer.certificates.chains.iter();
            let refused = chains.find_map(|chain| verify(&peer.hello, chain).err());
            let Some(error) = refused else { continue };
            if at_once(&error) {
                (peer.end, peer.renewal) = (None, None);
                untrusted.push((*link, peer.hello.gateway.clone(), error));
            } else {
                peer.demand_handshake(now);
            }
        }
        self.review_deadline();
        untrusted
    }
}

/// Returns when to replace a link that this gateway dialled and that came up at `now`.
fn renewal(certificates: &PeerCertificates, now: Duration) -> Duration {
    // The shorter the lifetime, the smaller the margin: certificates of minutes are renewed within
    // minutes.
    let margin = (certificates.not_after.saturating_sub(now) / 4).min(MARGIN);
    let last = certificates.not_after.saturating_sub(margin);
    certificates.peer.map_or(last, |peer| peer_renewal(peer, now).min(last))
}

/// Returns when to ask a peer for its next certificate, if it has presented this one at `now`.
fn peer_renewal(peer: Lifetime, now: Duration) -> Duration {
    let part = peer.length.unwrap_or_default() / SHOULD_BE_RENEWED;
    let due = peer.end.saturating_sub(part);
    if now < due { due } else { now + peer.left(now) / ASK_AGAIN }
}

fn pause(dials: u32) -> Duration {
    PAUSE.saturating_mul(2u32.saturating_pow(dials))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);
    const TICK: Duration = Duration::from_millis(1);

    fn links(dialled: bool, now: Duration, not_after: Duration) -> OpenLinks {
        let mut links = OpenLinks::default();
        let certificates = PeerCertificates { chains: vec![Vec::new()], peer: None, not_after };
        links.add(LinkId(1), crate::testing::hello("us-1"), dialled, certificates, now);
        links
    }

    fn renewed(links: &mut OpenLinks, now: Duration) -> bool {
        !links.due(now).renew.is_empty()
    }

    #[test]
    fn the_dialling_gateway_dials_again_before_the_certificates_expire() {
        let mut links = links(true, Duration::ZERO, HOUR);
        assert_eq!(links.next_deadline(), Some(HOUR - MARGIN));
        assert!(!renewed(&mut links, HOUR - 2 * MARGIN));
        assert!(renewed(&mut links, HOUR - MARGIN));
        assert!(!renewed(&mut links, HOUR - MARGIN), "once");
        assert!(!renewed(&mut links, HOUR - MARGIN + PAUSE - TICK));
        assert!(renewed(&mut links, HOUR - MARGIN + PAUSE), "again while the old one is up");
        assert!(!renewed(&mut links, HOUR - MARGIN + PAUSE * 3 - TICK), "after twice as long");
        assert!(renewed(&mut links, HOUR - MARGIN + PAUSE * 3));
    }

    #[test]
    fn link_to_a_distrusted_peer_ends_unless_a_new_handshake_succeeds() {
        let mut links = links(true, Duration::ZERO, HOUR);
        links.demand_handshakes(&["us-2".parse().unwrap()], TICK);
        assert!(!renewed(&mut links, TICK));
        links.demand_handshakes(&["us-1".parse().unwrap()], TICK);
        assert!(renewed(&mut links, TICK));
        assert_eq!(links.due(TICK + GRACE).close, [LinkId(1)]);
    }

    /// Returns the remaining part of the lifetime at each replacement of a link, if the peer
    /// presents the same certificate of 72 hours each time.
    fn asked(not_after: Duration) -> Vec<f64> {
        let life = HOUR * 72;
        let peer = Some(Lifetime { end: life, length: Some(life) });
        let mut links = OpenLinks::default();
        let mut now = Duration::ZERO;
        let mut asked = Vec::new();
        for round in 0..40 {
            let certificates = PeerCertificates { chains: vec![Vec::new()], peer, not_after };
            links.add(LinkId(round), crate::testing::hello("us-1"), true, certificates, now);
            now = links.next_deadline().unwrap();
            let due = links.due(now);
            if due.renew.is_empty() {
                return asked;
            }
            asked.push((life - now).as_secs_f64() / life.as_secs_f64());
            links.remove(LinkId(round));
        }
        asked
    }

    #[test]
    fn a_peer_is_asked_for_its_next_certificate_when_a_quarter_of_the_lifetime_is_left() {
        let asked = asked(HOUR * 720);
        assert!((asked[0] - 0.25).abs() < 1e-6, "{asked:?}");
        assert!((asked[1] - 1.0 / 6.0).abs() < 1e-6, "{asked:?}");
        assert!(asked.is_sorted_by(|part, next| part > next), "{asked:?}");
        assert!((asked[39] - 0.25 * (2.0f64 / 3.0).powi(39)).abs() < 1e-6, "{asked:?}");
    }

    #[test]
    fn the_expiry_of_our_own_certificate_counts_too() {
        let asked = asked(HOUR);
        let ours = (HOUR * 71 + MARGIN).as_secs_f64() / (HOUR * 72).as_secs_f64();
        assert!((asked[0] - ours).abs() < 1e-6, "{asked:?}");
    }

    #[test]
    fn the_accepting_gateway_does_not_dial() {
        let mut links = OpenLinks::default();
        let peer = Some(Lifetime { end: HOUR, length: Some(HOUR) });
        let certificates = PeerCertificates { chains: vec![Vec::new()], peer, not_after: HOUR };
        links.add(LinkId(1), crate::testing::hello("us-1"), false, certificates, Duration::ZERO);
        assert_eq!(links.next_deadline(), Some(HOUR), "the end");
    }

    #[test]
    fn a_link_is_closed_once_when_its_certificates_have_ended() {
        let mut links = links(false, Duration::ZERO, HOUR);
        assert_eq!(links.next_deadline(), Some(HOUR), "the other side dials again");
        let due = DueActions { renew: Vec::new(), close: vec![LinkId(1)] };
        assert_eq!(links.due(HOUR), due);
        assert_eq!(links.due(HOUR), DueActions::default());
        assert_eq!(links.next_deadline(), None);
        assert_eq!(links.remove(LinkId(1)).unwrap().as_str(), "us-1");
    }

    #[test]
    fn with_certificates_of_minutes_the_margin_is_a_quarter() {
        let links = links(true, HOUR - MARGIN, HOUR);
        assert_eq!(links.next_deadline(), Some(HOUR - MARGIN / 4));
    }

    #[test]
    fn a_renewed_certificate_renews_the_links_that_we_dialled() {
        let mut ours = links(true, Duration::ZERO, HOUR);
        ours.renew_all(MARGIN);
        assert!(renewed(&mut ours, MARGIN));
        let mut theirs = links(false, Duration::ZERO, HOUR);
        theirs.renew_all(MARGIN);
        assert!(!renewed(&mut theirs, MARGIN));
    }

    #[test]
    fn an_untrusted_peer_is_returned_once() {
        let mut links = links(true, Duration::ZERO, HOUR);
        assert!(links.untrusted(MARGIN, |_, _| Ok::<_, &str>(()), |_| true).is_empty());
        let refuse = |_: &Hello, _: &[CertificateDer<'static>]| Err("revoked");
        let found = links.untrusted(MARGIN, refuse, |_| true);
        assert_eq!(found, [(LinkId(1), "us-1".parse().unwrap(), "revoked")]);
        assert!(links.untrusted(MARGIN, refuse, |_| true).is_empty());
    }

    #[test]
    fn a_peer_that_may_have_renewed_is_dialled_before_its_link_is_closed() {
        let mut ours = links(true, Duration::ZERO, HOUR);
        let refuse = |_: &Hello, _: &[CertificateDer<'static>]| Err("untrusted");
        assert!(ours.untrusted(MARGIN, refuse, |_| false).is_empty());
        assert!(renewed(&mut ours, MARGIN));
        assert_eq!(ours.due(MARGIN + GRACE).close, [LinkId(1)]);
        let mut theirs = links(false, Duration::ZERO, HOUR);
        assert!(theirs.untrusted(MARGIN, refuse, |_| false).is_empty());
        let due = theirs.due(MARGIN + GRACE);
        assert_eq!((due.renew, due.close), (Vec::new(), vec![LinkId(1)]), "the other side dials");
    }
}
