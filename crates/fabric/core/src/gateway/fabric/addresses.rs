//! Connects gossip with links and adverts, and makes members of the gateways that these report.

use crate::{
    AdvertKind, Endpoint, Gateway, GatewayId, Member, RegionId,
    fabric::discovery::{Advertised, Path, key_of},
    gateway::{
        fabric::{adverts::Adverts, gossip::GossipRole, peer::Peer},
        view,
    },
};

impl Adverts {
    /// Returns true if a peer takes part in gossip. The topology of an earlier incarnation does not
    /// count, because the configuration may have changed. After a corrected clock, the current one may
    /// look earlier too.
    fn gossips_with(&self, peer: &Peer) -> bool {
        let gateway = &peer.hello().gateway;
        let stamp = self.database().stamp(gateway, AdvertKind::Topology);
        let is_new = stamp.is_some_and(|stamp| stamp.incarnation >= peer.hello().incarnation);
        self.database().topology(gateway).is_some_and(|(_, topology)| topology.gossips())
            && (is_new || peer.is_synchronised())
            && self.sharing_rules().is_link_without_spoke(peer)
    }
}

impl Gateway {
    pub(crate) fn on_record(&mut self, member: Member) {
        let key = key_of(&member);
        let now = self.now.mono;
        self.actions.extend(self.siblings.on_gossip_record(&member, &self.config));
        self.gossip.take_record(member, self.config.limits.gateways_max, now);
        self.members.offer_member(&key, view!(self), &self.rules, &self.gossip);
        self.gossip.on_members_updated(now);
    }

    pub(crate) fn update_partners(&mut self) {
        if self.gossip.begin(self.now.mono) {
            self.review_partners();
        }
    }

    /// Passes the gateways that are present, or recently were, to discovery.
    pub(crate) fn review_addresses(&mut self) {
        self.review_partners();
        let database = self.adverts.database();
        let gossip = &self.gossip;
        let by_gossip = self.adverts.next_hops_to_reachable_gateways(
            &self.peers,
            |peer| gossip.is_partner(peer),
            |gateway| database.topology(gateway).is_some_and(|(_, topology)| topology.gossips()),
        );
        let advertised =
            self.adverts.gateways_that_may_be_dialled(self.now.mono).into_iter().map(|member| {
                // A spoke sees no links that lead to its siblings, until it has dialled them.
                let path = if gossip.is_on() && !database.holds(&member.gateway) {
                    Path::Gone
                } else if by_gossip.contains_key(&member.gateway) {
                    Path::Gossip
                } else {
                    Path::Adverts
                };
                Advertised { member, path }
            });
        let advertised = advertised.collect();
        self.gossip.take_adverts(advertised, self.now.mono);
    }

    /// Makes the members those that discovery chooses.
    pub(crate) fn update_members(&mut self) {
        let now = self.now.mono;
        if self.gossip.next_deadline().is_none_or(|due| now < due) {
            return;
        }
        let seen = self.members.iter().filter(|(_, known)| known.is_seen());
        let gone = seen.filter(|(_, known)| self.gossip.has_lost(&known.member, now));
        for gateway in gone.map(|(gateway, _)| gateway.clone()).collect::<Vec<_>>() {
            self.members.on_gone(&gateway, view!(self), &self.rules, &mut self.actions);
        }
        for key in self.gossip.candidates() {
            self.members.offer_member(&key, view!(self), &self.rules, &self.gossip);
        }
        self.gossip.on_members_updated(now);
    }

    fn review_partners(&mut self) {
        let role = if self.gossip.awaits_seeds(self.now.mono)
            && !self.members.has_heard_a_seed(self.view())
        {
            GossipRole::AwaitsSeeds
        } else if self.config.peers.is_some()
            || self.config.is_site
            || self.fabric.role.is_named_as_spoke(&self.peers, self.region())
        {
            GossipRole::Apart
        } else {
            let partners = self.peers.iter().filter(|(_, peer)| self.adverts.gossips_with(peer));
            let links =
                partners.filter_map(|(gateway, peer)| Some((gateway.clone(), peer.link_id()?)));
            GossipRole::With(links.collect())
        };
        let was_on = self.gossip.is_on();
        self.actions.extend(self.gossip.set_role(role));
        self.fabric.stale.ours |= self.gossip.is_on() != was_on;
    }

    /// Returns true if this is the address of a gateway of another region that only its siblings can
    /// dial. It opens the links itself, so a seed that names it is not dialled.
    #[must_use]
    pub fn is_closed_address(&self, endpoint: &Endpoint) -> bool {
        self.members.is_closed_address(endpoint, self.view())
    }

    /// Returns the region of a gateway that is or was a member. If several regions use
    /// its name, only one of them counts.
    #[must_use]
    pub fn region_of_member(&self, gateway: &GatewayId) -> Option<&RegionId> {
        self.members.region_of(gateway)
    }

    /// Returns the address at which a member is dialled.
    #[must_use]
    pub fn address_of_member(&self, gateway: &GatewayId) -> Option<&Endpoint> {
        self.members.get(gateway).map(|known| &known.member.endpoint)
    }

    /// Returns true if a gateway is in our region, as far as discovery or a link shows.
    #[must_use]
    pub fn is_sibling(&self, gateway: &GatewayId) -> bool {
        self.members.is_sibling(gateway, self.view())
    }
}
