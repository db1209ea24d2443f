//! The consequences of a link's [health](super::peer::health) for routes and dials.

use std::collections::BTreeSet;

use crate::{
    Action, Connection, Gateway, GatewayId, LinkId, LinkOrder, RegionId,
    gateway::{fabric::links::close, view},
};

impl Gateway {
    /// Returns true if the link with this gateway is open, but one end does not hear the other.
    #[must_use]
    pub fn is_suspect(&self, gateway: &GatewayId) -> bool {
        self.peers.get(gateway).is_some_and(|peer| peer.is_suspect())
    }

    pub(crate) fn on_heard(&mut self, link: LinkId, connection: Connection) {
        let Some(peer) = self.peers.at_mut(link) else { return };
        peer.on_heard(connection, self.now.mono);
        if self.fabric.quiet_sites.on_heard(peer.region()) {
            self.adverts.schedule_advertising();
        }
        if peer.is_silent() {
            let gateway = peer.hello().gateway.clone();
            self.review_health(&gateway, None);
        }
    }

    pub(crate) fn on_ping(&mut self, link: LinkId, connection: Connection, nonce: u64) {
        self.on_heard(link, connection);
        self.actions.push(Action::Link(LinkOrder::Pong { link, connection, nonce }));
        let Some(peer) = self.peers.at_mut(link) else { return };
        peer.on_ping(&self.me.gateway, connection, nonce, self.now.mono);
        let their_mono = std::time::Duration::from_micros(nonce);
        self.fabric.clocks.on_ping(&peer.hello().gateway, their_mono, self.now.mono);
        if self.fabric.clocks.take_drift(&peer.hello().gateway, their_mono, self.now.mono) {
            self.adverts.schedule_readvertising_all();
        }
    }

    pub(crate) fn on_pong(&mut self, link: LinkId, connection: Connection, nonce: u64) {
        self.on_heard(link, connection);
        let Some(peer) = self.peers.at_mut(link) else { return };
        if peer.on_pong(connection, nonce, self.now.mono) {
            self.fabric.stale.ours |= peer.review_cost(&self.config.costs, self.now.mono);
        }
    }

    /// Closes a link that has been silent for too long, and sends a ping if one is due.
    pub(crate) fn update_health(&mut self, gateway: &GatewayId) {
        self.review_health(gateway, None);
        let Some(peer) = self.peers.get(gateway) else { return };
        if let Some((link, silence)) = peer.dead_link(&self.config.periods, self.now.mono) {
            let reason = format!("nothing received for {} s", silence.as_secs());
            self.actions.push(close(link, &reason));
            self.on_link_down(link, reason);
        } else {
            self.peers.ping(gateway, &self.config, self.now.mono, &mut self.actions);
        }
    }

    /// Dials beside a link that has become suspect, and stops that when it recovers. `unheard` is the
    /// peer's report on whether it hears this gateway.
    pub(crate) fn review_health(&mut self, gateway: &GatewayId, unheard: Option<bool>) {
        let now = self.now.mono;
        let Some(peer) = self.peers.get_mut(gateway) else { return };
        let was_suspect = peer.is_suspect();
        self.fabric.stale.ours |= peer.review_health(unheard, &self.config.periods, now);
        let suspect = peer.is_suspect();
        if suspect == was_suspect {
            return;
        }
        self.fabric.stale.ours = true;
        self.members.wake_dialing();
        self.actions.push(Action::Suspect { gateway: gateway.clone(), suspect });
        if suspect {
            self.siblings.on_link_silent(gateway, now);
            self.members.on_link_lost(gateway, view!(self), &self.rules);
        } else {
            self.members.abandon_dials(gateway, &mut self.actions);
        }
    }

    /// Pings the peers that may carry the answers of a region.
    pub(crate) fn ping_return_paths(&mut self, region: &RegionId) {
        // The only next hop gets the request itself, and the receipt shows that it was alive.
        let first =
            self.view().next_hops(region).filter(|hops| hops.len() == 1).and_then(BTreeSet::first);
        let others =
            self.view().gateways_on_return_paths(region).filter(|gateway| Some(*gateway) != first);
        for gateway in others.cloned().collect::<Vec<_>>() {
            let peer = self.peers.get_mut(&gateway);
            self.actions.extend(peer.and_then(|peer| peer.ping_now(self.now.mono)));
        }
    }
}
