//! Gateways that ended without a goodbye, and that an operator no longer expects.

use crate::{AbsenceCause, Gateway, GatewayId, RegionId};

impl Gateway {
    /// Checks that an operator may forget a gateway of this region. An unknown gateway is no error,
    /// so that the command can be repeated.
    pub fn may_forget_gateway(
        &self,
        gateway: &GatewayId,
        region: &RegionId,
    ) -> Result<(), &'static str> {
        let peer = self.peers.get(gateway);
        let table = self.fabric.routes.cached_table(self.region());
        let is_reached = *gateway == self.me.gateway
            || peer.is_some_and(|peer| peer.link().is_some())
            || table.is_some_and(|table| table.route_to_gateway(gateway).is_some());
        let known_regions = [
            self.region_of_member(gateway),
            self.adverts.database().region_of(gateway),
            peer.map(|peer| peer.region()),
        ];
        let listed = self.region_list().member_description(region);
        if known_regions.into_iter().flatten().any(|known| known != region) {
            Err("the gateway belongs to another region")
        } else if listed.is_some_and(|listed| listed.gateways.contains_key(gateway)) {
            Err("the list has this gateway: use antiphon region update")
        } else if is_reached {
            Err("a link still leads to the gateway: stop it, or wait until that link times out")
        } else if self.absence(region).is_some_and(|absence| absence.cause != AbsenceCause::Running)
        {
            Err(
                "its whole region is off: start another gateway there, or use antiphon region forget",
            )
        } else {
            Ok(())
        }
    }

    pub(crate) fn on_forget_gateway(&mut self, gateway: &GatewayId, region: &RegionId) {
        if self.may_forget_gateway(gateway, region).is_err() {
            return;
        }
        let now = self.now.mono;
        let adverts = self.adverts.database().adverts_by(gateway);
        if let Some(newest) = adverts.map(|advert| advert.draft.made).max() {
            let until = now + self.config.periods.advert_expiry * 2;
            self.members.ignore_adverts(gateway.clone(), newest, now..until);
        }
        self.forget_peer(gateway);
        self.members.forget_of_region(gateway, region);
        self.gossip.forget(gateway, now);
        self.fabric.stale.all |=
            self.adverts.forget_gateway_if_in_region(gateway, |known| known == region);
        self.adverts.roster_mut().forget_gateway(region, gateway);
        self.note_adverts_of(gateway, region);
        self.fabric.stale.ours = true;
        self.members.wake_dialing();
    }
}
