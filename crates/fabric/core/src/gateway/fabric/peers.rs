//! All gateways that this one has, or recently had, links with. They are found by name and by link,
//! and each has a timer.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use rand_chacha::ChaCha8Rng;
use rand_core::Rng;

use crate::{Config, Epoch, GatewayId, Hello, LinkId, RegionId, gateway::fabric::peer::Peer};

/// The peers, by name. Limit: [`crate::Limits::gateways_max`], each until its session is given up.
#[derive(Debug)]
pub(crate) struct Peers {
    known: BTreeMap<GatewayId, Peer>,
    /// The peer of each current link.
    links: BTreeMap<LinkId, GatewayId>,
    /// When the link was lost, for each gateway whose session has ended without a goodbye. Limit:
    /// [`crate::Limits::gateways_max`]; beyond it, the oldest is forgotten.
    broken_sessions: BTreeMap<GatewayId, Duration>,
    /// When each peer next needs attention.
    timers: Timers,
    /// The offset of pings within each period. All links are pinged together, so that this gateway
    /// wakes only once for them. Other gateways use other offsets.
    beat: Duration,
    /// When the costs of links are reviewed next. The gateway does not wake for this alone, but for
    /// pings.
    next_cost_review: Duration,
    next_epoch: u64,
}

impl Peers {
    pub(crate) fn new(config: &Config, rng: &mut ChaCha8Rng) -> Self {
        Self {
            known: BTreeMap::new(),
            links: BTreeMap::new(),
            broken_sessions: BTreeMap::new(),
            timers: BTreeSet::new(),
            beat: config.periods.ping * (rng.next_u32() % 1024) / 1024,
            next_cost_review: Duration::ZERO,
            next_epoch: 1,
        }
    }

    pub(crate) fn get(&self, gateway: &GatewayId) -> Option<&Peer> {
        self.known.get(gateway)
    }

    pub(crate) fn get_mut(&mut self, gateway: &GatewayId) -> Option<&mut Peer> {
        self.known.get_mut(gateway)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&GatewayId, &Peer)> {
        self.known.iter()
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &Peer> {
        self.known.values()
    }

    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut Peer> {
        self.known.values_mut()
    }

    pub(crate) fn len(&self) -> usize {
        self.known.len()
    }

    pub(crate) fn contains(&self, gateway: &GatewayId) -> bool {
        self.known.contains_key(gateway)
    }

    /// Returns true if this gateway is a peer that may be chosen as a next hop.
    pub(crate) fn takes_frames(&self, gateway: &GatewayId) -> bool {
        self.get(gateway).is_some_and(Peer::takes_frames)
    }

    /// Returns the peer of this name. If it is new, `make` creates it with a new epoch.
    pub(crate) fn enter(
        &mut self,
        gateway: &GatewayId,
        make: impl FnOnce(Epoch) -> Peer,
    ) -> &mut Peer {
        // This uses up an epoch even if the peer is known. Epochs must grow, but may have gaps.
        let epoch = self.new_epoch();
        self.known.entry(gateway.clone()).or_insert_with(|| make(epoch))
    }

    /// Notes that a peer's session will not be resumed, so that the frames which it held are lost.
    pub(crate) fn on_session_broken(
        &mut self,
        gateway: &GatewayId,
        config: &Config,
        now: Duration,
    ) {
        let down = self.get(gateway).and_then(Peer::down_since).unwrap_or(now);
        self.broken_sessions.insert(gateway.clone(), down);
        if self.broken_sessions.len() > config.limits.gateways_max {
            let oldest = self.broken_sessions.iter().min_by_key(|(_, down)| **down);
            if let Some(oldest) = oldest.map(|(gateway, _)| gateway.clone()) {
                self.broken_sessions.remove(&oldest);
            }
        }
    }

    /// Returns true if a session with a gateway has broken after this time, even if there is a new one.
    pub(crate) fn has_broken_since(&self, gateway: &GatewayId, since: Duration) -> bool {
        self.broken_sessions.get(gateway).is_some_and(|down| since < *down)
    }

    /// Returns the peer at the other end of a link, if the link is its current one.
    pub(crate) fn at(&self, link: LinkId) -> Option<&Peer> {
        self.known.get(self.links.get(&link)?)
    }

    /// Returns the peer that sent something over a link, which may be an earlier link than its
    /// current one.
    pub(crate) fn speaking(&self, link: LinkId) -> Option<&Peer> {
        self.at(link).or_else(|| self.known.values().find(|peer| peer.had_link(link)))
    }

    /// Returns the peer of a current link, to change it.
    pub(crate) fn at_mut(&mut self, link: LinkId) -> Option<&mut Peer> {
        self.known.get_mut(self.links.get(&link)?)
    }

    /// Returns the peer of a current link and its name.
    pub(crate) fn of(&mut self, link: LinkId) -> Option<(GatewayId, &mut Peer)> {
        let gateway = self.links.get(&link)?.clone();
        let peer = self.known.get_mut(&gateway)?;
        Some((gateway, peer))
    }

    /// Makes this the current link of a peer.
    pub(crate) fn link(&mut self, link: LinkId, gateway: GatewayId) {
        self.links.insert(link, gateway);
    }

    /// Removes a link that is gone or has been replaced. Returns its peer.
    pub(crate) fn unlink(&mut self, link: LinkId) -> Option<GatewayId> {
        self.links.remove(&link)
    }

    /// Returns the current links, sorted by number.
    #[cfg(test)]
    pub(crate) fn links(&self) -> impl Iterator<Item = (&LinkId, &GatewayId)> {
        self.links.iter()
    }

    pub(crate) fn forget(&mut self, gateway: &GatewayId) {
        if let Some(peer) = self.known.remove(gateway) {
            disarm(&mut self.timers, gateway, peer.due);
        }
    }

    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.timers.first().map(|(at, _)| *at)
    }

    /// Returns the peers that need attention now, sorted by time.
    pub(crate) fn due(&self, now: Duration) -> Vec<GatewayId> {
        let due = self.timers.iter().take_while(|(at, _)| *at <= now);
        due.map(|(_, gateway)| gateway.clone()).collect()
    }

    /// Sets the timer of a peer to this time, unless it is set to an earlier one.
    pub(crate) fn arm(&mut self, gateway: &GatewayId, at: Duration) {
        if let Some(peer) = self.known.get_mut(gateway) {
            arm(&mut self.timers, gateway, &mut peer.due, at);
        }
    }

    /// Sets the timer of a peer, so that its frames are acknowledged in time.
    pub(crate) fn arm_ack(&mut self, gateway: &GatewayId, now: Duration) {
        let Some(peer) = self.known.get_mut(gateway) else { return };
        if let Some(at) = peer.inbox().and_then(|inbox| inbox.next_ack_at(now)) {
            arm(&mut self.timers, gateway, &mut peer.due, at);
        }
    }

    /// Clears the timer of a peer that gets attention now.
    pub(crate) fn disarm(&mut self, gateway: &GatewayId) {
        if let Some(peer) = self.known.get_mut(gateway) {
            disarm(&mut self.timers, gateway, peer.due.take());
        }
    }

    /// Returns the next time at our offset within this period.
    pub(crate) fn next_beat(&self, now: Duration, period: Duration) -> Duration {
        let into = (now + period).saturating_sub(self.beat).as_nanos() % period.as_nanos().max(1);
        now + period.saturating_sub(Duration::from_nanos(u64::try_from(into).unwrap_or(0)))
    }

    pub(crate) fn new_epoch(&mut self) -> Epoch {
        self.next_epoch += 1;
        Epoch(self.next_epoch - 1)
    }

    /// Returns true if the peer on this link is a gateway of our region.
    pub(crate) fn is_from_sibling(&self, link: LinkId, ours: &RegionId) -> bool {
        self.speaking(link).is_some_and(|peer| peer.region() == ours)
    }

    /// Makes the review of costs due, because the configured costs have changed.
    pub(crate) fn on_costs_changed(&mut self, now: Duration) {
        self.next_cost_review = now;
    }

    /// Reviews the costs of all links together when that is due, so that one advert contains every
    /// change. Returns true if a cost has changed.
    pub(crate) fn review_costs(&mut self, config: &Config, now: Duration) -> bool {
        if now < self.next_cost_review {
            return false;
        }
        self.next_cost_review = self.next_beat(now, config.periods.cost_review);
        let linked = self.values_mut().filter(|peer| peer.link().is_some());
        linked.fold(false, |any, peer| any | peer.review_cost(&config.costs, now))
    }

    /// Returns true if a new link to this gateway is better than the current one.
    ///
    /// If both sides have dialled, the link that the gateway with the lower id dialled stays. A
    /// newer link from the same side replaces the older one, and a newer incarnation of the peer
    /// replaces any link.
    ///
    /// A link that has been suspect gives way to any new one, even if it has recovered. Both ends
    /// have to make the same choice, and they do not notice a recovery at the same moment.
    pub(crate) fn prefers(&self, us: &GatewayId, hello: &Hello, by_us: bool) -> bool {
        let Some(peer) = self.get(&hello.gateway) else { return true };
        let Some(current) = peer.link() else { return true };
        match hello.incarnation.cmp(&peer.hello().incarnation) {
            // The peer may have restarted with an earlier clock, without closing its link.
            std::cmp::Ordering::Less => peer.is_suspect(),
            std::cmp::Ordering::Greater => true,
            std::cmp::Ordering::Equal => {
                let lower_is_us = *us < hello.gateway;
                current.dialed.is_some() == by_us
                    || by_us == lower_is_us
                    || current.health.was_suspect()
            }
        }
    }

    /// Returns the current links, sorted by the names of their peers.
    pub(crate) fn current_links(&self) -> Vec<LinkId> {
        self.values().filter_map(Peer::link_id).collect()
    }
}

type Timers = BTreeSet<(Duration, GatewayId)>;

fn arm(timers: &mut Timers, gateway: &GatewayId, due: &mut Option<Duration>, at: Duration) {
    if due.is_none_or(|due| due > at) {
        disarm(timers, gateway, due.replace(at));
        timers.insert((at, gateway.clone()));
    }
}

fn disarm(timers: &mut Timers, gateway: &GatewayId, due: Option<Duration>) {
    if let Some(due) = due {
        timers.remove(&(due, gateway.clone()));
    }
}
