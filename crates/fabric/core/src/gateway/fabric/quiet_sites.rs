//! Sites that may be away, and have stopped answering before their links time out.
//!
//! A site on a metered line pings rarely, so its links count as working long after it is switched
//! off. The hub notices sooner if it has a frame for the site:
//!
//! ```text
//!  frame sent ──▶ awaited ──────────▶ pinged ─────────────────────────────▶ quiet
//!                          not heard          not heard, but another site is
//! ```
//!
//! Any sign of life ends each state. The hub advertises its quiet sites, so that its other gateways
//! test their own links, and other data centres learn of them. Routes do not change: only a client
//! whose wait for the receipt has ended counts such a site as away.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crate::{Gateway, GatewayId, RegionId, SpokeReport};

/// The time that a site has to answer a frame, and then a ping. Three of these fit into a client's
/// wait for receipts.
const ANSWER_TIME: Duration = Duration::from_secs(1);
/// The time until a ping if another gateway has found the site quiet. A link that was just heard gets
/// no ping.
const REPORTED_TIME: Duration = Duration::from_millis(50);
/// The interval at which a quiet site is checked for having lost its links.
const REVIEW_INTERVAL: Duration = Duration::from_secs(60);
/// The number of links with other sites that are pinged, to show that the hub's own line works.
const WITNESSES: usize = 3;

/// The sites that owe this hub an answer. Limit: one entry for each region with a link.
#[derive(Debug, Default)]
pub(crate) struct QuietSites {
    sites: BTreeMap<RegionId, Site>,
    /// A time before which no site is due.
    due: Option<Duration>,
}

#[derive(Debug)]
struct Site {
    state: State,
    since: Duration,
    due: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Awaited,
    Pinged,
    Quiet,
    /// A new link was refused, so the site runs although its old links are silent.
    Refused,
}

/// A link with a site.
struct SiteLink {
    gateway: GatewayId,
    region: RegionId,
    heard: Duration,
    rtt: Duration,
}

impl QuietSites {
    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.due
    }

    pub(crate) fn quiet(&self) -> BTreeSet<RegionId> {
        let quiet = self.sites.iter().filter(|(_, site)| site.state == State::Quiet);
        quiet.map(|(region, _)| region.clone()).collect()
    }

    /// Handles a sign of life. Returns true if the site was quiet.
    pub(crate) fn on_heard(&mut self, region: &RegionId) -> bool {
        self.sites.remove(region).is_some_and(|site| site.state == State::Quiet)
    }

    /// Begins to wait for a site, unless it owes an answer already.
    fn expect(&mut self, region: &RegionId, now: Duration, within: Duration) -> &mut Site {
        let new = Site { state: State::Awaited, since: now, due: now + within };
        let site = self.sites.entry(region.clone()).or_insert(new);
        self.due = Some(self.due.map_or(site.due, |due| due.min(site.due)));
        site
    }

    /// Advances the sites that are due. Returns the gateways to ping.
    fn review(&mut self, mut links: Vec<SiteLink>, now: Duration) -> Vec<GatewayId> {
        links.sort_by_key(|link| Reverse(link.heard));
        let others = links.iter().filter(|link| !self.sites.contains_key(&link.region));
        let witnesses: Vec<_> = others.take(WITNESSES).collect();
        let linked: BTreeSet<_> = links.iter().map(|link| &link.region).collect();
        // Without a sign of another site, the hub's own line may have failed.
        let lacks_witness = |site: &Site| witnesses.iter().all(|link| link.heard <= site.since);
        self.sites.retain(|region, site| {
            let is_undecided =
                site.state == State::Pinged && site.due <= now && lacks_witness(site);
            linked.contains(region) && !is_undecided
        });

        let is_late = |site: &Site| site.state == State::Awaited && site.due <= now;
        let late = links.iter().filter(|link| self.sites.get(&link.region).is_some_and(is_late));
        let mut pinged: Vec<_> = late.collect();
        if self.sites.values().any(|site| is_late(site) && lacks_witness(site)) {
            pinged.extend(&witnesses);
        }
        let rtt = pinged.iter().map(|link| link.rtt).max().unwrap_or_default();
        for site in self.sites.values_mut().filter(|site| site.due <= now) {
            (site.state, site.due) = match site.state {
                State::Awaited => (State::Pinged, now + ANSWER_TIME + rtt),
                State::Pinged | State::Quiet => (State::Quiet, now + REVIEW_INTERVAL),
                State::Refused => (State::Refused, now + REVIEW_INTERVAL),
            };
        }
        self.due = self.sites.values().map(|site| site.due).min();
        pinged.into_iter().map(|link| link.gateway.clone()).collect()
    }
}

impl Gateway {
    /// Notes that a frame was sent to a peer, which must acknowledge it.
    pub(crate) fn expect_answer_of(&mut self, gateway: &GatewayId) {
        if self.config.away.is_some()
            && let Some(peer) = self.peers.get(gateway)
            && self.view().may_be_away(peer.region())
        {
            self.fabric.quiet_sites.expect(peer.region(), self.now.mono, ANSWER_TIME);
        }
    }

    /// Tests our own links with the sites that another gateway has found quiet.
    pub(crate) fn test_quiet_sites(&mut self, report: &SpokeReport) {
        for region in &report.quiet {
            if self.view().may_be_away(region) {
                self.fabric.quiet_sites.expect(region, self.now.mono, REPORTED_TIME);
            }
        }
    }

    /// Keeps a site whose link was refused from counting as quiet.
    pub(crate) fn note_running_site(&mut self, region: &RegionId) {
        if self.view().may_be_away(region) {
            let site = self.fabric.quiet_sites.expect(region, self.now.mono, REVIEW_INTERVAL);
            if std::mem::replace(&mut site.state, State::Refused) == State::Quiet {
                self.adverts.schedule_advertising();
            }
        }
    }

    pub(crate) fn review_quiet_sites(&mut self) {
        let now = self.now.mono;
        if self.fabric.quiet_sites.next_deadline().is_none_or(|due| now < due) {
            return;
        }
        let sites = self.peers.iter().filter(|(_, peer)| self.view().may_be_away(peer.region()));
        let links = sites.filter_map(|(gateway, peer)| {
            Some(SiteLink {
                gateway: gateway.clone(),
                region: peer.region().clone(),
                heard: peer.link()?.health.last_heard(),
                rtt: peer.line().rtt().unwrap_or_default(),
            })
        });
        let links = links.collect();
        let before = self.fabric.quiet_sites.quiet();
        for gateway in self.fabric.quiet_sites.review(links, now) {
            self.actions.extend(self.peers.get_mut(&gateway).and_then(|peer| peer.ping_now(now)));
        }
        if self.fabric.quiet_sites.quiet() != before {
            self.adverts.schedule_advertising();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SENT: Duration = Duration::from_secs(100);

    fn link(site: &str, heard: Duration) -> SiteLink {
        let gateway = format!("{site}-1").parse().unwrap();
        SiteLink { gateway, region: site.parse().unwrap(), heard, rtt: Duration::ZERO }
    }

    /// Returns the state after `closed` has ignored a frame and a ping.
    fn after_silence(state: State, other_heard: Duration) -> QuietSites {
        let mut sites = QuietSites::default();
        sites.expect(&"closed".parse().unwrap(), SENT, ANSWER_TIME).state = state;
        for _ in 0..2 {
            let links = vec![link("closed", Duration::ZERO), link("open", other_heard)];
            sites.review(links, sites.next_deadline().unwrap());
        }
        sites
    }

    #[test]
    fn site_is_quiet_until_it_is_heard() {
        let mut sites = after_silence(State::Awaited, SENT + ANSWER_TIME);
        assert_eq!(sites.quiet().len(), 1);
        assert!(sites.on_heard(&"closed".parse().unwrap()));
        assert!(sites.quiet().is_empty());
    }

    #[test]
    fn site_is_not_quiet_with_signs_of_a_fault() {
        assert!(after_silence(State::Awaited, Duration::ZERO).quiet().is_empty());
        assert!(after_silence(State::Refused, SENT + ANSWER_TIME).quiet().is_empty());
    }
}
