//! Changes of the configuration and of trust while the gateway runs.
//!
//! Most settings are read from [`Config`] at each use, and need nothing here. A part that keeps a
//! copy of a setting, or state that follows from it, is updated here.

use bytes::Bytes;

use crate::{
    Config, Gateway, GatewayId,
    gateway::{fabric::peer::health::request_pace, view},
};

impl Gateway {
    /// Returns the signed topology advert of each other gateway. After a change of trust, the driver
    /// verifies them again, and reports [`crate::Event::Distrusted`].
    pub fn signed_topologies(&self) -> impl Iterator<Item = (&GatewayId, &Bytes)> {
        let all = self.adverts.database().signed_topologies();
        all.filter(|(gateway, _)| **gateway != self.me.gateway)
    }

    pub(crate) fn on_reconfigured(&mut self, config: Config) {
        let config = Config {
            fabric: self.config.fabric.clone(),
            region: self.config.region.clone(),
            gateway: self.config.gateway.clone(),
            incarnation: self.config.incarnation,
            origin_key: self.config.origin_key,
            ..config
        };
        let before = std::mem::replace(&mut self.config, config);
        self.declared_federation.clone_from(&self.config.federation);
        self.config.federation = self.federation_names();
        self.adverts.reconfigure(&self.config);
        self.actions.extend(self.broker.reconfigure(&self.config, self.now.mono));
        self.hints.reconfigure(&before, &self.config, self.now);
        self.nodes.wake();
        self.members.reconfigure_dialing(view!(self), &self.rules);
        self.reconfigure_membership(&before);
        self.reconfigure_spokes(&before.spokes);
        self.traffic.queues.set_limits(&self.config.limits);

        self.adverts.reset_digest_backoff();
        if self.config.periods != before.periods {
            let links = self.peers.current_links().into_iter();
            self.actions.extend(links.filter_map(|link| request_pace(link, &self.config.periods)));
        }
        self.ledger.reconfigure(&before, view!(self), &mut self.actions);
        if self.config.costs != before.costs {
            self.peers.on_costs_changed(self.now.mono);
        }
        // Routes, queue groups and adverts follow from our place in the topology.
        self.fabric.stale.ours = true;
    }

    /// Forgets gateways at once. Until their adverts expired, their keys would still prove messages
    /// that other gateways carry here, and they would be dialled and reported as missing.
    pub(crate) fn on_distrusted(&mut self, gateways: &[GatewayId]) {
        for gateway in gateways.iter().filter(|gateway| **gateway != self.me.gateway) {
            if let Some(region) = self.adverts.database().region_of(gateway).cloned() {
                self.members.forget_of_region(gateway, &region);
            }
            self.gossip.forget(gateway, self.now.mono);
            self.adverts.forget_gateway_and_old_region_keys(gateway);
            self.fabric.stale.all = true;
        }
        self.members.wake_dialing();
    }
}
